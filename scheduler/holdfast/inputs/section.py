"""Reads the keys of one YAML mapping, with the conversions of the dcos-commons parser.

Every method returns a value even after an error, so that reading continues and the operator sees
all errors at once. The caller discards the result if there were errors.
"""

import math
import re
from collections.abc import Collection, Iterator
from dataclasses import dataclass
from enum import StrEnum
from pathlib import Path
from typing import TypeVar

from holdfast.inputs.characters import invisible_in
from holdfast.inputs.document import ListNode, MapNode, Node, Null, Scalar, describe, parse
from holdfast.inputs.keys import Keys
from holdfast.inputs.limits import SETTINGS
from holdfast.inputs.problems import InputError, Report, Stopped
from holdfast.inputs.spelling import closest
from holdfast.inputs.text import read_text
from holdfast.inputs.units import CPUS, SECONDS, Unit, hint

_WHOLE = re.compile(r"[+-]?(?=[0-9_]{1,30}\Z)[0-9]+(_[0-9]+)*\Z")
_VARIABLE = re.compile(r"\$\{\w|\{\{ ?[\w.]|(\A|/)\$[A-Z_]{3}")
_FOR_ANCHORS = "x-"
_PLAIN_KEY = re.compile(r"[A-Za-z_-]{1,20}\Z")
LARGEST = 10**9
"""A petabyte in MB, or 31 years in seconds: dates and sums do not work with more."""
_ONE_TEXT = "write it as one text in quotes"

E = TypeVar("E", bound=StrEnum)


@dataclass(frozen=True, slots=True)
class Entry:
    """A named child of a mapping; `line` is the line of its key."""

    name: str
    node: Node
    line: int
    path: str


