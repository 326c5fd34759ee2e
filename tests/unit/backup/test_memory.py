"""The work ends before the memory of its container does."""

import os
import sys
from pathlib import Path

import pytest

from holdfast.agent.backup import memory
from holdfast.agent.backup.memory import MB
from holdfast.agent.backup.rules.failure_codes import FailureCode
from tests.unit.backup.archive import Archive, needs_restic, needs_root, wait_until

VERSIONS = {
    1: ("4:memory:/mesos/a/leaf", "cgroup cgroup rw,memory", "memory.limit_in_bytes", "total_"),
    2: ("0::/mesos/a/leaf", "cgroup2 cgroup2 rw", "memory.max", ""),
}


@pytest.mark.parametrize("version", VERSIONS)
def test_the_nearest_limit_counts_and_the_page_cache_does_not(tmp_path, version):
    group, mount, file, prefix = VERSIONS[version]
    (tmp_path / "cgroup").write_text(f"5:cpu:/other\n{group}\n")
    (tmp_path / "mountinfo").write_text(f"30 20 0:1 / {tmp_path} rw shared:1 - {mount}\n")
    limited = tmp_path / "mesos/a"
    (limited / "leaf").mkdir(parents=True)
    (limited / "leaf" / file).write_text("max\n" if version == 2 else f"{2**63 - 4096}\n")
    assert memory.container(str(tmp_path)) is None
    (limited / file).write_text(f"{320 * MB}\n")
    used = {"active_anon": 60, "inactive_anon": 40, "inactive_file": 200}
    (limited / "memory.stat").write_text("".join(f"{prefix}{k} {used[k] * MB}\n" for k in used))
    assert memory.container(str(tmp_path)).room() == 200 * MB


@pytest.mark.parametrize(
    ("file", "text", "is_used"),
    [
        ("/proc/sys/vm/swappiness", "60\n", True),
        ("/proc/sys/vm/swappiness", "0\n", False),
        ("/cgroup/mesos/memory.swap.max", "max\n", True),
        ("/cgroup/mesos/memory.swap.max", "0\n", False),
    ],
)
def test_swap_counts_only_if_the_kernel_would_use_it(monkeypatch, file, text, is_used):
    files = {
        "/proc/meminfo": "SwapFree: 1000000 kB\n",
        "/cgroup/mesos/a/memory.max": f"{320 * MB}\n",
        "/cgroup/mesos/a/memory.stat": f"active_anon {310 * MB}\n",
        file: text,
    }
    monkeypatch.setattr(memory, "_read", lambda path: files.get(path, ""))
    full = memory.Container("/cgroup/mesos/a", ("active_anon",), "memory.max")
    assert (full.room() > 0) is is_used


def test_the_threads_of_restic_go_by_the_memory_and_not_by_the_cores(monkeypatch):
    monkeypatch.setattr(os, "sched_getaffinity", lambda _: range(16))
    threads = [memory.bounds(mb, mb * MB)["GOMAXPROCS"] for mb in (64, 256, 1024)]
    assert threads == ["2", "2", "8"]
    assert int(memory.bounds(256, 200 * MB)["GOMEMLIMIT"]) < 200 * MB


@pytest.mark.parametrize(
    ("cores", "room", "threads"),
    [(2, 383 * MB, "2"), (2, 384 * MB, "4"), (2, None, "4"), (1, None, "2"), (16, 8000 * MB, "4")],
)
def test_restic_gets_spare_threads_only_with_ample_memory(monkeypatch, cores, room, threads):
    monkeypatch.setattr(os, "sched_getaffinity", lambda _: range(cores))
    assert memory.bounds(256, room)["GOMAXPROCS"] == threads


@pytest.fixture
def cgroup():
    """A cgroup of 300 MB below that of the tests."""
    lines = [line.split(":") for line in Path("/proc/self/cgroup").read_text().splitlines()]
    own = [path for _, names, path in lines if names == "memory"]
    if not own:
        pytest.skip("needs the memory controller of cgroups v1")
    folder = Path(f"/sys/fs/cgroup/memory{own[0]}/holdfast-test-{os.getpid()}")
    folder.mkdir()
    (folder / "memory.limit_in_bytes").write_text(str(300 * MB))
    (folder / "memory.swappiness").write_text("0")
    yield folder
    wait_until(lambda: not (folder / "cgroup.procs").read_text())
    folder.rmdir()


@needs_root
@needs_restic
@pytest.mark.slow
def test_a_backup_may_use_what_is_free_and_ends_before_the_kernel_kills(tmp_path, cgroup):
    archive = Archive(tmp_path)
    inside = ["sh", "-c", f'echo $$ >{cgroup}/cgroup.procs; exec "$@"', "-"]
    # At most 100 MB in a second: on a busy machine the guard can lose against a faster command.
    slowly = "[time.sleep(0.01) or bytes([1]) * 2**20 for _ in range(%d)]"
    takes = f"{sys.executable} -c 'import time; print(len({slowly}))'"
    assert archive.run(takes % 130, wrapper=inside, memory_mb=64) == ""
    why = archive.run(takes % 400, wrapper=inside, after="touch undone")
    assert "Raise the backup's `memory`" in why
    assert archive.trouble is FailureCode.OUT_OF_MEMORY
    assert (tmp_path / "undone").exists()
    assert "oom_kill 0" in (cgroup / "memory.oom_control").read_text()
