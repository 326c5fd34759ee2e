"""What counts as a failure, and the reason that is told."""

from dataclasses import replace
from typing import Any

import pytest
from immutables import Map

from holdfast.core.records.backups import BackupFinding, BackupFindingKind, BackupSubject
from holdfast.core.records.failures import FailureKind, LastFailure
from holdfast.core.records.maintenance import Cordon
from holdfast.core.recovery.decision import RecoveryChoice, RecoveryDecision
from holdfast.core.recovery.failure import FailureCause
from holdfast.core.view import MaintenanceState, View
from holdfast.mesos.messages import TaskState
from holdfast.notify.alerts import Level
from holdfast.notify.incidents import Change, Incident
from holdfast.notify.message import Kind, Status
from holdfast.notify.subjects import Subject, SubjectKind
from holdfast.notify.words import instances, title
from holdfast_executor.contract.volume_use import VolumeUse
from tests.unit.api.pictures import NOW, SERVICE, all_well, framework, pod, task
from tests.unit.notify.told import alerts, reason

ETCD_0 = Subject(SERVICE.name, "etcd-0")
CRASH = LastFailure(FailureKind.CRASHED, "exit code 1: FATAL: no http://ann:pass@db", 1.0, 1, 1.0)


def down(serves: bool = False, **changes: Any) -> View:
    """etcd-0 has crashed."""
    crashed = pod(0, task(TaskState.FAILED, last_failure=CRASH, failure_count=1, since=NOW))
    pods = {"etcd-0": crashed, "etcd-1": pod(1), "etcd-2": pod(2)}
    upkeep = MaintenanceState(down=Map({"etcd-0": serves}))
    return replace(all_well(), **{"pods": pods, "maintenance": upkeep, **changes})


def decided(choice: RecoveryChoice, cause: FailureCause) -> dict[str, RecoveryDecision]:
    return {"etcd-0": RecoveryDecision("etcd-0", choice, "why", NOW, cause=cause)}


@pytest.mark.parametrize(
    ("view", "level"),
    [
        (down(), Level.FAILURE),
        (down(serves=True), Level.UNSETTLED),
        (down(update_failures={"etcd-0": "it fails after the update"}), Level.ACTION_REQUIRED),
        (
            down(recovery_decisions=decided(RecoveryChoice.ASK, FailureCause.DOWN)),
            Level.ACTION_REQUIRED,
        ),
        (
            down(recovery_decisions=decided(RecoveryChoice.WAIT, FailureCause.UNREACHABLE)),
            Level.ACTION_REQUIRED,
        ),
        (
            down(recovery_decisions=decided(RecoveryChoice.REPLACE, FailureCause.UNREACHABLE)),
            Level.FAILURE,
        ),
        (
            down(recovery_decisions=decided(RecoveryChoice.WAIT, FailureCause.DRAINED)),
            Level.PLANNED,
        ),
        (
            down(recovery_decisions=decided(RecoveryChoice.WAIT, FailureCause.SERVICED)),
            Level.PLANNED,
        ),
        (down(paused={"etcd-0": frozenset({"member"})}), Level.PLANNED),
        (
            down(
                maintenance=MaintenanceState(
                    {"host-1": Cordon("host-1", NOW)}, down=Map({"etcd-0": False})
                )
            ),
            Level.PLANNED,
        ),
    ],
)
def test_how_wrong_it_is(view: View, level: Level) -> None:
    assert alerts(framework(view)) == {ETCD_0: level}


def test_a_failure_is_told_with_its_cause_and_without_passwords() -> None:
    told = reason(framework(down()), ETCD_0)
    assert "FATAL" in told
    assert "pass" not in told


def test_of_a_lost_agent_the_decision_is_told() -> None:
    view = framework(
        down(recovery_decisions=decided(RecoveryChoice.WAIT, FailureCause.UNREACHABLE))
    )
    assert reason(view, ETCD_0) == "etcd-0: why"


def test_a_backup_that_fails_is_told_unless_its_instance_is_down() -> None:
    failed = BackupFinding(
        BackupFindingKind.FAILED, BackupSubject("backup-nightly", "etcd-0"), 1.0, "FATAL"
    )
    view = replace(all_well(), backup_findings=[failed])
    subject = Subject(SERVICE.name, "backup-nightly", SubjectKind.BACKUP, "etcd-0")
    assert alerts(framework(view)) == {subject: Level.FAILURE}
    assert "FATAL" in reason(framework(view), subject)

    incident = Incident("1", "all", Kind.FAILURE, 1.0, frozenset({subject}), frozenset({subject}))
    assert (
        title(Change(incident, Status.FIRING))
        == f"backup-nightly of etcd-0 of {SERVICE.name} fails"
    )
    assert instances(incident) == ("etcd-0",)

    with_down = down(backup_findings=[failed])
    assert alerts(framework(with_down)) == {ETCD_0: Level.FAILURE, subject: Level.UNSETTLED}


@pytest.mark.parametrize(
    ("use", "level", "why"),
    [
        (VolumeUse(200.0, 50_000.0, 20_000.0), None, ""),
        (VolumeUse(440.0, 50_000.0, 20_000.0), None, ""),
        (VolumeUse(500.0, 50_000.0, 20_000.0), Level.FAILURE, "500 of 512 MB are used"),
        (VolumeUse(200.0, 50_000.0, 1_000.0), Level.FAILURE, "1000 of 50000 MB left"),
    ],
)
def test_a_volume_that_is_nearly_full_is_told(
    use: VolumeUse, level: Level | None, why: str
) -> None:
    view = framework(replace(all_well(), volume_use={"volume-0": use}))
    subject = Subject(SERVICE.name, "data", SubjectKind.VOLUME, "etcd-0")
    assert alerts(view).get(subject) == level
    assert why in reason(view, subject)
    incident = Incident("1", "r", Kind.FAILURE, 1.0, frozenset({subject}), frozenset({subject}))
    assert title(Change(incident, Status.FIRING)).endswith("is nearly full")
    assert instances(incident) == ("etcd-0",)
