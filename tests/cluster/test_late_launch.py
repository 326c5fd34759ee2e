"""A launch reaches its agent only after the master has forgotten the task."""

import subprocess
from contextlib import contextmanager
from dataclasses import replace

import pytest

from holdfast_playground import faults, network
from holdfast_playground.cluster import ClusterSpec, running
from holdfast_playground.launchers import obstacle_to_linux
from tests.cluster import folder_driver
from tests.cluster.data_service import assert_nothing_is_lost, definition, place, status
from tests.cluster.running_service import Scheduler, wait_until

OBSTACLE = network.obstacle()
pytestmark = pytest.mark.skipif(OBSTACLE is not None, reason=f"no network namespaces: {OBSTACLE}")
# TCP repeats the master's messages after about 13 and 26 seconds. The second time is after the
# agent was removed and has registered again, and before it would be removed once more.
SPEC = ClusterSpec(agents=1, network_namespaces=True, ping_timeout_seconds=1, max_ping_timeouts=17)
# Like a server that shuts down cleanly, the task goes on for some seconds after SIGTERM.
ON_EXTERNAL_VOLUME = """
name: log
scheduler:
  zookeeper: {{{FRAMEWORK_ZOOKEEPER}}}
pods:
  node:
    count: 1
    external-volumes:
      data: {type: DOCKER, driver-name: folder, container-path: data}
    tasks:
      writer:
        goal: RUNNING
        cmd: >-
          trap '' TERM; exec 9>>data/lock; flock --nonblock 9 || touch data/conflict;
          echo $MESOS_TASK_ID >> data/starts; exec sleep 100000
        cpus: 0.1
        memory: 32
        kill-grace-period: 3
"""


@contextmanager
def deaf(cluster):
    """Drop what the master sends to the agent. The agent's own connections keep working."""

    def rule(words):
        namespace = cluster.network.namespace("agent-1")
        subprocess.run(["ip", "-netns", namespace, "rule", *words.split()], check=True, timeout=30)

    rule("add priority 100 lookup local")  # to make room before it
    rule("delete priority 0")
    rule(f"add priority 5 from {cluster.network.block.client(1)} lookup local")  # the scheduler
    rule("add priority 10 iif eth0 ipproto tcp dport 5051 blackhole")
    try:
        yield
    finally:
        rule("delete priority 10")


def launch_after(service, earlier):
    """Wait until the master has a task that is not among the earlier ones, and return its id."""

    def launched():
        (task,) = service.instances()["node-0"]["tasks"]
        return task["id"] not in earlier and task["id"]

    return wait_until("the task is launched again", launched)


def deliver_a_launch_late(service):
    """Let the agent get a forgotten launch together with its successor, and wait until well."""
    first = launch_after(service, set())
    (container,) = faults.containers(service.cluster, 1)
    with deaf(service.cluster):
        faults.executor_kill(container)
        late = launch_after(service, {first})
        assert status(service, "node-0") == "STAGING"
        launch_after(service, {first, late})

    wait_until("the late task is killed", lambda: f"killing {late}" in service.log)
    wait_until("one executor is left", lambda: len(faults.containers(service.cluster, 1)) == 1)
    service.wait_well()


@pytest.mark.slow
def test_a_task_that_the_master_does_not_know_gives_way_to_its_successor(tmp_path):
    svc_yml = tmp_path / "svc.yml"
    svc_yml.write_text(definition(count=1))
    with (
        running(tmp_path / "cluster", SPEC, keep_logs=True) as cluster,
        Scheduler(cluster, svc_yml, tmp_path, client=1).start() as service,
    ):
        service.wait_well()
        before = place(service, "node-0")
        deliver_a_launch_late(service)
        assert place(service, "node-0").volume == before.volume
        assert_nothing_is_lost(service, before)


@pytest.mark.slow
@pytest.mark.skipif(obstacle_to_linux() is not None, reason="volume drivers need that launcher")
def test_such_a_task_and_its_successor_never_write_to_an_external_volume_together(tmp_path):
    volume = folder_driver.install(tmp_path)
    volume.chmod(0o777)
    agents = folder_driver.agent_settings(tmp_path, agents=1)
    spec = replace(SPEC, launcher="linux", agent_settings=agents)
    svc_yml = tmp_path / "svc.yml"
    svc_yml.write_text(ON_EXTERNAL_VOLUME)
    with (
        running(tmp_path / "cluster", spec, keep_logs=True) as cluster,
        Scheduler(cluster, svc_yml, tmp_path, client=1).start() as service,
    ):
        service.wait_well()
        deliver_a_launch_late(service)
        successor = launch_after(service, set())
        wait_until("the successor writes", lambda: successor in (volume / "starts").read_text())
        assert not (volume / "conflict").exists()
