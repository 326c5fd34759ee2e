"""Recognizes an unfinished restore, and encodes the name of its backup for labels and marks.

A restore fills an instance's new volumes from a backup. Until the restore task has finished, the
volumes are "half restored", and no server may start on them. This must also be known if the records
in ZooKeeper are lost. So the same JSON text names the backup in three more places: in a mark that
is kept on the volume itself, in a Mesos label of the volume's disk, and in a label of the restore
task.

The JSON has the fields of a `BackupSource`: the section under `backups` in svc.yml, the backup's
id, the service and the instance that have made it, the point in time to return to, and `for_all`,
which says whether the other instances get their data from the restored one.
"""

import json
import re
from collections.abc import Sequence
from datetime import datetime

from holdfast.agent.backup.rules.work import LATEST
from holdfast.core.records.pods import BackupSource, Pod
from holdfast.mesos.parse import labels_of

RESTORE_LABEL = "holdfast_restore"
"""The key of the label with that JSON. On a disk, the label says which restore the volume was
created for. It stays on the disk after the restore has ended."""

REPLACES_LABEL = "holdfast_replaces"
"""The key of a second label on such a disk. A restore makes instances leave their previous volumes.
The value has one id of such a volume for each of these instances, separated by commas."""

UNKNOWN_BACKUP = BackupSource("", "")
"""The `Pod.restore_source` of an instance whose volume is marked as half restored, but names no
backup."""

_NAME = re.compile(r"\w[\w.-]*")
"""A valid name of a section of backups, id of a backup, or name of an instance."""

_SERVICE = re.compile(r"/?\w[\w.-]*(/\w[\w.-]*)*")
"""A valid name of a service, such as `/team/db`."""


def is_half_restored(pod: Pod) -> bool:
    """Return whether the instance is being restored, and its restore task has not finished yet."""
    if pod.restore_task is None:
        return False
    task = pod.task(pod.restore_task)
    # `goal_reached_under` is set when the task finishes.
    return task is None or task.goal_reached_under is None


def source_to_text(source: BackupSource, service: str, instance: str) -> str:
    """Return the JSON that names a backup which is restored into that instance of that service."""
    fields = {
        "backup": source.backup,
        "id": source.snapshot,
        "service": source.service or service,
        "instance": source.instance or instance,
        "time": source.time,
        "for_all": source.for_all,
    }
    return json.dumps(fields, separators=(",", ":"))


def source_from_text(text: str, service: str, instance: str) -> BackupSource | None:
    """Read the JSON that `source_to_text` writes. Return None for any other text.

    `service` and `instance` name the instance that is restored. The result has "" in their place.
    Tasks can write marks on their volumes, so the text is not trusted, and each value is checked.
    """
    try:
        fields = json.loads(text)
        section = fields["backup"]
        backup_id = fields["id"]
        maker_service = fields["service"]
        maker_instance = fields["instance"]
        point_in_time = fields["time"]
        if not all(_NAME.fullmatch(name) for name in (section, backup_id, maker_instance)):
            return None
        if not _SERVICE.fullmatch(maker_service):
            return None
        if point_in_time not in ("", LATEST):
            datetime.fromisoformat(point_in_time)  # raises ValueError if it is no time
    except ValueError, TypeError, KeyError, RecursionError:
        return None
    for_all = fields.get("for_all")
    return BackupSource(
        backup=section,
        snapshot=backup_id,
        time=point_in_time,
        instance="" if maker_instance == instance else maker_instance,
        service="" if maker_service == service else maker_service,
        for_all=for_all if isinstance(for_all, bool) else None,
    )


def restore_label_of(pod: Pod) -> str:
    """Return the value of RESTORE_LABEL on the disks of the instance's last executor.

    Return "" if no disk has the label.
    """
    resources: Sequence[dict[str, object]] = (pod.executor or {}).get("resources", ())
    for resource in resources:
        if "disk" not in resource:
            continue
        labels = labels_of(resource)
        if RESTORE_LABEL in labels:
            return labels[RESTORE_LABEL]
    return ""
