"""A fixed set of seeds; `python -m tests.simulation.run --service replicated` runs any others."""

import pytest

from tests.simulation.replicated.driver import Moment
from tests.simulation.replicated.faults import OWN, plan
from tests.simulation.run import REPLICATED, report, run, shrink

SITUATIONS = {
    *(moment.value for moment in Moment),
    "a failover in calm",
    "a volume is restored",
    "a snapshot is restored",
    "old records",
    "rebuilt records",
    "an executor finds that it is fenced",
}
"""An invariant says nothing unless the seeds come to these."""

SEEDS = (*range(35), 42)

MENDED = {
    53: "a new master stays silent about the agent",
    189: "a full pool fails the attach on one agent after the other",
    337: "a launch follows a stale one before the storage is inspected",
    633: "the nearest agent has come back, and is asked again what it supports",
    796: "a task restarts while its former executor is still ending",
    988: "a volume that was never prepared is restored beside one with data",
    100326: "an instance returns to a volume after a restart of the plan deploy",
    100688: "an agent is lost between two steps of the first deployment",
    101012: "an instance moves while its volume is being attached",
    101059: "old records have a move of an instance that continues with a later volume",
    101387: "the event stream falls silent while a new master owes an answer",
    101598: "a late answer shows a volume that is missing by now",
    106225: "a volume is to be destroyed, and another image has its name",
    107411: "a volume is forgotten before its successor is created, and the records are lost",
    109313: "a task that is not launched again has failed in an attach long ago",
    110714: "an executor without tasks is still ending where another instance starts",
    111364: "a task starts its executor anew after a reboot",
    109031: "an update comes while a new master owes an answer",
    400155: "the only fault is the power that the end of the run takes",
    400408: "a foreign volume is taken over whose epoch is by chance that of a retired one",
    401423: "the service is installed anew, and its former volumes are forgotten",
    401822: "a volume without an image is forgotten twice",
    401985: "a nearer agent has said what it supports, and a farther one is offered again first",
    402141: "an instance is to stop for a move while a new master is silent about its agent",
    402593: "after a restart of the plan deploy, an instance fails over and is replaced",
    403687: "a late answer shows a healthy pool that is degraded by now",
    404393: "a task crashes on an unreachable agent, and a failover leaves it behind",
    406132: "old records have an update that was ordered, and never became the target",
    407049: "a full pool stops answering",
    408516: "an agent mounts a volume while it is cut off from the master",
    409900: "a foreign volume is taken over whose epoch is by chance that of a forgotten one",
    501088: "an uninstall without records begins while the only task is unreachable",
}


@pytest.mark.usefixtures("echoes")
def test_no_invariant_breaks_in_the_situations_that_matter():
    seen = set()
    for seed in SEEDS:
        outcome = run(seed, service=REPLICATED)
        if outcome.violations:
            pytest.fail(report(shrink(outcome)))
        seen |= outcome.seen
    assert SITUATIONS - seen == set()


@pytest.mark.parametrize("seed", MENDED, ids=MENDED.values())
def test_a_seed_that_has_found_a_fault_passes(seed):
    outcome = run(seed, service=REPLICATED)
    assert not outcome.violations, report(outcome)


def test_the_seeds_contain_every_fault_of_replicated_volumes():
    planned = {part for seed in SEEDS for fault in plan(seed) for part in fault.kind.split("/")}
    assert OWN.keys() - planned == set()


def test_the_same_seed_gives_the_same_run():
    one, other = (run(2, plan(2), service=REPLICATED) for _ in range(2))
    assert one.trace == other.trace
