"""The records are lost for a while: a scheduler that is started meanwhile must not begin anew,
and `--rebuild` must either refuse or give each instance its own volumes."""

from collections.abc import Iterator, Mapping
from typing import Any

from holdfast.core.framework.config import framework_of
from holdfast.core.records.framework_ids import FRAMEWORK_PATH
from holdfast.core.records.half_restored import REPLACES_LABEL, RESTORE_LABEL, is_half_restored
from holdfast.core.records.ledger import Ledger
from holdfast.daemon.first_start import FirstStart
from holdfast.mesos.messages import FrameworkSeen, Held, Presence
from holdfast.mesos.parse import parse_resource
from holdfast.rebuild.choices import CannotRebuild, Choices
from holdfast.rebuild.cluster import parse_cluster
from holdfast.rebuild.framework import rebuild
from holdfast.service.model import ServiceSpec, backup_task
from tests.simulation import resources
from tests.simulation.clock import START
from tests.simulation.machine import Task
from tests.simulation.mesos import Master
from tests.simulation.registry import Known

LATER_LABELS = {"reservation", "pod_configuration", "paused", "done", "run", "certificate"}
LATER_LABELS |= {RESTORE_LABEL, REPLACES_LABEL}
"""The labels of volumes and tasks that release 0.1.0 did not set."""


def presence(master: Master, service: ServiceSpec) -> Presence:
    """What the master tells of all frameworks."""
    known = master.framework_id or ""
    busy = any(task.used for task in master.tasks.values())
    connected = master.subscriber is not None and master.subscriber.open
    away = not master.had_tasks.isdisjoint(master.unreachable)
    ended = known in master.completed
    seen = master.knows_framework or busy or ended
    held = [
        Held(agent.id, agent.agent.hostname, parse_resource(message))
        for agent in master.agents.values()
        for message in resources.messages(agent.total, service.role)
        if message.get("reservations")
    ]
    return Presence(
        (FrameworkSeen(known, service.name, connected, ended, busy, away),) if seen else (),
        tuple(held),
        tuple(sorted(master.recovered)),
        (),
    )


def refusal(
    master: Master,
    service: ServiceSpec,
    records: Mapping[str, bytes],
    ignored: tuple[str, ...],
    uninstalls: bool,
) -> str | None:
    """Why a scheduler does not subscribe as a new framework; None when it may, or has an id."""
    if b'"id":"' in records.get(FRAMEWORK_PATH, b""):
        return None
    if not master.up or master.recovered:
        return "the master does not tell all yet"
    start = FirstStart(
        framework_of(service), service.name, bool(records), "zk", ignored, uninstalls
    )
    return start.refusal(presence(master, service))


def without_later_labels(message: Any) -> Any:
    """A message of Mesos as it would be of what release 0.1.0 made."""
    if isinstance(message, list):
        kept = (m for m in message if not (isinstance(m, dict) and m.get("key") in LATER_LABELS))
        return [without_later_labels(each) for each in kept]
    if isinstance(message, dict):
        return {key: without_later_labels(value) for key, value in message.items()}
    return message


def state(
    master: Master, service: ServiceSpec, launched: Mapping[str, float], name: str = ""
) -> resources.Json:
    """The master's answer to GET_STATE once the scheduler is gone. It forgets what has ended."""
    framework = {"value": master.framework_id}

    def task(known: Known, task: Task) -> resources.Json:
        told = ("name", "task_id", "labels", "discovery", "resources")
        at = START + launched.get(task.id, 0.0)
        return {
            **{key: task.info[key] for key in told if key in task.info},
            "framework_id": framework,
            "agent_id": {"value": known.id},
            "executor_id": {"value": task.executor_id},
            "state": master.tasks[task.id].state,
            "statuses": [{"task_id": task.info["task_id"], "state": task.state, "timestamp": at}],
        }

    agents = [
        {
            "agent_info": {"id": {"value": known.id}, "hostname": known.agent.hostname},
            "pid": f"slave(1)@10.0.0.{known.agent.number}:5051",
            "total_resources": resources.messages(known.total, service.role),
        }
        for known in master.agents.values()
    ]
    tasks = [
        task(known, each)
        for known in master.agents.values()
        for each in known.agent.tasks.values()
        if each.info and each.id in master.tasks and master.tasks[each.id].agent_id == known.id
    ]
    executors = [
        {"executor_info": info, "agent_id": {"value": known.id}}
        for known in master.agents.values()
        for info in known.infos.values()
    ]
    info = {"id": framework, "name": name or service.name}
    return {
        "get_frameworks": {"frameworks": [{"framework_info": info, "connected": False}]},
        "get_agents": {
            "agents": agents,
            "recovered_agents": [{"hostname": id_} for id_ in master.recovered],
        },
        "get_tasks": {"tasks": tasks},
        "get_executors": {"executors": executors},
    }


def wrongly_rebuilt(
    master: Master, lost: Ledger, launched: Mapping[str, float], ignored: tuple[str, ...]
) -> Iterator[str]:
    """REBUILD: what is wrong with the records that `--rebuild` would make now in place of `lost`.

    It is tried with today's labels and with those of 0.1.0. Nothing is stored. A refusal is right.
    """
    if not master.up or master.framework_id is None:
        return
    told = state(master, lost.service, launched)
    for labels, answer in (("today's labels", told), ("0.1.0's", without_later_labels(told))):
        try:
            made = rebuild(lost.service, parse_cluster(answer), START, Choices(ignored))
        except CannotRebuild:
            continue
        ledger = made.services[lost.service.name].ledger
        for text in _misplaced(master, lost, ledger):
            yield f"with {labels}, {text}"
        if answer is told:
            yield from _taken_for_data(lost, ledger)


def _taken_for_data(lost: Ledger, made: Ledger) -> Iterator[str]:
    """A restore that runs is known again, with its backup, and no volume is taken for its data."""
    for name, pod in made.pods.items():
        before = lost.pods.get(name)
        if before is None or before.restore_source is None or not is_half_restored(before):
            continue
        task = before.task(backup_task(before.restore_source.backup))
        if task is None or not any(each.id == task.id and each.live for each in pod.tasks):
            continue
        if not is_half_restored(pod):
            yield f"the half restored volumes of {name} count as data"
        elif pod.restore_source != before.restore_source:
            yield f"{name} would get {pod.restore_source} in place of {before.restore_source}"


def _misplaced(master: Master, lost: Ledger, made: Ledger) -> Iterator[str]:
    given = made.index.instance_by_volume
    halves = {
        each.id for move in lost.moves.values() if move.target for each in move.target.volumes
    }
    for known in master.agents.values():
        for id_, held in known.executors.items():
            pod = known.infos[id_]["name"]
            for volume in resources.volumes(held):
                if pod.startswith("move."):
                    if volume in given and volume in halves:
                        yield f"the half copy {volume} is given to {given[volume]}"
                elif given.get(volume) != pod:
                    yield f"volume {volume}, which {id_} holds, is not given to {pod}"
    there = {id_ for known in master.agents.values() for id_ in resources.volumes(known.total)}
    for name, pod_now in made.pods.items():
        before, now = lost.pods.get(name), pod_now.reservation
        if before is None or before.reservation is None or now is None:
            continue
        # Another reservation is one that an order, lost with the records, was to take it from.
        if before.reservation.resource_id == now.resource_id:
            for each in before.reservation.volumes:
                if each.id in there and given.get(each.id) != name:
                    yield f"{name} would start without its volume {each.id}"
