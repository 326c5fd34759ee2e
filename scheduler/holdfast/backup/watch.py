"""Looks at the repositories in the background, keeps their indexes, and tells the core of
troubles."""

import threading
import time
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, field, replace

import structlog

from holdfast.agent.backup.restic_failures import failure
from holdfast.agent.backup.restic_urls import SHARED
from holdfast.agent.backup.rules.failure_codes import Failed, FailureCode
from holdfast.agent.backup.rules.work import FORMER_PASSWORD
from holdfast.backup import folders, index
from holdfast.backup.listing import Lister, Reading, as_listing
from holdfast.backup.restic import SECONDS, open_folder
from holdfast.core.backups.existing import search_recorded_backups
from holdfast.core.backups.repositories import (
    describe_read_failure,
    missing_last_backups,
    recorded_folders,
    with_vanished_folders,
)
from holdfast.core.events import RepositoriesChecked
from holdfast.core.records.catalog import BackupListing, ListingGap
from holdfast.core.view import View
from holdfast.service.hosted import backup_folders, index_folder

TICK_SECONDS = 1.0
"""The pause between looks at the env-files and the definitions."""

EVERY_SECONDS, AGAIN_SECONDS = 600.0, 30.0
"""The pause between looks at a service's repositories, and the one while they have a trouble."""

SECONDS_PER_FOLDER, WRITE_SECONDS = 2.0, 120.0

log = structlog.get_logger("holdfast")


@dataclass(slots=True)
class _Watched:
    """`defined` has all folders that the service's definitions have had, by repository. `state` is
    what the last look went by. If that found a trouble, `troubled` is when the last backup before
    it was made."""

    defined: dict[str, set[str]] = field(default_factory=dict)
    state: object = None
    due: float = 0.0
    troubled: float | None = None