@dataclass(frozen=True, slots=True)
class Section:
    """A mapping whose keys were checked."""

    path: str
    line: int
    node: MapNode
    report: Report

    def error(self, key: str, message: str) -> None:
        """Add an error about `key`, or about the whole mapping if `key` is empty."""
        self.report.error(self.node.lines.get(key, self.line), self.at(key), message)

    def error_if_new(self, key: str, message: str) -> None:
        """Like `error`, but see `Report.error_if_new`."""
        self.report.error_if_new(self.node.lines.get(key, self.line), self.at(key), message)

    def warn(self, key: str, message: str) -> None:
        """Add a warning about `key`."""
        self.report.warn(self.node.lines.get(key, self.line), self.at(key), message)

    def remark(self, key: str, message: str) -> None:
        """Like `warn`, but see `Report.remark`."""
        self.report.remark(self.node.lines.get(key, self.line), self.at(key), message)

    def at(self, key: str) -> str:
        """Return the path of `key`."""
        return ".".join(part for part in (self.path, key) if part)

    def has(self, key: str) -> bool:
        """Return True if `key` has a value."""
        return not isinstance(self.node.entries.get(key, Null(0)), Null)

    def text(self, key: str, default: str | None = None) -> str:
        """Return a text, number or boolean as written. Required without `default`."""
        node = self._value(key, required=default is None, expected="a text")
        if node is None:
            return default or ""
        if not isinstance(node, Scalar):
            self.error(key, f"expected a text, found {describe(node)}; {_ONE_TEXT}")
            return default or ""
        if self.report.has_secrets and _VARIABLE.search(node.text):
            self.remark(key, "variables are not expanded in this file; write the value itself")
        return node.text

    def words(self, key: str, default: str | None = None) -> str:
        """Return a text that is not blank."""
        value = self.text(key, default)
        if self.has(key) and isinstance(self.node.entries[key], Scalar) and not value.strip():
            self.error(key, "must not be blank")
        return value

    def whole(
        self,
        key: str,
        default: int | None = None,
        *,
        least: int,
        most: int = LARGEST,
        also: str = "",
        unit: Unit | None = None,
    ) -> int:
        """Return a whole number from `least` to `most`. Required without `default`.

        `also` extends the message with other allowed values. A bare number is in `unit`.
        """
        expected = f"a whole number of at least {least}{also}"
        if most != LARGEST:
            expected = f"a whole number from {least} to {most}{also}"
        fallback = least if default is None else default
        node = self._value(key, required=default is None, expected=expected + hint(unit))
        if node is None:
            return fallback
        # The parser of dcos-commons (Jackson) silently cuts 1.5 to 1; report it instead.
        if not _WHOLE.match(text := self._bare(node, unit)):
            self._expected(key, expected, node, unit)
            return fallback
        value = int(text)
        if value > most == LARGEST:
            self.error(key, _too_much(str(value), unit))
            return fallback
        if not least <= value <= most:
            self._expected(key, expected, node, unit)
            return fallback
        return value

    def number(
        self,
        key: str,
        default: float | None = None,
        *,
        above: float | None = None,
        also: str = "",
        unit: Unit | None = None,
    ) -> float:
        """Return a finite number of at least 0, or above `above`. Required without `default`."""
        expected = "a number of at least 0" if above is None else f"a number above {above:g}"
        expected += also
        node = self._value(key, required=default is None, expected=expected + hint(unit))
        if node is None:
            return default or 0.0
        try:
            value = float(self._bare(node, unit))
        except ValueError:
            value = math.nan
        if LARGEST < value < math.inf:
            self.error(key, _too_much(f"{value:g}", unit))
            return default or 0.0
        if not math.isfinite(value) or value < 0 or (above is not None and value <= above):
            self._expected(key, expected, node, unit)
            return default or 0.0
        return value

    def duration(self, key: str, default: int | None = None) -> int:
        """Return the seconds of a duration such as `26h`. Required without `default`."""
        expected = "a duration such as 90s, 10m, 26h or 7d"
        node = self._value(key, required=default is None, expected=expected)
        if node is None:
            return default or 0
        seconds = SECONDS.convert(node.text) if isinstance(node, Scalar) else None
        if not seconds or seconds % 1 or seconds > LARGEST:
            self._expected(key, expected, node)
            return default or 0
        return int(seconds)

    def cpus(self, key: str, *, also: str = "") -> float:
        """Return a number above 0 with the precision of Mesos; 0 without the key."""
        value = self.number(key, 0.0, above=0.0, also=also, unit=CPUS)
        if value and not round(value, 3):
            self.error(
                key, f"must be at least 0.001, the smallest amount in Mesos; found {value:f}"
            )
        return round(value, 3)

    def boolean(self, key: str, default: bool) -> bool:
        """Return `true` or `false` in any case, quoted or not; never the yes/no/on/off of
        YAML 1.1.
        """
        node = self._value(key, required=False, expected="true or false")
        if node is None:
            return default
        words = {"true": True, "false": False, "1": True, "0": False}
        value = words.get(node.text.strip().lower()) if isinstance(node, Scalar) else None
        if value is None:
            self._expected(key, "true or false", node)
            return default
        return value

    def choice(self, key: str, options: Collection[str], default: str | None = None) -> str:
        """Return one of `options`, exactly as spelled; after an error `default`, or ""
        without one.
        """
        value = self.text(key, default)
        if value in options or not isinstance(self.node.entries.get(key), Scalar):
            return value
        near = f", did you mean {meant!r}?" if (meant := closest(value, options)) else ""
        self.error(key, f"expected {_either(options)}, found {value!r}{near}")
        return default or ""

    def member(self, key: str, kind: type[E], *, required: bool = False) -> E | None:
        """Return a member of `kind`, exactly as spelled; None if missing, empty or invalid."""
        options = [str(member) for member in kind]
        value = self.choice(key, options) if required else self.choice(key, ["", *options], "")
        return kind(value) if value else None

    def named(self, key: str, *, what: str, required: bool = False) -> list[Entry]:
        """Return the children of a mapping of names, such as tasks; `what` names one in
        messages.
        """
        expected = f"a mapping of {what} names"
        node = self._value(key, required=required, expected=expected)
        if node is None:
            return []
        if not isinstance(node, MapNode):
            self.error(key, _not_a_mapping(expected, node, self.report))
            return []
        if required and not node.entries:
            self.error(key, f"expected at least one {what}, found none")
        return [
            Entry(name, child, node.lines[name], f"{self.at(key)}.{name}")
            for name, child in node.entries.items()
        ]

    def items(self, key: str, of: str) -> list[Entry]:
        """Return the items of an optional list; `of` names them in messages."""
        node = self._value(key, required=False, expected=f"a list of {of}")
        if node is None:
            return []
        if not isinstance(node, ListNode):
            found = describe(node, self.report.has_secrets)
            self.error(key, f"expected a list of {of}, found {found}; begin each item with `- `")
            return []
        return [
            Entry(str(number), item, item.line, f"{self.at(key)}[{number}]")
            for number, item in enumerate(node.items)
        ]

    def texts(self, key: str) -> Iterator[tuple[int, str, str]]:
        """Return the line, path and text of each item of an optional list."""
        for entry in self.items(key, "texts"):
            if isinstance(entry.node, Scalar) and entry.node.text.strip():
                yield entry.line, entry.path, entry.node.text
            else:
                self.unexpected(entry, "a text")

    def sections(self, key: str, keys: Keys) -> Iterator[Section]:
        """Return the mappings in an optional list."""
        for entry in self.items(key, "mappings"):
            section = open_section(entry, keys, self.report)
            if section is not None:
                yield section

    def wholes(self, key: str, *, least: int, most: int) -> tuple[int, ...]:
        """Return the whole numbers in an optional list."""
        numbers = []
        for entry in self.items(key, "whole numbers"):
            text = entry.node.text.strip() if isinstance(entry.node, Scalar) else ""
            if _WHOLE.match(text) and least <= int(text) <= most:
                numbers.append(int(text))
            else:
                self.unexpected(entry, f"a whole number from {least} to {most}")
        return tuple(numbers)

    def pairs(self, key: str, separator: str, equals: str, *, strict: bool) -> dict[str, str]:
        """Return the pairs in a text such as `a:1,b:2`.

        Unless `strict`, a value can be empty or contain `equals`.
        """
        pairs: dict[str, str] = {}
        text = self.text(key, "")
        for part in text.rstrip(separator).split(separator) if text else ():
            name, found, value = part.partition(equals)
            broken = strict and (not value or equals in value)
            if not found or not name.strip() or broken:
                shown = f"a{equals}1{separator}b{equals}2"
                self.error(key, f"expected pairs such as {shown}, found {part!r} in {text!r}")
            elif name in pairs:
                self.error(key, f"{name!r} is given twice in {text!r}; remove one")
            pairs[name] = value
        return pairs

    def unexpected(self, entry: Entry, expected: str) -> None:
        """Report that a child has the wrong type."""
        found = describe(entry.node)
        if expected == "a text" and isinstance(entry.node, ListNode | MapNode):
            found += f"; {_ONE_TEXT}"
        self.report.error(entry.line, entry.path, f"expected {expected}, found {found}")

    def child(self, key: str, keys: Keys) -> Section | None:
        """Return the mapping under `key`; None if it is missing or not a mapping."""
        if not self.has(key):
            return None
        entry = Entry(key, self.node.entries[key], self.node.lines[key], self.at(key))
        return open_section(entry, keys, self.report)

    def _value(self, key: str, *, required: bool, expected: str) -> Node | None:
        node = self.node.entries.get(key)
        if node is None or isinstance(node, Null):
            if required:
                missing = "is required" if node is None else "has no value"
                self.error(key, f"{missing}; expected {expected}")
            return None
        return node

    def _bare(self, node: Node, unit: Unit | None) -> str:
        """Return the text of a number, converted to `unit` if it has one of its own."""
        text = node.text.strip() if isinstance(node, Scalar) else ""
        bare = unit.bare(text) if unit else text
        if bare != text:
            self.report.converted[node.line, text] = bare
        return bare

    def _expected(self, key: str, expected: str, node: Node, unit: Unit | None = None) -> None:
        text = node.text if isinstance(node, Scalar) else ""
        self.error(key, f"expected {expected}, found {describe(node)}{hint(unit, text)}")


