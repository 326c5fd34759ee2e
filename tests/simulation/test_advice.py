"""The operator on call ends faults by the advice alone, and the judges find bad advice."""

import pytest

from holdfast.core.conditions.remedies import earlier_data, peers, ranking
from tests.simulation.faults import parsed
from tests.simulation.run import run

DAMAGED = "150:data_damaged:0"


def played(service, faults, seed=1):
    return run(seed, parsed(faults), 300.0, service, is_brief=True)


def overlooks_backups(patch):
    patch.setattr(earlier_data.EarlierData, "_restore_newest_backup", lambda *arguments: ())


def overlooks_peers(patch):
    patch.setattr(peers.PeerCopies, "have_copies", False)
    patch.setattr(peers.PeerCopies, "have_survivor", False)


def advises_nothing(patch):
    patch.setattr(ranking.RemedyRanking, "_needs_other_volumes", lambda *arguments: False)


STORIES = {
    "restore": ("backups", f"30:backup_now:0,{DAMAGED}", 8),
    "refill": ("backups", DAMAGED, 3),
    "rollback": ("serial", "150:update_badly:3", 1),
}


@pytest.mark.parametrize("way", STORIES)
def test_the_operator_takes_the_best_way(way):
    outcome = played(*STORIES[way])
    assert not outcome.violations
    assert {each for each in outcome.seen if each.startswith("way out")} == {f"way out: {way}"}


@pytest.mark.parametrize(
    ("plant", "story", "invariant"),
    [
        (overlooks_backups, "restore", "BEST"),
        (overlooks_peers, "refill", "BEST"),
        (advises_nothing, "refill", "LIVENESS"),
    ],
)
def test_bad_advice_is_found(monkeypatch, plant, story, invariant):
    plant(monkeypatch)
    assert [each.partition(":")[0] for each in played(*STORIES[story]).violations] == [invariant]
