"""WARNED: restores of a backup that is larger than its volume, or older than a secret."""

from dataclasses import replace

import pytest

from holdfast.core.backups import changed_secrets, restore_checks
from tests.simulation.faults import Fault
from tests.simulation.parts.backups import services
from tests.simulation.parts.backups.faults import DEPLOYED
from tests.simulation.parts.backups.stories import ALONE, SHARDS
from tests.simulation.run import run

BACKUP, RESTORE, FORCED = (
    (40.0, "backup_now", 0),
    (90.0, "backup_restore", 4),
    (90.0, "backup_restore", 0),
)
OUTGROWN, CHANGED = (DEPLOYED, "outgrow_volume", 0), (70.0, "change_secret", 1)

pytestmark = pytest.mark.slow


@pytest.fixture(autouse=True)
def small_volume_and_secret(monkeypatch):
    right = services.settings_of
    monkeypatch.setattr(
        services, "settings_of", lambda seed: replace(right(seed), volume_mb=1, secret=True)
    )


def play(seed, *story):
    outcome = run(seed, [Fault(*each) for each in story], 30.0, "backups")
    assert "restore: DONE" in outcome.seen
    return outcome


def compares_no_sizes(patch):
    patch.setattr(restore_checks, "check_backup_fits", lambda *_, **__: "")


def takes_the_present_secret_for_that_of_the_backup(patch):
    patch.setattr(changed_secrets, "secret_version_at", lambda versions, at: versions[-1].number)


@pytest.mark.parametrize(
    ("plant", "seed", "story"),
    [
        (compares_no_sizes, ALONE, (OUTGROWN, BACKUP, RESTORE)),
        (compares_no_sizes, SHARDS, (OUTGROWN, BACKUP, RESTORE)),
        (takes_the_present_secret_for_that_of_the_backup, ALONE, (BACKUP, CHANGED, RESTORE)),
        (takes_the_present_secret_for_that_of_the_backup, SHARDS, (BACKUP, CHANGED, FORCED)),
    ],
)
def test_the_operator_is_warned_unless_a_bug_is_planted(plant, seed, story, monkeypatch):
    assert play(seed, *story).violations == ()
    plant(monkeypatch)
    assert [text.partition(":")[0] for text in play(seed, *story).violations] == ["WARNED"]


@pytest.mark.parametrize(
    "story",
    [
        ((20.0, "change_secret", 1), BACKUP, RESTORE),
        ((20.0, "change_secret", 1), BACKUP, (60.0, "change_secret", 2), CHANGED, RESTORE),
    ],
)
def test_a_secret_that_has_the_value_of_the_backup_is_not_named(story):
    outcome = play(ALONE, *story)
    assert outcome.violations == ()
    assert not any("root-password" in line for line in outcome.trace)
