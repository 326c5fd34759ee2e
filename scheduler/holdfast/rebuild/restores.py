"""Finds the restores that were under way, and the volumes that instances have left for them."""

from collections.abc import Mapping
from dataclasses import replace

from holdfast.core.records.half_restored import RESTORE_LABEL, source_from_text
from holdfast.core.records.pods import BackupSource, Pod, Predecessor
from holdfast.core.records.step_status import RESTART_RUN
from holdfast.mesos.messages import TaskState
from holdfast.rebuild.cluster import SeenTask
from holdfast.rebuild.holdings import Holding
from holdfast.rebuild.instances import Instance
from holdfast.service.instance_names import type_of
from holdfast.service.model import ServiceSpec


def last_restore(
    service: ServiceSpec, instance: Instance, held: Holding
) -> tuple[BackupSource, SeenTask] | None:
    """Return the backup and the task, if the last launch on the reservation was a restore.

    That is the task of a backup outside of any run. Before 0.4.0 it did not name the backup's id.
    If Mesos has forgotten the launches, the executor tells at the next one.
    """
    tasks = [task for task in instance.tasks if held.has_run(task)]
    last = max(reversed(tasks), key=lambda task: task.launched, default=None)
    if last is None or last.labels.get("run", "") not in ("", RESTART_RUN):
        return None
    pod, backup = service.backups.get(instance.short_name(last), (None, None))
    if pod is None or backup is None or pod.type != type_of(instance.name):
        return None
    source = source_from_text(last.labels.get(RESTORE_LABEL, ""), service.name, instance.name)
    if source is None and last.state is TaskState.FINISHED:
        return None
    return source or BackupSource(backup.name, ""), last


def broke_off(service: ServiceSpec, instance: Instance, held: Holding) -> BackupSource | None:
    """Return the backup whose restore into the reservation has ended without success."""
    found = last_restore(service, instance, held)
    if found is None or found[1].is_active or found[1].state is TaskState.FINISHED:
        return None
    return found[0]


def left_for(service: str, present: Mapping[str, Holding]) -> dict[str, BackupSource]:
    """Return the volumes with the data from before a restore, by id, each with that backup.

    Instances that left their data together get the same one, so that they return together.
    """
    found: dict[str, BackupSource] = {}
    for name, held in sorted(present.items()):
        if (source := source_from_text(held.made_for, service, name)) is not None:
            found = dict.fromkeys(held.replaces, source) | found
    return found


def being_restored(pod: Pod, source: BackupSource | None) -> Pod:
    """Return the record of an instance that gets that backup; without one, the first one's data."""
    held = pod.reservation
    place = (held.ip, held.hostname) if held else ("", "")
    return replace(pod, predecessor=Predecessor(*place, source))
