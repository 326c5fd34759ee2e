"""The data on volumes. Tasks only add to it, and no two writes are the same."""

import hashlib
import itertools
from collections.abc import Iterable
from dataclasses import dataclass, field

from holdfast_executor.contract.replicated import replicated_ids
from holdfast_executor.contract.transfer import Proof
from tests.simulation.machine import Executor

GARBAGE = -1
"""In the place of a write that a copy has corrupted."""


@dataclass(slots=True, eq=False)
class Content:
    """What a volume has. Its data began on the volume `origin`, and may have been copied since.

    `marked` is the file by which the product knows a half copy. `served`: a task of an instance has
    run on it. `read`: a sender has. `named`: an operator wants its instance to return to this data.
    `foreign`: somebody else's files were on its disk. `guessed`: it was chosen after a rebuild
    that could not tell why no instance used it.
    """

    volume: str
    origin: str
    writes: set[int] = field(default_factory=set)
    marked: bool = False
    served: bool = False
    read: bool = False
    named: bool = False
    foreign: bool = False
    guessed: bool = False


class Data:
    """The content of all volumes."""

    def __init__(self) -> None:
        self._contents: dict[str, Content] = {}
        self._numbers = itertools.count(1)

    def on(self, volume: str) -> Content:
        if volume not in self._contents:
            self._contents[volume] = Content(volume, volume)
        return self._contents[volume]

    def write(self, content: Content) -> None:
        content.writes.add(next(self._numbers))


def volumes_of(executor: Executor) -> list[str]:
    """Return the ids of its local and its replicated volumes."""
    return [*executor.volumes, *replicated_ids(executor.info).values()]


def proof_of(contents: Iterable[Content]) -> Proof:
    """Return what an end finds on its own volumes."""
    writes = [sorted(content.writes) for content in contents]
    files = sum(map(len, writes))
    return Proof(hashlib.sha256(repr(writes).encode()).hexdigest(), files, files * 4096)
