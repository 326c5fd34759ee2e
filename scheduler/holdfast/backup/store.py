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

    def find(self, service: ServiceSpec, made_by: str = "") -> BackupListing:
        """List as the `lister` does. A trouble that it meets soon becomes a condition."""
        found = self.lister.find(service, made_by)
        if found.gaps and not made_by:
            self.watch.doubt(service.name)
        return found

    def measure(self, backup: Backup) -> restic.Size:
        """Return the size of a backup. Raises Failed."""
        return restic.measure(self.repositories, backup)

    def remove(self, backup: Backup) -> str:
        """Delete a backup, as `restic.remove` does."""
        try:
            return restic.remove(self.repositories, backup)
        finally:
            self.lister.forget(backup.place)
            self.watch.look_again()
