"""The volume driver does not fence: an unmount is slow or fails, or an agent loses the master."""

import time

import pytest

from holdfast_playground import network
from holdfast_playground.cluster import ClusterSpec, running
from holdfast_playground.launchers import obstacle_to_linux
from tests.cluster import folder_driver
from tests.cluster.running_service import Scheduler, holdfast, wait_until
from tests.guides import script

OBSTACLE = obstacle_to_linux() or network.obstacle()
pytestmark = [pytest.mark.slow, pytest.mark.skipif(OBSTACLE is not None, reason=str(OBSTACLE))]

TIMEOUT = 2
SERVICE = f"""\
name: single
scheduler:
  zookeeper: {{{{{{FRAMEWORK_ZOOKEEPER}}}}}}
replacement-failure-policy: {{permanent-failure-timeout-secs: {TIMEOUT}, min-replace-delay-secs: 0}}
pods:
  db:
    count: 1
    external-volumes:
      data: {{type: DOCKER, driver-name: folder, container-path: data}}
    tasks:
      server:
        goal: RUNNING
        cpus: 0.1
        memory: 32
        cmd: while sleep 0.2; do echo "$MESOS_TASK_ID" >> data/log; done
"""


def test_a_second_writer_starts_only_after_a_confirmation(tmp_path):
    volume = folder_driver.install(tmp_path)
    (tmp_path / "svc.yml").write_text(SERVICE)
    (volume / "log").touch()
    (volume / "log").chmod(0o666)
    spec = ClusterSpec(
        agents=2,
        launcher="linux",
        network_namespaces=True,
        agent_settings=folder_driver.agent_settings(tmp_path, agents=2),
        ping_timeout_seconds=2,
        max_ping_timeouts=3,
    )

    def written():
        return (volume / "log").read_text().split("\n")[:-1]

    def calls():
        return (tmp_path / "calls").read_text().splitlines()

    def close_its_host():
        host = scheduler.instances()["db-0"]["agent"]
        holdfast(scheduler.url, "maintenance", "start", host)
        return host

    def arrives(host, mounts):
        wait_until("it is mounted", lambda: sum(c.startswith("mount") for c in calls()) == mounts)
        holdfast(scheduler.url, "maintenance", "end", host)
        scheduler.wait_well()

    command = script("replacing", "db-0:stopped").strip()
    with (
        running(tmp_path / "cluster", spec, keep_logs=True) as cluster,
        Scheduler(cluster, tmp_path / "svc.yml", tmp_path).start() as scheduler,
    ):
        scheduler.wait_well()
        host = close_its_host()
        holdfast(scheduler.url, "pod", "replace", "db-0", "--yes", "--force")
        arrives(host, mounts=2)
        here, there = ("1", "2") if calls()[0] == "mount 1" else ("2", "1")
        assert calls() == [f"mount {here}", f"unmount {here}", f"mount {there}"]

        (tmp_path / "busy").touch()
        host = close_its_host()
        wait_until("the operator is asked", lambda: command in scheduler.get("health")["message"])
        assert "could not destroy its container" in scheduler.get("health")["message"]
        assert command in holdfast(scheduler.url, "pod", "replace", "db-0", "--yes", fails=True)
        assert len(calls()) == 3
        (tmp_path / "busy").unlink()
        holdfast(scheduler.url, *command.split()[1:])
        arrives(host, mounts=3)

        (volume / "log").write_text("")
        first = wait_until("the task writes", written)[0]
        (old,) = (a for a in cluster.agents if a.ip == scheduler.instances()["db-0"]["agent"])
        block = cluster.state.block
        cluster.network.part(old.name, [block.master(1), block.zookeeper])
        decision = wait_until(
            "it is decided", lambda: scheduler.instances()["db-0"].get("decision")
        )
        lines, until = len(written()), time.monotonic() + 5 * TIMEOUT
        wait_until("the policy's time has long passed", lambda: time.monotonic() > until)
        assert set(written()[lines:]) == {first}, "the former task writes on, and alone"
        assert decision["choice"] == "ask the operator"

        assert command in holdfast(scheduler.url, "explain", "db-0")
        assert command in scheduler.get("health")["message"]
        refused = holdfast(scheduler.url, "pod", "replace", "db-0", "--yes", "--force", fails=True)
        assert command in refused
        assert "--confirm db-0:stopped" in holdfast(scheduler.url, "recover", "--yes", fails=True)

        cluster.agent_kill(old.number)
        holdfast(scheduler.url, *command.split()[1:])
        second = wait_until("another task writes", lambda: set(written()) - {first}).pop()
        scheduler.wait_well()
        log = written()
        assert set(log[log.index(second) :]) == {second}
