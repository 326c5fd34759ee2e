"""Which backups are evidence for `max-backup-age` after an instance has changed its volumes."""

from holdfast.compliance.evidence import of_data
from holdfast.core.records.backups import backup_from_json, backup_to_json
from tests.simulation.bad_states.of_policy import in_force
from tests.simulation.parts.backups.services import Kind, Settings


def is_of_former_volumes(stage):
    (found,) = (e for e in of_data(stage.scheduler.view) if e.rule == "max-backup-age")
    return found.status == "unknown" and "left its volumes" in found.text


def back_up(stage):
    before = stage.scheduler.view.backup_records["backup-data"].made
    stage.type("holdfast backup now data")
    stage.until(lambda: stage.scheduler.view.backup_records["backup-data"].made != before)


def test_a_backup_is_no_evidence_after_a_replacement_even_if_the_former_volume_is_destroyed(stage):
    stage.install_with_backups(Settings(Kind.SINGLE, 1, 1, "", "0 0 * * *"))
    in_force(stage, {"max-backup-age": "26h"})
    back_up(stage)
    assert not is_of_former_volumes(stage)

    stage.type("holdfast pod replace db-0 --yes-empty db-0 --force")
    stage.wait(30.0)
    assert is_of_former_volumes(stage)
    for left in list(stage.scheduler.view.retired.values()):
        volume = left.reservation.volumes[0].id
        stage.type(f"holdfast volumes destroy {volume}", volume)
    stage.until(lambda: not stage.scheduler.view.retired)
    assert is_of_former_volumes(stage)
    record = stage.scheduler.view.backup_records["backup-data"]
    assert backup_from_json(backup_to_json(record)) == record
    back_up(stage)
    assert not is_of_former_volumes(stage)
