"""Turns the options of a package into the variables of its svc.yml, and finds what is left.

A scheduler of dcos-commons gets its options as the environment of its Marathon app. So that app is
filled in as on DC/OS, and its variables are taken.
"""

import re
from collections.abc import Collection, Iterator, Mapping, Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from holdfast.daemon.settings import IGNORED
from holdfast.inputs.limits import PACKAGE
from holdfast.inputs.problems import Kind, Problem
from holdfast.inputs.text import read_bytes
from holdfast.service.load import CONFIG_TEMPLATE_PATH
from holdfast.service.sandbox_files import BOOTSTRAP_URI
from holdfast_cli.start.dcos_package import (
    APP,
    CONFIG,
    RESOURCE,
    Package,
    PackageError,
    default_options,
    fill_in,
    merged,
    nearest,
    read_document,
    read_options,
    wrong_options,
)
from holdfast_cli.start.definition import OF_THE_SCHEDULER
from holdfast_executor.contract import mustache

OF_DCOS = (
    *("DCOS_SERVICE_ACCOUNT_CREDENTIAL", "MESOS_MODULES", "MESOS_AUTHENTICATEE"),
    "MESOS_HTTP_AUTHENTICATEE",
)
"""Variables by which a scheduler of dcos-commons uses its service account."""

GONE = re.compile(r"https?://downloads\.mesosphere\.(com|io)/")
"""The server with the files of all packages, which was turned off in 2023."""

OptionPath = tuple[str, ...]

_VARIABLE = re.compile(r'\s*"(\w+)"\s*:')
_FILE = re.compile(r"\{\{\{?resource\.assets\.uris\.([^}\s]+)")
_SET_WHEN_BUILT = re.compile(r"\{\{.+?\}\}")
_CODE = re.compile(
    r"\.(set(?:AllPodsEnv|PodEnv|CustomConfigValidators|CustomResources|EndpointProducer"
    r"|PlanCustomizer|RecoveryManagerFactory))\("
)
"""Calls by which the code of a scheduler adds to its svc.yml."""


@dataclass(frozen=True, slots=True)
class Taken:
    """The variables for svc.yml, and a warning about each thing that an operator must look at."""

    settings: Mapping[str, str]
    left: Sequence[Problem]


def take(package: Package, options_file: Path | None, svc_yml: str) -> Taken:
    """Return what the package, with the options in the file, has for the definition `svc_yml`.

    Raises PackageError and InputError.
    """
    given = read_options(options_file)
    options, lines = given.value, given.lines
    _check(package, options, options_file, lines)
    variables = _variables(package, options)
    settings: dict[str, str] = {}
    left = [
        _warning(options_file, lines[path], ".".join(path), text)
        for path, text in _without_effect(package, options, variables)
    ]
    places = _places(package)
    files = read_document(package.folder / RESOURCE, "a JSON object").lines if package.files else {}
    used = mustache.names(svc_yml)
    for name, value in variables.items():
        line, file = places.get(name, (0, None))
        if _is_needless(name, value, used):
            continue
        if fault := _fault(name, value):
            left.append(_warning(package.folder / APP, line, name, fault))
            continue
        settings[name] = value
        if file:
            settings[name], advice = _address(value)
            if name in used:
                line = files.get(("assets", "uris", file), 0)
                left.append(_warning(package.folder / RESOURCE, line, name, advice))
    if CONFIG_TEMPLATE_PATH in settings:
        settings[CONFIG_TEMPLATE_PATH] = "."  # the templates are next to svc.yml
    return Taken(settings, [*left, *_code(package.source)])


def _check(
    package: Package,
    options: Mapping[str, Any],
    file: Path | None,
    lines: Mapping[OptionPath, int],
) -> None:
    """Raise PackageError with all options that config.json does not allow."""
    faults = sorted(
        Problem(
            lines.get(path, 0),
            ".".join(path) or "the options",
            fault,
            str(file if path in lines else package.folder / CONFIG),
        )
        for path, fault in wrong_options(package.config, _all_options(package, options))
    )
    if faults:
        advice = "" if file else "\nWrite these options to a JSON file, and give it with --options"
        raise PackageError("\n".join(map(str, faults)) + advice)


