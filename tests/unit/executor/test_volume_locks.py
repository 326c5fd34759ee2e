"""One writer for each volume: real executors, and what they do when another has the lock."""

import errno
import fcntl
import os
import signal
from collections.abc import Callable, Iterator
from pathlib import Path
from types import SimpleNamespace

import pytest

from holdfast_executor.contract.launch import TaskLaunch, Volume
from holdfast_executor.contract.mounts import ENV_MOUNTS, Mount
from holdfast_executor.reactor import Reactor
from holdfast_executor.volumes.lock_holders import holders
from holdfast_executor.volumes.locks import VolumeLocks
from holdfast_executor.volumes.paths import volumes_of
from tests.unit.containing import containing
from tests.unit.executor.fake_agent import FakeAgent, RunningExecutor, eventually

DISK = {
    "name": "disk",
    "type": "SCALAR",
    "scalar": {"value": 16},
    "disk": {
        "persistence": {"id": "v-1"},
        "volume": {"container_path": "data", "mode": "RW"},
    },
}
RESOURCES = [{"name": "cpus", "type": "SCALAR", "scalar": {"value": 0.1}}, DISK]


@pytest.fixture
def volume(tmp_path: Path, agent: FakeAgent) -> Path:
    agent.resources = RESOURCES
    folder = tmp_path / "volume"
    folder.mkdir()
    return folder


@pytest.fixture
def start_on_volume(
    start_executor: Callable[..., RunningExecutor], volume: Path
) -> Callable[[], RunningExecutor]:
    """An executor whose sandbox leads to the volume, as an agent without isolation has it."""

    def start() -> RunningExecutor:
        executor = start_executor()
        (executor.sandbox / "data").symlink_to(volume)
        return executor

    return start


@pytest.fixture
def another(volume: Path) -> Iterator[int]:
    """The volume is locked by this process."""
    opened = os.open(volume, os.O_RDONLY)
    fcntl.flock(opened, fcntl.LOCK_EX)
    yield opened
    os.close(opened)


def is_free(volume: Path) -> bool:
    opened = os.open(volume, os.O_RDONLY)
    try:
        fcntl.flock(opened, fcntl.LOCK_EX | fcntl.LOCK_NB)
    except BlockingIOError:
        return False
    finally:
        os.close(opened)
    return True


def test_tasks_of_one_executor_share_its_lock(
    agent: FakeAgent, start_on_volume: Callable[[], RunningExecutor], volume: Path
) -> None:
    executor = start_on_volume()
    executor.launch("exec sleep 100", "t1")
    executor.launch("exec sleep 100", "t2")
    agent.status("TASK_RUNNING", "t1")
    agent.status("TASK_RUNNING", "t2")
    assert not is_free(volume)

    def are_the_holders() -> bool:
        """Any other child of the executor has the lock for a moment, until it runs its program."""
        found = dict(holders(str(volume)))
        return bool(found.pop(executor.process.pid, None)) and [*found.values()] == ["sleep"] * 2

    eventually(are_the_holders, "the executor and both tasks have the lock")
    assert list(volume.iterdir()) == []
    agent.kill("t1")
    agent.kill("t2")
    assert executor.wait() == 0
    assert is_free(volume)


def test_a_second_executor_waits_until_the_first_has_ended(
    agent: FakeAgent, start_on_volume: Callable[[], RunningExecutor], volume: Path
) -> None:
    first = start_on_volume()
    first.launch("echo first >> data/log; exec sleep 100")
    agent.status("TASK_RUNNING")
    second = start_on_volume()
    eventually(lambda: len(agent.subscribes) == 2, "the second subscribes")
    second.launch("echo second >> data/log", "t2")
    message = agent.status("TASK_STARTING", "t2")["message"]
    assert message.startswith("volume data is still used by processes ")
    assert f"{first.process.pid} (" in message
    assert (volume / "log").read_text() == "first\n"
    first.process.send_signal(signal.SIGTERM)
    first.process.wait(20)
    agent.status("TASK_FINISHED", "t2")
    assert (volume / "log").read_text() == "first\nsecond\n"


