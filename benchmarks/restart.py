"""A scheduler that is started again with ten thousand pod records in real ZooKeeper.

python -m benchmarks restart
"""

from dataclasses import dataclass
from pathlib import Path
from statistics import median

import click

from benchmarks import workload
from benchmarks.cpu import wait_for_calm
from benchmarks.report import Report, Row
from benchmarks.rig import Failed, cpu_of, peak_mb, record_node, zookeeper_client
from benchmarks.scale.master import FRAMEWORK_ID
from benchmarks.scale.stage import Stage, stage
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
    with stage(agents=1) as here:
        tasks = dict(store_running(here.zookeeper, pods, FRAMEWORK_ID["value"]))
        svc_yml = workload.write(here.folder / "svc.yml", pods)
        played = []
        for number in range(rounds):
            # An instance that has no record any more is what is launched.
            with zookeeper_client(here.zookeeper) as records:
                records.delete(record_node(f"node-{number}"))
            del tasks[f"task-{number}"]
            here.play("adopt", tasks=tasks)
            wait_for_calm()
            played.append(_start(here, svc_yml))
            click.echo(f"round {number + 1}: {played[-1]}", err=True)
        return played


def _start(here: Stage, svc_yml: Path) -> Restart:
    began, _ = here.play("begin")
    with here.scheduler(svc_yml) as scheduler:
        process = scheduler.process
        here.play("watch", pid=process.pid)
        tally = here.until(lambda tally: tally.launched, "it launched", scheduler)
        seconds = tally.first_launch - began
        result = Restart(cpu_of(process), peak_mb(process), seconds, tally.cpu_to_subscribe)
        process.kill()
    if not result.to_subscribe:
        raise Failed("the scheduler subscribed before its CPU time was watched")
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
