"""A launch reaches its agent only after the master has forgotten the task."""

import subprocess
from contextlib import contextmanager

import pytest

from holdfast_playground import faults, network
from holdfast_playground.cluster import ClusterSpec, running
from tests.cluster.data_service import assert_nothing_is_lost, container, definition, place, status
from tests.cluster.running_service import Scheduler, wait_until

OBSTACLE = network.obstacle()
pytestmark = pytest.mark.skipif(OBSTACLE is not None, reason=f"no network namespaces: {OBSTACLE}")
# TCP repeats the master's messages after about 13 and 26 seconds. The second time is after the
# agent was removed and has registered again, and before it would be removed once more.
SPEC = ClusterSpec(agents=1, network_namespaces=True, ping_timeout_seconds=1, max_ping_timeouts=17)


@contextmanager
def deaf(cluster):
    """Drop what is sent to the agent's port. The agent's own connections keep working."""

    def rule(words):
        namespace = cluster.network.namespace("agent-1")
        subprocess.run(["ip", "-netns", namespace, "rule", *words.split()], check=True, timeout=30)

    rule("add priority 100 lookup local")  # to make room before it
    rule("delete priority 0")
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


@pytest.mark.slow
def test_a_task_that_the_master_does_not_know_gives_way_to_its_successor(tmp_path):
    svc_yml = tmp_path / "svc.yml"
    svc_yml.write_text(definition(count=1))
    with (
        running(tmp_path / "cluster", SPEC, keep_logs=True) as cluster,
        Scheduler(cluster, svc_yml, tmp_path).start() as service,
    ):
        service.wait_well()
        before = place(service, "node-0")
        with deaf(cluster):
            faults.executor_kill(container(cluster, before))
            late = launch_after(service, {before.task_id})
            assert status(service, "node-0") == "STAGING"
            launch_after(service, {before.task_id, late})

        wait_until(
            "it is shut down", lambda: f"shutting down the executor of {late}" in service.log
        )
        service.wait_well()
        assert place(service, "node-0").volume == before.volume
        assert_nothing_is_lost(service, before)
