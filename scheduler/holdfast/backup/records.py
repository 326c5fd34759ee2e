"""Copies the scheduler's own records to a repository, and reads them back when they are lost."""

from collections.abc import Callable, Iterable, Mapping
from dataclasses import dataclass
from datetime import UTC, datetime
from threading import Event
from typing import Any

import orjson
import structlog

from holdfast.agent.backup.restic import Restic
from holdfast.agent.backup.rules import retention, upkeep
from holdfast.agent.backup.rules.failure_codes import Failed
from holdfast.backup.repositories import Repositories
from holdfast.backup.restic import open_folder
from holdfast.core.backups.guardrails import forbidden_copy
from holdfast.core.backups.repositories import describe_read_failure
from holdfast.core.records.framework_ids import FRAMEWORK_PATH
from holdfast.secrets.sealing import KEYS, without_keys
from holdfast.service.hosted import index_folder, records_folder
from holdfast.service.policy.model import SitePolicy
from holdfast.state.format import OldestReader, check_features, read_schema
from holdfast.state.store import Record, SchemaMismatch, StoreError, Writes
from holdfast.upgrade.errors import CannotUpgrade
from holdfast.upgrade.formats import converted, format_of

FILE = "records.json"
KEEP = {"last": 24, "hourly": 48, "daily": 30}
SECONDS = 600.0
"""The time for each step of restic."""

FIRST_SECONDS = 5.0
"""The delay of the first copy after the start of a scheduler."""

EVERY_SECONDS = 600.0
AGAIN_SECONDS = 300.0
"""The pause after a copy that failed."""

LATEST = "latest"

log = structlog.get_logger("holdfast")


class NoCopy(Exception):
    """The records cannot be read from the repository; the text says why."""


@dataclass(frozen=True, slots=True)
class RecordsArchive:
    """The copies of the records of one framework."""

    repositories: Repositories
    framework: str

    def _folder(self, folder: str = "", writes: bool = False) -> Restic:
        known, folder = self.repositories, folder or records_folder(self.framework)
        return open_folder(known, known.records, folder, limit=SECONDS, writes=writes)

    def save(self, records: Mapping[str, Record], witnesses: Iterable[str] = ()) -> None:
        """Store a copy, and remove old ones. Raises Failed.

        The first copy needs a password that opens the index, or else the first of the folders
        `witnesses` that exists.
        """
        folder = self._folder(writes=True)
        if folder.snapshots() is None:
            for witness in (index_folder(self.framework), *witnesses):
                if self._folder(witness).snapshots() is not None:
                    break
            folder.create()
        records = without_keys(records)
        schema = str(OldestReader(list(records.items())).format)
        new = folder.save(FILE, (), [orjson.dumps({"schema": schema, "records": dict(records)})])
        copies = upkeep.listed(folder)
        kept = (new, *(each.id for each in retention.by_policy(copies, KEEP)))  # `new` may be short
        if old := [each for each in copies if not each.id.startswith(kept)]:
            upkeep.remove(folder, old)

    def times(self, whole: bool = True) -> dict[str, str]:
        """Return when each copy was made, by its id, the latest first. Raises NoCopy, with `whole`
        also if only some can be read."""
        try:
            copies = (upkeep.listed if whole else upkeep.readable)(self._folder())
        except Failed as error:
            raise self._unreadable(error) from error
        return {
            each.short_id: f"{datetime.fromtimestamp(each.at, UTC):%Y-%m-%d %H:%M:%S %Z}"
            for each in reversed(copies)
        }

    def _unreadable(self, error: Failed) -> NoCopy:
        name = self.repositories.records
        return NoCopy(f"repository {name} cannot be read: {describe_read_failure(error, name)}")

    def load(self, id_: str) -> dict[str, Record]:
        """Return the records of a copy or of the `latest`, in the present format. Raises NoCopy."""
        made = self.times(whole=id_ == LATEST)
        if not made:
            raise NoCopy(
                f"there is no copy of the records of {self.framework} in repository"
                f" {self.repositories.records}. Check its `url`"
            )
        chosen = next(iter(made)) if id_ == LATEST else id_
        if chosen not in made:
            listed = ", ".join(f"{one} ({at})" for one, at in made.items())
            raise NoCopy(f"expected `{LATEST}` or one of {listed}, found {id_!r}")
        try:
            raw = b"".join(self._folder().read(chosen, FILE))
        except Failed as error:
            raise self._unreadable(error) from error
        records = records_of_copy(chosen, raw)
        log.info(f"the records of {made[chosen]} were found", copy=chosen, records=len(records))
        return records


def records_of_copy(id_: str, raw: str | bytes) -> dict[str, Record]:
    """Return the records in the file of a copy, in the present format. Raises NoCopy."""
    try:
        copy = orjson.loads(raw)
        schema = read_schema(copy["schema"].encode(), f"of copy {id_}")
        check_features(copy["records"], f"of copy {id_}")
        return converted(copy["records"], format_of(schema.number, copy["records"]))
    except SchemaMismatch as error:
        raise NoCopy(f"{error.cause}. Use the release that made it, or an earlier copy") from error
    except CannotUpgrade as error:
        raise NoCopy(str(error)) from error
    except (orjson.JSONDecodeError, KeyError, TypeError, AttributeError) as error:
        raise NoCopy(f"copy {id_} is damaged ({error!r}); name an earlier one") from error


def replacing(stored: Mapping[str, Record], copy: Mapping[str, Mapping[str, Any]]) -> Writes:
    """Return the writes that put a copy in place of the stored records.

    The id of the framework comes last. Many records take several transactions, and without the id
    no scheduler takes a part of them for all.
    """
    keys = {path for path in stored if path.startswith(KEYS)}  # a copy has none that is sealed
    changed = (stored.keys() | copy.keys()) - keys
    paths = sorted(changed, key=lambda path: (path == FRAMEWORK_PATH, path))
    return [(path, copy.get(path)) for path in paths]


def keep_copies(
    archive: RecordsArchive,
    read: Callable[[], Mapping[str, Record]],
    stop: Event,
    witnesses: Callable[[], Iterable[str]] = tuple,
    tell: Callable[[str], object] = str,
    policy: Callable[[], SitePolicy] = SitePolicy,
) -> None:
    """Copy the records every ten minutes until `stop` is set. A failure is logged, and tried again.
    `tell` gets its reason, or "" after a success. No copy is made that the `policy` forbids.

    Before Mesos knows the framework there is nothing to copy: the records may be lost, and their
    last copy be needed.
    """
    pause = FIRST_SECONDS
    while not stop.wait(pause):
        try:
            records = read()
            if not records.get(FRAMEWORK_PATH, {}).get("id"):
                continue
            if why := forbidden_copy(records, policy(), archive.repositories.records):
                raise Failed(why)
            archive.save(records, witnesses())
        except (Failed, StoreError) as error:
            log.warning("the records could not be copied to the repository", reason=str(error))
            tell(str(error))
            pause = AGAIN_SECONDS
        else:
            tell("")
            log.info("the records were copied", repository=archive.repositories.records)
            pause = EVERY_SECONDS
