"""On one agent, only one executor of an instance runs tasks on the instance's external volumes."""

import signal

import pytest

from holdfast_executor.contract.launch import TaskLaunch
from holdfast_executor.contract.replicated import DRIVER
from holdfast_executor.volumes.instance_lock import InstanceLock
from holdfast_executor.volumes.paths import external_volumes_of
from tests.unit.executor.fake_agent import RunningExecutor, eventually
from tests.unit.executor.test_executor_containers import CONTAINER


def mounted(path, **source):
    return {"container_path": path, "mode": "RW", "source": source}


DOCKER = mounted("data", type="DOCKER_VOLUME", docker_volume={"driver": "rexray", "name": "db_0"})
CSI = mounted("/db", type="CSI_VOLUME", csi_volume={"plugin_name": "nfs"})


def sandbox_of(tmp_path, executor_id):
    """Make a sandbox where an agent makes it (Mesos' src/slave/paths.hpp)."""
    sandbox = tmp_path / "executors" / executor_id / "runs" / "container-1"
    sandbox.mkdir(parents=True)
    sandbox.with_name("latest").symlink_to(sandbox)
    return sandbox


@pytest.fixture
def start(agent, archive, tmp_path):
    started = []

    def start(executor_id):
        started.append(RunningExecutor(agent, archive, sandbox_of(tmp_path, executor_id)))
        eventually(lambda: len(agent.subscribes) == len(started), "the executor subscribes")
        return started[-1]

    yield start
    for executor in started:
        executor.close()


def test_a_second_executor_of_the_instance_waits_until_the_first_has_ended(agent, start, tmp_path):
    agent.volumes, log = [DOCKER], tmp_path / "log"
    first = start("pg__db-0__late")
    first.launch(f"echo first >> {log}; exec sleep 100")
    eventually(log.exists, "the first task writes")

    start("pg__db-0__next").launch(f"echo second >> {log}", "t2")
    message = agent.status("TASK_STARTING", "t2")["message"]
    assert message.startswith("volume data is still used by processes ")
    assert f"{first.process.pid} (" in message
    assert log.read_text() == "first\n"

    first.process.send_signal(signal.SIGTERM)
    agent.status("TASK_FINISHED", "t2")
    assert log.read_text() == "first\nsecond\n"


def test_a_task_with_an_image_waits_too(agent, start, tmp_path):
    assert InstanceLock(str(sandbox_of(tmp_path, "pg__db-0__late"))).take()
    container = {**CONTAINER, "volumes": [CSI]}
    start("pg__db-0__next").launch(TaskLaunch("true", {}, container=container))
    assert agent.status("TASK_STARTING")["message"].startswith("volume /db is still used by ")


def test_the_tasks_of_one_executor_share_the_lock(agent, start):
    agent.volumes = [DOCKER]
    executor = start("pg__db-0__only")
    for task_id in ("t1", "t2"):
        executor.launch("exec sleep 100", task_id)
        agent.status("TASK_RUNNING", task_id)


@pytest.mark.parametrize("other", ["pg__db-1__a", "pg__db-00__a", "pg__move.db-0__a", "p__db-0__a"])
def test_other_instances_and_former_executors_are_not_in_the_way(tmp_path, other):
    assert InstanceLock(str(sandbox_of(tmp_path, other))).take()
    sandbox_of(tmp_path, "pg__db-0__ended")
    sandbox_of(tmp_path, "pg__db-0__collected").rmdir()
    assert InstanceLock(str(sandbox_of(tmp_path, "pg__db-0__new"))).take()


def test_an_executor_that_waits_keeps_no_other_waiting(tmp_path):
    first, second = (sandbox_of(tmp_path, f"pg__db-0__{name}") for name in "ab")
    assert InstanceLock(str(first)).take()
    assert not InstanceLock(str(second)).take()
    first.rmdir()
    assert InstanceLock(str(sandbox_of(tmp_path, "pg__db-0__c"))).take()


def test_only_the_writable_volumes_of_other_drivers_count():
    host = mounted("logs", type="HOST_PATH", host_path={"path": "/var/log"})
    ceph = mounted("rbd", type="DOCKER_VOLUME", docker_volume={"driver": DRIVER, "name": "v.1"})
    assert external_volumes_of({"volumes": [host, DOCKER, ceph, CSI]}) == ("data", "/db")
    assert external_volumes_of({"volumes": [DOCKER | {"mode": "RO"}]}) == ()
    assert external_volumes_of({}) == ()
