"""Lists and removes backups, and notes in the repository what is known of them."""

from __future__ import annotations

from typing import Sequence

from holdfast.agent.backup.rules.contents import REPORT, Partial, Stored, backups_in
from holdfast.agent.backup.rules.failure_codes import Failed
from holdfast.agent.backup.rules.ports import Repository


def listed(repository: Repository) -> list[Stored]:
    """Return all its backups, the oldest first. Raises Failed if only a part can be read: a backup
    would seem to be gone, or to lack its manifest."""
    snapshots = repository.snapshots()
    if isinstance(snapshots, Partial):
        raise snapshots.why
    return backups_in(repository.folder, snapshots or ())


def readable(repository: Repository) -> list[Stored]:
    """Return the backups that can be read, the oldest first. Nothing is removed by this list."""
    return backups_in(repository.folder, repository.snapshots() or ())


def report(repository: Repository, backup: Stored, installation: str, *results: str) -> None:
    """Note what came of a test restore, or of a check."""
    tags = (REPORT, *results, backup.short_id, installation)
    repository.save(REPORT, tags, [" ".join(results).encode()])


def remove(repository: Repository, backups: Sequence[Stored]) -> None:
    """Remove backups, and then the blocks that only they had."""
    forget(repository, backups)
    repository.prune()


def forget(repository: Repository, backups: Sequence[Stored]) -> None:
    """Remove backups, but no blocks. Raises Failed unless they are seen to be gone: restic 0.17
    and 0.18 succeed also if they could not remove a snapshot."""
    ids = [each.id for each in backups]
    repository.forget(ids)
    if left := [each.short_id for each in listed(repository) if each.id in ids]:
        raise Failed(
            f"the storage did not delete {', '.join(left)}, so no data was removed. Do its"
            " credentials allow to delete?"
        )
    if attached := [id_ for each in backups for id_ in each.attached]:
        repository.forget(attached)
