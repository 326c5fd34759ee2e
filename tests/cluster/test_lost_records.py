"""Schedulers without records, or with those of another one, beside a service that lives."""

import json
from collections.abc import Mapping
from pathlib import Path
from typing import Any

import pytest
import requests

from holdfast_playground.cluster import Cluster, ClusterSpec
from holdfast_playground.fixtures import ClusterFactory
from tests import collecting
from tests.cluster.running_service import Scheduler, wait_until
from tests.cluster.saved_records import copied, restored, wiped

REFUSED_BY_MASTER = 6
ALREADY_THERE = 15
SVC_YML = """
name: demo
scheduler:
  zookeeper: '{{{FRAMEWORK_ZOOKEEPER}}}'
pods:
  app:
    count: 2
    placement: '[["hostname", "UNIQUE"]]'
    volume: {path: data, type: ROOT, size: 10}
    tasks:
      server:
        goal: RUNNING
        cmd: date +%s%N >> data/starts; exec sleep 100000
        cpus: 0.1
        memory: 32
"""


def frameworks(cluster: Cluster) -> dict[str, bool]:
    """Those that the master knows by id, and whether they are connected."""
    answer = requests.get(f"{cluster.leader()}/frameworks", timeout=10).json()
    return {one["id"]: one["connected"] for one in answer["frameworks"]}


def reserved(cluster: Cluster) -> Any:
    agents = requests.get(f"{cluster.leader()}/slaves", timeout=10).json()["slaves"]
    return {agent["id"]: agent["reserved_resources_full"] for agent in agents}


@pytest.mark.slow
def test_a_service_without_records_is_not_started_twice(
    cluster_factory: ClusterFactory, tmp_path: Path
) -> None:
    cluster = cluster_factory(ClusterSpec(agents=2))
    (tmp_path / "svc.yml").write_text(SVC_YML)
    with Scheduler(cluster, tmp_path / "svc.yml", tmp_path).start() as running:
        running.wait_well()
        (mine,) = running.get("state/frameworkId")
        tasks = running.task_ids()
        running.end()
        records, held = copied(cluster), reserved(cluster)

        wiped(cluster)
        assert running.start().exit_code() == ALREADY_THERE
        assert f"--ignore-framework {mine}" in running.log
        assert "app-0 on" in running.log
        assert frameworks(cluster) == {mine: False}
        assert reserved(cluster) == held
        assert "/holdfast/demo/demo:target" not in copied(cluster)

        assert "--rebuild demo" in running.log

        restored(cluster, records)
        running.start().wait_well()
        assert running.task_ids() == tasks


RICH_YML = """
name: demo
scheduler:
  zookeeper: '{{{FRAMEWORK_ZOOKEEPER}}}'
pods:
  app:
    count: 2
    placement: '[["hostname", "UNIQUE"]]'
    resource-sets:
      main:
        cpus: 0.1
        memory: 64
        ports:
          http: {port: 0, env-key: PORT_HTTP}
        volume: {path: data, type: ROOT, size: 10}
    tasks:
      format:
        goal: ONCE
        cmd: date +%s%N >> data/formats
        resource-set: main
      server:
        goal: RUNNING
        cmd: date +%s%N >> data/starts; echo $PORT_HTTP >> data/ports; exec sleep {{SLEEP}}
        resource-set: main
      helper:
        goal: RUNNING
        essential: false
        cmd: until rm data/end-helper 2>/dev/null; do sleep 0.2; done; exit 1
        cpus: 0.1
        memory: 32
plans:
  deploy:
    phases:
      app: {pod: app, steps: [default: [[format], [server, helper]]]}
"""


