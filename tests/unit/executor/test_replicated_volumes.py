"""A real executor on real XFS. A file system that is shut down is what a fence leaves behind."""

import errno
import os
import shutil
import signal
import subprocess
from contextlib import ExitStack, contextmanager

import pytest

from holdfast.mesos.status_signs import signs_of
from holdfast_executor.containers.runner import with_sandbox
from holdfast_executor.contract import SANDBOX_IN_CONTAINER
from holdfast_executor.contract.replicated import DRIVER, FENCED
from holdfast_executor.contract.report import decode
from holdfast_executor.reactor import Reactor
from holdfast_executor.volumes import fence_watch, last_sync
from holdfast_executor.volumes.fence_watch import FenceWatch
from holdfast_executor.volumes.folder_lock import FolderLock
from holdfast_executor.volumes.last_sync import End, LastSync
from holdfast_playground.disks import attached
from tests.unit.executor.fake_agent import eventually

MOUNT = {
    "container_path": "data",
    "mode": "RW",
    "source": {"type": "DOCKER_VOLUME", "docker_volume": {"driver": DRIVER, "name": "v-1.7"}},
}
SERVER = "trap 'touch told' TERM; while :; do sleep 0.1; done"
PATIENT = {"kill_policy": {"grace_period": {"nanoseconds": 600 * 10**9}}}


class Xfs:
    """An image with a file system."""

    def __init__(self, image, cleanup):
        self.image, self._cleanup = image, cleanup
        with image.open("wb") as file:
            file.truncate(400 * 2**20)
        subprocess.run(["mkfs.xfs", "-q", "-d", "size=300m", image], check=True)

    def mount(self, folder, *source):
        if not source:
            with attached(self.image) as device:
                return self.mount(folder, device)
        folder.mkdir()
        command = ["mount", *source, folder]
        if (done := subprocess.run(command, capture_output=True, text=True)).returncode:
            pytest.skip(f"cannot mount XFS: {done.stderr}")
        self._cleanup.callback(subprocess.run, ["umount", "--lazy", folder], check=True)
        return folder


@pytest.fixture
def xfs(tmp_path):
    if os.geteuid() or not shutil.which("mkfs.xfs"):
        pytest.skip("needs root and xfsprogs")
    with ExitStack() as cleanup:
        cleanup.callback((tmp_path / "image").unlink)
        yield Xfs(tmp_path / "image", cleanup)


@pytest.fixture
def executor(xfs, agent, start_executor):
    agent.volumes = [MOUNT]
    return start_executor(lambda sandbox: xfs.mount(sandbox / "data"))


def shut_down(folder):
    """Drop all that is not on the device, and fail every later call."""
    subprocess.run(["xfs_io", "-x", "-c", "shutdown", folder], check=True)


@contextmanager
def hanging(folder):
    subprocess.run(["xfs_freeze", "-f", folder], check=True)
    try:
        yield
    finally:
        subprocess.run(["xfs_freeze", "-u", folder], check=True)


def test_it_is_a_volume_of_the_pod(agent, executor):
    executor.launch('echo "$HOLDFAST_VOLUMES" > data/seen; sleep 600')
    seen = eventually(lambda: executor.read("data/seen"), "the task writes")
    assert seen == "data\n"
    assert not FolderLock(str(executor.sandbox / "data")).take()
    eventually(lambda: agent.messages, "a report")
    report = decode(agent.messages[0])
    assert list(report.volumes) == ["v-1"]
    assert (report.volumes["v-1"].epoch, report.volumes["v-1"].hangs_for) == (7, 0)
    assert 200 < report.use["v-1"].disk < 300


@pytest.mark.parametrize("of_the_driver", [False, True])
def test_nothing_starts_on_a_bare_folder(agent, start_executor, xfs, tmp_path, of_the_driver):
    def prepare(sandbox):
        if of_the_driver:
            (tmp_path / "unmounted").mkdir()
            xfs.mount(sandbox / "data", "--bind", tmp_path / "unmounted")
        else:
            (sandbox / "data").mkdir()

    agent.volumes = [MOUNT]
    executor = start_executor(prepare)
    executor.launch("touch data/rows")
    assert agent.status("TASK_FAILED")["message"].startswith("volume data is not mounted")
    assert executor.wait() == 0
    assert not os.listdir(executor.sandbox / "data")
    assert not agent.messages, "the folder was measured as the volume"


def test_growth_is_reported_without_the_wait_for_the_next_round(agent, executor):
    executor.launch("sleep 600")
    executor.launch("true", "t2")  # its end shows that the storage has taken a write
    agent.status("TASK_FINISHED", "t2")
    subprocess.run(["xfs_growfs", executor.sandbox / "data"], check=True, capture_output=True)
    eventually(lambda: decode(agent.messages[-1]).use["v-1"].disk > 300, "the new size")


def test_a_fence_ends_all_tasks_without_grace(agent, executor):
    for name in ("t1", "t2"):
        executor.launch(SERVER, name, **PATIENT)
        agent.status("TASK_RUNNING", name)
    shut_down(executor.sandbox / "data")
    for name in ("t1", "t2"):
        assert agent.status("TASK_FAILED", name)["message"].startswith(f"{FENCED} data (")
    assert executor.wait() == 0
    assert not executor.members()
    assert not (executor.sandbox / "told").exists()


