"""The archive that a start takes from the former one is the one that it would build."""

import sys

import pytest

from holdfast.daemon.executor_archive import executor_archive
from holdfast_executor import archive


@pytest.fixture
def kept(tmp_path, monkeypatch):
    monkeypatch.setattr(sys, "dont_write_bytecode", False)
    return tmp_path / "kept"


def test_it_is_built_once(kept, tmp_path, monkeypatch):
    built = archive.build(tmp_path).read_bytes()
    assert executor_archive(kept) == built
    monkeypatch.delattr(archive, "pack")
    assert executor_archive(kept) == built


@pytest.mark.parametrize("damage", [lambda b: b"", lambda b: b[:-9], lambda b: b[:-1] + b"x"])
def test_a_damaged_one_is_replaced(kept, damage):
    built, whole = executor_archive(kept), kept.read_bytes()
    kept.write_bytes(damage(whole))
    assert (executor_archive(kept), kept.read_bytes()) == (built, whole)


def test_other_sources_give_another_one(kept, monkeypatch):
    before, sources = executor_archive(kept), archive.sources()
    name = "holdfast_executor/main.py"
    sources[name] = sources[name].replace(b"gc.freeze", b"gc.enable")
    monkeypatch.setattr(archive, "sources", lambda: sources)
    assert executor_archive(kept) != before


def test_it_need_not_be_kept(kept):
    assert executor_archive(kept / "missing" / "file") == executor_archive(kept)
