"""What the steps need of a repository and of the pod instance. All raises `Failed` with a code."""

from __future__ import annotations

from typing import Callable, ContextManager, Iterable, Iterator, Mapping, Protocol, Sequence

from holdfast.agent.backup.rules.caveats import Noticed
from holdfast.agent.backup.rules.contents import Snapshot
from holdfast.agent.backup.rules.stages import Stage
from holdfast.agent.backup.rules.stream import Block


class Repository(Protocol):
    """One folder of a repository, which is a repository of its own for restic."""

    folder: str

    def snapshots(self) -> Sequence[Snapshot] | None:
        """Return all snapshots, or a `Partial`. None only with evidence that the folder has no
        repository."""

    def create(self) -> None: ...

    def is_whole(self) -> bool:
        """Return whether all blocks that its index or a snapshot names exist. It reads none."""

    def size(self) -> int:
        """Return about how many bytes all its blocks have, also those of no snapshot."""

    def read_part(self, part: int, parts: int) -> bool:
        """Read one of so many parts of all blocks, from 1 on. Return False if one is not as it was
        saved: it counts as gone afterwards."""

    def repair(self) -> None:
        """Take blocks that are gone out of the index, so that a backup stores them again."""

    def has_blocks(self, snapshot: str) -> bool:
        """Return whether the index has all blocks of the snapshot. False only with evidence."""

    def save(self, file: str, tags: Sequence[str], blocks: Iterable[bytes]) -> str:
        """Store a snapshot with one file, and return its id, or the first eight characters of it.
        If `blocks` raises, none is stored."""

    def length(self, snapshot: str) -> int:
        """Return the bytes of its file, as restic has counted them."""

    def stream(self, snapshot: str, file: str, unread: int) -> Iterator[Block]:
        """Yield the content of the file, of which the first `unread` bytes need not be read.

        restic verifies each block against the digest that the snapshot has for it. But an end
        without an error does not prove that all blocks have come.
        """

    def forget(self, snapshots: Sequence[str]) -> None:
        """Try to remove snapshots, but no blocks. An end without an error proves nothing."""

    def prune(self) -> None:
        """Remove the blocks that no snapshot has."""


class Target(Protocol):
    """Where a backup is restored: the volumes of the instance, or stand-ins for a test."""

    def fill(self, command: str, blocks: Iterator[Block], variables: Mapping[str, str]) -> int:
        """Hand the blocks to the command, or unpack them if that is "". Return how many bytes it
        has read. If `blocks` raises, it is killed before it sees the end of its input."""

    def has_files(self) -> bool:
        """Return whether one of its volumes has a file."""

    def result(self) -> str:
        """Return the last line of output in which a command has reported what it restored."""

    def run(self, key: str, command: str, variables: Mapping[str, str]) -> None:
        """Run the command of that key of svc.yml there. Raises Failed unless it succeeds."""


class Instance(Protocol):
    """The pod instance on its agent."""

    installation: str

    def repository(self, folder: str) -> Repository: ...

    def now(self) -> float: ...

    def say(self, text: str) -> None:
        """Write a line for people to the task's log."""

    def begin(self, stage: Stage, done: Callable[[], int] = int, total: int = 0) -> None:
        """Show the progress of a stage from now on. Another thread calls `done`. A `total` of 0 is
        not known."""

    def ask(self, command: str, variables: Mapping[str, str]) -> tuple[int, str]:
        """Run a command beside the server. Return its exit code and the last line of its output."""

    def is_half_restored(self) -> bool: ...

    def data(self) -> ContextManager[Iterator[bytes]]:
        """Yield the data to save, between `before` and `after`. The iterator raises Failed at its
        end unless the command has succeeded."""

    def has_files(self) -> bool:
        """Return whether one of its volumes has a file."""

    def links_out(self) -> Sequence[str]:
        """Return the links in its volumes whose targets are in none of them, for people."""

    def failed_lines(self) -> Sequence[str]:
        """Return the lines of commands that have failed so far without ending them, for people."""

    def restarted(self) -> Sequence[str]:
        """Return the servers that have ended or started between `before` and the end of `data`."""

    def noticed(self) -> Sequence[Noticed]:
        """Return what was amiss so far in what has succeeded here."""

    def notes(self) -> Mapping[str, str]:
        """Return what the commands have written to the file $BACKUP_NOTES."""

    def restoring(self) -> ContextManager[Target]:
        """Mark the volumes as half restored, and empty what an earlier try has left. If the block
        ends without an error, write all to the disk and remove the mark."""

    def testing(self, length: int, downloads: bool = False) -> ContextManager[Target]:
        """Yield stand-ins for the volumes, with room for so many bytes, apart from the service.
        If `restore` `downloads` the data, that command alone keeps the network."""