def test_a_task_whose_work_was_not_stored_has_not_finished(agent, executor):
    executor.launch("echo row > data/rows; xfs_io -x -c shutdown data")
    assert agent.status("TASK_FAILED")["message"].startswith(FENCED)
    assert "TASK_FINISHED" not in agent.states()


@pytest.mark.parametrize(("rest", "state"), [("", "TASK_FINISHED"), ("sleep 600", "TASK_KILLED")])
def test_all_is_on_the_device_when_the_end_is_reported(agent, executor, xfs, tmp_path, rest, state):
    agent.acknowledge = False  # the executor stays, and so does all that it has open
    executor.launch(f"echo row > data/rows; {rest}")
    eventually(lambda: executor.read("data/rows"), "the task writes")
    if rest:
        agent.kill("t1")
    agent.status(state)
    subprocess.run(["cp", "--sparse=always", xfs.image, tmp_path / "copy"], check=True)
    with attached(tmp_path / "copy") as device:
        successor = xfs.mount(tmp_path / "successor", "-o", "nouuid", device)
    (tmp_path / "copy").unlink()
    assert (successor / "rows").read_text() == "row\n"


def test_a_write_that_hangs_blocks_nothing_but_the_last_status(agent, executor):
    executor.launch("sleep 600")
    agent.status("TASK_RUNNING")
    with hanging(executor.sandbox / "data"):
        executor.launch("touch ran", "t2")
        eventually((executor.sandbox / "ran").exists, "a second task runs")
        executor.launch("sleep 600", "t3")
        agent.status("TASK_RUNNING", "t3")
        assert "TASK_FINISHED" not in agent.states("t2")
    agent.status("TASK_FINISHED", "t2")
    assert agent.states("t1") == ["TASK_RUNNING"]


def run_until(reactor, done):
    """Run the loop without its handlers of signals, which would outlast the test."""

    def look():
        reactor.reap()
        reactor.call_later(0.01, reactor.stop if done() else look)

    look()
    reactor.call_later(20, reactor.stop)
    reactor.run()
    assert done()


@pytest.mark.parametrize(
    ("state", "reported"), [("TASK_FINISHED", "TASK_FAILED"), ("TASK_KILLED", "TASK_KILLED")]
)
def test_the_wait_for_the_sync_has_a_limit(xfs, tmp_path, monkeypatch, state, reported):
    monkeypatch.setattr(last_sync, "PATIENCE", 0.2)
    monkeypatch.setattr(last_sync, "PATIENCE_FOR_WORK", 0.2)
    folder, reactor, groups, ends = xfs.mount(tmp_path / "data"), Reactor(), {}, []
    watch = FenceWatch(reactor, groups, pytest.fail, pytest.fail)
    with hanging(folder):
        watch.start({"data": str(folder)})
        LastSync(reactor, watch, End(state, "exit code 0"), ends.append)
        run_until(reactor, lambda: ends)
    for pid in groups:
        os.kill(pid, signal.SIGKILL)
        os.waitpid(pid, 0)
    assert [end.state for end in ends] == [reported]
    assert ends[0].message.endswith("may be lost: the storage has not answered in time")


def test_a_full_volume_is_not_fenced_and_is_still_probed(xfs, tmp_path):
    folder = xfs.mount(tmp_path / "data")
    with (folder / "all").open("wb") as file:
        size, step = 0, 2**28
        while step >= 4096:
            try:
                os.posix_fallocate(file.fileno(), size, step)
                size += step
            except OSError:
                step //= 2
    with pytest.raises(OSError, match="No space left"):
        fence_watch.write_byte(str(folder))
    changed = folder.stat().st_ctime_ns
    eventually(lambda: fence_watch._write(str(folder)) or folder.stat().st_ctime_ns > changed, "it")
    shut_down(folder)
    with pytest.raises(OSError, match="Input/output error"):
        fence_watch._write(str(folder))


def test_under_an_image_it_is_mounted_where_a_local_volume_is():
    sandbox, volume = with_sandbox({"volumes": [MOUNT]})["volumes"]
    assert sandbox["container_path"] == SANDBOX_IN_CONTAINER
    assert volume == {**MOUNT, "container_path": f"{SANDBOX_IN_CONTAINER}/data"}


@pytest.mark.parametrize(("error", "damaged"), [(errno.EUCLEAN, "data"), (errno.EIO, "")])
def test_only_a_damaged_file_system_is_named_in_a_label(error, damaged):
    watch = FenceWatch(Reactor(), {}, lambda: None, pytest.fail)
    watch._judge("data", error)
    labels = [(each["key"], each["value"]) for each in watch.causes.labels()["labels"]]
    assert watch.fenced
    assert signs_of("", labels).damaged_volume == damaged


def test_a_write_that_hangs_is_news_and_so_is_its_end(xfs, tmp_path, monkeypatch):
    monkeypatch.setattr(fence_watch, "HANGS_SECONDS", 0.2)
    folder, reactor, news = xfs.mount(tmp_path / "data"), Reactor(), []
    watch = FenceWatch(reactor, {}, pytest.fail, lambda: news.append(watch.hangs_for("data")))
    with ExitStack() as frozen:
        frozen.enter_context(hanging(folder))
        watch.start({"data": str(folder)})
        run_until(reactor, lambda: (news and frozen.close()) or news[1:])
    assert news[0] >= 0.2
    assert news[1] == 0
