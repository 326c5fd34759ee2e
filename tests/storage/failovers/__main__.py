"""`python -m tests.storage.failovers`: many failovers in a row, by faults at random."""

import sys
import tempfile
import time
from collections import defaultdict
from pathlib import Path
from random import Random
from statistics import median

import click

from benchmarks.ending import end_with_signals
from tests.storage.failovers.clients import LISTS
from tests.storage.failovers.faults import FAULTS, KILLED, fail_over
from tests.storage.failovers.ground import Ground, ground, obstacle

MIX = ("power lost", "cut off", "frozen") * 5 + ("zone lost",) * 2 + tuple(KILLED)
"""Of 20 faults. The slow ones are rarer."""


def fault_at(number: int) -> str:
    """Return the fault of that number. Each 20 in a row, from 0, are the mix in another order."""
    turn, place = divmod(number, len(MIX))
    return Random(turn).sample(MIX, len(MIX))[place]


@click.command(context_settings={"help_option_names": ["-h", "--help"]})
@click.option("--count", default=100, type=click.IntRange(1), show_default=True, help="Faults.")
@click.option("--start", default=0, type=click.IntRange(0), help="The number of the first fault.")
@click.option("--server", default="redis", type=click.Choice(list(LISTS)), show_default=True)
@click.option("--only", type=click.Choice(list(FAULTS)), help="Always this fault.")
@click.option("--logs", type=click.Path(path_type=Path), help="A new directory for the logs.")
def main(count: int, start: int, server: str, only: str | None, logs: Path | None) -> None:
    """Fail one server over once for each fault. Ends with 1 after a lost write or an overlap."""
    if why := obstacle():
        raise click.ClickException(f"replicated volumes do not work here: {why}")
    end_with_signals()
    folder = (logs or Path(tempfile.mkdtemp(prefix="holdfast-failovers-"))).absolute()
    folder.mkdir(parents=True, exist_ok=True)
    say(f"logs in {folder}")
    faults = {number: only or fault_at(number) for number in range(start, start + count)}
    with ground(folder, [server]) as all_:
        is_right = _run(all_, faults)
    sys.exit(0 if is_right else 1)


def _run(all_: Ground, faults: dict[int, str]) -> bool:
    (server,) = all_.servers
    pauses, began = defaultdict(list), time.monotonic()
    for number, name in faults.items():
        say(f"{number} {name}")
        pauses[name].append(fail_over(all_, FAULTS[name])[server.kind])
        lost, overlaps = server.lost(), server.overlaps()
        if lost or overlaps:
            say(f"WRONG: lost {lost[:5]}; overlaps {overlaps[:5]}")
            break
    for name, seconds in sorted(pauses.items()):
        took = f"median {median(seconds):.1f} s, longest {max(seconds):.1f} s"
        say(f"{len(seconds):4} {name}: until the successor's first write {took}")
    say(
        f"{sum(map(len, pauses.values()))} failovers in {time.monotonic() - began:.0f} s:"
        f" {len(server.writers.writes):,} writes acknowledged, {len(lost)} lost,"
        f" {len(overlaps)} overlaps"
    )
    return not lost and not overlaps


def say(line: str) -> None:
    print(f"{time.strftime('%H:%M:%S')} {line}", flush=True)


if __name__ == "__main__":
    main()
