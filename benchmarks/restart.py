"""Starts a scheduler again with ten thousand pod records in a real ZooKeeper."""

from contextlib import ExitStack
from statistics import median
from typing import NamedTuple

import click

from benchmarks import workload
from benchmarks.cpu import wait_for_calm
from benchmarks.report import Report, Row
from benchmarks.rig import cpu_of, peak_mb, record_node, zookeeper_client
from benchmarks.scale.master import FRAMEWORK_ID
from benchmarks.scale.stage import stage
from benchmarks.stored import store_running

TINY = {"pods": 10, "rounds": 1}


class Restart(NamedTuple):
    """What a scheduler used until its first launch: CPU seconds, MB, and seconds by the clock."""

    cpu: float
    memory: float
    seconds: float


class Service:
    """A running service without a scheduler."""

    def __init__(self, stack: ExitStack, pods: int) -> None:
        self._stage = stack.enter_context(stage(agents=1))
        self._tasks = store_running(self._stage.zookeeper, pods, FRAMEWORK_ID["value"])
        self._svc_yml = workload.write(self._stage.folder / "svc.yml", pods)
        self._numbers = iter(range(pods))

    def restart(self) -> Restart:
        """Delete the record of an instance, and run a scheduler until it launches that instance."""
        here, number = self._stage, next(self._numbers)
        with zookeeper_client(here.zookeeper) as records:
            records.delete(record_node(f"node-{number}"))
        del self._tasks[f"task-{number}"]
        here.play("adopt", tasks=self._tasks)
        wait_for_calm()
        began, _ = here.play("begin")
        with here.scheduler(self._svc_yml) as scheduler:
            process = scheduler.process
            tally = here.until(lambda tally: tally.launched, "it launched", scheduler)
            result = Restart(cpu_of(process), peak_mb(process), tally.first_launch - began)
            process.kill()
        click.echo(str(result), err=True)
        return result


def report(pods: int = 10_000, rounds: int = 2) -> Report:
    """Start the scheduler so many times. Raises Failed."""
    with ExitStack() as stack:
        service = Service(stack, pods)
        ours = [service.restart() for _ in range(rounds)]
    rows = [
        Row("CPU of the scheduler, median", median(each.cpu for each in ours), "s"),
        Row("most memory it had, worst round", max(each.memory for each in ours), "MB"),
        Row("from its start to the launch, median", median(each.seconds for each in ours), "s"),
    ]
    return Report(f"{pods:,} pod records in ZooKeeper, {rounds} rounds", rows)
