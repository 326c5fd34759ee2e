"""Plans the writes that convert the records in a store, and those that undo the conversion.

The writes are safe in any number of transactions, as long as their order is kept:

1. Copy the records to `backup/`. Until the next write, the former release still reads them.
2. Set `schema` to "converting from N". Former releases refuse that, and later starts of this one
   convert the copy again, whatever has become of the records.
3. Replace the records.
4. Set `schema` to the new format.
"""

from collections.abc import Iterator, Mapping
from dataclasses import dataclass
from urllib.parse import quote, unquote

from holdfast.releases import BASE_FORMAT
from holdfast.state.format import SCHEMA_PATH, OldestReader, Schema
from holdfast.state.store import Nodes, Record, decode, encode
from holdfast.upgrade.errors import CannotUpgrade
from holdfast.upgrade.formats import Records, converted, format_of
from holdfast.upgrade.rollback import with_present_tasks

COPY = "backup/format-"
"""The beginning of the nodes of a copy: `backup/format-N.PATH`, with the path quoted."""

_MANIFEST = "schema"
"""The path, in a copy, of the number of its records. It is written last, and deleted first."""


@dataclass(frozen=True, slots=True)
class Migration:
    """The `records` that the store has after the `steps`; `former` is the format of the copy."""

    former: int
    records: dict[str, Record]
    steps: tuple[Nodes, ...]


def plan_upgrade(schema: Schema, records: Records, kept: Mapping[str, bytes]) -> Migration:
    """Return the migration to the present format. `kept` are the nodes in `backup/`.

    Raises CannotUpgrade.
    """
    if schema.converting:
        former, copying = schema.number, []
        original = _read_copy(kept, former)
    else:
        former, original = format_of(schema.number, records), dict(records)
        copying = [*_deleted_copies(kept), *_new_copy(original, former)]
    result = converted(original, former)
    done = Schema(OldestReader(list(result.items())).format)
    if not original:
        return Migration(former, result, (_changes(records, result), {SCHEMA_PATH: done.encode()}))
    return Migration(former, result, (*copying, *_replacing(records, result, former, done)))


def plan_rollback(schema: Schema, records: Records, kept: Mapping[str, bytes]) -> Migration:
    """Return the migration back to the copy that the last upgrade kept.

    Records of a former format stay; only what a crash has left of a copy is deleted. Raises
    CannotUpgrade if there is no copy, or if the service has changed since.
    """
    if schema.is_former:
        return Migration(schema.number, dict(records), tuple(_deleted_copies(kept)))
    if schema.converting:
        former = schema.number
        result, saving = _read_copy(kept, former), []
    else:
        copies = [each for each in range(1, BASE_FORMAT) if _copy_path(each, _MANIFEST) in kept]
        if not copies:
            raise CannotUpgrade("there is no copy of the records from before an upgrade")
        former = max(copies)
        original = _read_copy(kept, former)
        result = with_present_tasks(original, converted(original, former), records)
        # Into the copy first, since only that counts after a crash.
        launched = {path: each for path, each in result.items() if each != original[path]}
        saving = [{_copy_path(former, path): encode(each) for path, each in launched.items()}]
    # Formats 1 and 2 have the same number there.
    replacing = _replacing(records, result, former, Schema(1 if former == 2 else former))
    return Migration(former, result, (*saving, *replacing, *_deleted_copies(kept)))


def _replacing(present: Records, wanted: Records, former: int, done: Schema) -> Iterator[Nodes]:
    yield {SCHEMA_PATH: Schema(former, converting=True).encode()}
    yield _changes(present, wanted)
    yield {SCHEMA_PATH: done.encode()}


def _changes(present: Records, wanted: Records) -> Nodes:
    changed = {path: encode(each) for path, each in wanted.items() if present.get(path) != each}
    return {**dict.fromkeys(sorted(present.keys() - wanted.keys())), **changed}


def _copy_path(format_: int, path: str) -> str:
    return f"{COPY}{format_}.{quote(path, safe=':')}"


def _new_copy(records: Records, format_: int) -> Iterator[Nodes]:
    yield {_copy_path(format_, path): encode(record) for path, record in records.items()}
    yield {_copy_path(format_, _MANIFEST): encode({"records": len(records)})}


def _deleted_copies(kept: Mapping[str, bytes]) -> Iterator[Nodes]:
    """Delete those of all formats, so that only the copy of the last upgrade can be found."""
    manifests = dict.fromkeys(_copy_path(each, _MANIFEST) for each in range(1, BASE_FORMAT))
    yield manifests
    yield dict.fromkeys(node for node in kept if node.startswith(COPY) and node not in manifests)


def _read_copy(kept: Mapping[str, bytes], format_: int) -> dict[str, Record]:
    prefix = _copy_path(format_, "")
    copy = {
        unquote(node.removeprefix(prefix)): decode(node, raw)
        for node, raw in kept.items()
        if node.startswith(prefix)
    }
    expected = copy.pop(_MANIFEST, {}).get("records")
    if expected != len(copy):
        raise CannotUpgrade(
            f"the copy from before the upgrade, {prefix}*, is incomplete: it has {len(copy)} of"
            f" {'its' if expected is None else expected} records. Restore these nodes. Or stop"
            " all schedulers, save and delete the service's node in ZooKeeper, and start with"
            " --rebuild"
        )
    return copy
