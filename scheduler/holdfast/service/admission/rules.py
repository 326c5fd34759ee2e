"""Applies the rules of a definition (`validation` in svc.yml).

Rules are declarative, not commands, so `holdfast validate`, `holdfast plan preview` and the
scheduler come to the same result, and each error has its path and line.
"""

import re
import shlex
from collections.abc import Collection, Iterator, Mapping
from functools import lru_cache
from itertools import chain
from typing import Any, Final

from holdfast.inputs.document import until_secret
from holdfast.inputs.problems import Problem
from holdfast.service.encode import with_all_keys
from holdfast.service.extra_model import PICK, RuleSpec
from holdfast.service.model import ServiceSpec
from holdfast.service.patterns import PatternError, matches
from holdfast.service.places import Locate, Path, nowhere

_ALIASES = {
    "memory": ("memory_mb",),
    "size": ("size_mb",),
    "shm_size": ("shm_size_mb",),
    "hostname": ("hostnames",),
    "volumes": ("volumes", "shared_volumes"),
    "volume": ("volumes", "shared_volumes"),
    "resource_limits": ("limits",),
    "after_secs": ("after",),
}
_NAMES = ("name", "type", "id", "path")
"""Keys that identify the members of a list in svc.yml; volumes have a path."""


class _Nowhere:
    """The path does not exist."""


NOWHERE: Final = _Nowhere()

Value = str | None | _Nowhere


def value_at(document: Mapping[str, Any], path: str) -> Value:
    """Return the value at a path such as `pods.node.tasks.server.env.NAME`, as text.

    `document` is the service from `with_all_keys`. Return None if the value is optional and not
    set, NOWHERE if the path does not exist. `PATH~PATTERN` gives only the entries with such names.
    """
    path, picks, pattern = path.partition(PICK)
    node: Any = document
    replicated: list[Any] = []  # of the pod, wherever they stand in svc.yml
    sources: dict[str, str] = {}  # a volume can be named by its mount
    for key in path.removeprefix("scheduler.").split("."):
        if isinstance(node, dict) and "tasks" in node and "count" in node:
            replicated = node.get("replicated_volumes", [])
            sources = {each["target"]: each["source"] for each in node.get("mounts", ())}
            if key == "runtimes":  # the version of the first one with each name
                node = dict(each.split("-", 1) for each in reversed(node.get(key, ())))
                continue
        node = _child(node, sources.get(key, key))
        if key in ("volume", "volumes") and isinstance(node, list):
            node = [*node, *replicated]
        if isinstance(node, _Nowhere):
            return NOWHERE
    return _picked(node, pattern) if picks else _text(node)


def _picked(node: Any, pattern: str) -> Value:
    """Return the variables of a mapping, or the words NAME=VALUE of a text, whose names match."""
    if isinstance(node, dict):
        entries = [f"{name}={_text(value)}" for name, value in node.items()]
    else:
        entries = _words(_text(node) or "")
    try:
        found = [entry for entry in entries if matches(pattern, _name(entry))]
    except PatternError:
        return NOWHERE
    # Entries of one name keep their order, because the last one counts.
    return " ".join(sorted(found, key=_first_word)) or None


@lru_cache(maxsize=8)
def _words(text: str) -> list[str]:
    try:
        return shlex.split(text.replace("\r", " ").replace("\n", " "))
    except ValueError:
        return text.split()


def _name(entry: str) -> str:
    return entry.partition("=")[0].strip()


def _first_word(entry: str) -> str:
    return re.split(r"[=\s]", entry.strip())[0].lower()


def fixed_entries(spec: ServiceSpec) -> Iterator[tuple[Path, str]]:
    """Yield a warning for the entries that are set although a rule forbids changing them."""
    rules = [rule for rule in spec.validation if rule.unchanged and PICK in rule.path]
    document = with_all_keys(spec) if rules else {}
    for rule in rules:
        if isinstance(value := value_at(document, rule.path), str):
            text = f"has {_shown(value, picked=True)}, which updates cannot change"
            yield _parts(rule.path), _said(text, rule)


def _child(node: Any, key: str) -> Any:
    if isinstance(node, list):
        named = (each for each in node if isinstance(each, dict) and _known_as(each, key))
        numbered = (each for number, each in enumerate(node) if str(number) == key)
        return next(chain(named, numbered), NOWHERE)
    if not isinstance(node, dict):
        return NOWHERE
    if key in node:
        return node[key]
    plain = key.replace("-", "_")
    found = [node[each] for each in _ALIASES.get(plain, (plain,)) if each in node]
    if found:
        return [item for part in found for item in part] if len(found) > 1 else found[0]
    # Variables and labels have any name, and are optional.
    free = "goal" not in node and "count" not in node and all(_is_text(v) for v in node.values())
    return None if free else NOWHERE


