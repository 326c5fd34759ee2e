"""The records that are made of what Mesos tells are those that were lost."""

from collections.abc import Iterator
from dataclasses import replace
from pathlib import Path
from typing import Any

import pytest

from holdfast.core.events import Verb
from holdfast.core.framework.load import new_records
from holdfast.core.plans.plan import Status
from holdfast.core.records.pods import Pod
from holdfast.mesos.messages import TaskState
from holdfast.rebuild.cluster import Cluster, parse_cluster
from holdfast.rebuild.records import CannotRebuild, rebuild
from holdfast.service.load import load
from holdfast.service.model import ExternalVolumeSpec, ServiceSpec
from holdfast.state.memory import MemoryStore
from tests.unit.core.world import ENDS, Agent, Running, World

SVC_YML = """
name: db
scheduler: {user: root, principal: db-principal, zookeeper: 'zk:2181'}
pods:
  db:
    count: 2
    placement: 'hostname:UNIQUE'
    min-ready-secs: 0
    resource-sets:
      main:
        cpus: 0.5
        memory: 128
        ports: {client: {port: 0, env-key: PORT_CLIENT}}
        volume: {path: data, type: ROOT, size: 100}
    tasks:
      format: {goal: ONCE, cmd: format data, resource-set: main}
      server: {goal: RUNNING, cmd: serve data, resource-set: main}
      helper: {goal: RUNNING, essential: false, cmd: help, cpus: 0.1, memory: 32}
plans:
  deploy:
    phases:
      db: {pod: db, steps: [default: [[format], [server, helper]]]}
"""


class Watched(World):
    """A cluster whose master can be asked, and remembers what has ended."""

    def __init__(self, spec: ServiceSpec, agents: int) -> None:
        self.ended: list[dict[str, Any]] = []
        super().__init__(spec, agents)

    def _report(self, agent: Agent, running: Running, state: TaskState) -> None:
        super()._report(agent, running, state)
        if running.info["task_id"]["value"] not in agent.tasks:
            self.ended.append(self._task(agent, running))

    def _task(self, agent: Agent, running: Running) -> dict[str, Any]:
        info = running.info
        told = ("name", "task_id", "agent_id", "labels", "discovery")
        status = {"task_id": info["task_id"], "state": running.state.value, "timestamp": self.now}
        return {
            **{key: info[key] for key in told if key in info},
            "framework_id": {"value": "framework"},
            "statuses": [status],
        }

    def told(self, connected: bool = False) -> Cluster:
        """What the master answers."""
        info = {"id": {"value": "framework"}, "name": "db"}
        return parse_cluster(
            {
                "get_frameworks": {
                    "frameworks": [{"framework_info": info, "connected": connected}]
                },
                "get_agents": {
                    "agents": [self._agent(each) for each in self.agents.values() if each.reachable]
                },
                "get_tasks": {
                    "tasks": [task for each in self._reached(True) for task in each],
                    "unreachable_tasks": [task for each in self._reached(False) for task in each],
                    "completed_tasks": self.ended,
                },
                "get_executors": {"executors": list(self._executors())},
            }
        )

    def _agent(self, agent: Agent) -> dict[str, Any]:
        offered = agent.offer("any", 0)
        return {
            "agent_info": {
                "id": {"value": offered.agent_id},
                "hostname": offered.hostname,
                "domain": {
                    "fault_domain": {
                        "region": {"name": offered.region},
                        "zone": {"name": offered.zone},
                    }
                },
            },
            "pid": f"slave(1)@{offered.ip}:5051",
            "total_resources": list(agent.reserved.values()),
        }

    def _reached(self, reached: bool) -> Iterator[list[dict[str, Any]]]:
        for agent in self.agents.values():
            if agent.reachable is reached:
                yield [self._task(agent, running) for running in agent.tasks.values()]

    def _executors(self) -> Iterator[dict[str, Any]]:
        for agent in self.agents.values():
            for info in agent.executors().values() if agent.reachable else ():
                allocated = [
                    {**resource, "allocation_info": {"role": "db-role"}}
                    for resource in info["resources"]
                ]
                yield {"executor_info": {**info, "resources": allocated}}


@pytest.fixture
def spec(tmp_path: Path) -> ServiceSpec:
    return read(tmp_path, SVC_YML)


def read(folder: Path, text: str) -> ServiceSpec:
    (folder / "svc.yml").write_text(text)
    return load(folder / "svc.yml", {})


def deployed(spec: ServiceSpec, agents: int = 3) -> Watched:
    world = Watched(spec, agents)
    world.behaviour["format"] = ENDS
    world.until(lambda: world.status() is Status.COMPLETE)
    world.settle()
    return world


def rebuilt(world: Watched, spec: ServiceSpec, **choices: Any) -> list[str]:
    """Lose the records, make them again, and go on with these. Returns what an operator is told."""
    made = rebuild(spec, world.told(), world.now, **choices)
    world.store = MemoryStore()
    world.store.commit(new_records(made.ledger))
    world.forget()
    world.start(spec)
    return list(made.lines)


def timeless(pod: Pod) -> Pod:
    """The record without what Mesos does not know, or only nearly."""
    tasks = tuple(replace(task, since=0.0, launched=0.0, last_status="") for task in pod.tasks)
    return replace(pod, tasks=tasks)


