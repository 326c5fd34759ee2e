"""Finds the secrets that have changed since a backup was made.

Restored data may contain the previous value of a secret, such as a database password. Logins with
the current value then fail. So the list of backups and the reply to a restore warn of such secrets.

Only the changes that this scheduler process has seen count, because nothing about the values of
secrets is stored. The parameter `shortage` is the state of all the service's secrets, not only of
missing ones. Its `versions` lists, by the secret's path, the values that were seen so far, each
with a number.
"""

from collections.abc import Iterable

from holdfast.core.records.catalog import Backup
from holdfast.core.shortage import Shortage, secret_version_at
from holdfast.service.instance_names import type_of
from holdfast.service.model import ServiceSpec


def secrets_changed_since(service: ServiceSpec, backup: Backup, shortage: Shortage) -> list[str]:
    """Return the paths of the pod type's secrets that have changed since the backup began.

    A secret also counts if its value at that time is unknown, and a later change was seen.
    """
    used_paths: set[str] = set()
    for pod_spec in service.pods:
        if pod_spec.type == type_of(backup.instance):
            used_paths.update(secret.secret for secret in pod_spec.secrets)
    changed_paths = []
    for path, versions in shortage.versions.items():
        # Compare the version from the start of the backup with the latest version.
        if path in used_paths and secret_version_at(versions, backup.at) != versions[-1].number:
            changed_paths.append(path)
    return sorted(changed_paths)


def changed_secret_warnings(
    service: ServiceSpec, backups: Iterable[Backup], shortage: Shortage
) -> list[str]:
    """Return one warning if a secret has changed since any of the backups, or an empty list."""
    paths: set[str] = set()
    for backup in backups:
        paths.update(secrets_changed_since(service, backup, shortage))
    if not paths:
        return []
    return [
        f"The value of secret {', '.join(sorted(paths))} has CHANGED since the backup. If the data"
        " has the former one, logins fail until you put that back, or change it in the data"
    ]
