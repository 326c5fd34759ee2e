"""Opens the services of a framework from the records in ZooKeeper.

`FrameworkScheduler` calls this module when its process becomes the leading scheduler. All records
arrive as one mapping, `Stored`, from path to JSON. A service's record has the path `KEY:PATH`,
where KEY is derived from the service's name. A path without a key belongs to the framework.

Opening a service makes its *ledger*: the service's records in memory. A service that an operator
has added also has a `Hosted` record, with the text of its svc.yml.

The module also makes three sets of writes: those of a new leading scheduler, the deletions of what
a crash has left of a removed service, and all records after a rebuild of lost records.
"""

from collections.abc import Iterable, Iterator, Sequence
from dataclasses import replace
from typing import NamedTuple

from holdfast.core.framework.config import Framework
from holdfast.core.framework.record_deletion import record_deletions
from holdfast.core.records.framework_ids import FRAMEWORK_IDS_CODEC, FRAMEWORK_PATH, FrameworkIds
from holdfast.core.records.ledger import Ledger
from holdfast.core.records.load import (
    BadRecord,
    Record,
    Stored,
    is_being_uninstalled,
    open_ledger,
    read_record,
    stored_target,
)
from holdfast.core.records.uninstall import Uninstalling
from holdfast.core.updates.update import try_update
from holdfast.service.hosted import HOSTED, HOSTED_PATH, Hosted, record_path, split_path
from holdfast.service.instance_names import service_key
from holdfast.service.model import ServiceSpec

MULTI_PATH = "multi"
"""The path of an empty record that exists only in a framework of many services."""

LEADERS_PATH = "leaders"
"""The path of the record that names the schedulers that have led the framework."""

MAX_STORED_LEADERS = 100
"""How many of the latest names that record keeps."""


class OpenedService(NamedTuple):
    """A service as it was read from ZooKeeper."""

    ledger: Ledger
    hosted: Hosted | None
    """The svc.yml that an operator has sent. None for the single service of a framework."""
    records: Stored
    """The service's own records, by their path without the service's key."""


def stored_leader_names(stored: Stored) -> Sequence[str]:
    """Return the names of the schedulers that have led the framework, the oldest first."""
    names: Sequence[str] = stored.get(LEADERS_PATH, {}).get("schedulers", ())
    return names


def writes_of_new_leader(
    stored: Stored, scheduler: str, hosts_many: bool
) -> Iterator[tuple[str, Record]]:
    """Yield the path and data of the records `LEADERS_PATH` and `MULTI_PATH`, if they change."""
    earlier_leaders = stored_leader_names(stored)
    if scheduler not in earlier_leaders:
        yield LEADERS_PATH, {"schedulers": [*earlier_leaders, scheduler][-MAX_STORED_LEADERS:]}
    if hosts_many and MULTI_PATH not in stored:
        yield MULTI_PATH, {}


def open_services(
    stored: Stored,
    framework: Framework,
    single_spec: ServiceSpec | None,
    ids: FrameworkIds,
    framework_uninstall: Uninstalling | None,
) -> Iterator[OpenedService]:
    """Yield each service of the framework.

    `single_spec` is None for a framework of many services. Otherwise it is the definition that the
    scheduler was started with, which is used only if the records have no definition yet.
    `framework_uninstall` is None unless the framework is being uninstalled. It is `deregistering`
    once all reservations are released.

    Raises BadRecord. Raises ServiceError if a svc.yml must be parsed again and is no longer valid.
    """
    records_by_key = _records_by_service_key(stored)
    if single_spec is not None:
        single_key = service_key(single_spec.name)
        records_by_key = {single_key: records_by_key.get(single_key, {})}
    for key, records in records_by_key.items():
        if HOSTED_PATH not in records and single_spec is None:
            continue  # the remains of a removed service
        try:
            hosted = read_record(records, HOSTED_PATH, HOSTED.from_json)
            # Prefer the stored definition. A running service must continue, even if a newer
            # release would no longer accept its svc.yml.
            spec = stored_target(records) or _initial_definition(single_spec, hosted, framework)
            if framework_uninstall is not None and framework_uninstall.deregistering:
                # The service has no reservations any more, and some records may be deleted already.
                # So ignore its records, and open an empty ledger that writes nothing.
                ledger = open_ledger({}, spec, ids)
                ledger.prepare_for_wipe(framework_uninstall)
            else:
                ledger = open_ledger(records, spec, ids)
        except BadRecord as error:
            raise BadRecord(f"{key}:{error.path}", error.error) from error

        if ledger.uninstalling is None:
            if framework_uninstall is not None:
                # The uninstall of the framework includes that of each service.
                ledger.put_uninstalling(Uninstalling(framework_uninstall.at))
            elif hosted is not None and not _has_been_placed(ledger):
                # Until its first placement, a service follows the framework's default region.
                try_update(ledger, replace(ledger.service, region=framework.region))
        yield OpenedService(ledger, hosted, records)


def new_records(ids: FrameworkIds, ledgers: Iterable[Ledger]) -> list[tuple[str, Record | None]]:
    """Return the path and data of all records of new ledgers, which were rebuilt after a loss.

    The framework id comes last. Many records take several transactions, and as long as the id is
    missing, no scheduler mistakes a part of the records for all of them.
    """
    writes: list[tuple[str, Record | None]] = []
    for ledger in ledgers:
        for path, data in ledger.take_writes():
            writes.append((record_path(ledger.service.name, path), data))
    writes.append((FRAMEWORK_PATH, FRAMEWORK_IDS_CODEC.to_json(ids)))
    return writes


def leftover_deletions(stored: Stored) -> dict[str, Record | None]:
    """Return the writes that delete the records which a crash has left of removed services.

    Raises BadRecord if a service lacks its `Hosted` record although it was not being uninstalled.
    """
    deletions: dict[str, Record | None] = {}
    for key, records in _records_by_service_key(stored).items():
        if HOSTED_PATH in records:
            continue
        if not is_being_uninstalled(records):
            raise BadRecord(f"{key}:{HOSTED_PATH}", KeyError("the service has other records"))
        deletions |= record_deletions(f"{key}:", records)
    return deletions


def _records_by_service_key(stored: Stored) -> dict[str, dict[str, Record]]:
    """Group the services' records by key, and remove the key from their paths."""
    records_by_key: dict[str, dict[str, Record]] = {}
    for full_path, data in stored.items():
        key, path = split_path(full_path)
        if key:
            records_by_key.setdefault(key, {})[path] = data
    return records_by_key


def _initial_definition(
    single_spec: ServiceSpec | None, hosted: Hosted | None, framework: Framework
) -> ServiceSpec:
    """Return the definition of a service whose records have no parsed definition."""
    if hosted is not None:
        return framework.parse_hosted_service(hosted, in_use=True)
    assert single_spec is not None
    return single_spec


def _has_been_placed(ledger: Ledger) -> bool:
    """Return whether the ledger has an instance, or a reservation that an instance has left."""
    return bool(ledger.pods or ledger.retired)