def test_lost_records_are_made_again(cluster_factory: ClusterFactory, tmp_path: Path) -> None:
    """Nothing is restarted, and everything works afterwards as before."""
    cluster = cluster_factory(ClusterSpec(agents=3))
    (tmp_path / "svc.yml").write_text(RICH_YML)
    with Scheduler(cluster, tmp_path / "svc.yml", tmp_path) as running:
        running.set_environment(SLEEP="100001")
        running.start().wait_well()
        running.post("pod/app-1/replace?force=true")
        wait_until("app-1 moves", lambda: len(running.get("volumes")) == 3)
        running.wait_well()
        framework, tasks = running.get("state/frameworkId"), running.task_ids()
        volumes = {volume["id"]: volume["state"] for volume in running.get("volumes")}
        orphans = classes(running)
        running.end()
        wiped(cluster)

        running.set_environment(HOLDFAST_REBUILD="demo")
        running.start().wait_well()
        assert running.get("state/frameworkId") == framework
        assert running.task_ids() == tasks
        assert {volume["id"]: volume["state"] for volume in running.get("volumes")} == volumes
        assert classes(running) == orphans

        # What joins a running executor must repeat it exactly.
        (volume,) = running.instances()["app-0"]["volumes"]
        (data,) = (
            found
            for agent in cluster.agents
            for found in agent.work_dir.glob(f"volumes/roles/*/{volume['id']}")
        )
        (data / "end-helper").touch()
        wait_until("its helper starts again", lambda: changed(running, tasks) == {"app-0-helper"})
        running.wait_well()
        running.post("pod/app-1/restart")
        restarted = {"app-0-helper", "app-1-helper", "app-1-server"}
        wait_until("app-1 starts again", lambda: changed(running, tasks) == restarted)
        running.wait_well()
        tasks = running.task_ids()
        running.end()
        wiped(cluster)

        running.set_environment(SLEEP="100002")  # another svc.yml than what runs
        running.start()
        wait_until("it leads", running.answers)
        assert running.get("plans/deploy")["status"] != "COMPLETE"
        assert "holdfast plan resume deploy" in running.log
        assert running.task_ids() == tasks
        running.post("plans/deploy/continue")
        running.wait_well()
        assert changed(running, tasks) == {name for name in tasks if "format" not in name}
    for formats in collecting.on_agents(cluster, "volumes/roles/*/*/formats"):
        assert len(formats.read_text().splitlines()) == 1


def classes(running: Scheduler) -> dict[str, str]:
    """What is reserved and running, and whether the records explain it."""
    return {one["name"]: one["class"] for one in running.told("orphans")["items"]}


def changed(running: Scheduler, before: Mapping[str, str]) -> set[str]:
    """The tasks that were launched again."""
    return {name for name, id_ in running.task_ids().items() if id_ != before[name]}


@pytest.mark.slow
def test_what_older_records_do_not_know_is_left_alone(
    cluster_factory: ClusterFactory, tmp_path: Path
) -> None:
    """A backup is restored that was made before app-0 moved."""
    cluster = cluster_factory(ClusterSpec(agents=3))
    (tmp_path / "svc.yml").write_text(SVC_YML)
    with Scheduler(cluster, tmp_path / "svc.yml", tmp_path).start() as running:
        running.wait_well()
        older, before = copied(cluster), running.task_ids()
        running.post("pod/app-0/replace?force=true")
        wait_until("app-0 moves", lambda: running.task_ids() != before and running.is_well())
        tasks, volumes = running.task_ids(), in_use(running)
        running.end()
        newest = copied(cluster)

        restored(cluster, older)
        running.start()
        moved = tasks["app-0-server"]
        wait_until("it answers", running.answers)
        wait_until("it is told", lambda: moved in str(running.get("health")["notes"]))
        assert "records-outdated" in running.get("health")["counts"]
        said = wait_until("it is explained", lambda: running.get("explain/app-0").get("agents"))
        assert moved in str(said)
        assert living(cluster) == set(tasks.values())
        running.end()

        restored(cluster, newest)
        running.start().wait_well()
        assert running.task_ids() == tasks
        assert in_use(running) == volumes
        running.end()

        restored(cluster, older)  # there are no newer ones: the operator goes back
        running.start()
        wait_until("it is told", lambda: running.is_subscribed() and running.get("health")["notes"])
        wait_until("its agent is known", lambda: running.get("orphans")["items"])
        body = {"names": [moved]}
        assert requests.post(f"{running.url}/v1/orphans/apply", json=body, timeout=10).ok
        (newer,) = wait_until("its volume is on offer", lambda: quarantined(running))
        running.post(f"retired/{newer}/forget")
        running.wait_well()
        assert in_use(running) != volumes


def quarantined(running: Scheduler) -> set[str]:
    return {one["id"] for one in running.get("volumes") if one["state"] == "quarantined"}


def living(cluster: Cluster) -> set[str]:
    answer = requests.get(f"{cluster.leader()}/tasks", timeout=10).json()
    return {task["id"] for task in answer["tasks"] if task["state"] == "TASK_RUNNING"}


