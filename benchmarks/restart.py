"""Starts a scheduler again with ten thousand pod records in a real ZooKeeper."""

import json
from contextlib import ExitStack
from statistics import median
from typing import NamedTuple

import click

from benchmarks import baseline, workload
from benchmarks.cpu import wait_for_calm
from benchmarks.report import Report, Row
from benchmarks.rig import cpu_of, peak_mb, record_node, zookeeper_client
from benchmarks.runner import PRESENT, Checkout
from benchmarks.scale.master import FRAMEWORK_ID
from benchmarks.scale.stage import stage
from benchmarks.turns import in_turns

TINY = {"pods": 10, "rounds": 1}
LIMIT = 0.5
_STORE = "import json, benchmarks.stored as s; print(json.dumps(s.store_running({!r}, {}, {!r})))"


class Restart(NamedTuple):
    """What a scheduler used until its first launch: CPU seconds, MB, and seconds by the clock."""

    cpu: float
    memory: float
    seconds: float


class Service:
    """A running service without a scheduler. The product that is measured wrote its records."""

    def __init__(self, stack: ExitStack, product: Checkout, pods: int) -> None:
        self._stage = stack.enter_context(stage(agents=1, python=str(product.python)))
        code = _STORE.format(self._stage.zookeeper, pods, FRAMEWORK_ID["value"])
        self._tasks = json.loads(baseline.output_of(product, code))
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
        click.echo(f"{here.python}: {result}", err=True)
        return result


def report(pods: int = 10_000, rounds: int = 2) -> Report:
    """Start this scheduler and that of the baseline so many times each. Raises Failed."""
    with ExitStack() as stack:
        services = [Service(stack, each, pods) for each in (PRESENT, baseline.checkout()) if each]
        ours, *earlier = in_turns([each.restart for each in services], rounds)
    cpu, name = median(each.cpu for each in ours), f"CPU for a restart with {pods:,} instances"
    rows = [
        Row("CPU of the scheduler, median", cpu, "s"),
        Row("most memory it had, worst round", max(each.memory for each in ours), "MB"),
        Row("from its start to the launch, median", median(each.seconds for each in ours), "s"),
        *(baseline.row(name, cpu, median(r.cpu for r in runs), "s", LIMIT) for runs in earlier),
    ]
    return Report(f"{pods:,} pod records in ZooKeeper, {rounds} rounds", rows)
