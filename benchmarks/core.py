"""What a step of the core costs, in memory: no store, no master, no waiting.

python -m benchmarks core
"""

import dataclasses
import itertools
import resource
import subprocess
import sys
import time
from collections.abc import Iterable, Iterator, Mapping, Sequence
from typing import Any, NamedTuple

import orjson

from benchmarks import workload
from benchmarks.report import Report, Row
from holdfast.core import events as ev
from holdfast.core.core import Core
from holdfast.core.framework.config import framework_of
from holdfast.core.framework.load import new_records
from holdfast.core.framework.scheduler import FrameworkScheduler
from holdfast.core.launch.task_info import LaunchSettings
from holdfast.core.records.framework_ids import (
    FrameworkIds,
)
from holdfast.core.records.ledger import Ledger
from holdfast.core.records.load import open_ledger
from holdfast.core.records.pods import Pod
from holdfast.core.records.starts import SchedulerStart
from holdfast.core.updates.update import update
from holdfast.mesos.messages import MasterInfo, Offer, TaskState, TaskStatus
from holdfast.mesos.parse import parse_offers
from holdfast.service.encode import from_json
from holdfast.service.model import ServiceSpec
from holdfast.state.memory import MemoryStore

SETTINGS = LaunchSettings("http://scheduler/executor.pyz", "scheduler", 8080, "0" * 64)
MASTER = MasterInfo("master", "http://master:5050", "1.11.0", region="here")
NOW = 1_000_000.0
SIZES = (100, 1_000, 10_000)
PODS_PER_AGENT = 5
OFFERS = 20
TRIES = 5
SECONDS_PER_TRY = 0.1
MOST_RATIO = 2.0
"""How many times as much an event may cost with the most pods as with the fewest."""

LEAST_PER_SECOND = 2_000
"""Steps with a status update, at the smallest size."""

TINY = {"sizes": (10, 20)}

RESTART_SECONDS = 5.0
RESTART_MB = 250.0
"""For a scheduler that starts with the records of the most pods, to the end of its first step."""


def connected(ledger: Ledger) -> Core:
    """A core that has subscribed."""
    ids = itertools.count()
    core = Core(ledger, SETTINGS, lambda: f"id-{next(ids)}")
    core.step([ev.Subscribed("framework", MASTER)], NOW)
    return core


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
    core.step([_status(pod.tasks[0].id) for pod in _pods(ledger)], NOW)
    ledger.take_writes()
    assert ledger.deployed == ledger.target_id
    return ledger


def status_in_deployment(spec: ServiceSpec) -> float:
    """Seconds for one task that comes up while all others are still starting."""
    core = connected(launched(spec))
    return _seconds(core, ([_status(pod.tasks[0].id)] for pod in _pods(core.ledger)))


def status_update(spec: ServiceSpec) -> float:
    """Seconds for news of one task of a service that runs: it is lost from sight, and back."""
    core = connected(running(spec))
    return _seconds(core, _blinking(core.ledger))


def status_in_update(spec: ServiceSpec) -> float:
    """The same while a new configuration is rolled out, and all but one wait for their turn."""
    records = records_of(running(spec))
    task = dataclasses.replace(spec.pods[0].tasks[0], cmd="exec sleep 2000000")
    pod = dataclasses.replace(spec.pods[0], tasks=(task,), min_ready_secs=0)
    ledger = open_ledger(records, spec)
    assert not update(ledger, dataclasses.replace(spec, pods=(pod,)))
    core = connected(ledger)
    told = [_status(pod.tasks[0].id) for pod in _pods(ledger)]
    core.step([*told, _status(ledger.roll_call, TaskState.UNKNOWN)], NOW)
    assert len(ledger.index.stopping()) == 1
    return _seconds(core, _blinking(ledger))


def _blinking(ledger: Ledger) -> Iterator[list[ev.Event]]:
    for pod in itertools.cycle(_pods(ledger)[1:]):
        for state in (TaskState.UNREACHABLE, TaskState.RUNNING):
            yield [_status(pod.tasks[0].id, state)]


