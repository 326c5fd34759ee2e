"""Finding and ending what agents leave behind."""

import os
from collections.abc import Callable, Iterator
from pathlib import Path

import pytest

from holdfast_playground import cgroups, leftovers, processes
from holdfast_playground.launchers import obstacle_to_linux
from holdfast_playground.processes import ProcessRecord
from tests.unit.playground.test_processes import wait_until

NO_CGROUP = "holdfast-no-such-cgroup"
Start = Callable[[str, dict[str, str]], ProcessRecord]


@pytest.fixture
def start(tmp_path: Path) -> Iterator[Start]:
    started: list[ProcessRecord] = []

    def spawn(script: str, environment: dict[str, str]) -> ProcessRecord:
        return processes.spawn(
            ["/bin/sh", "-c", script],
            {"PATH": "/usr/bin:/bin", **environment},
            tmp_path / "log",
            started.append,
        )

    yield spawn
    processes.kill(started)


def other_process(path: Path) -> ProcessRecord:
    """The record of the process whose id was written to the file."""
    wait_until(lambda: path.exists() and path.read_text().endswith("\n"))
    record = processes.record_of(int(path.read_text()))
    assert record is not None
    return record


@pytest.mark.parametrize("variable", ["MESOS_SANDBOX", "MESOS_DIRECTORY"])
def test_containers_are_found_by_their_sandbox(start: Start, tmp_path: Path, variable: str) -> None:
    mine = start("exec sleep 60", {variable: f"{tmp_path}/cluster/agent-1/runs/x"})
    neighbour = start("exec sleep 60", {variable: f"{tmp_path}/cluster-2/agent-1/runs/x"})

    leftovers.end_processes([], tmp_path / "cluster", NO_CGROUP)

    assert not processes.is_alive(mine)
    assert processes.is_alive(neighbour)


def test_all_that_a_process_started_ends_with_it(start: Start, tmp_path: Path) -> None:
    root = start(f"env -i setsid sleep 60 & echo $! > {tmp_path}/child; wait", {})
    child = other_process(tmp_path / "child")

    leftovers.end_processes([root], tmp_path / "cluster", NO_CGROUP)

    assert not processes.is_alive(root)
    assert not processes.is_alive(child)


def test_a_container_s_session_ends_with_it(start: Start, tmp_path: Path) -> None:
    """A task that lost its parent and its environment is still in its container's session."""
    environment = {"MESOS_SANDBOX": f"{tmp_path}/cluster/runs/x"}
    script = f"(env -i sleep 60 & echo $! > {tmp_path}/orphan) & wait $!; exec sleep 60"
    container = start(script, environment)
    orphan = other_process(tmp_path / "orphan")

    leftovers.end_processes([], tmp_path / "cluster", NO_CGROUP)

    assert not processes.is_alive(container)
    assert not processes.is_alive(orphan)


def test_this_process_and_its_ancestors_are_spared(tmp_path: Path, start: Start) -> None:
    me = processes.record_of(os.getpid())
    assert me is not None
    container = start("exec sleep 60", {"MESOS_SANDBOX": f"{tmp_path}/x"})

    leftovers.end_processes([me], tmp_path, NO_CGROUP)

    assert not processes.is_alive(container)


def test_mount_points_are_read_with_their_escapes() -> None:
    root = list(leftovers.mounts_under(Path("/")))
    assert Path("/") in root
    assert Path("/proc") in list(leftovers.mounts_under(Path("/proc")))
    assert list(leftovers.mounts_under(Path("/no such directory"))) == []


@pytest.fixture
def cgroup() -> Iterator[str]:
    name = f"holdfast-test-{os.getpid()}"
    if why := obstacle_to_linux():
        pytest.skip(why)
    cgroups.prepare(cgroups.Cgroups(), name)
    (cgroups.controllers_v1()["freezer"] / name).mkdir()
    yield name
    cgroups.remove(name)
    cgroups.release(name)


def test_what_is_frozen_while_all_is_being_ended_ends_too(
    start: Start, cgroup: str, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """An agent freezes a container to end it, and may be killed before it thaws it."""
    thaw, thawed = cgroups.thaw, []
    freezer = cgroups.controllers_v1()["freezer"]

    def thaw_and_freeze(name: str) -> None:
        thaw(name)
        thawed.append(name)
        if len(thawed) == 1:
            (freezer / name / "freezer.state").write_text("FROZEN")

    monkeypatch.setattr(cgroups, "thaw", thaw_and_freeze)
    root = start("exec sleep 60", {})
    (freezer / cgroup / "cgroup.procs").write_text(str(root.pid))

    leftovers.end_processes([root], tmp_path / "cluster", cgroup)

    assert not processes.is_alive(root)


@pytest.mark.parametrize(
    ("files", "remains"),
    [
        (["pid", "io_switchboard/socket"], False),
        (["pid", "io_switchboard/socket", "io_switchboard/pid"], True),
        (["io_switchboard/socket"], True),
        (["pid"], True),
    ],
    ids=["half removed", "running", "being launched", "without a switchboard"],
)
def test_only_a_half_removed_container_leaves_the_runtime_dir(tmp_path, files, remains):
    executor = tmp_path / "containers" / "executor"
    container = executor / "containers" / "task" / "containers" / "operator-1"
    for path in [executor / "pid", *(container / name for name in files)]:
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_text("17")

    leftovers.remove_half_removed_containers(tmp_path)

    assert container.exists() == remains
    assert (executor / "pid").exists()