def _all_options(package: Package, options: Mapping[str, Any]) -> dict[str, Any]:
    return merged(default_options(package.config), options)


def _variables(package: Package, options: Mapping[str, Any]) -> Mapping[str, Any]:
    """Return the environment of the scheduler's app."""
    values = {**_all_options(package, options), "resource": package.resource}
    found: Mapping[str, Any] = fill_in(package.template, values)[0].get("env", {})
    return found


def _places(package: Package) -> Mapping[str, tuple[int, str | None]]:
    """Return the line of each variable in the app, and the file of the package that it names."""
    places: dict[str, tuple[int, str | None]] = {}
    for number, line in enumerate(package.template.split("\n"), 1):
        if variable := _VARIABLE.match(line):
            file = _FILE.search(line)
            places.setdefault(variable[1], (number, file[1] if file else None))
    return places


def _without_effect(
    package: Package, options: Mapping[str, Any], variables: Mapping[str, Any]
) -> Iterator[tuple[OptionPath, str]]:
    """Yield the options that change no variable, and why."""
    for path in _leaves(options):
        others = _without(options, path)
        if _all_options(package, others) == _all_options(package, options):
            continue  # it has its default value
        try:
            matters = _variables(package, others) != variables
        except PackageError:
            matters = True  # there is no app without it
        if not matters:
            yield (
                path,
                _unknown(package.config, path)
                or (
                    "has no effect: it was for the app of the former scheduler, or another option"
                    " disables it"
                ),
            )


def _leaves(options: Mapping[str, Any], above: OptionPath = ()) -> Iterator[OptionPath]:
    for name, value in options.items():
        if isinstance(value, Mapping):
            yield from _leaves(value, (*above, name))
        else:
            yield (*above, name)


def _without(options: Mapping[str, Any], path: OptionPath) -> dict[str, Any]:
    name, *rest = path
    inner = {name: _without(options[name], tuple(rest))} if rest else {}
    return {**{key: value for key, value in options.items() if key != name}, **inner}


def _unknown(schema: Mapping[str, Any], path: OptionPath) -> str | None:
    """Return a text if config.json does not describe the option."""
    for name in path:
        known = schema.get("properties", {})
        if known and name not in known:
            return f"has no effect: {CONFIG} has no option {name!r}; {nearest(name, known)}"
        schema = known.get(name, {})
    return None


def _is_needless(name: str, value: object, used: Collection[str]) -> bool:
    """Return True if the scheduler does without this variable, or has a better value."""
    if name.startswith(OF_THE_SCHEDULER):
        return value == ""  # it would hide the value in the scheduler's environment
    return name == BOOTSTRAP_URI or (name in IGNORED and name not in used)


def _fault(name: str, value: object) -> str | None:
    """Return why the variable cannot be a setting."""
    if name in OF_DCOS:
        return "is not set: only DC/OS has service accounts; see docs/secure/security.md"
    if not isinstance(value, str):
        return f"is not set: its value comes from DC/OS: {value}"
    if "\n" in value or "\r" in value:
        return "is not set, because it has several lines: set it in the scheduler's environment"
    return None


def _address(found: str) -> tuple[str, str]:
    """Return the setting for the address of a file, and what to do about it."""
    if unknown := _SET_WHEN_BUILT.search(found):
        return "", (
            f"is empty, because only a built package has the value of {unknown[0]}: set it to the"
            " address of this file"
        )
    if GONE.match(found):
        return found, (
            f"{found} is gone with its server: take the file from the sandbox of a running"
            " instance, and set this to the address of your copy"
        )
    return found, (
        f"instances fetch {found} at each start: set it to the address of a copy on your own server"
    )


def _code(source: Path) -> Iterator[Problem]:
    """Yield the places where the code of the former scheduler adds to svc.yml."""
    for file in sorted(source.glob("src/main/java/**/*.java")):
        code = read_bytes(file, PACKAGE).decode(errors="replace")  # of any encoding
        for number, line in enumerate(code.split("\n"), 1):
            if found := _CODE.search(line):
                text = "is code of the former scheduler; see docs/install/migrating.md"
                yield _warning(file, number, found[1], text)


def _warning(file: Path | None, line: int, path: str, text: str) -> Problem:
    return Problem(line, path, text, str(file), Kind.WARNING)
