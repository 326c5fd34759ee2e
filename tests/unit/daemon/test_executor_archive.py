"""The archive that a start takes from the former one is the one that it would build."""

import subprocess
import sys
import zipfile
from io import BytesIO

import pytest

from holdfast.daemon.executor_archive import executor_archive
from holdfast.runtimes.folder import RuntimeFolder
from holdfast_executor import archive, loader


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
@pytest.mark.slow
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


def test_the_python_of_the_runtimes_gets_byte_code_if_it_runs_here(kept, tmp_path):
    runtimes = RuntimeFolder(tmp_path, {"python-3.99.0": "0" * 64})
    assert executor_archive(kept, runtimes) == executor_archive(kept)
    (tmp_path / "python/bin").mkdir(parents=True)
    (tmp_path / "python/bin/python3").symlink_to(sys.executable)
    whole = zipfile.ZipFile(BytesIO(executor_archive(kept, runtimes)))
    with whole, zipfile.ZipFile(tmp_path / "added.pyz", "w") as only_added:
        for name in whole.namelist():
            if not name.endswith((".pyc", loader.BYTE_CODE, loader.SOURCES)):
                only_added.writestr(name, whole.read(name))
    command = [sys.executable, "-IS", tmp_path / "added.pyz"]
    done = subprocess.run(command, env={}, cwd=tmp_path, capture_output=True, text=True)
    assert "MESOS_AGENT_ENDPOINT is not set" in done.stderr
