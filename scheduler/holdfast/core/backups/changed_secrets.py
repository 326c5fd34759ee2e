"""Finds the secrets that have changed since a backup, whose data may have the former passwords.

Only the changes count that this scheduler has seen: nothing about values is stored.
"""

from collections.abc import Iterable

from holdfast.core.records.catalog import Backup
from holdfast.core.shortage import Shortage, number_at
from holdfast.service.instance_names import type_of
from holdfast.service.model import ServiceSpec


def changed_since(service: ServiceSpec, backup: Backup, shortage: Shortage) -> list[str]:
    """Return the paths of the secrets of its pod that had another value when the backup began, or
    an unknown one before a change."""
    pods = (pod for pod in service.pods if pod.type == type_of(backup.instance))
    paths = {each.secret for pod in pods for each in pod.secrets}
    return sorted(
        path
        for path, versions in shortage.versions.items()
        if path in paths and number_at(versions, backup.at) != versions[-1].number
    )


def secret_notes(service: ServiceSpec, backups: Iterable[Backup], shortage: Shortage) -> list[str]:
    """Return a sentence for the operator who restores these backups, if a secret has changed."""
    paths = sorted({path for each in backups for path in changed_since(service, each, shortage)})
    if not paths:
        return []
    return [
        f"The value of secret {', '.join(paths)} has CHANGED since the backup. If the data has the"
        " former one, logins fail until you put that back, or change it in the data"
    ]
