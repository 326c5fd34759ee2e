"""Lists the backups of a service by what its repositories have, within a time limit."""

import threading
import time
from collections import deque
from collections.abc import Callable, Collection, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from functools import partial
from pathlib import Path
from typing import NamedTuple, TypeVar

from holdfast.agent.backup.rules.contents import Partial, Snapshot, backups_in
from holdfast.agent.backup.rules.failure_codes import Failed, FailureCode
from holdfast.backup import folders, index
from holdfast.backup.repositories import NONE, Repositories
from holdfast.backup.restic import SECONDS, open_folder
from holdfast.core.backups.repositories import describe_read_failure
from holdfast.core.backups.unreliable import repository_fault
from holdfast.core.records.catalog import BackupFolder, BackupListing, ListingGap, build_listing
from holdfast.service.hosted import backup_folder, backup_folders, index_folder
from holdfast.service.instance_names import service_key, type_and_index
from holdfast.service.model import ServiceSpec

AT_ONCE = 4
"""The processes of restic for one listing of one repository. Each takes some 80 MB."""

GRACE_SECONDS = 3.0
"""The time after a deadline in which restic is ended, and its last words are read."""

RECENT_SECONDS = 120.0
"""How long what was read stands in for a folder that a listing has no time left for."""

FURTHER = 4
"""So many instances after the last known one are tried. If one backs up for all, there are gaps."""

T = TypeVar("T")
Snapshots = Sequence[Snapshot] | None
"""Those of a folder; None if it does not exist."""


class _Remembered(NamedTuple):
    at: float
    fingerprint: object
    snapshots: Snapshots


@dataclass(slots=True)
class Reading:
    """What one repository has of one service: the snapshots by folder, also of its index. `failed`
    has the folders that could not be read, and "" for the repository as a whole."""

    repository: str
    service: str
    read: dict[str, Snapshots] = field(default_factory=dict)
    failed: dict[str, Failed] = field(default_factory=dict)

    @property
    def index(self) -> Snapshots:
        return self.read.get(index_folder(self.service))

    @property
    def existing(self) -> dict[str, Sequence[Snapshot]]:
        """The snapshots in the folders of instances."""
        own = index_folder(self.service)
        return {name: its for name, its in self.read.items() if its is not None and name != own}

    def unread(self) -> Iterator[ListingGap]:
        """Yield what has failed, with the same words for the same trouble."""
        words: dict[FailureCode, str] = {}
        away = not self.read and all(
            e.trouble is FailureCode.UNREACHABLE for e in self.failed.values()
        )
        for folder, error in self.failed.items():
            of_index = folder == index_folder(self.service)
            is_broken = of_index and len(self.failed) == 1 and bool(self.existing)
            is_broken |= of_index and error.trouble is FailureCode.DAMAGED
            is_broken &= error.trouble is not FailureCode.TIMED_OUT
            why = describe_read_failure(error, self.repository, folder if is_broken else "")
            if error.trouble not in (FailureCode.OTHER, FailureCode.DAMAGED):
                why = words.setdefault(error.trouble, why)
            whose = (
                BackupFolder(self.repository, folder).instance if folder and not of_index else ""
            )
            yield ListingGap(self.repository, error.trouble, why, whose)
            if away:
                return


