"""A client as dcos-commons' integration tests have one, against a service on a real cluster.

It knows the API of dcos-commons and of Mesos, and nothing of ours. It looks once a second.
"""

from collections.abc import Collection
from pathlib import Path
from typing import Any

import pytest
import requests

from holdfast_playground.cluster import Cluster, ClusterSpec
from holdfast_playground.fixtures import ClusterFactory
from tests.cluster.running_service import Scheduler, wait_until

SVC_YML = """
name: /test/hello-world
scheduler: {zookeeper: '{{{FRAMEWORK_ZOOKEEPER}}}'}
pods:
  hello:
    count: 1
    tasks:
      server:
        goal: RUNNING
        cmd: exec sleep 100000
        cpus: 0.1
        memory: 32
        ports: {http: {port: 0, advertise: true}}
        discovery: {prefix: greeter}
  world:
    count: {{WORLD_COUNT}}
    allow-decommission: true
    tasks:
      server:
        goal: RUNNING
        cmd: exec sleep 100000
        cpus: {{WORLD_CPUS}}
        memory: 32
        volume: {path: data, type: ROOT, size: 16}
"""
SERVICE = "/test/hello-world"
KICKED_OFF = frozenset({"PENDING", "STARTING", "IN_PROGRESS"})
"""The statuses of a plan that its clients take for one that has begun."""


class Client:
    """Asks the scheduler at `url` and the master of the cluster."""

    def __init__(self, cluster: Cluster, url: str) -> None:
        self._cluster = cluster
        self._url = url

    def plan(self, name: str) -> dict[str, Any]:
        answer = requests.get(f"{self._url}/v1/plans/{name}", timeout=10)
        if answer.status_code != 417:
            answer.raise_for_status()
        plan: dict[str, Any] = answer.json()
        return plan

    def wait_for_plan(self, name: str, statuses: Collection[str] = ("COMPLETE",)) -> dict[str, Any]:
        seen: list[object] = []

        def reached() -> dict[str, Any] | None:
            try:
                plan = self.plan(name)
            except requests.RequestException as error:  # the scheduler may be restarting
                seen.append(error)
                return None
            seen.append(plan["status"])
            return plan if plan["status"] in statuses else None

        try:
            plan: dict[str, Any] = wait_until(f"{name} is one of {statuses}", reached, every=1.0)
        except AssertionError as error:
            raise AssertionError(f"{error}; the last answers were {seen[-3:]}") from None
        return plan

    def get(self, path: str) -> Any:
        answer = requests.get(f"{self._url}/v1/{path}", timeout=10)
        answer.raise_for_status()
        return answer.json()

    def post(self, path: str) -> Any:
        answer = requests.post(f"{self._url}/v1/{path}", timeout=10)
        assert answer.status_code == 200, answer.text
        return answer.json()

    def task_ids(self, prefix: str = "") -> set[str]:
        """The ids of the tasks that Mesos has of the service, by the beginning of their names."""
        body = requests.get(f"{self._cluster.leader()}/frameworks", timeout=10).json()
        return {
            task["id"]
            for framework in body["frameworks"]
            if framework["name"] == SERVICE and framework["active"]
            for task in framework["tasks"]
            if task["name"].startswith(prefix) and task["state"] == "TASK_RUNNING"
        }

    def check_updated(self, prefix: str, old: Collection[str]) -> None:
        def updated() -> bool:
            new = self.task_ids(prefix)
            return len(new) >= len(old) and new.isdisjoint(old)

        wait_until(f"the tasks {prefix} are new", updated, every=1.0)

    def check_not_updated(self, prefix: str, old: Collection[str]) -> None:
        for plan in ("deploy", "recovery"):
            self.wait_for_plan(plan)
        assert self.task_ids(prefix) >= set(old)

    def recover(self, action: str, pod: str) -> None:
        """Restart or replace a pod instance; the others go on."""
        instances = self.get("pod")
        old = {name: self.task_ids(name) for name in instances}
        answer = self.post(f"pod/{pod}/{action}")
        assert answer == {"pod": pod, "tasks": [f"{pod}-server"]}
        self.wait_for_plan("recovery", KICKED_OFF)
        self.wait_for_plan("recovery")
        self.check_updated(pod, old.pop(pod))
        for name, ids in old.items():
            self.check_not_updated(name, ids)


def update(service: Scheduler, client: Client, **variables: str) -> tuple[Any, Any]:
    """Restart the scheduler with other variables, as Marathon would; the old and new target."""
    before = client.get("configurations/target"), client.get("configurations/targetId")
    service.end()
    service.set_environment(**variables)
    service.start()

    def other() -> bool:
        return service.answers() and client.get("configurations/targetId") != before[1]

    wait_until("there is another configuration", other, every=1.0)
    client.wait_for_plan("deploy")
    return before[0], client.get("configurations/target")


@pytest.mark.slow
def test_a_client_of_dcos_commons(cluster_factory: ClusterFactory, tmp_path: Path) -> None:
    cluster = cluster_factory(ClusterSpec(agents=2))
    svc_yml = tmp_path / "svc.yml"
    svc_yml.write_text(SVC_YML)
    small = {"WORLD_COUNT": "1", "WORLD_CPUS": "0.1"}
    with Scheduler(cluster, svc_yml, tmp_path, environment=small).start() as service:
        client = Client(cluster, service.url)
        deployed = client.wait_for_plan("deploy")
        assert [phase["name"] for phase in deployed["phases"]] == ["hello", "world"]
        assert client.get("pod") == ["hello-0", "world-0"]
        (hello,) = client.get("pod/hello-0/info")
        assert hello["info"]["command"]["value"] == "exec sleep 100000"
        assert hello["info"]["discovery"]["name"] == "greeter-0"
        assert hello["status"]["containerStatus"]["containerId"]["value"]
        assert client.get("endpoints/http")["dns"][0].startswith("greeter-0.testhello-world.")

        # As in sdk_recovery, and plans that are started and stopped where nothing is left to do.
        client.recover("restart", "hello-0")
        (again,) = client.get("pod/hello-0/info")
        assert again["info"]["slaveId"] == hello["info"]["slaveId"]
        client.recover("replace", "world-0")
        recovered = client.plan("recovery")["phases"]
        assert [phase["status"] for phase in recovered] == ["COMPLETE", "COMPLETE"]
        ids = client.task_ids()
        for order in ("stop", "stop", "start", "start"):
            client.post(f"plans/deploy/{order}")
        client.check_not_updated("", ids)

        # As in sdk_upgrade: what changes is launched anew, what does not is left alone.
        hellos, worlds = client.task_ids("hello"), client.task_ids("world")
        old, new = update(service, client, WORLD_CPUS="0.2", WORLD_COUNT="2")
        assert old["pod-specs"][0] == new["pod-specs"][0]
        assert [spec["pod-specs"][1]["count"] for spec in (old, new)] == [1, 2]
        client.check_updated("world", worlds)
        client.check_not_updated("hello", hellos)
        assert client.get("pod") == ["hello-0", "world-0", "world-1"]
        worlds = client.task_ids("world-0")
        update(service, client, WORLD_COUNT="1")
        left = client.wait_for_plan("decommission")
        assert [phase["name"] for phase in left["phases"]] == ["world-1"]
        client.check_not_updated("world-0", worlds)
        assert client.get("pod") == ["hello-0", "world-0"]
