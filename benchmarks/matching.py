"""Places the instances of large services on the offers of many agents, in memory."""

import multiprocessing
import time
from collections.abc import Sequence

from benchmarks import workload
from benchmarks.ending import Failed
from benchmarks.in_memory import NOW, connected, empty, offers
from benchmarks.report import Report, Row
from holdfast import collector
from holdfast.core import events as ev
from holdfast.core.effects import Accept, launched_task_ids

TINY = {"sizes": (10,), "tries": 1}


def seconds_each(agents: int) -> float:
    """Offer all agents at once, and return the CPU seconds for each instance that is launched."""
    spec = workload.service(agents, workload.UNIQUE)
    core = connected(empty(spec))
    events = [ev.OffersReceived(offers(agents, spec.role))]
    collector.settle()  # as the scheduler does once it has started
    seconds, launched = 0.0, 0
    while events or core.has_unfinished_work:
        started = time.process_time()
        effects = core.step(events, NOW)
        core.view(NOW)
        seconds += time.process_time() - started
        launched += sum(1 for e in effects if isinstance(e, Accept) for _ in launched_task_ids(e))
        events = []
    if launched != agents:
        raise Failed(f"{launched} of {agents} instances were launched")
    return seconds / agents


def report(sizes: Sequence[int] = (3_000,), tries: int = 3) -> Report:
    """Measure with so many agents. Each try has a new process, and the best one counts."""
    rows = []
    with multiprocessing.get_context("spawn").Pool(1, maxtasksperchild=1) as processes:
        for agents in sizes:
            best = min(processes.apply(seconds_each, (agents,)) for _ in range(tries))
            rows.append(Row("CPU of an instance", 1000 * best, "ms", size=agents))
    return Report(f"One instance on each agent, best of {tries}", rows)
