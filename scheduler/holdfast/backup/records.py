"""Copies the scheduler's own records to a repository, and reads them back when they are lost."""

import os
from collections.abc import Callable, Mapping
from dataclasses import dataclass
from datetime import datetime
from threading import Event
from typing import Any

import orjson
import structlog

from holdfast.backup.agent.commands import Failed
from holdfast.backup.agent.restic import Restic, repository_of
from holdfast.backup.repositories import Repositories
from holdfast.core.records.framework_ids import FRAMEWORK_PATH
from holdfast.service.instance_names import service_key
from holdfast.state.format import OldestReader, check_features, read_schema
from holdfast.state.store import Record, SchemaMismatch, StoreError, Writes
from holdfast.upgrade.errors import CannotUpgrade
from holdfast.upgrade.formats import converted, format_of

FILE = "records.json"
KEEP = ("--keep-last", "24", "--keep-hourly", "48", "--keep-daily", "30")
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

    @property
    def _restic(self) -> Restic:
        """Return restic for the folder of the framework, where no service of that name has one."""
        known = {each.name: each for each in self.repositories.repositories}
        repository = known[self.repositories.records]
        folder = f"{service_key(self.framework)}/records"
        environment = {**os.environ, **repository_of(repository.environment, folder)}
        return Restic(str(self.repositories.restic), environment, repository.masked)

    def save(self, records: Mapping[str, Record]) -> None:
        """Store a copy, and remove old ones. Raises Failed."""
        restic = self._restic
        restic.open()
        schema = str(OldestReader(list(records.items())).format)
        restic.run(
            *("backup", "--quiet", "--no-cache", "--stdin", "--stdin-filename", FILE),
            *("--host", self.framework),
            input=orjson.dumps({"schema": schema, "records": dict(records)}),
        )
        restic.run("forget", "--no-cache", "--prune", "--group-by", "host", *KEEP)

    def times(self) -> dict[str, str]:
        """Return when each copy was made, by its id, the latest first. Raises NoCopy."""
        try:
            told = self._restic.snapshots()
        except Failed as error:
            raise NoCopy(str(error)) from error
        made = {each["short_id"]: datetime.fromisoformat(each["time"]) for each in told}
        latest_first = sorted(made.items(), key=lambda each: each[1], reverse=True)
        return {id_: f"{at:%Y-%m-%d %H:%M:%S %Z}" for id_, at in latest_first}

    def load(self, id_: str) -> dict[str, Record]:
        """Return the records of a copy or of the `latest`, in the present format. Raises NoCopy."""
        made = self.times()
        if not made:
            raise NoCopy(f"there is no copy of the records of {self.framework}")
        chosen = next(iter(made)) if id_ == LATEST else id_
        if chosen not in made:
            listed = ", ".join(f"{one} ({at})" for one, at in made.items())
            raise NoCopy(f"expected `{LATEST}` or one of {listed}, found {id_!r}")
        try:
            raw = self._restic.run("dump", "--no-lock", "--no-cache", chosen, FILE)
        except Failed as error:
            raise NoCopy(str(error)) from error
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
    except (SchemaMismatch, CannotUpgrade) as error:
        raise NoCopy(str(error).partition(" Nothing was changed")[0].rstrip(".")) from error
    except (orjson.JSONDecodeError, KeyError, TypeError, AttributeError) as error:
        raise NoCopy(f"copy {id_} is damaged ({error!r}); name an earlier one") from error


def replacing(stored: Mapping[str, Record], copy: Mapping[str, Mapping[str, Any]]) -> Writes:
    """Return the writes that put a copy in place of the stored records.

    The id of the framework comes last. Many records take several transactions, and without the id
    no scheduler takes a part of them for all.
    """
    paths = sorted(stored.keys() | copy.keys(), key=lambda path: (path == FRAMEWORK_PATH, path))
    return [(path, copy.get(path)) for path in paths]


def keep_copies(
    archive: RecordsArchive, read: Callable[[], Mapping[str, Record]], stop: Event
) -> None:
    """Copy the records every ten minutes until `stop` is set. A failure is logged, and tried again.

    Before Mesos knows the framework there is nothing to copy: the records may be lost, and their
    last copy be needed.
    """
    pause = FIRST_SECONDS
    while not stop.wait(pause):
        try:
            records = read()
            if not records.get(FRAMEWORK_PATH, {}).get("id"):
                continue
            archive.save(records)
        except (Failed, StoreError) as error:
            log.warning("the records could not be copied to the repository", reason=str(error))
            pause = AGAIN_SECONDS
        else:
            log.info("the records were copied", repository=archive.repositories.records)
            pause = EVERY_SECONDS
