"""Prints, as JSON, what a reworded scheduler decides on reworded records.

python -m tests.simulation.rewording simulate|decide NAME...
"""

import json
import sys

from tests.simulation.rewording import words


def main(how, *names):
    words.reword_source()
    from tests.simulation.rewording import frozen, simulated

    if how == "simulate":
        found = {n: simulated.simulate(n, words.reword_records, judged=False) for n in names}
    else:
        found = {name: frozen.decide(name, words.reword_records) for name in names}
    json.dump({"reworded": words.reworded_literals, "outcomes": found}, sys.stdout)


main(*sys.argv[1:])
