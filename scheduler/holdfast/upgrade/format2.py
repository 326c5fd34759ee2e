"""Converts records of format 2 (release 0.2.0) to format 3."""

from collections.abc import Mapping
from copy import deepcopy
from typing import Any

Record = dict[str, Any]


def to_format_3(records: Mapping[str, Record]) -> dict[str, Record]:
    """Return all records of a framework, by path, in format 3. The input is not changed."""
    return deepcopy(dict(records))
