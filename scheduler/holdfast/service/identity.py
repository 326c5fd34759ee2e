"""Finds the name of the service and its ZooKeeper in a svc.yml that may be invalid."""

import re
from collections.abc import Mapping
from typing import NamedTuple

from holdfast.service.load import text_at


class Identity(NamedTuple):
    """A value is "" if it was not found. The name `is_sure` if the whole file could be parsed."""

    name: str
    zookeeper: str
    is_sure: bool


def identity_in(text: str, environment: Mapping[str, str]) -> Identity:
    """Read the whole file, or else only the sections that have these values."""
    if name := text_at(text, environment, "name"):
        return Identity(name, text_at(text, environment, "scheduler", "zookeeper"), True)

    def found(*path: str) -> str:
        section = _section(text, path[0])
        with_defaults = _section(text, "settings") + section
        return text_at(with_defaults, environment, *path) or text_at(section, environment, *path)

    return Identity(found("name"), found("scheduler", "zookeeper"), False)


def _section(text: str, key: str) -> str:
    """Return the line of a key at the top level, and the indented lines below it."""
    section = re.search(rf"^{key}:.*\n(?:(?:[ #].*)?\n)*", f"{text}\n", re.MULTILINE)
    return section[0] if section else ""
