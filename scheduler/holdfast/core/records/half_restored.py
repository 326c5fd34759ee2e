"""Tells which volumes are half restored, and names their backup outside of the records.

The same JSON is in the mark on a volume, in a label of the volume's disk, and in a label of the
task that restores it. So the backup is known when the records are lost.
"""

import json
import re
from collections.abc import Sequence
from datetime import datetime

from holdfast.agent.backup.rules.work import LATEST
from holdfast.core.records.pods import BackupSource, Pod
from holdfast.mesos.parse import labels_of

RESTORE_LABEL = "holdfast_restore"
"""On a disk it says what the volume was created for. It stays after the restore has ended."""

REPLACES_LABEL = "holdfast_replaces"
"""On such a disk: one volume of each instance that left its data for the restore, with commas."""

MARKED = BackupSource("", "")
"""The source of an instance whose volume has a mark that names no backup to restore."""

_NAME = re.compile(r"\w[\w.-]*")
_SERVICE = re.compile(r"/?\w[\w.-]*(/\w[\w.-]*)*")


def is_half_restored(pod: Pod) -> bool:
    """Return whether the volumes of the instance are to get a backup, and lack some of it."""
    if pod.restore_task is None:
        return False
    task = pod.task(pod.restore_task)
    return task is None or task.reached is None


def source_to_text(source: BackupSource, service: str, instance: str) -> str:
    """Return the JSON for a backup that is restored into that instance of that service."""
    named = {
        "backup": source.backup,
        "id": source.snapshot,
        "service": source.service or service,
        "instance": source.instance or instance,
        "time": source.time,
        "for_all": source.for_all,
    }
    return json.dumps(named, separators=(",", ":"))


def source_from_text(text: str, service: str, instance: str) -> BackupSource | None:
    """The inverse of `source_to_text`; None for any other text, since tasks can write marks."""
    try:
        named = json.loads(text)
        backup, id_, maker, of, time = (
            named[key] for key in ("backup", "id", "service", "instance", "time")
        )
        if not (all(map(_NAME.fullmatch, (backup, id_, of))) and _SERVICE.fullmatch(maker)):
            return None
        if time not in ("", LATEST):
            datetime.fromisoformat(time)
    except (ValueError, TypeError, KeyError, RecursionError):
        return None
    for_all = named.get("for_all")
    return BackupSource(
        backup,
        id_,
        time,
        instance="" if of == instance else of,
        service="" if maker == service else maker,
        for_all=for_all if isinstance(for_all, bool) else None,
    )


def made_for(pod: Pod) -> str:
    """Return RESTORE_LABEL of the volumes that the last executor of the instance got, or ""."""
    resources: Sequence[dict[str, object]] = (pod.executor or {}).get("resources", ())
    for resource in resources:
        if "disk" in resource and RESTORE_LABEL in (labels := labels_of(resource)):
            return labels[RESTORE_LABEL]
    return ""