def test_what_outlives_a_killed_executor_keeps_the_lock(
    agent: FakeAgent, start_on_volume: Callable[[], RunningExecutor], volume: Path
) -> None:
    executor = start_on_volume()
    executor.launch("sleep 100 & echo $! > child; wait")
    agent.status("TASK_RUNNING")
    child = int(eventually(lambda: executor.read("child").strip(), "the child's id"))
    executor.process.kill()
    executor.process.wait(10)
    eventually(lambda: holders(str(volume)) == [(child, "sleep")], "only the child has the lock")
    assert not is_free(volume)
    os.kill(child, signal.SIGKILL)
    eventually(lambda: is_free(volume), "the lock is free")


def test_a_task_is_killed_while_it_waits(
    agent: FakeAgent,
    start_on_volume: Callable[[], RunningExecutor],
    volume: Path,
    another: int,
) -> None:
    executor = start_on_volume()
    executor.launch("touch data/started", "t1")
    executor.launch("touch data/started", "t2")
    agent.status("TASK_STARTING", "t1")
    agent.status("TASK_STARTING", "t2")
    agent.kill("t1")
    killed = agent.status("TASK_KILLED", "t1")
    assert killed["message"] == containing("killed while waiting for its volumes")
    agent.kill("t2")
    assert executor.wait() == 0
    assert list(volume.iterdir()) == []


class StartingTask:
    def __init__(self, sandbox: Path) -> None:
        self.plan = SimpleNamespace(sandbox=str(sandbox), persistent=[Volume("data", {})])
        self.plan.launch = TaskLaunch("", {})
        self.plan.external = ()
        self.calls: list[str] = []

    def report(self, message: str) -> None:
        self.calls.append(f"awaited: {message}")

    def proceed(self) -> None:
        self.calls.append("locked")

    def fail(self, message: str) -> None:
        self.calls.append(f"refused: {message}")


def told(
    folder: Path, log: Callable[[str], None] = lambda text: None, patience: float = 0.05
) -> list[str]:
    """The calls that a task gets about the volume `data` in a sandbox."""
    reactor, task = Reactor(), StartingTask(folder)
    locks = VolumeLocks(reactor, log, patience)
    locks.prepare(task)
    reactor.call_later(5 * patience, reactor.stop)
    if locks.waiting:
        reactor.run()
    return task.calls


def test_after_a_while_it_is_refused_with_who_has_it(
    volume: Path, another: int, tmp_path: Path
) -> None:
    (tmp_path / "data").symlink_to(volume)
    awaited, refused = told(tmp_path)
    ours = f"{os.getpid()} ({Path('/proc/self/comm').read_text().strip()})"
    assert awaited == f"awaited: volume data is still used by process {ours}"
    assert refused == (
        f"refused: volume data is still used by process {ours} after 0.05 s: "
        "nothing was started, and the data is unchanged"
    )


@pytest.mark.parametrize(
    ("launch", "file", "mode"),
    [
        (TaskLaunch("", {}), "rows", 0o700),
        (TaskLaunch("", {}, mounts=(Mount("data", "/db"),)), "lost+found", 0o700),
        (TaskLaunch("", {}, mounts=(Mount("data", "/db"),)), "rows", 0o775),
        (TaskLaunch("", {ENV_MOUNTS: "[]"}), "rows", 0o775),
    ],
)
def test_only_a_volume_that_an_image_has_used_keeps_its_mode(tmp_path, launch, file, mode):
    (tmp_path / "data" / file).mkdir(parents=True)
    (tmp_path / "data").chmod(0o775)
    task = StartingTask(tmp_path)
    task.plan.launch = launch
    VolumeLocks(Reactor(), pytest.fail).prepare(task)
    assert (tmp_path / "data").stat().st_mode & 0o777 == mode


def test_a_volume_that_is_not_there_is_refused(tmp_path: Path) -> None:
    assert told(tmp_path) == [
        "refused: volume data cannot be locked: No such file or directory; nothing was started"
    ]


def test_a_file_system_without_locks_is_told_in_the_log(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    (tmp_path / "data").mkdir()

    def without(descriptor: int, operation: int) -> None:
        raise OSError(errno.ENOLCK, "No locks available")

    monkeypatch.setattr(fcntl, "flock", without)
    log: list[str] = []
    assert told(tmp_path, log.append) == ["locked"]
    assert log == [containing("volume data is on a file system without locks (No locks available)")]


def test_only_persistent_volumes_count() -> None:
    assert volumes_of({"resources": RESOURCES}) == ["data"]
    mount = {"name": "disk", "disk": {"source": {"type": "MOUNT"}}}
    assert volumes_of({"resources": [mount]}) == []
    assert volumes_of({}) == []
