"""The repositories of a framework, as its API and its leader work with them."""

import asyncio
from collections import defaultdict
from collections.abc import Callable, Mapping

from holdfast.backup import restic
from holdfast.backup.listing import Lister
from holdfast.backup.password import PasswordChanges
from holdfast.backup.repositories import NONE, Repositories
from holdfast.backup.watch import RepositoryWatch
from holdfast.core.records.catalog import Backup, BackupListing
from holdfast.core.view import View
from holdfast.service.model import ServiceSpec

SHOWN_SECONDS = 5.0
"""For so long after a listing was shown, a restore may choose from it."""


class BackupStore:
    """`views` returns the services of the `framework`, which has `many` or one."""

    def __init__(
        self,
        repositories: Repositories = NONE,
        framework: str = "",
        many: bool = False,
        views: Callable[[], Mapping[str, View]] = dict,
    ) -> None:
        self.repositories = repositories
        self.lister = Lister(repositories, many)
        self.watch = RepositoryWatch(self.lister, framework, views)
        self.passwords = PasswordChanges(self.lister, framework, views)
        self.deleting: Mapping[str, asyncio.Lock] = defaultdict(asyncio.Lock)
        """By service. Two deletions at once could each rely on the backup that the other takes."""
        self._shown: dict[str, tuple[float, BackupListing]] = {}

    def find(self, service: ServiceSpec, made_by: str = "") -> BackupListing:
        """List as the `lister` does. A trouble that it meets soon becomes a condition."""
        found = self.lister.find(service, made_by)
        if found.gaps and not made_by:
            self.watch.doubt(service.name)
        return found

    def note_shown(self, view: View, listing: BackupListing) -> None:
        """Remember the listing that a client has got for the service."""
        self._shown[view.service.name] = view.taken_at, listing

    def take_shown(self, view: View, backup_id: str) -> BackupListing | None:
        """Return that listing once, if it is recent and complete, and has the backup.

        `holdfast restore` lists the backups to say what it will do. Reading the repositories again
        would take seconds, in which the service may be down.
        """
        shown_at, listing = self._shown.pop(view.service.name, (0.0, BackupListing()))
        is_recent = 0 <= view.taken_at - shown_at < SHOWN_SECONDS
        if is_recent and not listing.gaps and listing.find_by_id(backup_id) is not None:
            return listing
        return None

    def measure(self, backup: Backup) -> restic.Size:
        """Return the size of a backup. Raises Failed."""
        return restic.measure(self.repositories, backup)

    def remove(self, backup: Backup) -> str:
        """Delete a backup, as `restic.remove` does."""
        try:
            return restic.remove(self.repositories, backup)
        finally:
            self._shown.clear()
            self.lister.forget(backup.place)
            self.watch.look_again()
