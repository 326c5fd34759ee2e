"""Converts all records of a framework, with one service or many."""

from collections.abc import Iterable, Mapping
from copy import deepcopy

from holdfast.upgrade.format1.reading import Record, reading, unreadable
from holdfast.upgrade.format1.service import (
    CONFIGS,
    UNINSTALLING,
    ConvertedService,
    convert_service,
    convert_uninstalling,
)

_HOSTED = "services/"

_OF_SERVICE = frozenset(
    {"target", "deployed", "recovery", "configs/", "pods/", "retired/", "intents/", "plans/"}
    | {"journal/", "files/", "windows/", "cordons/", "paused/", "uninstall/"}
)
"""The records and folders of a single service, which format 2 has below the service's name."""


def to_format_2(records: Mapping[str, Record]) -> dict[str, Record]:
    """Return all records of a framework, by path, in format 2. The input is not changed.

    Unknown records and keys are kept. Raises CannotUpgrade.
    """
    result = {path: deepcopy(records[path]) for path in sorted(records)}
    if not result:
        return result
    with reading("framework"):
        framework_id = result["framework"]["id"] or "" if "framework" in result else ""
    many = "multi" in result or "many" in result.get(UNINSTALLING, {})
    services = _take_many(result, framework_id) if many else _take_single(result, framework_id)
    if UNINSTALLING in result:
        with reading(UNINSTALLING):
            convert_uninstalling(result[UNINSTALLING])
        result[UNINSTALLING]["many"] = many
    if "framework" in result:
        labelled = {id_ for service in services.values() for id_ in service.framework_ids}
        result["framework"]["former"] = sorted(labelled - {framework_id, ""})
    for key, service in services.items():
        _add(result, ((f"{key}:{path}", record) for path, record in service.records.items()))
    # An empty list says that the leaders are unknown: 0.1.0 did not store them.
    _add(result, [("leaders", {"schedulers": []})])
    secrets = sorted({path for service in services.values() for path in service.secrets})
    if many and secrets:
        _add(result, [("shared-secrets", {"paths": secrets})])
    return result


def _add(result: dict[str, Record], records: Iterable[tuple[str, Record]]) -> None:
    for path, record in records:
        if path in result:
            raise unreadable(path, "only later releases have a record of this name")
        result[path] = record


def _take_many(records: dict[str, Record], framework_id: str) -> dict[str, ConvertedService]:
    """Remove the records of all services, and return them converted, by the service's key."""
    by_key: dict[str, dict[str, Record]] = {}
    for path in list(records):
        key, colon, rest = path.partition(":")
        if colon and "/" not in key:
            by_key.setdefault(key, {})[rest] = records.pop(path)
    for path in [path for path in records if path.startswith(_HOSTED)]:
        key = path.removeprefix(_HOSTED)
        if "definition" in by_key.setdefault(key, {}):
            raise unreadable(f"{key}:definition", "only later releases have a record of this name")
        by_key[key]["definition"] = records.pop(path)
    return {key: convert_service(own, f"{key}:", framework_id) for key, own in by_key.items()}


def _take_single(records: dict[str, Record], framework_id: str) -> dict[str, ConvertedService]:
    """The same for the only service. Only its definitions have its name."""
    paths = [path for path in records if "".join(path.partition("/")[:2]) in _OF_SERVICE]
    definition = next((path for path in paths if path.startswith(CONFIGS)), None)
    if UNINSTALLING in records and _is_being_wiped(records):
        records[UNINSTALLING]["deregistering"] = True
        return {}
    if definition is None:
        if paths:
            raise unreadable(paths[0], f"its service has no definition in {CONFIGS}")
        return {}
    with reading(definition):
        key = records[definition]["name"].strip("/").replace("/", "__")
    own = {path: records.pop(path) for path in paths}
    if UNINSTALLING in records:  # format 2 has one for the framework and one for the service
        own[UNINSTALLING] = deepcopy(records[UNINSTALLING])
    return {key: convert_service(own, "", framework_id)}


def _is_being_wiped(records: Mapping[str, Record]) -> bool:
    """Return whether an uninstall has begun to delete the records; then nothing is reserved."""
    if any(path.startswith(("pods/", "retired/")) for path in records):
        return False
    return f"{CONFIGS}{records.get('target', {}).get('id')}" not in records