class Lister:
    """Reads the repositories, from any thread. As one of `many`, a service gets nothing from a
    repository that does not list it."""

    def __init__(self, repositories: Repositories = NONE, many: bool = False) -> None:
        self.repositories = repositories
        self._allowed = repositories.allowed(many)
        self._remembered: dict[BackupFolder, _Remembered] = {}
        self._places = {name: threading.Semaphore(2 * AT_ONCE) for name in self._allowed}
        """They bound the threads that a disk holds which does not answer."""

    def find(self, service: ServiceSpec, made_by: str = "") -> BackupListing:
        """Return the backups of the service, or those `made_by` another one, which may be lost."""
        defined = backup_folders(service, made_by)
        readings = self.read_all(service.name, made_by or service.name, defined, SECONDS)
        refused = [
            ListingGap(name, FailureCode.OTHER, why)
            for name in sorted(set(defined.values()))
            if (why := repository_fault(name, service.name, self._allowed))
        ]
        return as_listing(readings, refused)

    def find_lost(self, service: str, reader: ServiceSpec | None = None) -> BackupListing:
        """Return the backups of a service whose definition is not known. It may be like that of the
        `reader`, the service that asks."""
        known = backup_folders(reader, service) if reader else ()
        readings = self.read_all(reader.name if reader else service, service, known, SECONDS)
        if not readings:
            why = (
                f"the scheduler has none for {service}. Start it with --backup-repositories; with"
                f" many services, `services` of the repository must name {service}"
            )
            return BackupListing(gaps=(ListingGap("of backups", FailureCode.OTHER, why),))
        why = (
            f"it has no index of {service}, and restic cannot list folders. Check the name. Backups"
            " of releases before 0.4.0 are found only with the svc.yml of their service"
        )
        unknown = [
            ListingGap(each.repository, FailureCode.NO_SUCH_BACKUP, why)
            for each in readings
            if self.repositories.named(each.repository).path is None
            and not (each.failed or each.index)
        ]
        return as_listing(readings, () if any(each.existing for each in readings) else unknown)

    def usable_by(self, service: str) -> list[str]:
        """Return the names of the repositories that the service may use."""
        allowed = self._allowed
        return [name for name in allowed if not repository_fault(name, service, allowed)]

    def read_all(
        self, reader: str, service: str, known: Collection[str], seconds: float
    ) -> list[Reading]:
        """Read all repositories that the service `reader` may use, at the same time."""
        names = self.usable_by(reader)
        done = _in_parallel(
            lambda name: self.read(name, service, known, seconds), names, len(names)
        )
        return [done[name] for name in names]

    def read(self, name: str, service: str, known: Collection[str], seconds: float) -> Reading:
        """Read the folders of the service in one repository, beginning with those `known`."""
        reading, deadline = Reading(name, service), time.monotonic() + seconds
        root = self.repositories.named(name).path
        if root is not None:
            try:
                known = self.of_disk(name, partial(folders.folders_of, key=service_key(service)))
            except Failed as error:
                reading.failed[""] = error
                return reading
        wanted = [index_folder(service), *known]
        while wanted:
            self._read_into(reading, wanted, deadline)
            more = _further(reading, known) if root is None and reading.read else ()
            wanted = sorted(set(more) - reading.read.keys() - reading.failed.keys())
        return reading

    def forget(self, place: BackupFolder) -> None:
        """Have a folder read anew, because it was changed."""
        self._remembered.pop(place, None)

    def of_disk(self, name: str, look: Callable[[Path], T]) -> T:
        """Return what `look` finds in a repository that is a folder. Raises Failed, also if its
        disk does not answer."""
        root, deadline = self.repositories.named(name).path, time.monotonic() + SECONDS
        assert root is not None
        turn = partial(self._in_turn, name, lambda: look(root), deadline)
        found = _in_parallel(lambda _: turn(), [name], 1, deadline).get(name, _LATE)
        if isinstance(found, Failed):
            raise _SILENT.within("its disk") if found is _LATE else found
        return found

    def _in_turn(self, name: str, look: Callable[[], T], deadline: float) -> T | Failed:
        left = deadline - time.monotonic()
        if left <= 0 or not self._places[name].acquire(timeout=left):
            return _LATE
        try:
            return look()
        except Failed as error:
            return error
        finally:
            self._places[name].release()

    def _read_into(self, reading: Reading, wanted: Sequence[str], deadline: float) -> None:
        name, away = reading.repository, list[Failed]()
        answered = threading.Event()

        def read(folder: str) -> Snapshots | Failed:
            if len(away) >= AT_ONCE and not answered.is_set():
                return away[0]
            found = self._in_turn(name, lambda: self._snapshots(name, folder, deadline), deadline)
            if not isinstance(found, Failed):
                answered.set()
            elif found.trouble is FailureCode.UNREACHABLE:
                away.append(found)
            return found

        before = {each: self._remembered.get(BackupFolder(name, each)) for each in wanted}
        in_order = sorted(wanted, key=lambda each: known.at if (known := before[each]) else 0.0)
        done = _in_parallel(read, in_order, AT_ONCE, deadline)
        for folder in wanted:
            found, last = done.get(folder, _LATE), before[folder]
            if not isinstance(found, Failed):
                reading.read[folder] = found
            elif found.trouble is not FailureCode.TIMED_OUT:
                reading.failed[folder] = found
            elif not (answered.is_set() or reading.read):
                reading.failed[folder] = away[0] if away else _SILENT
            elif last is not None and time.monotonic() - last.at < RECENT_SECONDS:
                reading.read[folder] = last.snapshots
            else:
                reading.failed[folder] = found
            if isinstance(part := reading.read.get(folder), Partial):
                reading.failed[folder] = part.why

    def _snapshots(self, name: str, folder: str, deadline: float) -> Snapshots:
        """restic takes half a second for each folder, so one on a disk is read only if it has
        changed."""
        repository, place, begun = (
            self.repositories.named(name),
            BackupFolder(name, folder),
            time.monotonic(),
        )
        files = folders.fingerprint(repository.path / folder) if repository.path else None
        fingerprint, last = (files, repository.environment), self._remembered.get(place)
        if files is not None and last is not None and last.fingerprint == fingerprint:
            return last.snapshots
        limit = min(SECONDS, round(deadline - begun, 1))
        try:
            found = open_folder(self.repositories, name, folder, limit=limit).snapshots()
        except Failed as error:
            if limit < SECONDS / 2 and time.monotonic() >= deadline - 0.1:
                raise Failed(str(_LATE), _LATE.trouble) from error
            self.forget(place)
            raise
        same = None if isinstance(found, Partial) else fingerprint
        self._remembered[place] = _Remembered(begun, same, found)
        return found


