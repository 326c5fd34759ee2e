"""Loads the ledger from the stored records."""

from collections.abc import Callable, Mapping
from typing import Any, TypeVar

from holdfast.core.records import encode as records
from holdfast.core.records.backups import BACKUPS, backup_from_json
from holdfast.core.records.encode import paused_from_json
from holdfast.core.records.framework_ids import NONE_YET, FrameworkIds
from holdfast.core.records.journal import entry_from_json
from holdfast.core.records.ledger import (
    DEPLOYED_PATH,
    GIVEN_UP_PATH,
    HISTORY_PATH,
    PAUSED,
    TARGET_PATH,
    Ledger,
)
from holdfast.core.records.maintenance import cordon_from_json, window_from_json
from holdfast.core.records.overrides import orders_from_json
from holdfast.core.records.replacements import history_from_json
from holdfast.core.records.sizes import SIZES_PATH, sizes_from_json
from holdfast.core.records.starts import STARTS, start_from_json
from holdfast.core.records.uninstall import (
    HOLDINGS,
    UNINSTALLING_PATH,
    holding_from_json,
    uninstalling_from_json,
)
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
    configs = _all(stored, "configs/", lambda data: from_json(dict(data)))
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
        pods=_by(lambda p: p.name, _all(stored, "pods/", records.pod_from_json)),
        retired=_by(lambda r: r.id, _all(stored, "retired/", records.retired_from_json)),
        intents=_by(lambda i: i.volume_id, _all(stored, "intents/", records.intent_from_json)),
        orders=_by(lambda o: o.plan, _all(stored, "plans/", orders_from_json)),
        journal=_all(stored, "journal/", entry_from_json).values(),
        files=_all(stored, "files/", lambda data: str(data["content"])),
        windows=_all(stored, "windows/", window_from_json),
        cordons=_all(stored, "cordons/", cordon_from_json),
        deployed=deployed["config"] if deployed else None,
        updating=deployed is not None if target is None else target["updating"],
        uninstalling=_one(stored, UNINSTALLING_PATH, uninstalling_from_json),
        paused=_all(stored, PAUSED, paused_from_json),
        holdings=_by(lambda h: h.id, _all(stored, HOLDINGS, holding_from_json)),
        history=_one(stored, HISTORY_PATH, history_from_json),
        starts=_by(lambda s: s.scheduler, _all(stored, STARTS, start_from_json)),
        backups=_all(stored, BACKUPS, backup_from_json),
        sizes=_one(stored, SIZES_PATH, sizes_from_json) or {},
    )
    if target is None:
        ledger.store_target()
    ledger.drop_unused_configs()
    ledger.forget_pauses()
    return ledger


def stored_target(stored: Stored) -> ServiceSpec | None:
    """Return the service that the records say to run, None without one. Raises BadRecord."""
    target = stored.get(TARGET_PATH, {}).get("id")
    return _all(stored, f"configs/{target}", lambda data: from_json(dict(data))).get("")


def is_being_uninstalled(stored: Stored) -> bool:
    """Return whether somebody gave the word, for which there is no way back."""
    return UNINSTALLING_PATH in stored


def _one(stored: Stored, path: str, read: Callable[[Record], T]) -> T | None:
    """The record at the path, read; None without one."""
    if path not in stored:
        return None
    try:
        return read(stored[path])
    except (KeyError, TypeError, ValueError) as error:
        raise BadRecord(path, error) from error


def _all(stored: Stored, prefix: str, read: Callable[[Mapping[str, Any]], T]) -> dict[str, T]:
    """Every record under the prefix, read; by the rest of its path."""
    result = {}
    for path, data in stored.items():
        if path.startswith(prefix):
            try:
                result[path.removeprefix(prefix)] = read(data)
            except (KeyError, TypeError, ValueError) as error:
                raise BadRecord(path, error) from error
    return result


def _by(key: Callable[[T], str], items: Mapping[str, T]) -> dict[str, T]:
    return {key(item): item for item in items.values()}
