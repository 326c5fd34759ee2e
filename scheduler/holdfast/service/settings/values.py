"""Gives each setting its value or its default, and refuses wrong values by their names."""

from collections.abc import Iterator, Mapping
from dataclasses import dataclass
from typing import NamedTuple

from holdfast.inputs.problems import Report
from holdfast.service.patterns import PatternError, budget, matches
from holdfast.service.settings.model import Setting, Type, as_number
from holdfast.service.settings.section import GIVEN, KEY, Declared, comparison, variable_of
from holdfast_executor.contract import mustache

LONGEST_DEFAULT = 10_000


class Value(NamedTuple):
    """What a setting is: `text` is its value if that is `given`, else its `default`."""

    text: str
    default: str
    given: bool


@dataclass(frozen=True, slots=True)
class Values:
    """The values of all settings of a file, by name."""

    of: Mapping[str, Value]

    def in_environment(self, environment: Mapping[str, str]) -> dict[str, str]:
        """Return the variables as the file gets them: with defaults, and numbers without units."""
        others = {name: text for name, text in environment.items() if name not in self.of}
        return others | {name: value.text for name, value in self.of.items() if value.text}

    def for_tags(self, template: str, settings: Mapping[str, Setting]) -> dict[str, object]:
        """Return the values of the template's tags that are about settings."""
        found: dict[str, object] = {}
        for tag in mustache.names(template) if self.of else ():
            name = variable_of(tag)
            if (value := self.of.get(name)) is None:
                continue
            if tag == name:
                found |= mustache.env_values({name: value.text})
            elif tag == name + GIVEN:
                found[tag] = value.given
            else:
                found[tag] = _holds(settings[name], value.text, *comparison(tag)[1:])
        return found


def _holds(setting: Setting, text: str, sign: str, other: str) -> bool:
    if sign != "~":
        return is_equal(setting, text, other)
    try:
        return matches(other, text.encode(errors="replace").decode())
    except PatternError as error:
        raise mustache.TemplateError(f"invalid regular expression: {error}") from None


def is_equal(setting: Setting, text: str, other: str) -> bool:
    """Return whether the setting's value `text` means the same as `other`."""
    one, other = text.partition(" #")[0].strip(), other.strip()
    if setting.type is Type.TEXT:
        return text == other or (bool(setting.one_of) and one == other)
    number = as_number(setting.type, one)
    return one.lower() == other.lower() or (
        number is not None and number == as_number(setting.type, other)
    )


@budget()
def values_of(settings: Mapping[str, Setting], environment: Mapping[str, str]) -> Values:
    """Return the values, without checking them. Raises mustache.TemplateError."""
    found: dict[str, Value] = {}
    values = Values(found)
    for name, setting in settings.items():
        default = mustache.render(setting.default, values.for_tags(setting.default, settings))
        if len(default) > LONGEST_DEFAULT:
            raise mustache.TemplateError(
                f"the default of {name} has more than {LONGEST_DEFAULT} characters"
            )
        default = setting.filled_in(default or ("false" if setting.type is Type.BOOLEAN else ""))
        given = setting.is_set_by(environment.get(name, ""))
        found[name] = Value(
            setting.filled_in(environment[name]) if given else default, default, given
        )
    return values


def check_values(
    declared: Declared, values: Values, environment: Mapping[str, str], report: Report
) -> None:
    """Report each wrong or missing value. One that has no effect is only a warning."""
    used = set(used_settings(declared, values)) if declared.settings else set()
    for name, setting in declared.settings.items():
        value, place = values.of[name], (declared.lines[name], f"{KEY}.{name}")
        if setting.required and not value.given:
            report.error(*place, f"is required; set it with -o {name}=VALUE, or as a variable")
        elif why := value.text and setting.why_not(
            environment[name] if value.given else value.text
        ):
            why = why if value.given else f"its default is wrong with these settings: {why}"
            if name in used:
                report.error(*place, why)
            else:
                report.remark(*place, f"has no effect with these settings, but is wrong: {why}")


def used_settings(declared: Declared, values: Values) -> Iterator[str]:
    """Yield the settings that defaults name, and the file outside the sections that it omits."""
    for setting in declared.settings.values():
        yield from map(variable_of, mustache.names(setting.default))
    known = values.for_tags(declared.template, declared.settings)
    counts = [True]
    omitted = set()
    for tag in mustache.tags(declared.template):
        if tag.kind == "/":
            counts.pop()
        elif counts[-1]:
            yield variable_of(tag.name)
        else:
            omitted.add(variable_of(tag.name))
        if tag.kind in ("#", "^"):
            is_omitted = tag.name in known and bool(known[tag.name]) == (tag.kind == "^")
            counts.append(counts[-1] and not is_omitted)
    yield from declared.settings.keys() - omitted  # such as TASKCFG_..., which needs no tag
