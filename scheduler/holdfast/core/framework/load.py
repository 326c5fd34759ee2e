"""Opens the services of a framework from its records."""

from collections.abc import Iterable, Iterator, Sequence
from dataclasses import replace

from holdfast.core.framework.config import Framework
from holdfast.core.framework.service import deletions
from holdfast.core.records.framework_ids import FRAMEWORK_IDS, FRAMEWORK_PATH, FrameworkIds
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
from holdfast.core.updates.update import update
from holdfast.service.hosted import HOSTED, HOSTED_PATH, Hosted, record_path, split_path
from holdfast.service.instance_names import service_key
from holdfast.service.model import ServiceSpec

MULTI_PATH = "multi"
"""The record that says that these are the records of many services."""

LEADERS_PATH = "leaders"
"""The schedulers that have led the framework, the last ones."""

MOST_LEADERS = 100


def leaders(stored: Stored) -> Sequence[str]:
    """Return the schedulers that have led the framework."""
    known: Sequence[str] = stored.get(LEADERS_PATH, {}).get("schedulers", ())
    return known


def first_writes(stored: Stored, scheduler: str, many: bool) -> Iterator[tuple[str, Record]]:
    """Yield the records that say who leads, and of what kind the framework is, if they are new."""
    if scheduler not in (known := leaders(stored)):
        yield LEADERS_PATH, {"schedulers": [*known, scheduler][-MOST_LEADERS:]}
    if many and MULTI_PATH not in stored:
        yield MULTI_PATH, {}


def open_services(
    stored: Stored,
    framework: Framework,
    only: ServiceSpec | None,
    ids: FrameworkIds,
    ending: Uninstalling | None,
) -> Iterator[tuple[Ledger, Hosted | None, Stored]]:
    """Yield each service: its ledger, what it was added with, and its own records.

    `only` is the definition of the service when there can be no other; it counts where that has no
    records. `ending` says how far the framework is uninstalled. Raises BadRecord, and ServiceError
    when the svc.yml of a service without records cannot be read any more.
    """
    records = _by_service(stored)
    if only is not None:
        records = {service_key(only.name): records.get(service_key(only.name), {})}
    for key, of_it in records.items():
        if HOSTED_PATH not in of_it and only is None:
            continue
        try:
            hosted = read_record(of_it, HOSTED_PATH, HOSTED.from_json)
            # What runs goes on, also if a newer release would no longer accept its svc.yml.
            spec = stored_target(of_it) or _definition(only, hosted, framework)
            if ending is not None and ending.deregistering:
                # It holds nothing any more, and perhaps not all of its records are left.
                ledger = open_ledger({}, spec, ids)
                ledger.forget_all(ending)
            else:
                ledger = open_ledger(of_it, spec, ids)
        except BadRecord as error:
            raise BadRecord(f"{key}:{error.path}", error.error) from error
        if ledger.uninstalling is None and ending is not None:
            ledger.put_uninstalling(Uninstalling(ending.at))
        elif ledger.uninstalling is None and hosted is not None and not _has_places(ledger):
            update(ledger, replace(ledger.service, region=framework.region))
        yield ledger, hosted, of_it


def new_records(ids: FrameworkIds, ledgers: Iterable[Ledger]) -> list[tuple[str, Record | None]]:
    """Return what is to be stored of the new ledgers of a framework.

    Its id comes last. Many records take several transactions, and without the id no scheduler takes
    a part of them for all.
    """
    writes: list[tuple[str, Record | None]] = [
        (record_path(ledger.service.name, path), data)
        for ledger in ledgers
        for path, data in ledger.take_writes()
    ]
    return [*writes, (FRAMEWORK_PATH, FRAMEWORK_IDS.to_json(ids))]


def last_records(stored: Stored) -> dict[str, Record | None]:
    """Return what deletes the records of services that were removed, when a crash kept some.

    Raises BadRecord for those of a service that was not.
    """
    found: dict[str, Record | None] = {}
    for key, of_it in _by_service(stored).items():
        if HOSTED_PATH not in of_it:
            if not is_being_uninstalled(of_it):
                raise BadRecord(f"{key}:{HOSTED_PATH}", KeyError("the service has other records"))
            found |= deletions(f"{key}:", of_it)
    return found


def _by_service(stored: Stored) -> dict[str, dict[str, Record]]:
    """Return the records of each service by its key."""
    records: dict[str, dict[str, Record]] = {}
    for path, data in stored.items():
        key, rest = split_path(path)
        if key:
            records.setdefault(key, {})[rest] = data
    return records


def _definition(
    only: ServiceSpec | None, hosted: Hosted | None, framework: Framework
) -> ServiceSpec:
    if hosted is not None:
        return framework.service(hosted, in_use=True)
    assert only is not None
    return only


def _has_places(ledger: Ledger) -> bool:
    return bool(ledger.pods or ledger.retired)
