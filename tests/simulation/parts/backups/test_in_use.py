"""SPARED: the only backup is restored while the next one is being made."""

from holdfast.agent.backup.rules.failure_codes import FailureCode
from holdfast.core import core
from holdfast.core.backups import deletion, restore_checks
from tests.simulation.faults import Fault
from tests.simulation.parts.backups import operator
from tests.simulation.parts.backups.agent import BackupAgent
from tests.simulation.parts.backups.faults import DEPLOYED
from tests.simulation.run import run

SEED = 8
"""One instance, `keep: {last: 1}`, and no schedule."""
STORY = (
    Fault(DEPLOYED, "backup_now", 0),
    Fault(80.0, "backup_now", 0),
    Fault(84.0, "backup_restore", 4),
)


def test_the_backup_stays_and_is_restored():
    outcome = run(SEED, STORY, service="backups")
    assert outcome.violations == ()
    assert {"a result cancelled", "a server on restored data"} <= outcome.seen


def test_nothing_stops_for_a_backup_that_is_removed_before_the_kill_takes_effect(monkeypatch):
    right = BackupAgent._killed
    monkeypatch.setattr(
        BackupAgent,
        "_killed",
        lambda agent, task: agent._clock.after(10.0, lambda: right(agent, task)),
    )
    outcome = run(SEED, STORY, service="backups")
    assert outcome.violations == ()
    assert "a removal while the kill is under way" in outcome.seen
    assert f"check-restore ends with {FailureCode.NO_SUCH_BACKUP.value}" in outcome.seen
    assert not any("stopping server" in line for line in outcome.trace)


def test_it_is_seen_if_the_backup_goes_on(monkeypatch):
    monkeypatch.setattr(core, "give_way_to_restores", lambda *_: None)
    violations = run(SEED, STORY, service="backups").violations
    assert any(text.startswith("SPARED:") for text in violations)


def test_no_restore_begins_while_its_backup_is_being_deleted(monkeypatch):
    story = (STORY[0], Fault(80.0, "backup_delete", 0), Fault(80.1, "backup_restore", 0))
    assert run(SEED, story, service="backups").violations == ()
    monkeypatch.setattr(restore_checks, "why_being_deleted", lambda *_: "")
    assert "while it is being deleted" in str(run(SEED, story, service="backups").violations)


class LateDeletion(operator._Deletion):
    """It reaches the storage after two minutes, also if its scheduler no longer leads."""

    def _remove(self, backup):
        self._lives = lambda: True
        self.wait(120.0)
        super()._remove(backup)


def test_no_restore_begins_while_a_former_leader_deletes_its_backup(monkeypatch):
    monkeypatch.setattr(operator, "_Deletion", LateDeletion)
    story = (STORY[0], Fault(80.0, "backup_delete", 0), Fault(85.0, "kill", 0))
    story += (Fault(160.0, "backup_restore", 4),)
    outcome = run(SEED, story, service="backups")
    assert outcome.violations == ()
    assert not any("stopping server" in line for line in outcome.trace)
    monkeypatch.setattr(deletion, "_deletions", lambda *_: [])
    assert "while it is being deleted" in str(run(SEED, story, service="backups").violations)
