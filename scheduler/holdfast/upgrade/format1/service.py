"""Converts the records of one service."""

from collections.abc import Mapping
from dataclasses import dataclass

from holdfast.upgrade.format1.definitions import (
    command_ids,
    config_uuid,
    convert_definition,
    secret_paths,
)
from holdfast.upgrade.format1.pods import Context, convert_pod, convert_retired
from holdfast.upgrade.format1.reading import Record, reading, unreadable

CONFIGS = "configs/"
UNINSTALLING = "uninstalling"


@dataclass(frozen=True, slots=True)
class ConvertedService:
    """The `records` of a service, by their path within it, and what the framework's records need.

    `secrets` are the paths in its definitions, `framework_ids` the ids in its reservations.
    """

    records: dict[str, Record]
    secrets: frozenset[str]
    framework_ids: frozenset[str]


def convert_service(
    records: Mapping[str, Record], prefix: str, framework_id: str
) -> ConvertedService:
    """Convert the records, in place. `prefix` precedes their paths in format 1; "" for a single
    service. Raises CannotUpgrade.
    """
    definitions: dict[str, Record] = {}
    secrets: set[str] = set()
    commands: set[str] = set()
    for path in sorted(path for path in records if path.startswith(CONFIGS)):
        with reading(f"{prefix}{path}"):
            convert_definition(records[path], many=bool(prefix))
            secrets.update(secret_paths(records[path]))
            commands.update(command_ids(records[path]))
        definitions[config_uuid(path.removeprefix(CONFIGS))] = records[path]
    context = Context(definitions, _target(records, prefix, definitions), framework_id)
    result = {path: records[path] for path in sorted(records) if not path.startswith(CONFIGS)}
    result.pop("framework", None)  # with --multi, each service had a copy of the framework's
    for path, record in result.items():
        with reading(f"{prefix}{path}"):
            _convert(path, record, context)
    result |= {f"{CONFIGS}{id_}": definition for id_, definition in definitions.items()}
    if commands and not prefix:  # a single service got its definitions from the operator's file
        result["file-commands"] = {"ids": sorted(commands)}
    held = (record["reservation"] for path, record in result.items() if path.startswith("pods/"))
    framework_ids = frozenset(each["framework_id"] for each in held if each is not None)
    return ConvertedService(result, frozenset(secrets), framework_ids)


def _target(records: Mapping[str, Record], prefix: str, definitions: Mapping[str, Record]) -> str:
    """Return the id of the target. Only a service without instances may lack it or its record."""
    has_instances = any(path.startswith(("pods/", "retired/")) for path in records)
    if "target" not in records:
        if has_instances:
            raise unreadable(f"{prefix}target", "it is missing, although there are pod instances")
        return ""
    with reading(f"{prefix}target"):
        stored_id = records["target"]["id"]
        target = config_uuid(stored_id)
    if has_instances and target not in definitions:
        raise unreadable(
            f"{prefix}target", f"its definition {prefix}{CONFIGS}{stored_id} is missing"
        )
    return target


def _convert(path: str, record: Record, context: Context) -> None:
    """Records that are not named here have the same form in both formats, or are unknown."""
    match path.split("/"):
        case ["pods", _]:
            convert_pod(record, context)
        case ["retired", _]:
            convert_retired(record, context)
        case ["intents", _]:
            record["owner"] = None
        case ["plans", _]:
            record |= {"about": config_uuid(record["about"]), "started": 0.0}
        case ["target"]:
            record["id"] = context.target
        case ["deployed"]:
            record["config"] = config_uuid(record["config"])
        case ["uninstalling"]:
            convert_uninstalling(record)


def convert_uninstalling(record: Record) -> None:
    """Add the owner, which 0.1.0 did not tell apart, to what an uninstall leaves."""
    record["left"] = [[*item, None] for item in record["left"]]
