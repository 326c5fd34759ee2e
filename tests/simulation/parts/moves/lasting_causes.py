"""The lasting causes of conditions in a service that moves, and whose backups are only tasks."""

from holdfast.core.conditions.codes import ConditionCode
from tests.simulation.lasting_causes import CAUSES


def _has_left_its_data(world, machines, condition):
    """The instance was replaced, by an order or by its policy."""
    return condition.instance in world.judge.replaced


def _has_missed_a_backup(world, machines, condition):
    """Its task has failed, or its server was down after a backup was ordered."""
    if CAUSES[ConditionCode.BACKUP_FAILED](world, machines, condition):
        return True
    server = machines.history()[f"{condition.subject.name.removeprefix('backup-')}-0-node"][-1]
    was_down = (
        world.records.recorded_tasks[server.id]
        > world.moves.backups_ordered[condition.subject.name]
    )
    return was_down


OF_BACKUPS = {
    ConditionCode.NOT_RESTORED: _has_left_its_data,
    ConditionCode.BACKUP_FAILED: _has_missed_a_backup,
}
