"""What a step of the core costs, in memory: no store, no master, no waiting.

python -m benchmarks core
"""

import gc
import itertools
import statistics
import subprocess
import sys
import time
from collections.abc import Sequence
from typing import NamedTuple

import orjson
import psutil

from benchmarks import workload
from benchmarks.in_memory import (
    MASTER,
    NOW,
    running,
    scheduler_of,
    stored,
)
from benchmarks.report import Report, Row
from benchmarks.rig import peak_mb
from benchmarks.situations import (
    SITUATIONS,
    Situation,
    costs_of_services,
    long_steps,
    many_services,
)
from holdfast.core import events as ev
from holdfast.service.encode import from_json
from holdfast.state.memory import MemoryStore

SIZES = (100, 1_000, 10_000)
HEADLINES = ("status, all runs", "status, deploying", "status, rolling update", "status, zone lost")
ROUNDS = 25
BATCHES_IN_A_TURN = 10
SECONDS_OF_A_TURN = 0.05
"""In each round, each size has a turn. That ends with the first of these limits."""

MOST_RATIO = 1.5
"""How many times as much an event may cost with the most pods as with the fewest."""

LEAST_PER_SECOND = 2_000
"""Steps with a status update, at the smallest size."""

LONGEST_MS = 100.0
"""For any step with the most pods or services."""

SERVICES = (1, 500)

TINY = {"sizes": (15,), "services": (2,)}

RESTART_SECONDS = 5.0
RESTART_MB = 250.0
"""For a scheduler that starts with the records of the most pods, to the end of its first step."""


def seconds(situations: Sequence[Situation]) -> list[float]:
    """Return the CPU seconds of a step and a view in each situation: the median of its turns.

    They take turns, so that a machine whose speed drifts slows all alike. As in the scheduler, the
    collector does not visit the records.
    """
    gc.collect()
    gc.freeze()
    try:
        rounds = ([_turn(each) for each in situations] for _ in range(ROUNDS))
        whole = itertools.takewhile(all, rounds)
        return [statistics.median(turns) for turns in zip(*whole, strict=True)]
    finally:
        gc.unfreeze()


def _turn(situation: Situation) -> float:
    """Return the mean CPU seconds of the next few batches; 0 if there are no more."""
    stepper, batches = situation
    count, started = 0, time.process_time()
    for batch in itertools.islice(batches, BATCHES_IN_A_TURN):
        stepper.step(batch)
        while stepper.scheduler.unfinished:
            stepper.step([ev.Tick()])
        count += 1
        if time.process_time() - started > SECONDS_OF_A_TURN:
            break
    return (time.process_time() - started) / count if count else 0.0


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
    megabytes = peak_mb(psutil.Process())  # getrusage(2) would count the parent's, too
    print(orjson.dumps([took, megabytes, len(view.pods)]).decode())


def _of_services(services: Sequence[int]) -> list[Row]:
    costs = seconds([many_services(count) for count in services])
    name = "status, one of many services"
    return [
        *(Row(name, cost * 1000, "ms", size=n) for n, cost in zip(services, costs, strict=True)),
        Row(f"{name}: ratio", max(costs) / costs[0], "", MOST_RATIO),
        *(
            Row(f"many services: {what}", cost * 1000, "ms", LONGEST_MS, size=services[-1])
            for what, cost in costs_of_services(services[-1])
        ),
    ]


def _long_steps(pods: int) -> list[Row]:
    """The collector is off: the scheduler freezes its records, so that it does not visit them."""
    gc.disable()
    try:
        return [
            Row(f"longest step, {name}", longest * 1000, "ms", LONGEST_MS, size=pods)
            for name, longest in long_steps(pods)
        ]
    finally:
        gc.enable()


def report(sizes: Sequence[int] = SIZES, services: Sequence[int] = SERVICES) -> Report:
    """Measure each event with so many pods, and a status with so many services."""
    costs = {name: seconds([make(pods) for pods in sizes]) for name, make in SITUATIONS.items()}
    started, memory, _ = restart(sizes[-1])
    rows = [
        *(Row(name, cost * 1000, "ms", size=pods, headline=name in HEADLINES)
            for name, row in costs.items() for pods, cost in zip(sizes, row, strict=True)),
        *(Row(f"{name}: ratio", max(row) / row[0], "", MOST_RATIO) for name, row in costs.items()),
        *_long_steps(sizes[-1]),
        *_of_services(services),
        Row(f"CPU of a step at {sizes[0]} pods", costs["status, all runs"][0] * 1000, "ms",
            1000 / LEAST_PER_SECOND),
        Row("the same in steps a second", 1 / costs["status, all runs"][0]),
        Row(f"start with {sizes[-1]:,} records, CPU", started, "s", RESTART_SECONDS),
        Row(f"start with {sizes[-1]:,} records, memory", memory, "MB", RESTART_MB),
    ]  # fmt: skip
    return Report("CPU of one event by the number of pods, median of its turns", rows)
