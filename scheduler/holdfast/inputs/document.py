"""Parses YAML into a tree that keeps the line of every key and value.

Scalars keep their text: `on`, `0755` and `1.10` stay as written, and the reader of each key
converts them, as the parser of dcos-commons (Jackson) does. Null is an empty plain scalar, `~` or
`null`.
"""

import re
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass
from typing import Any, NamedTuple

import yaml

from holdfast.inputs.characters import pasted_in
from holdfast.inputs.limits import LONGEST_KEY, Limit
from holdfast.inputs.problems import Report, Stopped
from holdfast.inputs.yaml_errors import Fault, explain


@dataclass(frozen=True, slots=True)
class Null:
    """A key without a value."""

    line: int


@dataclass(frozen=True, slots=True)
class Scalar:
    """A text, number or boolean."""

    line: int
    text: str


@dataclass(frozen=True, slots=True)
class ListNode:
    """A sequence."""

    line: int
    items: Sequence[Node]


@dataclass(frozen=True, slots=True)
class MapNode:
    """A mapping in the order of the file; `lines` has the line of each key."""

    line: int
    entries: Mapping[str, Node]
    lines: Mapping[str, int]


Node = Null | Scalar | ListNode | MapNode

_NULLS = ("", "~", "null", "Null", "NULL")
_MERGE = "<<"
_SECRET_FOLLOWS = re.compile(r"(pass|pw|secret|token|key)\w* ?[=:]|://(?=[^/ ]*:)", re.IGNORECASE)
_SHOWN = 60
_NUL = "this text has the control character U+0000, at which programs cut it off; remove it"
_HALF = "has an escape from \\uD800 to \\uDFFF that is half a character; write the character itself"


def parse(text: str, lines: Sequence[int], report: Report, limit: Limit) -> Node | None:
    """Return the document in `text`; None if it is not YAML, with the error in `report`.

    `lines[i]` is the line in the operator's file that line i (from 0) of `text` came from. Raises
    Stopped if the document is too large.

    PyYAML has two parsers. That in Python decides, because stored definitions must keep their
    meaning. libyaml finds an exceeded limit ten times sooner, and accepts tabs between words.
    """
    fast = _Reader(text, lines, report, limit, getattr(yaml, "CSafeLoader", yaml.SafeLoader))
    best = fast.read()
    if not fast.stopped:
        best = max(_Reader(text, lines, report, limit, yaml.SafeLoader).read(), fast, key=_reach)
    for problem in best.report.warnings:
        report.remark(problem.line, problem.path, problem.message)
    for problem in best.report.errors:
        report.error(problem.line, problem.path, problem.message)
    if best.stopped:
        raise Stopped
    if fault := best.fault:
        line, message = best.source_line(fault.line), f"invalid YAML: {fault.message}"
        if fault.opened not in (None, fault.line):
            message += f" (the bracket opens in line {best.source_line(fault.opened or 0)})"
        report.error(line, "", message)
    elif not text.isascii():
        for number, doubt in enumerate(map(pasted_in, text.split("\n"))):
            if doubt:
                report.remark(best.source_line(number), "", doubt)
    # Programs would use another text than was checked. YAML has this character only as an escape.
    for line, found in texts_in(best.root) if best.root and "\\" in text else ():
        if "\0" in found:
            report.error_if_new(line, "", _NUL)
    return best.root


def _reach(reader: _Reader) -> tuple[int, ...]:
    """Return how far a parser came."""
    return (0, reader.fault.line, reader.fault.column) if reader.fault else (1,)


