"""Plays a Mesos master with its agents and executors, for more of them than a machine can run.

It has the pace of a master with default settings: offers once a second and after a REVIVE, filters,
the next update of a task only after the former one was acknowledged, a report of each executor once
a minute. It knows one framework. An operation that a master would drop counts as a fault.
https://mesos.apache.org/documentation/latest/scheduler-http-api/
"""

import asyncio
import base64
import itertools
import time
from collections.abc import Callable, Iterable
from dataclasses import dataclass, field

from benchmarks.scale.agents import Agent, Executor, Invalid, Json, Task
from holdfast_executor.contract import kill_message, report
from holdfast_executor.contract.volume_use import VolumeState, VolumeUse

ALLOCATION_SECONDS = 1.0
HEARTBEAT_SECONDS = 15.0
START_SECONDS = 0.3
STOP_SECONDS = 0.1
FRAMEWORK_ID = {"value": "framework"}
ENDED = ("TASK_KILLED", "TASK_GONE")


@dataclass(slots=True)
class Tally:
    """What has happened since the last `Master.begin`. Times are those of `time.monotonic`.

    `started` counts tasks whose TASK_RUNNING was acknowledged, and so is stored. `ping` is when the
    last ping was acknowledged. A time is 0 until that has happened.
    """

    subscribed: float = 0.0
    first_offer: float = 0.0
    first_launch: float = 0.0
    last_launch: float = 0.0
    last_start: float = 0.0
    launched: int = 0
    started: int = 0
    created: int = 0
    killed: int = 0
    reconciled: int = 0
    ping: float = 0.0
    faults: list[str] = field(default_factory=list)


