"""Settings that stay: an existing service keeps their values when a newer file has other defaults.

The value is read from the service's definition, so nothing more is stored.
"""

from collections.abc import Iterator, Mapping
from typing import Any

from holdfast.inputs.problems import Problem
from holdfast.service.admission.rules import value_at
from holdfast.service.encode import with_all_keys
from holdfast.service.model import ServiceSpec
from holdfast.service.settings.section import KEY, Declared, declared_in
from holdfast.service.settings.values import is_equal, used_settings, values_of
from holdfast_executor.contract.mustache import TemplateError

Document = Mapping[str, Any]
"""A definition as `with_all_keys` returns it."""


def has_staying(text: str) -> bool:
    """Return whether the text of a svc.yml has a setting that stays."""
    try:
        return bool(declared_in(text).stays)
    except TemplateError:
        return False  # reading the definition tells why


def with_staying(text: str, environment: Mapping[str, str], running: Document) -> dict[str, str]:
    """Return the variables for an update of the `running` definition to that svc.yml.

    A setting that stays and is not given is added, unless its default is that value anyway.
    """
    variables = dict(environment)
    try:
        declared = declared_in(text)
        for name, stay in declared.stays.items():
            value = values_of(declared.settings, variables).of[name]
            kept = _value(running, stay.path) or stay.former
            if kept and not value.given and not is_equal(declared.settings[name], value.text, kept):
                variables[name] = kept
    except TemplateError:
        return dict(environment)  # reading the definition tells why
    return variables


def undecided(text: str, environment: Mapping[str, str]) -> list[str]:
    """Return the settings of a valid svc.yml that an existing service may have with another value
    than their default, and that are not given. Without its definition, nobody knows."""
    former = with_staying(text, environment, {})
    return [name for name, value in former.items() if environment.get(name) != value]


def why_undecided(names: list[str]) -> str:
    """Return what to do about the result of `undecided`."""
    return (
        f"the default of {', '.join(names)} has changed between releases or depends on runtimes,"
        " and without the records it is not known which value the service has. Set the variable to"
        " the value that the service runs with; the README of a ready-made service has"
        " both defaults"
    )


def would_not_stay(
    text: str, environment: Mapping[str, str], spec: ServiceSpec
) -> Iterator[Problem]:
    """Yield an error for each setting whose value the next update would not find in `spec`."""
    declared = declared_in(text)
    if not declared.stays:
        return
    values, document = values_of(declared.settings, environment), with_all_keys(spec)
    used = set(used_settings(declared, values))
    for name, stay in declared.stays.items():
        value, found = values.of[name].text, _value(document, stay.path)
        if not value or not (found or name in used):
            continue
        if not is_equal(declared.settings[name], value, found or stay.former):
            yield _not_there(declared, name, bool(found))


def _not_there(declared: Declared, name: str, is_other: bool) -> Problem:
    there = f"{declared.stays[name].path} has {'another' if is_other else 'no'} value"
    why = (
        f"{there}, so the next update would change the setting. Name a key that has just its value"
    )
    return Problem(declared.lines[name], f"{KEY}.{name}.stays", why)


def _value(document: Document, path: str) -> str:
    found = value_at(document, path)
    return found if isinstance(found, str) else ""
