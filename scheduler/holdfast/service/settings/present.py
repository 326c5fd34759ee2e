"""The settings that a definition was read with, without secret values."""

import json
import re
from collections.abc import Collection, Iterator, Mapping
from dataclasses import dataclass, replace

from holdfast.service.failure_section import REPLACEMENT_SETTINGS
from holdfast.service.redact import NOT_SHOWN, looks_secret, redacted, without_logins
from holdfast.service.settings.model import Setting, Type
from holdfast.service.settings.section import declared_in
from holdfast.service.settings.values import Value, values_of
from holdfast.service.task_env import SETTING
from holdfast_executor.contract import masking, mustache

MOST_CHARACTERS = 40_000
"""Of all names and values. They must fit into one node of ZooKeeper, beside a definition."""


@dataclass(frozen=True, slots=True)
class PresentSettings:
    """What a svc.yml declares, and the `values` of those of its variables that were set.

    The variables in `withheld` were set, too, but their values are secret or too long. If they are
    `at_hand`, the scheduler's own variables have these values. `keep` says that an operator has
    used `-o`, so that updates keep the settings that they do not name.
    """

    declared: tuple[Setting, ...]
    values: Mapping[str, str]
    withheld: tuple[str, ...] = ()
    at_hand: bool = False
    keep: bool = False

    @property
    def names(self) -> frozenset[str]:
        """The variables that were set."""
        return frozenset((*self.values, *self.withheld))

    def written(self, name: str) -> str:
        """Return the value that the variable was set to, as far as it is known; "" for none."""
        return NOT_SHOWN if name in self.withheld else self.values.get(name, "")

    def filled_in(self, name: str) -> str:
        """Return that value without a unit, or else the default, whose tags stay as they are."""
        setting = next((each for each in self.declared if each.name == name), Setting(name))
        return setting.filled_in(self.written(name) or setting.plain_default)

    def hiding(self, names: Collection[str]) -> PresentSettings:
        """Return the settings without these values."""
        shown = {name: value for name, value in self.values.items() if name not in names}
        return replace(self, values=shown, withheld=tuple(sorted(self.names - shown.keys())))

    def listed(self) -> Iterator[tuple[Setting, Value]]:
        """Yield each declared setting with its value, then the other variables that were set."""
        settings = {setting.name: setting for setting in self.declared}
        others = {name: Setting(name) for name in sorted(self.names - settings.keys())}
        settings |= others
        values = values_of(settings, {**self.values, **dict.fromkeys(self.withheld, NOT_SHOWN)})
        return ((settings[name], value) for name, value in values.of.items())


def present_settings(
    text: str, environment: Mapping[str, str], own: Mapping[str, str] | None = None
) -> PresentSettings:
    """Return the settings of a valid svc.yml with these variables; `own` are the scheduler's."""
    declared = declared_in(text)
    given = {
        name: value
        for name, value in environment.items()
        if name in declared.names or name in REPLACEMENT_SETTINGS or name.startswith(SETTING)
        if name not in declared.settings or declared.settings[name].is_set_by(value)
    }
    values, room = {}, MOST_CHARACTERS
    for name, value in sorted(given.items(), key=lambda pair: (len(pair[1]), pair[0])):
        by_name = name in declared.secrets or (name not in declared.names and looks_secret(name))
        room -= len(name) + len(value)
        setting = declared.settings.get(name, Setting(name))
        if room >= 0 and not (value and (by_name or _has_secret(setting, value))):
            values[name] = value
    withheld = tuple(sorted(given.keys() - values.keys()))
    at_hand = own is not None and all(own.get(name) == given[name] for name in withheld)
    settings = tuple(map(_without_secret, declared.settings.values()))
    return PresentSettings(settings, values, withheld, at_hand)


def hiding_secrets(present: PresentSettings, definition: Mapping[str, object]) -> PresentSettings:
    """Hide the texts that are hidden in the definition: earlier releases stored some of them."""
    whole, shown = json.dumps(definition), json.dumps(redacted(definition))
    others = {each.name for each in present.declared if each.type is not Type.TEXT or each.one_of}

    def is_secret(name: str, value: str) -> bool:
        forms = (json.dumps(v)[1:-1] for v in (value, value.translate(mustache.DEFINITION.escapes)))
        may_be = name not in others and value not in ("", definition["name"])
        return may_be and any(_count(form, shown) < _count(form, whole) for form in forms)

    present = present.hiding([n for n, value in present.values.items() if is_secret(n, value)])
    marked = (replace(s, secret=s.secret or is_secret(s.name, s.default)) for s in present.declared)
    return replace(present, declared=tuple(map(_without_secret, marked)))


def _count(value: str, document: str) -> int:
    """Count a short value in JSON only as a whole word: many passwords contain a 4 by chance."""
    if len(value) >= masking.PART_AT_CUT:
        return document.count(value)
    return len(re.findall(rf"(?:(?<![^\W_])|(?<=\\[nrt])){re.escape(value)}(?![^\W_])", document))


def _has_secret(setting: Setting, value: str) -> bool:
    """Only a text can: the path in PASSWORD_SECRET is none, although messages hide it.

    Bytes that are no text cannot be stored or shown either.
    """
    if value.encode(errors="replace").decode() != value:
        return True
    return setting.type is Type.TEXT and without_logins(value, anywhere=True) != value


def _without_secret(setting: Setting) -> Setting:
    if setting.default and (setting.secret or _has_secret(setting, setting.default)):
        return replace(setting, default=NOT_SHOWN)
    return setting
