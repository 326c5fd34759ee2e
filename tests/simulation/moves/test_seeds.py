"""A fixed set of seeds; `python -m tests.simulation.run --service moves` runs any others."""

import pytest

from tests.simulation.moves.faults import OF_MOVES, plan
from tests.simulation.run import MOVES, report, run, shrink

SITUATIONS = {
    "stopped",
    "stopped offline",
    "switched",
    "failed",
    "cancelled",
    "a return to the source",
    "a move without faults",
    "old records",
}
"""An invariant says nothing unless the seeds come to these."""

SEEDS = (*range(60), 69)

MENDED = {
    199: "an old status of a sender arrives after the switch",
    336: "a receiver finds foreign files after the cancel",
    496: "old records, and the source is unreachable",
    583: "a receiver is killed before its executor has registered",
    692: "an executor outlasts its tasks while it unmounts a fenced volume",
    826: "old records, and the instance runs on the target",
    100491: "the DESTROY of a half copy is lost on its way to the agent",
    102586: "the same, while the move goes on elsewhere",
    10412: "a policy counts the pause of a move as an outage",
    203217: "a volume changes its size in the offer in which its sender would start",
    302399: "the target is marked gone after its proof, while no scheduler runs",
    308948: "a server in a crash loop is restarted because its peer has moved",
}


@pytest.mark.usefixtures("echoes")
def test_no_invariant_breaks_in_the_situations_that_matter():
    seen = set()
    for seed in SEEDS:
        outcome = run(seed, service=MOVES)
        if outcome.violations:
            pytest.fail(report(shrink(outcome)))
        seen |= outcome.seen
    assert SITUATIONS - seen == set()


@pytest.mark.parametrize("seed", MENDED, ids=MENDED.values())
def test_a_seed_that_has_found_a_fault_passes(seed):
    outcome = run(seed, service=MOVES)
    assert not outcome.violations, report(outcome)


def test_the_seeds_contain_every_fault_of_moves():
    planned = {part for seed in SEEDS for fault in plan(seed) for part in fault.kind.split("/")}
    assert OF_MOVES.keys() - planned == set()


def test_the_same_seed_gives_the_same_run():
    one, other = (run(2, plan(2), service=MOVES) for _ in range(2))
    assert one.trace == other.trace
