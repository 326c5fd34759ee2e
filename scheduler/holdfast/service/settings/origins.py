"""The rule for where a setting's value comes from in an update.

The first of these sources that has the setting counts: the request, the stored value, the
scheduler, the value that stays, and the default. docs/operate/updates.md states the same rule.
"""

from collections.abc import Iterator, Mapping
from dataclasses import dataclass
from enum import StrEnum
from typing import NamedTuple

from holdfast.service.settings.present import PresentSettings
from holdfast.service.settings.values import is_equal


class Origin(StrEnum):
    """The source of a value."""

    REQUEST = "request"
    STORED = "stored"
    SCHEDULER = "scheduler"
    STAYS = "stays"
    DEFAULT = "default"


@dataclass(frozen=True, slots=True)
class Variables:
    """The `values` that a definition is read with, and the origin of each."""

    values: dict[str, str]
    origins: dict[str, Origin]

    def with_staying(self, values: dict[str, str]) -> Variables:
        """Return the variables with the result of `staying.with_staying`."""
        stay = {name: Origin.STAYS for name in values if values[name] != self.values.get(name)}
        return Variables(values, self.origins | stay)


def chosen(
    request: Mapping[str, str],
    stored: Mapping[str, str],
    scheduler: Mapping[str, str],
    scheduler_wins: bool = False,
) -> Variables:
    """Return the variables of an update.

    The `scheduler` has only those of the framework, such as its ZooKeeper. If the `scheduler_wins`,
    they count before stored ones.
    """
    sources = [(Origin.REQUEST, request), (Origin.STORED, stored)]
    sources.insert(1 if scheduler_wins else 2, (Origin.SCHEDULER, scheduler))
    values: dict[str, str] = {}
    origins: dict[str, Origin] = {}
    for origin, variables in reversed(sources):
        values.update(variables)
        origins.update(dict.fromkeys(variables, origin))
    return Variables(values, origins)


class HiddenDefault(NamedTuple):
    """A default that does not count, because the setting has another value.

    It `is_new` if the former definition had another default.
    """

    name: str
    default: str
    is_new: bool


def hidden_defaults(old: PresentSettings | None, new: PresentSettings) -> Iterator[HiddenDefault]:
    """Yield the defaults of `new` that a value hides."""
    former = {setting.name: value.default for setting, value in old.listed()} if old else {}
    for setting, value in new.listed():
        if value.given and value.default and not is_equal(setting, value.text, value.default):
            is_new = former.get(setting.name, value.default) != value.default
            yield HiddenDefault(setting.name, value.default, is_new)
