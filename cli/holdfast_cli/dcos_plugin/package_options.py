"""Converts the options of Holdfast's own package that have a unit: Cosmos takes only numbers."""

from collections.abc import Mapping
from typing import Any

from holdfast.inputs.units import CPUS, MEGABYTES, SECONDS

UNITS = {
    "service": {"cpus": CPUS, "mem": MEGABYTES, "session_timeout": SECONDS},
    "nodes": {"cpus": CPUS, "mem": MEGABYTES, "disk": MEGABYTES},
    "backoff": {"seconds": SECONDS, "max_seconds": SECONDS},
}


def with_bare_numbers(options: Mapping[str, Any]) -> dict[str, Any]:
    """Return the options with a number in place of each text such as "1Gi"."""
    result = dict(options)
    for group, units in UNITS.items():
        given = options.get(group)
        for name, value in given.items() if isinstance(given, dict) else ():
            number = units[name].convert(value) if name in units and type(value) is str else None
            if number is not None:
                result[group] = {**result[group], name: number if number % 1 else int(number)}
    return result
