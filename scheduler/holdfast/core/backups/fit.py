"""Checks whether the data of a backup fits into the volumes that a restore will create.

The check runs before any server stops. It uses the sizes in the backup's manifest, the description
that is stored with the backup.
"""

from collections.abc import Mapping

from holdfast.core.errors import CannotRestore
from holdfast.core.records.catalog import Backup
from holdfast.service.backup_fit import misfit


def check_backup_fits(
    backup: Backup, sizes: Mapping[str, float], remedy: str, enforced: bool
) -> str:
    """Raise CannotRestore if the data certainly does not fit. Return a warning if it may not fit.

    Return "" if the data fits, or if the backup has no manifest. `sizes` has the MB of each new
    volume, by path. `remedy` is the sentence that says how to get larger volumes. `enforced` says
    that a task cannot write more than the volumes' size, as with replicated volumes (Ceph images).
    """
    manifest = backup.manifest
    if manifest is None:
        return ""
    saved_sizes = {volume.path: volume.size_mb for volume in manifest.volumes}
    # Only a backup that is simply unpacked shows exactly how much space its data needs.
    problem = misfit(manifest.size, saved_sizes, sizes, exact=enforced and manifest.unpacks)
    if problem is None:
        return ""
    if problem.certain:
        raise CannotRestore(
            f"the data of backup {backup.id} of {backup.instance} does not fit: {problem.why}."
            f" {remedy}, then repeat the command"
        )
    return f"The data of backup {backup.id} may not fit: {problem.why}"