def open_settings(path: Path, keys: Keys, report: Report, *, regular: bool = False) -> Section:
    """Return the top of a YAML or JSON file. Raises Stopped, with the reason in the report."""
    try:
        text = read_text(path, SETTINGS, regular=regular)
    except InputError as error:
        report.stop(error.problem.line, "", error.problem.message)
    return parse_settings(text, keys, report)


def parse_settings(text: str, keys: Keys, report: Report) -> Section:
    """Return the top of the text of such a file. Raises Stopped, with the reason in the report."""
    root = parse(text, range(1, text.count("\n") + 2), report, SETTINGS)
    if isinstance(root, Null):
        report.stop(root.line, "", f"is empty; expected a mapping with {', '.join(keys.allowed)}")
    top = open_section(Entry("", root, root.line, ""), keys, report) if root else None
    if top is None:
        raise Stopped
    return top


def open_section(entry: Entry, keys: Keys, report: Report) -> Section | None:
    """Return the mapping in `entry` after checking its keys; None if it is not a mapping."""
    node, allowed = entry.node, ", ".join(keys.allowed)
    if not isinstance(node, MapNode):
        message = _not_a_mapping(f"a mapping with {allowed}", node, report)
        if entry.name in keys.allowed and isinstance(node, Scalar):
            message += f"; a name must stand above `{entry.name}`: check its indentation"
        report.error(entry.line, entry.path, message)
        return None
    section = Section(entry.path, entry.line, node, report)
    for key, value in node.entries.items():
        if key in keys.allowed or (key.startswith(_FOR_ANCHORS) and not entry.path):
            continue
        advice = keys.advice(key, report.places)
        if keys.ignores(key) and (meant := closest(key, keys.never_ignored, 0.7)):
            section.error_if_new(key, f"has no effect here; {keys.advice(meant, report.places)}")
        elif keys.ignores(key):
            ignored = "; ".join(filter(None, ("unknown key; it is ignored", advice.rstrip("."))))
            section.warn(key, (keys.ignored or {}).get(key, ignored))
        elif report.has_secrets and isinstance(value, Null) and not _PLAIN_KEY.match(key.strip()):
            why = "write a space after each colon, and put a value with a comma in quotes"
            report.error(node.lines[key], entry.path, f"has a key without a value; {why}")
        elif advice:
            section.error(key, f"unknown key, {advice} Allowed here: {allowed}")
        else:
            section.error(key, f"unknown key; allowed here: {allowed}")
    return section


def _not_a_mapping(expected: str, node: Node, report: Report) -> str:
    remedy = "; write `key: value` without `- `" if isinstance(node, ListNode) else ""
    if isinstance(node, Scalar) and (invisible := invisible_in(node.text)):
        remedy = f"; line {node.line} has {invisible}: type it again"
    elif isinstance(node, Scalar) and re.match(r"[\w-]+(=|:(?!//))", node.text):
        remedy = "; write `key: value`, with a space after the colon"
    return f"expected {expected}, found {describe(node, report.has_secrets)}{remedy}"


def _too_much(found: str, unit: Unit | None) -> str:
    return f"must be at most {LARGEST}{f' {unit.name}' if unit else ''}, found {found}"


def _either(options: Collection[str]) -> str:
    *first, last = filter(None, options)
    return f"{', '.join(first)} or {last}" if first else last
