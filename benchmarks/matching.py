"""Places the instances of large services on the offers of many agents, in memory.

python -m benchmarks matching
"""

import time
import tracemalloc
from collections.abc import Sequence
from dataclasses import dataclass
from functools import partial

from benchmarks import workload
from benchmarks.in_memory import NOW, connected, empty, offers
from benchmarks.report import Report, Row
from holdfast.core import events as ev
from holdfast.core.core import Core
from holdfast.core.effects import Accept, Effect, launched_tasks
from holdfast.daemon import gc_pauses, gc_tuning
from holdfast.mesos.messages import TaskState, TaskStatus

SIZES = (300, 3_000)
TRIES = 3
LEAST_PER_SECOND = 1_500
LONGEST_STEP = 0.1
"""Seconds in which no status and no operator is answered."""

MOST_MB = 10.0
"""For the reasons of all instances that wait against all agents, at the larger size."""

TINY = {"sizes": (10, 20)}

UNIQUE = '[["hostname", "UNIQUE"]]'


@dataclass(frozen=True, slots=True)
class Run:
    """CPU seconds of all steps and of the longest one, and how many instances were launched."""

    seconds: float
    longest: float
    launched: int

    @property
    def each(self) -> float:
        """CPU seconds for each instance that was launched."""
        return self.seconds / self.launched


def run(instances: int, agents: int, *, running: bool = False) -> Run:
    """Offer all agents at once, and make steps until the offers are used.

    With `running`, what one step launches runs before the next: later tasks are told its address.
    """
    spec = workload.service(instances, UNIQUE)
    core = connected(empty(spec))
    return match(core, ev.OffersReceived(offers(agents, spec.role)), running)


def match(core: Core, offered: ev.OffersReceived, running: bool = False) -> Run:
    """Make steps until the offers are used."""
    gc_tuning.settle()  # as the scheduler does once it has started
    events: Sequence[ev.Event] = [offered]
    steps: list[float] = []
    launched = 0
    while events or core.unfinished:
        started = time.process_time()
        effects = core.step(events, NOW)
        core.view(NOW)
        steps.append(time.process_time() - started)
        tasks = _launched(effects)
        launched += len(tasks)
        events = [_runs(task) for task in tasks] if running else []
    return Run(sum(steps), max(steps), launched)


def reasons_mb(instances: int, agents: int) -> float:
    """MB that stay in use once as many instances as agents found no place."""
    spec = workload.service(instances + agents, UNIQUE)
    core = connected(empty(spec))
    match(core, ev.OffersReceived(offers(agents, spec.role)))
    event = ev.OffersReceived(offers(agents, spec.role))
    tracemalloc.start()
    match(core, event)
    used, _ = tracemalloc.get_traced_memory()
    tracemalloc.stop()
    return used / 2**20


def report(sizes: Sequence[int] = SIZES) -> Report:
    """Measure with so many agents."""
    gc_pauses.keep_pauses_short()
    rows = []
    for agents in sizes:
        best = _best(agents, agents)
        others_run = _best(agents, agents, running=True)
        some_wait = _best(2 * agents, agents)
        longest = max(each.longest for each in (best, others_run, some_wait))
        row = partial(Row, size=agents)
        rows += [
            row("CPU of an instance", best.each * 1000, "ms", 1000 / LEAST_PER_SECOND),
            row("instances a second", 1 / best.each, "/s", headline=True),
            row("the same while those before start", 1 / others_run.each, "/s"),
            row("the same with as many that find no place", 1 / some_wait.each, "/s"),
            row("longest step of all", longest, "s", LONGEST_STEP),
        ]
    most = sizes[-1]
    rows.append(Row(f"why {most:,} find no place there", reasons_mb(most, most), "MB", MOST_MB))
    return Report(f"One instance on each agent, by the number of agents, best of {TRIES}", rows)


def _best(instances: int, agents: int, *, running: bool = False) -> Run:
    """The try that was least disturbed by others on the machine."""
    tries = [run(instances, agents, running=running) for _ in range(TRIES)]
    assert all(each.launched == agents for each in tries)
    return min(tries, key=lambda each: each.seconds)


def _launched(effects: Sequence[Effect]) -> list[str]:
    accepts = (effect for effect in effects if isinstance(effect, Accept))
    return [task for accept in accepts for task in launched_tasks(accept)]


def _runs(task_id: str) -> ev.StatusReceived:
    status = TaskStatus(task_id, TaskState.RUNNING, agent_id="agent", uuid="uuid")
    return ev.StatusReceived(status)
