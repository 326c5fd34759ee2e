"""The simulated repository behaves as restic does: each scenario runs on both, through the port."""

import random

import pytest

from holdfast.agent.backup import restic as real
from holdfast.agent.backup.restic_urls import SHARED
from holdfast.agent.backup.rules.contents import seconds
from holdfast.agent.backup.rules.failure_codes import Failed, FailureCode
from tests.restics import quick_init, restic  # noqa: F401 (a fixture)
from tests.simulation.clock import START, Clock
from tests.simulation.parts.backups import repository as simulated

FOLDER = "sim/db-0/data"
SIZE = 100_000
OLD, NEW = (random.Random(seed).randbytes(SIZE) for seed in (1, 2))
"""One block each: restic splits nothing below 512 KB."""


class Simulated:
    def __init__(self):
        self._storage = simulated.Storage(Clock(0))

    def open(self, password=simulated.PASSWORD):
        return simulated.Restic(self._storage, FOLDER, simulated.AtOnce(START, password))

    def create(self):
        self.open().create()

    def blocks(self):
        return sorted(self._storage.folders[FOLDER].blocks & {OLD, NEW})

    def lose(self, block):
        self._storage.folders[FOLDER].lose(block, 0.0)

    def corrupt(self, block):
        self._storage.folders[FOLDER].corrupt.add(block)

    def go_away(self):
        self._storage.faults[simulated.Fault.REFUSES] = float("inf")


class Real:
    """A folder. Each block of these tests is in a file of its own, apart from the small trees."""

    def __init__(self, program, root):
        self._program, self._root = program, root
        self._url = str(root)
        (root / SHARED).touch()

    def open(self, password=simulated.PASSWORD):
        environment = {"RESTIC_REPOSITORY": self._url, "RESTIC_PASSWORD": password}
        return real.Restic(self._program, environment, FOLDER)

    def create(self):
        quick_init(self._root / FOLDER, simulated.PASSWORD)

    def blocks(self):
        files = (self._root / FOLDER / "data").glob("*/*")
        return sorted(each for each in files if each.stat().st_size >= SIZE)

    def lose(self, block):
        block.unlink()

    def corrupt(self, block):
        block.chmod(0o600)
        with block.open("r+b") as file:
            file.seek(SIZE // 2)
            file.write(b"not what was saved")

    def go_away(self):
        self._url = "rclone:nowhere:backups"  # its program is in no PATH


@pytest.fixture
def storages(restic, tmp_path):  # noqa: F811
    return Simulated(), Real(restic, tmp_path)


def trouble_of(call, *arguments):
    with pytest.raises(Failed) as failure:
        call(*arguments)
    return failure.value.trouble


def read(repository, snapshot):
    return b"".join(repository.read(snapshot, "data"))


def with_a_backup(storage):
    """Return the repository, the id of its snapshot, and the block of that."""
    storage.create()
    repository = storage.open()
    snapshot = repository.save("data", ["data", "run=1"], [OLD])
    (block,) = storage.blocks()
    return repository, snapshot, block


def test_a_lost_block_is_stored_again_only_after_a_repair(storages):
    for storage in storages:
        repository, first, block = with_a_backup(storage)
        storage.lose(block)
        repository.save("data", [], [OLD])
        assert not storage.blocks(), "the index names it"
        assert not repository.is_whole()
        repository.repair()
        assert not repository.has_blocks(first)
        repository.save("data", [], [OLD])
        assert read(repository, first) == OLD


@pytest.mark.slow
def test_snapshots_have_their_tags_and_a_broken_input_leaves_none(storages):
    def broken():
        yield NEW
        raise Failed("the command has failed", FailureCode.COMMAND_FAILED)

    for storage in storages:
        assert storage.open().snapshots() is None
        repository, snapshot, _ = with_a_backup(storage)
        assert trouble_of(repository.save, "data", [], broken()) is FailureCode.COMMAND_FAILED
        (listed,) = repository.snapshots()
        assert (listed["id"][: len(snapshot)], listed["tags"]) == (snapshot, ["data", "run=1"])
        assert seconds(listed["time"]) >= START
        assert repository.is_whole()
        assert repository.has_blocks(snapshot)


@pytest.mark.slow
def test_a_wrong_password_and_a_storage_that_is_away_are_not_an_empty_folder(storages):
    for storage in storages:
        storage.open().create()
        assert trouble_of(storage.open("wrong").snapshots) is FailureCode.WRONG_PASSWORD
        storage.go_away()
        assert trouble_of(storage.open().snapshots) is FailureCode.UNREACHABLE


@pytest.mark.slow
def test_blocks_are_stored_once_and_pruned_with_their_last_snapshot(storages):
    for storage in storages:
        repository, first, _ = with_a_backup(storage)
        second, other = (repository.save("data", [], [block]) for block in (OLD, NEW))
        repository.forget([first, other])
        assert len(storage.blocks()) == 2
        assert repository.size() >= 2 * SIZE
        repository.prune()
        assert len(storage.blocks()) == 1
        assert [each["id"][:8] for each in repository.snapshots()] == [second[:8]]
        assert read(repository, second) == OLD


@pytest.mark.slow
def test_a_snapshot_that_lacks_a_block_cannot_be_read_and_stops_prune(storages):
    for storage in storages:
        repository, damaged, block = with_a_backup(storage)
        storage.lose(block)
        assert repository.has_blocks(damaged), "it looks only at the index"
        repository.repair()
        assert trouble_of(read, repository, damaged) is FailureCode.DAMAGED
        assert not repository.is_whole()
        trouble_of(repository.prune)
        repository.forget([damaged])
        repository.prune()
        assert repository.is_whole()


@pytest.mark.long
def test_a_read_fails_at_a_block_that_only_the_index_has(storages):
    """restic 0.14 tries again for most of a minute."""
    for storage in storages:
        repository, damaged, block = with_a_backup(storage)
        storage.lose(block)
        assert trouble_of(read, repository, damaged) is FailureCode.DAMAGED


@pytest.mark.slow
def test_only_a_read_finds_a_corrupt_block_which_then_counts_as_gone(storages):
    for storage in storages:
        repository, snapshot, block = with_a_backup(storage)
        assert repository.read_part(1, 1)
        storage.corrupt(block)
        assert repository.is_whole()
        assert not repository.read_part(1, 1)
        assert not repository.has_blocks(snapshot)
        repository.save("data", [], [OLD])
        assert read(repository, snapshot) == OLD
