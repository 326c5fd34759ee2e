"""Places the instances of large services on the offers of many agents, in memory."""

import time
from collections.abc import Sequence
from functools import partial

from benchmarks import baseline, workload
from benchmarks.ending import Failed
from benchmarks.in_memory import NOW, connected, empty, offers
from benchmarks.report import Report, Row
from benchmarks.runner import PRESENT, Checkout
from benchmarks.turns import in_turns
from holdfast import collector
from holdfast.core import events as ev
from holdfast.core.effects import Accept, launched_task_ids

TINY = {"sizes": (10,), "tries": 1}
LIMIT = 0.5
_OURS = "print(m.seconds_each({0}))"
_OF_BASELINE = "m.gc_pauses.keep_pauses_short(); print(m.run({0}, {0}).each)"
"""The same measurement, with the names that this module had in the baseline."""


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
    products, rows = ((PRESENT, _OURS), (baseline.checkout(), _OF_BASELINE)), []
    for agents in sizes:
        sides = [partial(_ms, each, code.format(agents)) for each, code in products if each]
        ours, *earlier = map(min, in_turns(sides, tries))
        rows.append(Row("CPU of an instance", ours, "ms", size=agents))
        name = f"CPU for placing one of {agents:,} instances"
        rows += [baseline.row(name, ours, theirs, "ms", LIMIT) for theirs in earlier]
    return Report(f"One instance on each agent, best of {tries}", rows)


def _ms(product: Checkout, code: str) -> float:
    return 1000 * float(baseline.output_of(product, f"import benchmarks.matching as m; {code}"))
