"""A cluster whose master can be asked what it has, for the tests of `--rebuild`."""

from collections.abc import Iterator
from dataclasses import replace
from pathlib import Path
from typing import Any

from holdfast.core.events import Event, OffersReceived
from holdfast.core.operator_commands import CommandVerb
from holdfast.core.records.plan import PlanStatus
from holdfast.mesos.messages import TaskState
from holdfast.rebuild.choices import Choices
from holdfast.rebuild.cluster import Cluster, parse_cluster
from holdfast.rebuild.framework import rebuild
from holdfast.service.load import load
from holdfast.service.model import ServiceSpec
from holdfast.state.memory import MemoryStore
from tests.simulation.lost_records import without_later_labels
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
        self.launch_times: dict[str, float] = {}
        self.have_run: set[str] = set()
        self.name, self.role = spec.name, spec.role
        super().__init__(spec, agents)

    def start(self, spec: ServiceSpec, *known: Event) -> None:
        self.store.commits += sum(spec.name.encode())  # new ids are counted from there
        super().start(spec, *known)

    def _addressed(self, event: Event) -> Event:
        if isinstance(event, OffersReceived):
            return OffersReceived(tuple(replace(each, role=self.role) for each in event.offers))
        return super()._addressed(event)

    def _launch(self, agent: Agent, info: dict[str, Any]) -> None:
        self.launch_times[info["task_id"]["value"]] = self.now
        super()._launch(agent, info)

    def as_of_0_1_0(self) -> None:
        """All that is there has the labels that release 0.1.0 would have given it."""
        self.ended = without_later_labels(self.ended)
        for agent in self.agents.values():
            agent.reserved = {key: without_later_labels(r) for key, r in agent.reserved.items()}
            for running in agent.tasks.values():
                running.info = without_later_labels(running.info)

    def stop(self, pod: str) -> None:
        """Its tasks end while no scheduler runs."""
        for agent in self.agents.values():
            for id_, running in list(agent.tasks.items()):
                if agent.reachable and running.info["name"].startswith(f"{pod}-"):
                    running.state = TaskState.FAILED
                    self.ended.append(self._task(agent, agent.tasks.pop(id_)))

    def agent_of_pod(self, pod: str) -> Agent:
        held = self.pod(pod).reservation
        assert held is not None
        return self.agents[held.agent_id]

    def replace(self, pod: str) -> None:
        assert self.order(CommandVerb.POD_REPLACE, pod, force=True, empty=(pod,)) == 200
        self.settle(rounds=30)

    def volume_ids(self) -> dict[str, set[str]]:
        """The volumes of each instance on record, and under `retired` those that were left."""
        ledger = self.core.ledger
        left = {v.id for each in ledger.retired.values() for v in each.reservation.volumes}
        return {name: {v.id for v in self.volumes(name)} for name in ledger.pods} | {
            "retired": left
        }

    def _report(self, agent: Agent, running: Running, state: TaskState) -> None:
        if state is TaskState.RUNNING:
            self.have_run.add(running.info["task_id"]["value"])
        super()._report(agent, running, state)
        if running.info["task_id"]["value"] not in agent.tasks:
            self.ended.append(self._task(agent, running))

    def _task(self, agent: Agent, running: Running) -> dict[str, Any]:
        info = running.info
        told = ("name", "task_id", "agent_id", "labels", "discovery", "resources")
        status = {"task_id": info["task_id"], "state": running.state.value, "timestamp": self.now}
        has_run = info["task_id"]["value"] in self.have_run
        earlier = ["TASK_STARTING", "TASK_RUNNING"] if has_run else ["TASK_STARTING"]
        begun = self.launch_times[info["task_id"]["value"]]
        return {
            **{key: info[key] for key in told if key in info},
            "framework_id": {"value": "framework"},
            "executor_id": info["executor"]["executor_id"],
            "state": running.state.value if agent.reachable else "TASK_UNREACHABLE",
            "statuses": [*({**status, "state": s, "timestamp": begun} for s in earlier), status],
        }

    def told(self) -> Cluster:
        return parse_cluster(self.state())

    def state(self) -> dict[str, Any]:
        """What the master answers to GET_STATE."""
        info = {"id": {"value": "framework"}, "name": self.name}
        agents = [self._agent(each) for each in self.agents.values() if each.reachable]
        return {
            "get_frameworks": {"frameworks": [{"framework_info": info, "connected": False}]},
            "get_agents": {"agents": agents},
            "get_tasks": {
                "tasks": [task for each in self._reached(True) for task in each],
                "unreachable_tasks": [task for each in self._reached(False) for task in each],
                "completed_tasks": self.ended,
            },
            "get_executors": {"executors": list(self._executors())},
        }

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
            "allocated_resources": [r for e in agent.executors().values() for r in e["resources"]],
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
                yield {
                    "executor_info": {**info, "resources": allocated},
                    "agent_id": {"value": f"agent-{agent.number}"},
                }


def read(folder: Path, text: str) -> ServiceSpec:
    (folder / "svc.yml").write_text(text)
    return load(folder / "svc.yml", {})


def deployed(spec: ServiceSpec, agents: int = 3) -> Watched:
    world = Watched(spec, agents)
    world.behaviour["format"] = ENDS
    world.until(lambda: world.status() is PlanStatus.COMPLETE)
    world.settle()
    return world


def rebuilt(world: Watched, spec: ServiceSpec, **choices: Any) -> list[str]:
    """Lose the records, make them again, and go on with these. Returns what an operator is told."""
    made = rebuild(spec, world.told(), world.now, Choices(**choices))
    world.store = MemoryStore()
    world.store.commit(made.writes)
    world.forget()
    world.start(spec)
    return list(made.lines)
