"""Compares the size of a backup with the volumes that it goes into."""

from collections.abc import Mapping
from math import ceil

from holdfast.core.errors import CannotRestore
from holdfast.core.records.catalog import Backup

MB = 2**20


def too_small(backup: Backup, sizes: Mapping[str, float], remedy: str) -> str:
    """Return a sentence if the data may not fit into new volumes of these MB, or else "".

    Raises CannotRestore if the backup is larger than they are, and they are smaller than the saved
    ones. Data that was in volumes of the same size has fitted before: few agents enforce `size`,
    and a backup may be larger than its files.
    """
    made, total = backup.manifest, sum(sizes.values())
    if made is None or not sizes:
        return ""
    smaller = ", ".join(
        f"volume {each.path} had {each.size_mb:.0f} MB and gets {sizes[each.path]:.0f} MB"
        for each in made.volumes
        if sizes.get(each.path, each.size_mb) < each.size_mb
    )
    if made.length <= MB * total:
        return smaller and f"The data of backup {backup.id} may not fit: {smaller}"
    length, why = ceil(made.length / MB), smaller or f"the new volumes have {total:.0f} MB"
    if smaller:
        raise CannotRestore(
            f"backup {backup.id} of {backup.instance} has {length} MB, which do not fit: {why}."
            f" {remedy}, then repeat the command"
        )
    return f"The data of backup {backup.id} may not fit: it has {length} MB, and {why}"