class Master:
    """`send` takes events while a scheduler is subscribed; without one, they are lost."""

    def __init__(self, agents: int, zones: int) -> None:
        self.agents = {each.id: each for each in (Agent(n, zones) for n in range(agents))}
        self.tally = Tally()
        self.send: Callable[[Json], None] = lambda event: None
        self._tasks: dict[str, Task] = {}
        self._offers: dict[str, tuple[Agent, str]] = {}
        self._roles: list[str] = []
        self._wanting: dict[str, None] = {}
        self._numbers = itertools.count()
        self._pinged = ""
        self._offers_agents = self._starts_tasks = True
        self._allocates_soon = False
        self._loop = asyncio.get_running_loop()
        self._every(ALLOCATION_SECONDS, self._allocate)
        self._every(HEARTBEAT_SECONDS, lambda: self.send({"type": "HEARTBEAT"}))

    # -- the scheduler ------------------------------------------------------------------------

    def subscribe(self, body: Json, send: Callable[[Json], None]) -> None:
        """Take the place of any former subscription."""
        self.disconnect()
        self.send = send
        self.tally.subscribed = time.monotonic()
        domain = {"fault_domain": {"region": {"name": "here"}, "zone": {"name": "zone-0"}}}
        info = {"id": "master", "ip": 0, "port": 5050, "version": "1.11.0", "domain": domain}
        subscribed: Json = {"framework_id": FRAMEWORK_ID, "master_info": info}
        subscribed["heartbeat_interval_seconds"] = HEARTBEAT_SECONDS
        send({"type": "SUBSCRIBED", "subscribed": subscribed})
        self._update_framework(body)
        for task in self._tasks.values():
            if task.updates and task.agent.reachable:
                send({"type": "UPDATE", "update": {"status": task.updates[0]}})

    def disconnect(self) -> None:
        """Take all offers back."""
        self.send = lambda event: None
        self._wanting.clear()
        for agent, _ in self._offers.values():
            agent.offer_id = None
        self._offers.clear()

    def take(self, call: Json) -> None:
        """Do what a call asks for."""
        body = call.get(call["type"].lower(), {})
        try:
            match call["type"]:
                case "ACKNOWLEDGE":
                    self._acknowledged(body)
                case "ACCEPT":
                    self._accept(body)
                case "DECLINE":
                    self._answered(body)
                case "KILL":
                    self._kill(body["task_id"]["value"])
                case "MESSAGE":
                    self._forward(body)
                case "RECONCILE":
                    self._reconcile(body.get("tasks", ()))
                case "REVIVE":
                    self._revive(body.get("roles") or self._roles)
                case "SUPPRESS":
                    for role in body.get("roles") or self._roles:
                        self._wanting.pop(role, None)
                case "UPDATE_FRAMEWORK":
                    self._update_framework(body)
                case other:
                    raise Invalid(f"{other} is not played")
        except Invalid as fault:
            self.tally.faults.append(str(fault))

    def _update_framework(self, body: Json) -> None:
        self._roles = body["framework_info"]["roles"]
        suppressed = set(body.get("suppressed_roles", ()))
        self._wanting = {role: None for role in self._roles if role not in suppressed}
        self._allocate_soon()

    # -- offers -------------------------------------------------------------------------------

    def _revive(self, roles: Iterable[str]) -> None:
        for role in roles:
            self._wanting[role] = None
            for agent in self.agents.values():
                if agent.refused:
                    agent.refused.pop(role, None)
        self._allocate_soon()

    def _allocate_soon(self) -> None:
        if not self._allocates_soon:
            self._allocates_soon = True
            self._loop.call_soon(self._allocate)

    def _allocate(self) -> None:
        """Offer each agent to one role: one that has something there, or else the next in turn."""
        self._allocates_soon = False
        roles, now, offers = list(self._wanting), time.monotonic(), []
        for agent in self.agents.values() if roles and self._offers_agents else ():
            if agent.offer_id is not None or not agent.reachable:
                continue
            number = next(self._numbers)
            turn = (roles[(number + each) % len(roles)] for each in range(len(roles)))
            for role in itertools.chain(agent.waiting_roles(), turn):
                if role in self._wanting and agent.refused.get(role, 0.0) <= now:
                    agent.offer_id = f"offer-{number}"
                    self._offers[agent.offer_id] = agent, role
                    offers.append(agent.offer(agent.offer_id, role))
                    break
        if offers:
            self.send({"type": "OFFERS", "offers": {"offers": offers}})
            self.tally.first_offer = self.tally.first_offer or time.monotonic()

    def _answered(self, body: Json) -> Agent | None:
        """Return the agent of the last offer; None if that is no longer valid."""
        agent, until = None, time.monotonic() + body["filters"]["refuse_seconds"]
        for offer_id in body["offer_ids"]:
            agent, role = self._offers.pop(offer_id["value"], (None, ""))
            if agent is not None:
                agent.offer_id = None
                if not agent.has_more:
                    agent.refused[role] = until
        return agent

    def _accept(self, body: Json) -> None:
        agent = self._answered(body)
        for operation in body["operations"]:
            for info in operation.get("launch", {}).get("task_infos", ()):
                if agent is None:
                    self._from_master(info["task_id"]["value"], None, "TASK_DROPPED")
                else:
                    self._launch(agent, info)
            if agent is not None and operation["type"] != "LAUNCH":
                agent.apply(operation)
                self.tally.created += operation["type"] == "CREATE"

    # -- tasks --------------------------------------------------------------------------------

    def _launch(self, agent: Agent, info: Json) -> None:
        id_, resources = info["executor"]["executor_id"]["value"], info["executor"]["resources"]
        if id_ not in agent.executors:
            volumes = [each["disk"]["persistence"]["id"] for each in resources if "disk" in each]
            agent.executors[id_] = Executor(agent.use(resources), volumes)
            if self._starts_tasks:
                self._loop.call_later(2 * START_SECONDS, self._report, agent, id_)
        task = Task(info["task_id"]["value"], agent, id_, agent.use(info["resources"]))
        self._tasks[task.id] = task
        agent.executors[id_].tasks.add(task.id)
        if self._starts_tasks:
            self._loop.call_later(START_SECONDS, self._update, task, "TASK_RUNNING")
        self.tally.launched += 1
        self.tally.last_launch = time.monotonic()
        self.tally.first_launch = self.tally.first_launch or self.tally.last_launch

    def _kill(self, task_id: str) -> None:
        task = self._tasks.get(task_id)
        if task is None or not task.agent.reachable:
            self._reconcile([{"task_id": {"value": task_id}}])
        else:
            self._loop.call_later(STOP_SECONDS, self._update, task, "TASK_KILLED")

    def _forward(self, body: Json) -> None:
        """Give a message to its executor. It is lost if that has ended, or cannot be reached."""
        task_id = kill_message.decode(body["data"])
        if task_id is None:
            raise Invalid("only a MESSAGE that kills a task is played")
        agent = self.agents[body["agent_id"]["value"]]
        executor = agent.executors.get(body["executor_id"]["value"])
        if agent.reachable and executor is not None and task_id in executor.tasks:
            self._kill(task_id)

    def _update(self, task: Task, state: str) -> None:
        """Queue an update of the task's executor or agent."""
        if task.state in ENDED:
            return
        task.state = state
        status = _status(task.id, task.agent.id, state)
        status["source"] = "SOURCE_AGENT" if state == "TASK_GONE" else "SOURCE_EXECUTOR"
        status["executor_id"] = {"value": task.executor_id}
        status["uuid"] = base64.b64encode(next(self._numbers).to_bytes(16)).decode()
        addresses = [{"ip_addresses": [{"protocol": "IPv4", "ip_address": task.agent.ip}]}]
        status["container_status"] = {"network_infos": addresses}
        task.updates.append(status)
        if len(task.updates) == 1 and task.agent.reachable:
            self.send({"type": "UPDATE", "update": {"status": status}})
        if state in ENDED:
            self.tally.killed += state == "TASK_KILLED"
            self._ended(task)

    def _ended(self, task: Task) -> None:
        agent = task.agent
        agent.release(task.uses)
        executor = agent.executors[task.executor_id]
        executor.tasks.remove(task.id)
        if not executor.tasks:
            agent.release(agent.executors.pop(task.executor_id).uses)
            ids = {"agent_id": {"value": agent.id}, "executor_id": {"value": task.executor_id}}
            self.send({"type": "FAILURE", "failure": {**ids, "status": 0}})

    def _acknowledged(self, body: Json) -> None:
        task = self._tasks.get(body["task_id"]["value"])
        if task is None or not task.updates or task.updates[0]["uuid"] != body["uuid"]:
            return
        state = task.updates.pop(0)["state"]
        if body["uuid"] == self._pinged:
            self.tally.ping = time.monotonic()
        elif state == "TASK_RUNNING":
            self.tally.started += 1
            self.tally.last_start = time.monotonic()
        if task.updates:
            self.send({"type": "UPDATE", "update": {"status": task.updates[0]}})
        elif state in ENDED:
            del self._tasks[task.id]

    def _reconcile(self, asked: Iterable[Json]) -> None:
        live = (task.id for task in self._tasks.values() if task.agent.reachable)
        for id_ in [each["task_id"]["value"] for each in asked] or live:
            task = self._tasks.get(id_)
            if task is None:
                self._from_master(id_, None, "TASK_UNKNOWN")
            else:
                state = task.state if task.agent.reachable else "TASK_UNREACHABLE"
                self._from_master(id_, task.agent.id, state)
            self.tally.reconciled += 1

    def _from_master(
        self, task_id: str, agent_id: str | None, state: str, reason: str = "REASON_RECONCILIATION"
    ) -> None:
        status = _status(task_id, agent_id, state) | {"source": "SOURCE_MASTER", "reason": reason}
        self.send({"type": "UPDATE", "update": {"status": status}})

    def _report(self, agent: Agent, executor_id: str) -> None:
        if (executor := agent.executors.get(executor_id)) is None:
            return
        self._loop.call_later(report.EVERY_SECONDS, self._report, agent, executor_id)
        use = dict.fromkeys(executor.volumes, VolumeUse(1.0, 1e6, 9e5))
        states = dict.fromkeys(executor.volumes, VolumeState(disk=1e6, free=9e5, has_files=1))
        ids = {"agent_id": {"value": agent.id}, "executor_id": {"value": executor_id}}
        data = report.encode(report.Report(use, states))
        if agent.reachable:
            self.send({"type": "MESSAGE", "message": {**ids, "data": data}})

    def _every(self, seconds: float, action: Callable[[], None]) -> None:
        def again() -> None:
            action()
            self._loop.call_later(seconds, again)

        self._loop.call_later(seconds, again)

    # -- the benchmark ------------------------------------------------------------------------

    def begin(self) -> None:
        """Count from nothing."""
        self.tally = Tally(faults=self.tally.faults)

    def adopt(self, tasks: dict[str, str]) -> None:
        """These tasks run, in the place of those adopted before; the values are their agents' ids.
        They use nothing of what is offered, and only answer questions.
        """
        agents = {id_: Agent(int(id_.removeprefix("agent-")), 1) for id_ in set(tasks.values())}
        self._tasks = {id_: task for id_, task in self._tasks.items() if task.executor_id}
        for id_, agent_id in tasks.items():
            self._tasks[id_] = Task(id_, agents[agent_id], "", [], "TASK_RUNNING")

    def allow(self, offers: bool, starts: bool) -> None:
        """Say whether agents are offered, and whether what is launched from now on ever starts."""
        self._offers_agents, self._starts_tasks = offers, starts

    def ping(self) -> None:
        """Send a status that changes nothing. Its acknowledgement proves that the scheduler has
        taken in, and stored, all that was sent before."""
        task = next(
            task
            for task in reversed(self._tasks.values())
            if task.state == "TASK_RUNNING" and task.agent.reachable and not task.updates
        )
        self._update(task, "TASK_RUNNING")
        self._pinged, self.tally.ping = task.updates[0]["uuid"], 0.0

    def lose(self, zone: str) -> int:
        """Mark the agents of a zone as unreachable; return how many tasks they have."""
        return sum(self._lose(agent) for agent in self.agents.values() if agent.zone == zone)

    def _lose(self, agent: Agent) -> int:
        agent.reachable = False
        if agent.offer_id is not None:
            self.send({"type": "RESCIND", "rescind": {"offer_id": {"value": agent.offer_id}}})
            del self._offers[agent.offer_id]
            agent.offer_id = None
        tasks = [id_ for executor in agent.executors.values() for id_ in executor.tasks]
        for id_ in tasks:
            self._from_master(id_, agent.id, "TASK_UNREACHABLE", "REASON_AGENT_REMOVED")
        self.send({"type": "FAILURE", "failure": {"agent_id": {"value": agent.id}}})
        return len(tasks)

    def reboot(self) -> None:
        """The unreachable agents come back with their volumes, and without their tasks."""
        for agent in self.agents.values():
            if not agent.reachable:
                agent.reachable = True
                for id_ in [id_ for executor in agent.executors.values() for id_ in executor.tasks]:
                    self._update(self._tasks[id_], "TASK_GONE")

    def crash(self) -> None:
        """All tasks of one executor end."""
        last = next(each for each in reversed(self._tasks.values()) if each.state not in ENDED)
        for id_ in list(last.agent.executors[last.executor_id].tasks):
            self._update(self._tasks[id_], "TASK_GONE")

    def places(self) -> Json:
        """Return how many executors run, by hostname."""
        hosts = {agent.hostname: len(agent.executors) for agent in self.agents.values()}
        return {"hosts": hosts}


def _status(task_id: str, agent_id: str | None, state: str) -> Json:
    status: Json = {"task_id": {"value": task_id}, "state": state, "timestamp": time.time()}
    return status | ({"agent_id": {"value": agent_id}} if agent_id else {})