class _Reader:
    """Builds the tree from the events of the YAML parser, and stops if it becomes too large.

    An alias counts as much as the value it repeats, because every reader of the tree visits it.
    """

    def __init__(
        self, text: str, lines: Sequence[int], report: Report, limit: Limit, parser: Any
    ) -> None:
        self._text = text
        self._events: Iterator[yaml.Event] = yaml.parse(text, Loader=parser)
        self._lines = lines
        self._limit = limit
        self._anchors: dict[str, _Anchor | None] = {}
        self._size = _Size()
        self.report = Report(report.source)
        self.root: Node | None = None
        self.fault: Fault | None = None
        self.stopped = False

    def read(self) -> _Reader:
        """Set `root`, or else `fault` or `stopped`."""
        try:
            self.root = self._document()
        except Stopped:
            self.stopped = True
        except (yaml.YAMLError, ValueError, OverflowError) as error:  # the others for \UFFFFFFFF
            self.fault = explain(error, self._text)
        return self

    def source_line(self, line: int) -> int:
        """Return the line in the operator's file."""
        return self._lines[min(line, len(self._lines) - 1)] if self._lines else 0

    def _line_of(self, event: Any) -> int:
        return self.source_line(event.start_mark.line)

    def _document(self) -> Node:
        """Return the only document that is not empty."""
        root: Node = Null(1)
        next(self._events)  # start of the stream
        while not isinstance(start := next(self._events), yaml.StreamEndEvent):
            node = self._node(next(self._events), "", 0)
            next(self._events)  # end of the document
            if isinstance(root, Null):
                root = node
            elif not isinstance(node, Null):
                raise _fault("expected a single document, but found another document", start)
        return root

    def _node(self, event: yaml.Event, path: str, level: int) -> Node:
        line = self._line_of(event)
        if isinstance(event, yaml.AliasEvent):
            return self._alias(event, line, path)
        before = self._size
        name: str | None = getattr(event, "anchor", None)
        if name is not None:
            self._anchors[name] = None
        if level > self._limit.levels:
            most = f"a {self._limit.name} has at most {self._limit.levels} levels"
            self.report.stop(line, path, f"is nested too deeply; {most}")
        if (getattr(event, "tag", None) or "").startswith("!"):
            self.report.remark(
                line,
                path,
                "YAML takes the first word, which begins with !, for a tag. It is left out, and"
                " nothing is included or decrypted. If it is part of the value, use quotes",
            )
        self._grow(_Size(1), line, path)
        node: Node
        if isinstance(event, yaml.MappingStartEvent):
            node = self._mapping(line, path, level)
        elif isinstance(event, yaml.SequenceStartEvent):
            items: list[Node] = []
            while not isinstance(event := next(self._events), yaml.SequenceEndEvent):
                items.append(self._node(event, f"{path}[{len(items)}]", level + 1))
            node = ListNode(line, items)
        else:
            assert isinstance(event, yaml.ScalarEvent)
            node = self._scalar(event, line, path)
        if name is not None:
            self._anchors[name] = _Anchor(node, self._size.minus(before))
        return node

    def _alias(self, event: yaml.AliasEvent, line: int, path: str) -> Node:
        if event.anchor not in self._anchors:
            raise _fault("found undefined alias", event)
        anchor = self._anchors[event.anchor]
        if anchor is None:
            self.report.error(line, path, "this alias contains itself; write the value instead")
            return Null(line)
        self._grow(anchor.size, line, path)
        return anchor.node

    def _scalar(self, event: yaml.ScalarEvent, line: int, path: str) -> Node:
        self._grow(_Size(0, len(event.value)), line, path)
        if not event.style and event.value in _NULLS:
            return Null(line)
        text = _whole(event.value)
        if text is None:
            self.report.error(line, path, _HALF)
            return Null(line)
        return Scalar(line, text)

    def _mapping(self, line: int, path: str, level: int) -> Node:
        entries: dict[str, Node] = {}
        key_lines: dict[str, int] = {}
        merged: list[Node] = []
        while not isinstance(event := next(self._events), yaml.MappingEndEvent):
            key_line = self._line_of(event)
            key = self._key(event, key_line, path, level)
            inner = path if key is None else f"{path}.{key}" if path else key
            node = self._node(next(self._events), inner, level + 1)
            if key is None:
                continue
            if key == _MERGE and not getattr(event, "style", None):
                merged[:0] = node.items if isinstance(node, ListNode) else [node]
                continue
            if key in entries:
                self.report.error(
                    key_line,
                    inner,
                    f"is set twice, first in line {key_lines[key]}; remove one",
                )
                continue
            entries[key] = node
            key_lines[key] = key_line
        for other in merged:  # own keys win, then those of the first mapping in a list
            if not isinstance(other, MapNode):
                self.report.error(other.line, path, "`<<` needs a mapping, as in `<<: *name`")
                continue
            for name, node in other.entries.items():
                entries.setdefault(name, node)
                key_lines.setdefault(name, other.lines[name])
        return MapNode(line, entries, key_lines)

    def _key(self, event: yaml.Event, line: int, path: str, level: int) -> str | None:
        """Return the key of an entry; None if it is invalid, which is reported."""
        if not isinstance(event, yaml.ScalarEvent):
            if not isinstance(node := self._node(event, path, level + 1), Scalar):
                why = "a key must be a text; put a value that begins with { in quotes"
                self.report.error(line, path, why)
                return None
            key: str | None = node.text
        else:
            key = _whole(event.value)
            if key is not None and event.anchor is not None:
                self._anchors[event.anchor] = _Anchor(Scalar(line, key), _Size(1, len(key)))
        if key is None:
            self.report.error(line, path, f"a key {_HALF}")
        elif len(key) > LONGEST_KEY:
            self.report.error(
                line, path, f"this key is too long: at most {LONGEST_KEY} characters are allowed"
            )
        else:
            return key
        return None

    def _grow(self, by: _Size, line: int, path: str) -> None:
        self._size = self._size.plus(by)
        limit = self._limit
        if self._size.values > limit.values or self._size.characters > limit.characters:
            self.report.stop(
                line,
                path,
                f"the {limit.name} is too large: at most {limit.values} values and "
                f"{limit.characters} characters are allowed, and an alias (*) counts like the "
                "value it repeats",
            )