@pytest.mark.slow
def test_two_services_of_one_name_leave_each_other_alone(
    cluster_factory: ClusterFactory, tmp_path: Path
) -> None:
    """They have records of their own, and the same role and principal."""
    cluster = cluster_factory(ClusterSpec(agents=2))
    (tmp_path / "svc.yml").write_text(SVC_YML)
    with Scheduler(cluster, tmp_path / "svc.yml", tmp_path).start() as one:
        one.wait_well()
        (first,) = one.get("state/frameworkId")
        tasks, volumes = one.task_ids(), in_use(one)
        one.end()
        records = copied(cluster)

        wiped(cluster)
        ignoring = ("--ignore-framework", first)
        other = Scheduler(cluster, tmp_path / "svc.yml", tmp_path, port=8090, options=ignoring)
        other.start().wait_well()
        (second,) = other.get("state/frameworkId")
        assert set(frameworks(cluster)) == {first, second}
        # Its volumes are offered to the other one only once nothing uses them.
        assert not {v["id"] for v in other.get("volumes")} & volumes
        requests.post(f"{cluster.leader()}/teardown", data={"frameworkId": first}, timeout=10)
        found = wait_until("the other's volumes are offered", lambda: foreign(other))
        assert {volume["id"] for volume in found} == volumes
        assert {volume["owner"] for volume in found} == {first}
        for id_ in volumes:
            assert requests.delete(f"{other.url}/v1/volumes/{id_}", timeout=10).status_code == 409
        body = {"service": "demo"}
        assert requests.post(f"{other.url}/v1/uninstall", json=body, timeout=10).status_code == 200
        done = lambda: other.get("plans/deploy")["status"] == "COMPLETE"  # noqa: E731
        wait_until("the other is uninstalled", done, 90)
        assert {left["owner"] for left in other.get("uninstall")["left"]} == {first}
        other.end()

        restored(cluster, records)
        assert one.start().exit_code() == REFUSED_BY_MASTER
        assert f"--ignore-framework {first}" in one.log
        again = Scheduler(cluster, tmp_path / "svc.yml", tmp_path, options=ignoring)
        again.start()
        # Until Mesos has answered its reconciliation, it is as well as it was.
        wait_until("it answers", again.answers)
        wait_until("it has another id", lambda: again.get("state/frameworkId") != [first])
        former = set(tasks.values())
        wait_until("its tasks are new", lambda: former.isdisjoint(again.task_ids().values()))
        again.wait_well()
        assert in_use(again) == volumes
        for agent in cluster.agents:
            (starts,) = (agent.work_dir / "volumes").glob("roles/*/*/starts")
            assert len(starts.read_text().splitlines()) == 2
        again.close()


def in_use(running: Scheduler) -> set[str]:
    return {volume["id"] for volume in running.get("volumes") if volume["state"] == "in-use"}


def foreign(running: Scheduler) -> list[Any]:
    found = [volume for volume in running.get("volumes") if volume["state"] == "foreign"]
    return found if len(found) == 2 else []


@pytest.mark.slow
def test_what_the_principal_may_not_see_is_not_taken_for_nothing(
    cluster_factory: ClusterFactory, tmp_path: Path
) -> None:
    """Mesos leaves it out of its answers, and says nothing of that."""
    anybody, nothing = {"type": "ANY"}, {"type": "NONE"}
    acls = {
        "view_frameworks": [{"principals": anybody, "users": nothing}],
        "view_roles": [{"principals": anybody, "roles": nothing}],
    }
    settings = {"MESOS_ACLS": json.dumps(acls)}
    cluster = cluster_factory(ClusterSpec(agents=1, master_settings=settings))
    (tmp_path / "svc.yml").write_text(SVC_YML.replace("count: 2", "count: 1"))
    running = Scheduler(cluster, tmp_path / "svc.yml", tmp_path).start()
    running.wait_well()  # there was nothing yet that could have been hidden
    running.end()
    wiped(cluster)
    assert running.start().exit_code() == ALREADY_THERE
    assert "frameworks (view_frameworks) and reserved resources (view_roles)" in running.log
    running.set_environment(HOLDFAST_IGNORE_FRAMEWORK="unseen")
    with running.start():
        running.wait_well()


@pytest.mark.slow
def test_a_new_master_that_knows_only_part_is_asked_again(
    cluster_factory: ClusterFactory, tmp_path: Path
) -> None:
    cluster = cluster_factory(ClusterSpec(agents=1))
    (tmp_path / "svc.yml").write_text(SVC_YML.replace("count: 2", "count: 1"))
    running = Scheduler(cluster, tmp_path / "svc.yml", tmp_path).start()
    running.wait_well()
    (mine,) = running.get("state/frameworkId")
    running.end()
    wiped(cluster)
    cluster.agent_crash(1)
    cluster.master_kill()
    cluster.master_start()
    running.start()
    wait_until("it waits for the agent", lambda: "has not heard from" in running.log)
    assert running.ended_with() is None
    cluster.agent_start(1)
    assert running.exit_code() == ALREADY_THERE
    assert f"--ignore-framework {mine}" in running.log