def _known_as(item: dict[str, Any], name: str) -> bool:
    return any(item.get(key) == name for key in _NAMES)


def _is_text(value: object) -> bool:
    return isinstance(value, str)


def _text(value: Any) -> str | None:
    match value:
        case None:
            return None
        case bool():
            return str(value).lower()
        case float() if value.is_integer():
            return str(int(value))
        case list():
            return ",".join(_text(item) or "" for item in value)
        case dict():
            return ":".join(text for item in value.values() if (text := _text(item)))
    return str(value)


def broken_rules(spec: ServiceSpec, locate: Locate = nowhere) -> tuple[Problem, ...]:
    """Return the broken rules, each with the line of the value."""
    problems = []
    document = with_all_keys(spec) if spec.validation else {}
    pods = {pod["type"]: {"pods": [pod]} for pod in document.get("pods", ())}
    for number, rule in enumerate(spec.validation):
        top, _, rest = rule.path.partition(".")
        only_its_pod = pods.get(rest.partition(".")[0]) if top == "pods" else None
        value = value_at(only_its_pod or document, rule.path)
        if isinstance(value, _Nowhere):
            line, shown = locate(("validation", number, "path"))
            problems.append(Problem(line, shown, f"{rule.path!r} does not exist in this file"))
            continue
        line, shown = locate(_parts(rule.path))
        for fault in _faults(rule, value):
            problems.append(Problem(line, shown, _said(f"{fault} (validation[{number}])", rule)))
    return tuple(problems)


def _parts(path: str) -> Path:
    return tuple(path.partition(PICK)[0].split("."))


def _faults(rule: RuleSpec, value: str | None) -> Iterator[str]:
    """Yield how the value breaks the rule; a value that is not set breaks none."""
    if value is None:
        return
    if rule.matches is not None and not matches(rule.matches, value):
        yield f"must match {rule.matches!r}, found {until_secret(value)!r}"
    if rule.one_of and value not in rule.one_of:
        yield f"must be one of {', '.join(rule.one_of)}, found {value!r}"
    number = _number(value)
    if rule.at_least is not None and (number is None or number < rule.at_least):
        yield f"must be at least {rule.at_least:g}, found {value!r}"
    if rule.at_most is not None and (number is None or number > rule.at_most):
        yield f"must be at most {rule.at_most:g}, found {value!r}"


def forbidden_changes(
    old: ServiceSpec, new: ServiceSpec, formers: Collection[ServiceSpec] = ()
) -> Iterator[tuple[str, str]]:
    """Yield the path and reason of each change that a rule of either definition forbids.

    A change cannot remove the rule that forbids it: remove the rule first. Values of the `formers`
    are always allowed.
    """
    rules = dict.fromkeys((*old.validation, *new.validation))
    before, after = (with_all_keys(old), with_all_keys(new)) if rules else ({}, {})
    known = [with_all_keys(former) for former in formers] if rules else []
    for rule in rules:
        was, now = value_at(before, rule.path), value_at(after, rule.path)
        if isinstance(was, _Nowhere) or isinstance(now, _Nowhere) or was == now:
            continue
        if any(value_at(former, rule.path) == now for former in known):
            continue
        path, picks, _ = rule.path.partition(PICK)
        found = f"found a change from {_shown(was, bool(picks))} to {_shown(now, bool(picks))}"
        if rule.unchanged:
            fault = "some of its entries must not change" if picks else "must not change"
            yield path, _said(f"{fault}; {found}", rule)
        elif rule.only_grows and not _grows(was, now):
            yield path, _said(f"can only grow; {found}", rule)


def _grows(was: str | None, now: str | None) -> bool:
    before, after = _number(was), _number(now)
    return before is None or (after is not None and after >= before)


def _number(value: str | None) -> float | None:
    try:
        return float(value) if value is not None else None
    except ValueError:
        return None


def _shown(value: str | None, picked: bool) -> str:
    """A `picked` entry is of a server's own configuration, which may contain a key."""
    return "nothing" if value is None else repr(until_secret(value) if picked else value)


def _said(fault: str, rule: RuleSpec) -> str:
    return f"{fault}: {rule.message}" if rule.message else fault
