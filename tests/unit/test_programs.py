"""The archives for agents are reproducible and complete, and the cached executor is never stale."""

import os
import platform
import shutil
import subprocess
import sys
import zipfile
from importlib.util import MAGIC_NUMBER
from pathlib import Path

import pytest

import holdfast_executor
from holdfast import programs
from holdfast.agent.ceph.dvdcli import is_ours
from holdfast.runtimes.folder import RuntimeFolder
from tests.executor_archive import working_pythons

NEED_CEPH = ("backup_calls", "backup_copy", "connection", "images", "pool", "reach", "watcher")


@pytest.fixture
def kept(tmp_path, monkeypatch):
    monkeypatch.setattr(sys, "dont_write_bytecode", False)
    monkeypatch.setattr(programs, "executor_sources", lambda: {"__main__.py": b"print(1)"})
    return tmp_path / "kept"


def test_the_executor_is_built_once(kept, monkeypatch):
    built = programs.executor(kept)
    monkeypatch.delattr(programs, "_byte_code")
    assert programs.executor(kept) == built


@pytest.mark.parametrize("damage", [lambda b: b"", lambda b: b[:-9], lambda b: b[:-1] + b"x"])
def test_a_damaged_cache_is_replaced(kept, damage):
    built, whole = programs.executor(kept), kept.read_bytes()
    kept.write_bytes(damage(whole))
    assert (programs.executor(kept), kept.read_bytes()) == (built, whole)


def test_other_sources_give_another_executor(kept, monkeypatch):
    before = programs.executor(kept)
    monkeypatch.setattr(programs, "executor_sources", lambda: {"__main__.py": b"print(2)"})
    assert programs.executor(kept) != before


def test_the_executor_needs_no_cache(kept):
    assert programs.executor(kept / "missing" / "file") == programs.executor(kept)


@pytest.mark.slow
def test_an_installation_in_another_folder_packs_the_same_bytes(tmp_path):
    others = shutil.ignore_patterns("__pycache__", "ready_made", "core", "api")
    for module in (programs, holdfast_executor):
        package = Path(module.__file__).parent
        shutil.copytree(package, tmp_path / package.name, ignore=others, copy_function=shutil.copy)
    code = "from holdfast.programs import *\nfor f in executor, backup, storage: print(f().sha256)"
    variables = {**os.environ, "PYTHONPATH": str(tmp_path)}
    found = subprocess.check_output([sys.executable, "-SO", "-c", code], env=variables, text=True)
    ours = programs.executor(), programs.backup(), programs.storage()
    assert found.split() == [each.sha256 for each in ours]


@pytest.mark.slow
@pytest.mark.parametrize("program", [programs.executor, programs.backup, programs.storage])
def test_the_oldest_python_imports_every_module_from_the_archive_alone(program, tmp_path):
    file = program().write(tmp_path / "program")
    with zipfile.ZipFile(file) as archive:
        paths = [name[:-3] for name in archive.namelist() if name.endswith(".py")]
    modules = {path.removesuffix("/__init__").replace("/", ".") for path in paths}
    modules -= {f"holdfast.agent.ceph.{name}" for name in NEED_CEPH}
    code = "import sys; sys.path.insert(0, sys.argv[1]); list(map(__import__, sys.argv[2:]))"
    python = [*working_pythons(), sys.executable][0]
    done = subprocess.run([python, "-IS", "-c", code, file, *sorted(modules)], capture_output=True)
    assert (done.returncode, done.stderr.decode()) == (0, "")


def test_this_release_and_earlier_ones_recognize_the_driver(tmp_path):
    assert is_ours(programs.storage().write(tmp_path / "dvdcli"))
    assert b"holdfast/storage/ceph/dvdcli.py" in programs.storage().content[: 1 << 20]


def test_a_python_of_the_runtimes_that_does_not_run_here_gets_no_byte_code(tmp_path):
    runtimes = RuntimeFolder(tmp_path, {"python-3.99.0": "0" * 64})
    assert runtimes.executor() == programs.executor()


@pytest.mark.slow
def test_the_python_of_the_runtimes_uses_its_own_byte_code(tmp_path):
    name = f"python-{platform.python_version()}"
    file = programs.executor(tmp_path / "kept", (name, Path(sys.executable))).write(
        tmp_path / "pyz"
    )
    done = subprocess.run([sys.executable, "-ISv", file], env={}, capture_output=True, text=True)
    assert "MESOS_AGENT_ENDPOINT is not set" in done.stderr
    assert f"{MAGIC_NUMBER.hex()}/holdfast_executor/volumes/" in done.stderr


@pytest.mark.slow
def test_the_executor_starts_if_the_unpacked_python_is_not_the_newest_runtime(tmp_path):
    unpacked = tmp_path / "python3"
    unpacked.write_text(
        "#!/bin/sh\nfor each in $(find . -name '*.py'); do echo other magic >${each}c; done"
    )
    unpacked.chmod(0o755)
    runtime = f"python-{platform.python_version()}", unpacked
    file = programs.executor(tmp_path / "kept", runtime).write(tmp_path / "pyz")
    done = subprocess.run([sys.executable, "-IS", file], env={}, capture_output=True, text=True)
    assert "MESOS_AGENT_ENDPOINT is not set" in done.stderr
