"""When a standby reads the records, and what it keeps."""

from collections.abc import Iterator

import pytest

from holdfast.state.store import Record
from holdfast.state.warm import LEAST_PAUSE_SECONDS, PAUSE_FACTOR, WarmRecords, kept_record


class World:
    """Nodes, a clock, and a standby that reads them."""

    def __init__(self) -> None:
        self.nodes = {"a": b'{"n":1}', "folder": b"-", "folder/b": b"{}"}
        self.now, self.seconds_of_a_read, self.last_write, self.reads = 0.0, 0.0, 1, 0
        self.fails = False
        self.decoded: list[str] = []
        self.warm = WarmRecords(self._prepare, lambda: self.now)

    def _prepare(self, path: str, record: Record) -> Record:
        self.decoded.append(path)
        return record

    def _read(self) -> Iterator[tuple[str, bytes]]:
        self.reads += 1
        self.now += self.seconds_of_a_read
        for node in self.nodes.items():
            yield node
            if self.fails:
                raise ConnectionError

    def refresh(self, after: float = LEAST_PAUSE_SECONDS) -> None:
        self.now += after
        self.warm.refresh(lambda: self.last_write, self._read)


def test_it_reads_only_after_a_write_and_decodes_only_what_differs() -> None:
    world = World()
    world.refresh()
    world.refresh()
    assert (world.reads, world.decoded) == (1, ["a", "folder/b"])
    world.nodes["a"], world.last_write = b'{"n":2}', 2
    world.refresh()
    assert (world.reads, world.decoded) == (2, ["a", "folder/b", "a"])


def test_the_pause_grows_with_the_time_of_a_read() -> None:
    world = World()
    world.seconds_of_a_read = 2.0
    world.refresh()
    world.last_write = 2
    world.refresh(after=2.0 * PAUSE_FACTOR - 1)
    assert world.reads == 1
    world.refresh(after=1)
    assert world.reads == 2


def test_an_interrupted_read_is_repeated() -> None:
    world = World()
    world.fails = True
    with pytest.raises(ConnectionError):
        world.refresh()
    world.fails = False
    world.refresh()
    assert world.decoded == ["a", "folder/b"]


def test_it_forgets_deleted_nodes_and_all_that_was_taken() -> None:
    world = World()
    world.refresh()
    del world.nodes["folder/b"]
    world.last_write = 2
    world.refresh()
    kept = world.warm.take()
    assert list(kept) == ["a"]
    assert kept_record(kept, "a", b'{"n":1}') == {"n": 1}
    assert kept_record(kept, "a", b'{"n":2}') is None
    assert world.warm.take() == {}
