"""Fixed seeds of each set; `python -m tests.simulation.run` runs any number of others."""

import gc
import weakref

import pytest

from tests.simulation import pairs
from tests.simulation.digests import digest_of
from tests.simulation.faults import KINDS
from tests.simulation.fixed_sets import MANY, name_of, service_of
from tests.simulation.parts.adoption import faults as adoption_faults
from tests.simulation.parts.backups import faults as backup_faults
from tests.simulation.parts.backups.services import Kind, settings_of
from tests.simulation.parts.drills import mended as of_drills
from tests.simulation.parts.moves import mended as of_moves
from tests.simulation.parts.moves.faults import OF_MOVES
from tests.simulation.parts.replicated import faults as storage_faults
from tests.simulation.parts.replicated import mended as of_storage
from tests.simulation.parts.replicated.driver import Moment
from tests.simulation.run import SETS, played, report, run, scenario_of, shrink
from tests.simulation.services import DATABASES, SERVICES

pytestmark = pytest.mark.timeout(900)

SEEDS = {
    "basic": range(40),
    "backups": range(120),
    "moves": range(70),
    "replicated": range(43),
    "conversions": range(12),
    "encryption": range(40),
    "encrypted-replicas": range(30),
    "leaders": range(8),
    "triggers": range(4),
    "guardrails": range(14),
    "drills": range(13),
    "records": range(10),
    "stamps": range(30),
    "adoption": range(14),
}

SITUATIONS = {
    "stamps": {"stamp: older", "stamp: no-stamp", "stamp: unknown-launch", "data is accepted"},
    "backups": {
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
        "a backup beside an instance that hangs",
        "a backup without its manifest",
        "a deletion",
        "a restore after a change of the method",
        "a server killed by its backup",
        "backup delete: CONFLICT",
        "on call: volumes restore",
    },
    "moves": {
        "stopped",
        "stopped offline",
        "switched",
        "failed",
        "cancelled",
        "a return to the source",
        "a move without faults",
        "old records",
    },
    "replicated": {
        *(moment.value for moment in Moment),
        "a failover in calm",
        "a volume is restored",
        "a snapshot is restored",
        "old records",
        "rebuilt records",
        "an executor finds that it is fenced",
    },
    "conversions": {"local to replicated", "replicated to local", "a conversion without faults"},
    "encryption": {"switched", "cannot_encrypt", "not_encrypted", "a shredded key", "old records"},
    "encrypted-replicas": {
        *("failed_over", "not_encrypted", "a shredded key", "old records", "rebuilt records"),
        *("local to replicated", "replicated to local", "replicated to replicated"),
    },
    "adoption": {*adoption_faults.MOMENTS, "an adoption is undone", "an adoption is finished"},
}
"""An invariant says nothing unless the seeds come to these."""

MENDED = {
    "basic": (512614, 1051187, 1051898),
    "backups": (302733, 500217, 502194, 504522, 504901),
    "moves": of_moves.MENDED,
    "replicated": of_storage.MENDED,
    "drills": (*of_drills.MENDED, 511398),
    "records": (38, 7700107, 7700133, 7700512, 7800093),
    "triggers": (512075, 7800027, 9100000),
    "leaders": (9100022,),
    "adoption": (14, 68, 97, 500884),
    "stamps": (511333, 700119, 700304, 700429, 760349, 781649),
    "mixed of clones stamps": (770530, 810355),
    "mixed of stamps clones records moves": (
        710268,
        710323,
        710483,
        710801,
        710974,
        711167,
        730780,
        750225,
        750448,
        751082,
        751381,
        751432,
    ),
    "mixed of adoption clones stamps": (1020056,),
    "mixed": (301294, 500607, 510532, 511528, 511595, 512352, 512676, 1030971, 1040160),
    "repairs": (1040256,),
}


def sound(seed, service):
    outcome = run(seed, service=service)
    if outcome.violations:
        pytest.fail(report(shrink(outcome)))
    return outcome


@pytest.mark.parametrize("service", SETS)
def test_one_seed_of_each_set(service):
    assert sound(0, service).steps


@pytest.mark.slow
@pytest.mark.parametrize("service", SETS)
def test_a_seed_always_gives_the_same_writes_and_calls(service):
    assert digest_of(2, service) == digest_of(2, service)


@pytest.mark.slow
@pytest.mark.parametrize("service", SEEDS)
def test_no_invariant_breaks_in_the_situations_that_matter(service):
    seen = {each for seed in SEEDS[service] for each in sound(seed, service).seen}
    assert SITUATIONS.get(service, set()) - seen == set()


@pytest.mark.slow
def test_all_pairs_of_capabilities_meet():
    met = pairs.meetings(sound(seed, "mixed").at_work for seed in range(60))
    assert set(met) == set(pairs.PAIRS)


@pytest.mark.slow
@pytest.mark.parametrize(("service", "seed"), [(k, seed) for k in MENDED for seed in MENDED[k]])
def test_a_seed_that_has_found_a_fault_passes(service, seed):
    assert sound(seed, service).steps


@pytest.mark.parametrize(
    ("service", "kinds"),
    [
        ("backed up", KINDS.keys()),
        ("backups", backup_faults.OF_BACKUPS.keys() - backup_faults.IN_STORIES),
        ("moves", OF_MOVES.keys()),
        ("adoption of marathon", adoption_faults.OWN.keys()),
        ("replicated", storage_faults.OWN.keys()),
    ],
)
def test_seeds_draw_every_fault(service, kinds):
    seeds = SEEDS.get(service, range(100))
    assert kinds <= {fault.what for seed in seeds for fault in scenario_of(seed, service).faults}


def test_seeds_draw_every_service():
    assert {name_of(service_of(seed)) for seed in SEEDS["basic"]} == {*SERVICES, *DATABASES, MANY}
    drawn = {(each.kind, each.snapshot) for each in map(settings_of, SEEDS["backups"])}
    assert drawn == {(kind, method) for kind in Kind for method in ("", "stop", "clone")}


def test_a_world_in_which_the_operator_has_typed_commands_is_freed():
    """Or ten thousand seeds would not fit into the memory."""
    world = played(800_000, scenario_of(800_000, "triggers"))
    assert any("on call: $" in line for line in world.trace)
    remaining = weakref.ref(world)

    del world
    gc.collect()

    assert remaining() is None
