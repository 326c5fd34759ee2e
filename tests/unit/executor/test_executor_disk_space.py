"""Which disks of a task are full, in words."""

import os
from pathlib import Path
from types import SimpleNamespace

import pytest

from holdfast_executor.volumes import disk_space


def disks(monkeypatch: pytest.MonkeyPatch, *, free: int, files: int) -> None:
    """Have all disks as full as that, in blocks of a KB and in files."""
    found = SimpleNamespace(
        f_bavail=free, f_frsize=1024, f_blocks=65536, f_files=10000, f_favail=files
    )
    monkeypatch.setattr(os, "statvfs", lambda _path: found)


def test_a_full_disk_is_told_once(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    (tmp_path / "data").mkdir()
    disks(monkeypatch, free=65536, files=100)
    assert disk_space.full(str(tmp_path), ["data"]) == {}
    disks(monkeypatch, free=3, files=100)
    told = disk_space.full(str(tmp_path), ["data", "lost"])
    assert told == {None: "the disk of the agent is full: 0 of 64 MB are free"}
    disks(monkeypatch, free=65536, files=0)
    assert "no more files" in disk_space.full(str(tmp_path), ["data"])[None]


def test_a_volume_with_a_disk_of_its_own_has_its_name(monkeypatch: pytest.MonkeyPatch) -> None:
    disks(monkeypatch, free=0, files=100)
    # /proc is a file system of its own on every Linux.
    told = disk_space.full("/", ["proc"])
    assert told[None].startswith("the disk of the agent is full")
    assert "volume proc is full" in told["proc"]
