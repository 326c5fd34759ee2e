"""Services, records and offers for the benchmarks that run the core in memory."""

import dataclasses
import itertools
from collections.abc import Iterable, Mapping
from typing import Any

from holdfast.core import events as ev
from holdfast.core.core import Core
from holdfast.core.framework.config import framework_of
from holdfast.core.framework.load import new_records
from holdfast.core.framework.scheduler import FrameworkScheduler
from holdfast.core.launch.inputs import LaunchSettings
from holdfast.core.records.framework_ids import (
    FrameworkIds,
)
from holdfast.core.records.ledger import Ledger
from holdfast.core.records.load import open_ledger
from holdfast.core.records.pods import Pod
from holdfast.core.records.scheduler_starts import SchedulerStart
from holdfast.mesos.messages import MasterInfo, Offer, TaskState, TaskStatus
from holdfast.mesos.parse import parse_offers
from holdfast.service.model import ServiceSpec

SETTINGS = LaunchSettings("http://scheduler/executor.pyz", "scheduler", 8080, "0" * 64)
MASTER = MasterInfo("master", "http://master:5050", "1.11.0", region="here")
NOW = 1_000_000.0
PODS_PER_AGENT = 5


def connected(ledger: Ledger) -> Core:
    """A core that has subscribed."""
    ids = itertools.count()
    core = Core(ledger, SETTINGS, lambda: f"id-{next(ids)}")
    _finish(core, [ev.Subscribed("framework", MASTER)])
    return core


def _finish(core: Core, events: Iterable[ev.Event]) -> None:
    core.step(events, NOW)
    while core.has_unfinished_work:
        core.step((), NOW)


def empty(spec: ServiceSpec) -> Ledger:
    """The records of a service that was never deployed."""
    return open_ledger({}, spec)


def launched(spec: ServiceSpec) -> Ledger:
    """The records once every pod instance is launched and none is heard of."""
    ledger = empty(spec)
    core = connected(ledger)
    core.step([ev.OffersReceived(offers(1, spec.role))], NOW)
    first = next(iter(ledger.pods.values()))
    assert first.reservation is not None
    for number in range(spec.pods[0].count):
        task = dataclasses.replace(first.tasks[0], id=f"task-{number}")
        agent = f"agent-{number // PODS_PER_AGENT}"
        place = dataclasses.replace(first.reservation, agent_id=agent, resource_id=f"own-{number}")
        ledger.put_pod(dataclasses.replace(first, index=number, tasks=(task,), reservation=place))
    ledger.take_writes()
    return ledger


def offers(count: int, role: str) -> tuple[Offer, ...]:
    """Offers of as many agents, each with room for its share of the pods, and not much more."""
    return parse_offers(
        {"offers": {"offers": [raw_offer(number, role) for number in range(count)]}}
    )


def running(spec: ServiceSpec) -> Ledger:
    """The records once every pod instance runs and the service is deployed."""
    ledger = launched(spec)
    core = connected(ledger)
    _finish(core, [_status(pod.tasks[0].id) for pod in _pods(ledger)])
    ledger.take_writes()
    assert ledger.deployed_config_id == ledger.target_id
    return ledger


def _pods(ledger: Ledger) -> list[Pod]:
    return list(ledger.pods.values())


def _status(task_id: str, state: TaskState = TaskState.RUNNING) -> ev.StatusReceived:
    return ev.StatusReceived(TaskStatus(task_id, state, agent_id="agent", uuid="uuid"))


def records_of(ledger: Ledger) -> dict[str, dict[str, Any]]:
    """The records of the service."""
    _write_all(ledger)
    return {path: data for path, data in ledger.take_writes() if data is not None}


def _write_all(ledger: Ledger) -> None:
    ledger.store_target()
    ledger.mark_deployed()
    for pod in _pods(ledger):
        ledger.put_pod(pod)


def stored(ledger: Ledger, framework_id: str = "framework") -> dict[str, dict[str, Any]]:
    """The records as the store has them."""
    ledger.framework = FrameworkIds(framework_id)
    _write_all(ledger)
    writes = new_records(ledger.framework, [ledger])
    return {path: dict(data) for path, data in writes if data is not None}


def scheduler_of(spec: ServiceSpec, records: Mapping[str, Any] | None = None) -> FrameworkScheduler:
    """Return the core of a process that was started for the service with these records."""
    ids = itertools.count()
    return FrameworkScheduler(
        *(records or {}, framework_of(spec), SETTINGS, lambda: f"id-{next(ids)}", NOW),
        scheduler="benchmark",
        start=SchedulerStart("benchmark", spec),
    )


def raw_offer(number: int, role: str) -> dict[str, Any]:
    amounts = {"cpus": 1.1, "mem": 4096, "disk": 10240}
    return {
        "id": {"value": f"offer-{number}"},
        "agent_id": {"value": f"agent-{number}"},
        "hostname": f"host-{number}",
        "allocation_info": {"role": role},
        "domain": {"fault_domain": {"region": {"name": "here"}, "zone": {"name": "a"}}},
        "resources": [
            {"name": name, "type": "SCALAR", "scalar": {"value": amount}}
            for name, amount in amounts.items()
        ],
    }
