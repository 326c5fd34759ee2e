"""Chooses the slow and heavy tests that fit into one run of `./test --all`."""

import hashlib
from collections import Counter

from tests.runner.tiers import GROUPS, file_of, group_of, seconds

BUDGET_SECONDS = {"slow": 1000, "heavy": 600}
"""Four workers share the slow tests. The heavy tests run one after the other."""
PIECE_SECONDS = 300


def pieces(tests):
    """Split each file into runs of consecutive tests. Only a single test exceeds PIECE_SECONDS."""
    found = []
    for test in tests:
        same_file = found and file_of(found[-1][0]) == file_of(test)
        if same_file and seconds([*found[-1], test]) <= PIECE_SECONDS:
            found[-1].append(test)
        else:
            found.append([test])
    return found


def choose(tests, changed, seed, budget):
    """Return the tests whose turn it is, in their given order.

    The pieces that exercise a changed path come first. Each group gets one piece before any group
    gets a second, and the seed decides the rest.
    """

    def lot(name):
        return hashlib.sha256(f"{seed} {name}".encode()).digest()

    touched = {group.name for group in GROUPS if group.exercises(changed)}
    rounds, queue = Counter(), []
    for piece in sorted(pieces(tests), key=lambda piece: lot(piece[0])):
        file = file_of(piece[0])
        group = group_of(file).name
        can_wait = file not in changed and group not in touched
        rounds[group, can_wait] += 1
        queue.append((can_wait, rounds[group, can_wait], lot(piece[0]), piece))
    chosen = set()
    for *_, piece in sorted(queue):
        if seconds(piece) <= budget:
            budget -= seconds(piece)
            chosen.update(piece)
    return [test for test in tests if test in chosen]