def _fault(problem: str, event: Any) -> yaml.YAMLError:
    return yaml.MarkedYAMLError(problem=problem, problem_mark=event.start_mark)


class _Size(NamedTuple):
    """The size of a part of the document, with aliases expanded."""

    values: int = 0
    characters: int = 0

    def plus(self, other: _Size) -> _Size:
        return _Size(self.values + other.values, self.characters + other.characters)

    def minus(self, other: _Size) -> _Size:
        return _Size(self.values - other.values, self.characters - other.characters)


class _Anchor(NamedTuple):
    """The value that an alias repeats."""

    node: Node
    size: _Size


def _whole(text: str) -> str | None:
    """Return the text with each surrogate pair replaced by its character.

    JSON escapes characters beyond U+FFFF as pairs, and the YAML parser reads two characters. Return
    None if one half is missing: the text is invalid.
    """
    try:
        text.encode()
    except UnicodeEncodeError:
        try:
            return text.encode("utf-16", "surrogatepass").decode("utf-16")
        except UnicodeDecodeError:
            return None
    return text


def texts_in(node: Node) -> Iterator[tuple[int, str]]:
    """Yield all keys and scalars, each with its first line."""
    match node:
        case Scalar(text=text):
            yield node.line, text
        case ListNode(items=items):
            for item in items:
                yield from texts_in(item)
        case MapNode(entries=entries):
            for key, item in entries.items():
                yield node.lines[key], key
                yield from texts_in(item)


def until_secret(text: str) -> str:
    """Return the text, cut off where a password or a key may follow."""
    named = _SECRET_FOLLOWS.search(text)
    return f"{text[: named.end()]}..." if named else text


def describe(node: Node, secret: bool = False) -> str:
    """Describe a value for a message, without its text if that may be `secret`."""
    match node:
        case Scalar() if secret:
            return "a text"
        case Null():
            return "nothing"
        case Scalar(text=text):
            text = until_secret(text[: _SHOWN + 1])
            shown = text if len(text) <= _SHOWN else text[: _SHOWN - 3] + "..."
            return repr(shown)
        case ListNode():
            return "a list"
        case MapNode():
            return "a mapping"