def command(spec: ServiceSpec) -> float:
    """Seconds for an operator's order to restart a pod instance."""
    core = connected(running(spec))
    names = [pod.name for pod in _pods(core.ledger)]
    orders = ([ev.RestartPod(name, id="id")] for name in names)
    # Few, since each takes an instance down.
    return min(_seconds(core, itertools.islice(orders, 10)) for _ in range(TRIES))


def idle_offers(spec: ServiceSpec) -> float:
    """Seconds for an event of offers when nothing is to be placed."""
    core = connected(running(spec))
    return _seconds(core, itertools.repeat([ev.OffersReceived(offers(OFFERS, spec.role))]))


EVENTS = {
    "status, all runs": status_update,
    "status, deploying": status_in_deployment,
    "status, rolling update": status_in_update,
    "pod restart": command,
    f"{OFFERS} offers, idle": idle_offers,
}


def _seconds(core: Core, events: Iterable[Sequence[ev.Event]]) -> float:
    """CPU seconds of a step and a picture, as the engine makes for each batch of events.

    The lowest of several tries: what others on the machine add is always more.
    """
    tries: list[float] = []
    count, started = 0, time.process_time()
    for batch in events:
        core.step(batch, NOW)
        core.view(NOW)
        count += 1
        elapsed = time.process_time() - started
        if elapsed > SECONDS_PER_TRY:
            tries.append(elapsed / count)
            if len(tries) == TRIES:
                return min(tries)
            count, started = 0, time.process_time()
    return min(tries, default=(time.process_time() - started) / max(count, 1))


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
    ledger.set_deployed()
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


class Restart(NamedTuple):
    """What a start on stored records cost, and how many pod instances the scheduler then had."""

    cpu_seconds: float
    megabytes: float
    pods: int


def restart(pods: int) -> Restart:
    """Measure a process that reads so many pod records and makes its first step."""
    code = "from benchmarks.core import start; start()"
    written = stored(running(workload.service(pods))).items()
    records = b"".join(b"%s %s\n" % (path.encode(), orjson.dumps(data)) for path, data in written)
    done = subprocess.run(
        [sys.executable, "-c", code], input=records, stdout=subprocess.PIPE, check=True
    )
    return Restart(*orjson.loads(done.stdout))


def start() -> None:
    """The process that is measured: records from standard input, what it took to standard output.

    The service stays the one that is stored, as after a crash.
    """
    raw = {path.decode(): data for path, _, data in (s.partition(b" ") for s in sys.stdin.buffer)}
    (config,) = (path for path in raw if ":configs/" in path)
    target = from_json(orjson.loads(raw[config]))
    started = time.process_time()
    scheduler = scheduler_of(target, MemoryStore(raw).load())
    scheduler.step([ev.Subscribed("framework", MASTER)], NOW)
    (view,) = scheduler.view(NOW).services.values()
    took = time.process_time() - started
    megabytes = resource.getrusage(resource.RUSAGE_SELF).ru_maxrss / 1024
    print(orjson.dumps([took, megabytes, len(view.pods)]).decode())


def report(sizes: Sequence[int] = SIZES) -> Report:
    """Measure each event with so many pods."""
    costs = {
        name: [measure(workload.service(pods)) for pods in sizes]
        for name, measure in EVENTS.items()
    }
    seconds, memory, _ = restart(sizes[-1])
    rows = [
        *(Row(name, cost * 1000, "ms", size=pods, headline=name.startswith("status"))
            for name, row in costs.items() for pods, cost in zip(sizes, row, strict=True)),
        *(Row(f"{name}: ratio", max(row) / row[0], "", MOST_RATIO) for name, row in costs.items()),
        Row(f"CPU of a step at {sizes[0]} pods", costs["status, all runs"][0] * 1000, "ms",
            1000 / LEAST_PER_SECOND),
        Row("the same in steps a second", 1 / costs["status, all runs"][0]),
        Row(f"start with {sizes[-1]:,} records, CPU", seconds, "s", RESTART_SECONDS),
        Row(f"start with {sizes[-1]:,} records, memory", memory, "MB", RESTART_MB),
    ]  # fmt: skip
    return Report(f"CPU of one event by the number of pods, best of {TRIES} tries", rows)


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
