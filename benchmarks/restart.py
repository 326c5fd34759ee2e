"""A scheduler that is started again with ten thousand pod records in real ZooKeeper.

python -m benchmarks restart
"""

import tempfile
import time
from dataclasses import dataclass
from functools import partial
from pathlib import Path
from statistics import median

import click

from benchmarks import workload
from benchmarks.cpu import wait_for_calm
from benchmarks.in_memory import raw_offer
from benchmarks.known_tasks import Master, serving
from benchmarks.report import Report, Row
from benchmarks.rig import (
    PORT,
    SCHEDULER_COMMAND,
    check_alive,
    cpu_of,
    peak_mb,
    process_of,
    record_node,
    wait,
    zookeeper_alone,
    zookeeper_client,
)
from benchmarks.stored import store_running

PODS = 10_000
TINY = {"pods": 10, "rounds": 1}
LIMIT_SECONDS = 5.0
LIMIT_MB = 250.0
FEW_PODS = 10
LIMIT_TO_SUBSCRIBE = 1.3


@dataclass(frozen=True, slots=True)
class Restart:
    """CPU seconds and MB of the scheduler until it launched something, and the time that took.
    `to_subscribe` are the CPU seconds until it subscribed.
    """

    cpu: float
    memory: float
    seconds: float
    to_subscribe: float


def play(pods: int, rounds: int) -> list[Restart]:
    """The scheduler is started, and killed once it has launched, so many times. Raises Failed."""
    with tempfile.TemporaryDirectory(prefix="holdfast-bench-") as name:
        folder = Path(name)
        with zookeeper_alone(folder) as zookeeper:
            tasks = store_running(zookeeper, pods, "framework")
            svc_yml = workload.write(folder / "svc.yml", pods)
            played = []
            for number in range(rounds):
                # An instance that has no record any more is what is launched.
                with zookeeper_client(zookeeper) as records:
                    records.delete(record_node(f"node-{number}"))
                tasks = {id_: on for id_, on in tasks.items() if id_ != f"task-{number}"}
                offer = raw_offer(pods + number, "bench-role")
                with serving(zookeeper.partition(":")[0], tasks, offer) as master:
                    wait_for_calm()
                    log = folder / "scheduler.log"
                    played.append(_start(zookeeper, master, svc_yml, log))
                    click.echo(f"round {number + 1}: {played[-1]}", err=True)
                tasks = {**tasks, **master.launched}
            return played


def _start(zookeeper: str, master: Master, svc_yml: Path, log: Path) -> Restart:
    command = [
        *(*SCHEDULER_COMMAND, str(svc_yml), "--master", master.address),
        *("--zookeeper", zookeeper),
        *("--host", zookeeper.partition(":")[0], "--port", str(PORT)),
    ]

    with process_of(command, log) as process:
        began = time.time()
        subscribed: list[float] = []
        master.on_subscribe = lambda: subscribed.append(cpu_of(process))
        alive = partial(check_alive, process, log)
        accepted = wait(lambda: master.accepted, "an offer was accepted", alive)
        result = Restart(cpu_of(process), peak_mb(process), accepted - began, subscribed[0])
        process.kill()
    return result


def report(pods: int = PODS, rounds: int = 3) -> Report:
    """Start a scheduler with many records so many times. Raises Failed."""
    played = play(pods, rounds)
    few = play(max(FEW_PODS, rounds), rounds) if pods > FEW_PODS else played
    rows = [
        Row(
            "CPU until the scheduler of a small service subscribes, median",
            median(o.to_subscribe for o in few),
            "s",
            LIMIT_TO_SUBSCRIBE,
            headline=True,
        ),
        Row(
            "CPU of the scheduler, median",
            median(o.cpu for o in played),
            "s",
            LIMIT_SECONDS,
            headline=True,
        ),
        Row("CPU of the scheduler, worst round", max(o.cpu for o in played), "s"),
        Row(
            "most memory it had, worst round",
            max(o.memory for o in played),
            "MB",
            LIMIT_MB,
            headline=True,
        ),
        Row("from its start to the launch, median", median(o.seconds for o in played), "s"),
        Row("from its start to the launch, worst round", max(o.seconds for o in played), "s"),
    ]
    return Report(f"{pods:,} pod records in ZooKeeper, {rounds} rounds", rows)