_LATE = Failed(
    "there was no time left to read it. Repeat the command at once: it goes on from there",
    FailureCode.TIMED_OUT,
)
_SILENT = Failed(
    f"no answer within {SECONDS:g} s. Check that its storage runs, and can be reached",
    FailureCode.UNREACHABLE,
)


def as_listing(readings: Sequence[Reading], unread: Iterable[ListingGap] = ()) -> BackupListing:
    """Return the backups that were read."""
    return build_listing(
        (
            (BackupFolder(reading.repository, folder), snapshots)
            for reading in readings
            for folder, snapshots in reading.existing.items()
        ),
        (*unread, *(each for reading in readings for each in reading.unread())),
    )


def _further(reading: Reading, known: Collection[str]) -> Iterator[str]:
    """Yield the folders that the index names, and those that it would name if it were older."""
    key = service_key(reading.service)
    indexed = index.entries(reading.index or (), index.FOLDER)
    yield from (each for each in indexed if each.startswith(f"{key}/") and each.count("/") == 2)
    counts: dict[tuple[str, str], int] = {}
    existing = reading.existing
    for folder in {*known, *existing}:
        place = BackupFolder(reading.repository, folder)
        pod, number = type_and_index(place.instance)
        made = (each.manifest for each in backups_in(folder, existing.get(folder, ())))
        told = [number + 1 + FURTHER, *(each.count for each in made if each is not None)]
        counts[pod, place.section] = max(counts.get((pod, place.section), 0), *told)
    for (pod, name), count in counts.items():
        yield from (backup_folder(reading.service, f"{pod}-{n}", name) for n in range(count))


def _in_parallel[T](
    work: Callable[[str], T], items: Sequence[str], threads: int, deadline: float | None = None
) -> Mapping[str, T]:
    """Return what is done by the deadline. A thread that hangs does not keep the process alive."""
    todo, done, errors = deque(items), dict[str, T](), list[Exception]()

    def run() -> None:
        while True:
            try:
                item = todo.popleft()
            except IndexError:
                return
            try:
                done[item] = work(item)
            except Exception as error:  # noqa: BLE001 (the caller's thread raises it)
                errors.append(error)

    workers = [threading.Thread(target=run, name="listing", daemon=True) for _ in items[:threads]]
    for worker in workers:
        worker.start()
    for worker in workers:
        worker.join(deadline and max(0.0, deadline + GRACE_SECONDS - time.monotonic()))
    todo.clear()
    if errors:
        raise errors[0]
    return dict(done)
