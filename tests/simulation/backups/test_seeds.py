"""A fixed set of seeds; `python -m tests.simulation.run --service backups` runs any others."""

import pytest

from tests.simulation.backups.faults import IN_STORIES, OF_BACKUPS, plan
from tests.simulation.backups.services import Kind
from tests.simulation.backups.test_planted_bugs import PLANTED
from tests.simulation.backups.world import settings_of
from tests.simulation.run import BACKUPS, report, run, shrink

SITUATIONS = {
    "a backup after a loss of blocks",
    "a removal by `keep`",
    "a removal beside another installation",
    "a removal beside the last backup of former data",
    "a restore of all shards",
    "a restore that fails",
    "a server on restored data",
    "a stop for a backup",
    "a server back at its deadline",
    "a scheduled run",
    "a result timed_out",
    "restore: CONFLICT",
}
RARER = {
    "a backup beside an instance that hangs",
    "a backup without its manifest",
    "a deletion",
    "a restore after a change of the method",
    "a server killed by its backup",
    "backup delete: CONFLICT",
    "volumes restore: DONE",
}
"""An invariant says nothing unless the seeds come to these."""

SEEDS = sorted({seed for _, _, seed in PLANTED} | {1, 2, 20, 22, 72})
MORE_SEEDS = [*(seed for seed in range(100) if seed not in SEEDS), 112, 117]


@pytest.mark.parametrize(
    ("seeds", "expected"),
    [(SEEDS, SITUATIONS), pytest.param(MORE_SEEDS, SITUATIONS | RARER, marks=pytest.mark.slow)],
)
@pytest.mark.usefixtures("echoes")
def test_no_invariant_breaks_in_the_situations_that_matter(seeds, expected):
    seen = set()
    for seed in seeds:
        outcome = run(seed, service=BACKUPS)
        if outcome.violations:
            pytest.fail(report(shrink(outcome)))
        seen |= outcome.seen
    assert expected - seen == set()


def test_the_seeds_contain_every_fault_and_every_service():
    seeds = (*SEEDS, *MORE_SEEDS)
    planned = {fault.kind for seed in seeds for fault in plan(seed)}
    assert OF_BACKUPS.keys() - planned == IN_STORIES.keys()
    services = {(each.kind, each.snapshot) for each in map(settings_of, seeds)}
    assert services == {(kind, method) for kind in Kind for method in ("", "stop", "clone")}


def test_the_same_seed_gives_the_same_run():
    one, other = (run(2, plan(2), service=BACKUPS) for _ in range(2))
    assert one.trace == other.trace