class RepositoryWatch:
    """Nothing waits for it: it has a thread of its own, and tries again what has failed."""

    def __init__(
        self, lister: Lister, framework: str, views: Callable[[], Mapping[str, View]]
    ) -> None:
        self._lister, self._framework, self._views = lister, framework, views
        self._repositories = lister.repositories
        self._watched: dict[str, _Watched] = {}
        self._marked: set[str] = set()
        self._unmarked: dict[str, Failed] = {}

    def run(self, post: Callable[[RepositoriesChecked], object], stop: threading.Event) -> None:
        """Look until `stop` is set."""
        while not stop.is_set():
            pause = TICK_SECONDS
            try:
                self.step(post, time.monotonic())
            except Exception:  # without this thread, no trouble would be told any more
                log.exception("the repositories could not be looked at")
                pause = AGAIN_SECONDS
            stop.wait(pause)

    def look_again(self) -> None:
        """Have all looked at soon, because a repository was changed."""
        for watched in list(self._watched.values()):
            watched.state = None

    def doubt(self, service: str) -> None:
        """Have its repositories looked at soon, unless a trouble is known: a listing met one."""
        if (watched := self._watched.get(service)) and watched.troubled is None:
            watched.state = None

    def step(self, post: Callable[[RepositoriesChecked], object], now: float) -> None:
        """Look at the repositories of the services for which that is due."""
        bad_files = {each.name: each.reload() for each in self._repositories.repositories}
        views = {name: view for name, view in self._views().items() if view.uninstalling is None}
        self._watched = {name: self._watched.get(name) or _Watched() for name in views}
        due = [view for view in views.values() if self._is_due(view, bad_files, now)]
        if not due and (views or self._marked or self._unmarked):
            return
        if not any(recorded_folders(view.service, view.backup_records) for view in views.values()):
            self._mark_folders(())
        readings = {view.service.name: self._read(view) for view in due}
        if self._mark_folders([self._found(view, readings[view.service.name]) for view in due]):
            readings = {view.service.name: self._read(view) for view in due}
        doubted = {each.repository for its in readings.values() for each in its if each.failed}
        for view in due:
            name = view.service.name
            found = self._found(view, readings[name])
            ids = (view.framework_id, *view.former_framework_ids)
            seen = dict(
                search_recorded_backups(found, view.service, view.backup_records, view.results, ids)
            )
            if found.gaps:
                post(replace(self._event(name, found, bad_files), newest_backups=seen))
            unread = [*found.gaps, *missing_last_backups(found, view.service, view.results)]
            for reading in readings[name]:
                if reading.repository not in found.gap_messages or reading.index is not None:
                    unread += self._keep_up(reading, reading.repository not in doubted)
            event = self._event(name, replace(found, gaps=tuple(unread)), bad_files)
            post(replace(event, newest_backups=seen))
            pause = AGAIN_SECONDS if event.problems or doubted else EVERY_SECONDS
            self._watched[name].due = now + pause
            self._watched[name].troubled = _last_made(view) if event.problems else None

    def _is_due(self, view: View, bad_files: Mapping[str, str], now: float) -> bool:
        """It is, too, when credentials have changed, or the service has a new core, which knows
        nothing of the last look, or a run has made a backup in spite of a trouble."""
        watched = self._watched[view.service.name]
        credentials = [(each.environment, each.doubts) for each in self._repositories.repositories]
        state = (view.target_id, view.definition_errors, credentials, bad_files)
        mended = (
            watched.troubled is not None
            and _last_made(view) > watched.troubled
            and not any(each.running for each in view.results.values())
        )
        if state == watched.state and now < watched.due and not mended:
            return False
        watched.state = state
        for service in (view.service, *view.configs.values()):
            for folder, repository in backup_folders(service, view.service.name).items():
                watched.defined.setdefault(repository, set()).add(folder)
        return True

    def _read(self, view: View) -> list[Reading]:
        name = view.service.name
        known = sorted(set().union(*self._watched[name].defined.values()))
        return self._lister.read_all(name, name, known, SECONDS + SECONDS_PER_FOLDER * len(known))

    def _found(self, view: View, readings: Sequence[Reading]) -> BackupListing:
        """Return the listing, with the cause why a folder has no mark in place of that fact."""
        for reading in readings:
            if (error := self._unmarked.get(reading.repository)) is not None:
                reading.failed[""] = error
        return with_vanished_folders(
            as_listing(readings), recorded_folders(view.service, view.backup_records)
        )

    def _mark_folders(self, listings: Sequence[BackupListing]) -> bool:
        """Mark the repositories that are folders, and return whether one has got its mark.

        An empty folder may be the place where a disk belongs. So it is marked only once, and not
        while backups are missing that the records know of.
        """
        views = self._views().values()
        there = {place.folder for found in listings for place in found.folders}
        used = {place.repository for found in listings for place in found.folders}
        known = {
            place for view in views for place in recorded_folders(view.service, view.backup_records)
        }
        missed = {place.repository for place in known if place.folder not in there} - used
        marked = False
        for each in self._repositories.repositories:
            if each.path is None:
                continue
            try:
                if not self._lister.of_disk(each.name, folders.is_marked):
                    if each.name in missed or each.name in self._marked - used:
                        raise Failed(
                            f"{each.path} lacks the backups or the file {SHARED} that it had. Mount"
                            " its disk on the scheduler's machine. To begin anew with an empty"
                            f" folder, type `mkdir -p {each.path} && touch {each.path / SHARED}`",
                            FailureCode.NOT_SHARED,
                        )
                    self._lister.of_disk(each.name, folders.mark)
                    marked = True
            except Failed as error:
                self._unmarked[each.name] = error
            else:
                self._marked.add(each.name)
                marked |= self._unmarked.pop(each.name, None) is not None
        return marked

    def _keep_up(self, reading: Reading, may_create: bool) -> list[ListingGap]:
        """Add to the index what it lacks, and return what keeps the repository from being written.

        `may_create`: the password has opened all folders.
        """
        name, service = reading.repository, reading.service
        wanted = self._watched[service].defined.get(name, set()) | reading.existing.keys()
        lacking = wanted - index.entries(reading.index or (), index.FOLDER)
        try:
            if self._repositories.named(name).path and self._lister.of_disk(name, folders.is_full):
                raise failure(FailureCode.FULL, "its disk has no room left")
            if lacking and (may_create or reading.index is not None):
                if service != self._framework and reading.index is None:
                    self._add(name, self._framework, index.SERVICE, {service})
                self._add(name, service, index.FOLDER, lacking)
        except Failed as error:
            cause = error if error.trouble is FailureCode.FULL else error.within(_NO_INDEX)
            return [ListingGap(name, error.trouble, describe_read_failure(cause, name))]
        return []

    def _add(self, name: str, owner: str, kind: str, entries: set[str]) -> None:
        folder = index_folder(owner)
        opened = open_folder(self._repositories, name, folder, limit=WRITE_SECONDS, writes=True)
        index.add(opened, kind, entries)

    def _event(
        self, service: str, found: BackupListing, bad_files: Mapping[str, str]
    ) -> RepositoriesChecked:
        usable = self._lister.usable_by(service)
        unusable = {
            name: f"{why}. What it had before is used until that is mended"
            for name, why in bad_files.items()
            if why and name in usable
        }
        told = {name: self._repositories.named(name).environment for name in usable}
        changing = tuple(name for name in told if told[name].get(FORMER_PASSWORD))
        doubts = {name: why for name in told if (why := self._repositories.named(name).doubt)}
        troubles = found.gap_messages | unusable
        disks = {}
        for name in usable:
            if name not in found.gap_messages and self._repositories.named(name).path:
                try:
                    if disk := self._lister.of_disk(name, folders.used_and_free):
                        disks[name] = disk
                except Failed as error:
                    troubles[name] = describe_read_failure(error, name)
        return RepositoriesChecked(service, troubles, changing, doubts, disks=disks)


def _last_made(view: View) -> float:
    return max(
        (at for each in view.backup_records.values() for at in each.made.values()), default=0.0
    )


_NO_INDEX = "the scheduler cannot write the index of its folders"
