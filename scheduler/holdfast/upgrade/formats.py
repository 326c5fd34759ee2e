"""Finds the format of stored records, and converts them to the present one."""

from collections.abc import Callable, Mapping

from holdfast.releases import BASE_FORMAT
from holdfast.state.store import Record
from holdfast.upgrade.errors import CannotUpgrade
from holdfast.upgrade.format1 import to_format_2
from holdfast.upgrade.format2 import to_format_3

Records = Mapping[str, Record]

STEPS: Mapping[int, Callable[[Records], dict[str, Record]]] = {1: to_format_2, 2: to_format_3}
"""What converts each format to the next."""

_ONLY_IN_FORMAT_1 = ("target", "deployed", "configs", "pods", "retired", "journal", "services")
"""From format 2 on, the path of a service's record begins with its name."""

_LEFT_IN_FORMAT_1 = 4
"""The length of an entry for what an uninstall leaves. Format 2 adds its owner."""


def format_of(schema: int, records: Records) -> int:
    """Return the format of records whose node `schema` has that number.

    Formats 1 and 2 both have 1 there. Raises CannotUpgrade if both releases have written.
    """
    if schema != 1:
        return schema
    signs = {path: _format_of_record(path, record) for path, record in records.items()}
    first = [path for path, format_ in signs.items() if format_ == 1]
    second = [path for path, format_ in signs.items() if format_ == 2]
    if first and second:
        raise CannotUpgrade(
            f"release 0.1.0 wrote the record {first[0]}, and 0.2.0 wrote {second[0]}. So 0.1.0 has"
            " run on the records of 0.2.0, and may have started instances on empty volumes."
            " The volumes with the data are kept. Stop all schedulers, save and delete the"
            " service's node in ZooKeeper, and start with --rebuild. Then find the old volumes with"
            " `holdfast volumes list`, and return to them with `holdfast volumes restore`"
        )
    return 1 if first else 2


def _format_of_record(path: str, record: Record) -> int | None:
    """Return the only format in which this record can exist; None if it can in both."""
    folder = path.partition("/")[0]
    if path == "framework":
        return 2 if "former" in record else 1
    if path == "uninstalling" and record.get("left"):  # it can be the only record
        return 1 if len(record["left"][0]) == _LEFT_IN_FORMAT_1 else 2
    if folder in _ONLY_IN_FORMAT_1:
        return 1
    if path == "leaders" or folder.endswith((":definition", ":starts")):
        return 2
    return None


def converted(records: Records, format_: int) -> dict[str, Record]:
    """Return the records in the present format. Raises CannotUpgrade."""
    result = dict(records)
    for step in range(format_, BASE_FORMAT):
        result = STEPS[step](result)
    return result
