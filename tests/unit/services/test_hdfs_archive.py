"""services/hdfs/archive.py takes no part of a backup for all of it."""

import io
import json
import sys
import tarfile
from types import ModuleType

import pytest

from tests.unit.services.conftest import Program


@pytest.fixture
def archive(program: Program, monkeypatch: pytest.MonkeyPatch) -> ModuleType:
    monkeypatch.setenv("FRAMEWORK_NAME", "hdfs")
    monkeypatch.setenv("ZOOKEEPER", "zk1:2181/hdfs")
    return program("hdfs", "archive")


def test_an_archive_that_ends_between_two_files_is_incomplete(
    archive: ModuleType, monkeypatch: pytest.MonkeyPatch
) -> None:
    def read(*names: str) -> list[str]:
        given = b"".join(tarfile.TarInfo(name).tobuf() for name in names)
        monkeypatch.setattr(sys, "stdin", io.TextIOWrapper(io.BytesIO(given)))
        return [entry.name for entry, _ in archive.entries()]

    assert read("a", "b", ".") == ["a", "b", "."]
    with pytest.raises(OSError, match="incomplete"):
        read("a", "b")


def test_the_input_is_read_to_its_end_before_files_are_published(archive, monkeypatch):
    given = io.BytesIO(tarfile.TarInfo(".").tobuf() + bytes(100_000))
    monkeypatch.setattr(sys, "stdin", io.TextIOWrapper(given))
    assert len(list(archive.entries())) == 1
    assert given.read() == b""


@pytest.mark.parametrize(
    ("folders", "names"),
    [("", ["."]), ("/a/b/c a/d/ /-e", ["a/b/c", "a/d", "-e", "a/b", "a", "."])],
)
def test_folders_above_the_chosen_ones_are_saved_once_and_the_root_last(
    archive: ModuleType, monkeypatch: pytest.MonkeyPatch, folders: str, names: list[str]
) -> None:
    monkeypatch.setenv("BACKUP_FOLDERS", folders)
    monkeypatch.setattr(archive.webhdfs, "status", lambda _path: {"type": "DIRECTORY"})
    monkeypatch.setattr(archive.webhdfs, "listing", lambda _path: ())
    assert [name for name, _, _ in archive.saved()] == names


def test_a_listing_that_does_not_go_on_is_an_error(archive, monkeypatch):
    part = {"partialListing": {"FileStatuses": {"FileStatus": [{"pathSuffix": "a"}]}}}
    answer = {"DirectoryListing": {**part, "remainingEntries": 1}}
    monkeypatch.setattr(archive.webhdfs, "ask", lambda *_, **__: answer)
    with pytest.raises(OSError, match="does not go on after a"):
        list(archive.webhdfs.listing("/"))


@pytest.mark.parametrize(
    ("properties", "status", "copies"),
    [
        ("", {"replication": 2}, 2),
        ("", {"replication": 1, "ecBit": True}, 3),
        ("dfs.replication=4", {"replication": 1}, 4),  # as earlier releases saved erasure coding
        ("dfs.namenode.replication.min=1", {"replication": 1}, 1),
        ("dfs.namenode.replication.min=1", {"replication": 1, "ecBit": True}, 3),
    ],
)
def test_a_restored_file_gets_enough_copies(archive, monkeypatch, properties, status, copies):
    """The copy of a file with erasure coding had one replica (apache/hadoop 6540)."""
    monkeypatch.setenv("PROPERTIES", properties)
    monkeypatch.setattr(archive, "ask", lambda *_, **__: {"XAttrs": []})
    file = {"type": "FILE", "owner": "ann", "group": "staff", "permission": "644"}
    numbers = {"length": 1, "modificationTime": 0, "blockSize": 512}
    entry = archive.describe("a", "/a", file | numbers | status, "")
    assert archive.copies(json.loads(entry.pax_headers[archive.MORE])) == copies
