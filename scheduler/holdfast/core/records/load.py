"""Loads the ledger from the stored records."""

from collections.abc import Callable, Mapping
from typing import Any, TypeVar

from holdfast.core.records import encode as records
from holdfast.core.records.backups import BACKUPS, backup_from_json
from holdfast.core.records.encode import paused_from_json
from holdfast.core.records.framework_ids import NONE_YET, FrameworkIds
from holdfast.core.records.journal import ENTRY
from holdfast.core.records.ledger import (
    DEPLOYED_PATH,
    GIVEN_UP_PATH,
    HISTORY_PATH,
    PAUSED,
    TARGET_PATH,
    Ledger,
)
from holdfast.core.records.maintenance import CORDON, WINDOW
from holdfast.core.records.overrides import OVERRIDES
from holdfast.core.records.replacements import HISTORY
from holdfast.core.records.sizes import SIZES_PATH, sizes_from_json
from holdfast.core.records.starts import STARTS, start_from_json
from holdfast.core.records.uninstall import HOLDING, HOLDINGS, UNINSTALLING, UNINSTALLING_PATH
from holdfast.service.encode import config_id, from_json
from holdfast.service.model import ServiceSpec

Record = Mapping[str, Any]
Stored = Mapping[str, Record]
T = TypeVar("T")


class BadRecord(Exception):
    """A stored record cannot be read. Nothing was changed; starting without it could lose data."""

    def __init__(self, path: str, error: Exception) -> None:
        super().__init__(
            f"cannot read the record {path} in ZooKeeper ({type(error).__name__}: {error}). Tasks"
            " keep running, data is untouched, and nothing was written. Restore the record, or"
            " start the version of Holdfast that wrote it"
        )
        self.path = path
        self.error = error


def open_ledger(
    stored: Stored, definition: ServiceSpec, framework: FrameworkIds = NONE_YET
) -> Ledger:
    """Return the records as they are; `definition` is the target only where they have none.

    `framework` are the ids of the framework, which the service shares. Raises BadRecord.
    """
    configs = read_folder(stored, "configs/", from_json)
    target = stored.get(TARGET_PATH)
    target_id = config_id(definition) if target is None else target["id"]
    service = definition if target is None else configs.get(target_id)
    if service is None:
        raise BadRecord(f"configs/{target_id}", KeyError("the target has no record"))
    deployed = stored.get(DEPLOYED_PATH)
    ledger = Ledger(
        service,
        target_id,
        {**configs, target_id: service},
        framework=framework,
        given_up=stored.get(GIVEN_UP_PATH, {}).get("ids", ()),
        pods=_by(lambda p: p.name, read_folder(stored, "pods/", records.pod_from_json)),
        retired=_by(lambda r: r.id, read_folder(stored, "retired/", records.retired_from_json)),
        intents=_by(
            lambda i: i.volume_id, read_folder(stored, "intents/", records.INTENT.from_json)
        ),
        orders=_by(lambda o: o.plan, read_folder(stored, "plans/", OVERRIDES.from_json)),
        journal=read_folder(stored, "journal/", ENTRY.from_json).values(),
        files=read_folder(stored, "files/", lambda data: str(data["content"])),
        windows=read_folder(stored, "windows/", WINDOW.from_json),
        cordons=read_folder(stored, "cordons/", CORDON.from_json),
        deployed=deployed["config"] if deployed else None,
        updating=deployed is not None if target is None else target["updating"],
        uninstalling=read_record(stored, UNINSTALLING_PATH, UNINSTALLING.from_json),
        paused=read_folder(stored, PAUSED, paused_from_json),
        holdings=_by(lambda h: h.id, read_folder(stored, HOLDINGS, HOLDING.from_json)),
        history=read_record(stored, HISTORY_PATH, HISTORY.from_json),
        starts=_by(lambda s: s.scheduler, read_folder(stored, STARTS, start_from_json)),
        backups=read_folder(stored, BACKUPS, backup_from_json),
        sizes=read_record(stored, SIZES_PATH, sizes_from_json) or {},
    )
    if target is None:
        ledger.store_target()
    ledger.drop_unused_configs()
    ledger.forget_pauses()
    return ledger


def stored_target(stored: Stored) -> ServiceSpec | None:
    """Return the service that the records say to run, None without one. Raises BadRecord."""
    target = stored.get(TARGET_PATH, {}).get("id")
    return read_folder(stored, f"configs/{target}", from_json).get("")


def is_being_uninstalled(stored: Stored) -> bool:
    """Return whether somebody gave the word, for which there is no way back."""
    return UNINSTALLING_PATH in stored


def read_record(stored: Stored, path: str, read: Callable[[Record], T]) -> T | None:
    """Return what `read` makes of the record; None without one. Raises BadRecord."""
    return _read(stored, path, read) if path in stored else None


def read_folder(stored: Stored, prefix: str, read: Callable[[Record], T]) -> dict[str, T]:
    """Return what `read` makes of each record there, by the rest of its path. Raises BadRecord."""
    paths = (path for path in stored if path.startswith(prefix))
    return {path.removeprefix(prefix): _read(stored, path, read) for path in paths}


def _read(stored: Stored, path: str, read: Callable[[Record], T]) -> T:
    try:
        return read(stored[path])
    except (AttributeError, KeyError, TypeError, ValueError) as error:
        raise BadRecord(path, error) from error


def _by(key: Callable[[T], str], items: Mapping[str, T]) -> dict[str, T]:
    return {key(item): item for item in items.values()}