def test_they_are_those_that_were_lost(spec: ServiceSpec) -> None:
    world = deployed(spec)
    before = {name: timeless(pod) for name, pod in world.core.ledger.pods.items()}
    rebuilt(world, spec)
    assert {name: timeless(pod) for name, pod in world.core.ledger.pods.items()} == before
    world.settle(after=60)
    assert (world.launched, world.killed, world.status()) == ([], [], Status.COMPLETE)


def test_a_volume_that_was_left_behind_is_kept(spec: ServiceSpec) -> None:
    world = deployed(spec)
    (before,) = world.volumes("db-0")
    assert world.order(Verb.POD_REPLACE, "db-0", parameters={"force": "true"}) == 200
    world.settle(rounds=30)
    assert world.volumes("db-0") != (before,)
    lines = rebuilt(world, spec)
    (left,) = world.core.ledger.retired.values()
    assert [volume.id for volume in left.reservation.volumes] == [before.id]
    assert any("left behind by db-0" in line for line in lines)


def test_an_instance_that_is_down_starts_again_on_its_data(spec: ServiceSpec) -> None:
    world = deployed(spec)
    volumes = world.volumes("db-1")
    for task in ("db-1-server", "db-1-helper"):
        world.end(task) if task in world.running() else None
    rebuilt(world, spec)
    world.settle(after=30)
    assert sorted(world.names_launched()) == ["db-1-helper", "db-1-server"]
    assert world.volumes("db-1") == volumes


def test_work_on_the_data_that_mesos_has_forgotten_is_not_done_again(spec: ServiceSpec) -> None:
    world = deployed(spec)
    world.ended.clear()
    rebuilt(world, spec)
    world.settle(after=60)
    assert world.launched == []
    world.end("db-0-server")
    world.settle(after=30)
    assert "db-0-format" not in world.names_launched()


def test_another_definition_restarts_nothing_until_an_operator_says_so(
    spec: ServiceSpec, tmp_path: Path
) -> None:
    world = deployed(spec)
    changed = read(tmp_path, SVC_YML.replace("serve data", "serve data quickly"))
    lines = rebuilt(world, changed)
    assert any("holdfast plan resume deploy" in line for line in lines)
    world.settle(after=60)
    assert (world.launched, world.killed) == ([], [])
    assert world.order(Verb.PLAN_CONTINUE, "deploy") == 200
    world.until(lambda: world.status() is Status.COMPLETE)
    assert sorted(world.names_launched()) == sorted(
        f"db-{index}-{task}" for index in (0, 1) for task in ("server", "helper")
    )


def test_paused_tasks_stay_paused(spec: ServiceSpec) -> None:
    world = deployed(spec)
    assert world.order(Verb.POD_PAUSE, "db-0") == 200
    world.settle()
    assert world.task("db-0", "server").paused
    rebuilt(world, spec)
    assert world.core.ledger.paused == {"db-0": {"server", "helper"}}
    world.settle(after=60)
    assert world.launched == []


def test_an_instance_that_is_out_of_reach_is_not_begun_anew_unless_named(spec: ServiceSpec) -> None:
    world = deployed(spec)
    held = world.pod("db-1").reservation
    assert held is not None
    world.lose(int(held.agent_id.removeprefix("agent-")))
    with pytest.raises(CannotRebuild, match="--rebuild-lost db-1") as refused:
        rebuilt(world, spec)
    assert held.hostname in str(refused.value)
    rebuilt(world, spec, lost=["db-1"])
    world.settle(after=30)
    assert "db-1-server" in world.names_launched()
    assert world.volumes("db-1")[0].id != held.volumes[0].id


@pytest.mark.parametrize(
    ("old", "new", "why"),
    [
        ("count: 2", "count: 1", "db-1 run.*svc.yml that was deployed last"),
        ("name: db", "name: other", "neither a framework called other nor volumes"),
    ],
)
def test_another_svc_yml_stops_nothing(
    spec: ServiceSpec, tmp_path: Path, old: str, new: str, why: str
) -> None:
    world = deployed(spec)
    with pytest.raises(CannotRebuild, match=why):
        rebuild(read(tmp_path, SVC_YML.replace(old, new)), world.told(), world.now)


def test_while_a_scheduler_is_connected_nothing_is_lost(spec: ServiceSpec) -> None:
    world = deployed(spec)
    with pytest.raises(CannotRebuild, match="is connected"):
        rebuild(spec, world.told(connected=True), world.now)


@pytest.mark.parametrize("count", [2, 1])
def test_an_unreachable_writer_of_an_external_volume_must_be_named(spec, count) -> None:
    """Also one that svc.yml does not ask for: `count` may be raised again."""
    world = deployed(spec)
    world.lose(int(world.pod("db-1").reservation.agent_id.removeprefix("agent-")))
    volume = ExternalVolumeSpec("disk", "plain", "disk")
    spec = replace(spec, pods=(replace(spec.pod("db"), count=count, external_volumes=(volume,)),))
    with pytest.raises(CannotRebuild, match=r"db-1 may still run .* --rebuild-lost db-1"):
        rebuild(spec, world.told(), world.now)
    assert set(rebuild(spec, world.told(), world.now, lost=["db-1"]).ledger.pods) == {"db-0"}
