"""Renders Mustache templates with flat values, for service definitions and their config files.

There are two dialects, because existing templates were written for two renderers: definitions for
mustache.java 0.9 (`DEFINITION`), config files for cbroglie/mustache (`CONFIG`). Values are texts,
numbers or booleans; a section shows its content once. Partials are refused.

Texts can contain tags for other programs, such as `{{ $labels.job }}` for Prometheus. A tag is kept
if its name is not set and does not look like the name of a variable.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from functools import lru_cache
from typing import NamedTuple

MOST_CHARACTERS = 4 * 1024 * 1024
"""Maximum size of a rendered text: a long value can appear a thousand times."""
LONGEST_TEMPLATE = 4 * MOST_CHARACTERS
MOST_LEVELS = 50
MOST_TAGS = 100_000


class TemplateError(ValueError):
    """The template is invalid; the text gives the line."""


USUAL_NAME = re.compile(r"[A-Z_][A-Z0-9_]*\Z")
"""Matches names of variables. Such a tag without a value becomes empty."""


class Dialect(NamedTuple):
    """`escapes` maps characters (code points) to the text that `{{name}}` writes for them."""

    escapes: Mapping[int, str]
    blank_is_false: bool


class Remark(NamedTuple):
    """The outcome of a tag, with its name and the first line that has it: `what` is one of
    these.
    """

    name: str
    line: int
    what: str


EMPTY = "empty"
"""It is not set, so it is empty."""
KEPT = "kept"
"""It is not set, and was kept."""
ESCAPED = "escaped"
"""Characters of its value were escaped as HTML."""
UNSET_SECTION = "section"
"""It is not set, and controls a section."""


class Filled(NamedTuple):
    """A rendered text, with one remark for each tag that needs one, in order."""

    text: str
    remarks: tuple[Remark, ...]

    @property
    def empty(self) -> tuple[str, ...]:
        """Return the names that are not set and became empty."""
        return tuple(remark.name for remark in self.remarks if remark.what == EMPTY)


_HTML = {ord("&"): "&amp;", ord("<"): "&lt;", ord(">"): "&gt;", ord("'"): "&#39;"}

DEFINITION = Dialect(
    escapes={
        **{code: f"&#{code};" for code in range(14)},
        **_HTML,
        ord('"'): "&quot;",
        ord("="): "&#61;",
        ord("`"): "&#96;",
    },
    blank_is_false=False,
)
CONFIG = Dialect(escapes={**_HTML, ord('"'): "&#34;", 0: "\ufffd"}, blank_is_false=True)

BOTH_BOOLEANS = ("true", "false")
ONLY_FALSE = ("false",)


class _Variable(NamedTuple):
    name: str
    raw: bool
    line: int
    source: str


class _Section:
    __slots__ = ("inverted", "line", "name", "nodes")

    def __init__(self, name: str, inverted: bool, line: int) -> None:
        self.name = name
        self.inverted = inverted
        self.line = line
        self.nodes: list[str | _Variable | _Section] = []


def env_values(
    environment: Mapping[str, str], booleans: Sequence[str] = BOTH_BOOLEANS
) -> dict[str, object]:
    """Return environment variables as template values; the words in `booleans`, in any case, become
    booleans.

    Definitions use both words (`BOTH_BOOLEANS`), config templates `ONLY_FALSE`.
    """
    return {
        name: text.lower() == "true" if text.lower() in booleans else text
        for name, text in environment.items()
    }


def render(template: str, values: Mapping[str, object], dialect: Dialect = DEFINITION) -> str:
    """Return the rendered template. Raises TemplateError."""
    return fill(template, values, dialect).text


def fill(template: str, values: Mapping[str, object], dialect: Dialect = DEFINITION) -> Filled:
    """Like `render`, with remarks about tags that are not set or whose values were escaped."""
    remarks: dict[tuple[str, str], Remark] = {}
    parts: list[str] = []
    length = 0
    is_true = lru_cache(None)(lambda name: _is_true(values.get(name), dialect))
    for part in _rendered(_parse(template).nodes, values, is_true, dialect, remarks):
        parts.append(part)
        length += len(part)
        if length > MOST_CHARACTERS:
            raise TemplateError(
                f"with its values it has more than {MOST_CHARACTERS} characters, which is the limit"
            )
    return Filled("".join(parts), tuple(remarks.values()))


def names(template: str) -> frozenset[str]:
    """Return all names in the template. Raises TemplateError."""
    found: set[str] = set()
    left: list[str | _Variable | _Section] = [_parse(template)]
    while left:
        node = left.pop()
        if not isinstance(node, str):
            found.add(node.name)
        if isinstance(node, _Section):
            left += node.nodes
    return frozenset(found - {""})


def _rendered(
    nodes: Iterable[str | _Variable | _Section],
    values: Mapping[str, object],
    is_true: Callable[[str], bool],
    dialect: Dialect,
    remarks: dict[tuple[str, str], Remark],
) -> Iterable[str]:
    def note(node: _Variable | _Section, what: str) -> None:
        remarks.setdefault((node.name, what), Remark(node.name, node.line, what))

    for node in nodes:
        if isinstance(node, str):
            yield node
            continue
        value = values.get(node.name)
        if isinstance(node, _Section):
            if value is None:
                note(node, UNSET_SECTION)
            if is_true(node.name) != node.inverted:
                yield from _rendered(node.nodes, values, is_true, dialect, remarks)
        elif value is None and not USUAL_NAME.match(node.name):
            note(node, KEPT)
            yield node.source
        elif value is None:
            note(node, EMPTY)
        elif node.raw:
            yield _text(value)
        else:
            text = _text(value)
            escaped = text.translate(dialect.escapes)
            if escaped != text:
                note(node, ESCAPED)
            yield escaped


def _text(value: object) -> str:
    if isinstance(value, bool):
        return "true" if value else "false"
    return str(value)


def _is_true(value: object, dialect: Dialect) -> bool:
    if isinstance(value, str) and dialect.blank_is_false:
        return bool(value.strip())
    return value is not None and value is not False and value != ""


class Tag(NamedTuple):
    """A tag, from `start` to `end`; includes its line if the line would be empty without it.

    `kind` is the character for its function: "&" also for `{{{name}}}`, "" for a variable.
    """

    start: int
    end: int
    kind: str
    name: str
    line: int


def tags(template: str) -> Iterator[Tag]:
    """Return all tags of the template in order, with any delimiters. Raises TemplateError."""
    opening, closing = "{{", "}}"
    position, line = 0, 1
    if len(template) > LONGEST_TEMPLATE:
        raise TemplateError(f"it has more than {LONGEST_TEMPLATE} characters, which is the limit")
    for _ in range(MOST_TAGS + 1):
        start = template.find(opening, position)
        if start < 0:
            return
        line += template.count("\n", position, start)
        content = start + len(opening)
        raw = opening == "{{" and template.startswith("{", content)
        ending = "}" + closing if raw else closing
        end = template.find(ending, content)
        if end < 0:
            raise TemplateError(f"line {line}: the tag {opening[:80]} has no end")
        name = template[content + 1 if raw else content : end].strip()
        after = end + len(ending)
        kind, before = "&" if raw else "", start
        if not raw and name[:1] in _KINDS:
            kind = name[0]
            if kind == "=":
                opening, closing = _delimiters(name, line)
            name = name[1:].strip()
            if kind in _WITHOUT_OUTPUT:
                before, after = _whole_line(template, position, start, after)
        yield Tag(before, after, kind, name, line)
        line += template.count("\n", start, after)
        position = after
    raise TemplateError(f"line {line}: it has more than {MOST_TAGS} tags, which is the limit")


_KINDS = ("#", "^", "/", "!", "=", ">", "&")
_WITHOUT_OUTPUT = ("#", "^", "/", "!", "=")


def _parse(template: str) -> _Section:
    """Return the template as a tree."""
    root = _Section("", False, 1)
    stack = [root]
    position = 0
    for start, end, kind, name, line in tags(template):
        stack[-1].nodes.append(template[position:start])
        position = end
        if kind in ("#", "^"):
            _require(name, line)
            section = _Section(name, kind == "^", line)
            stack[-1].nodes.append(section)
            stack.append(section)
            if len(stack) > MOST_LEVELS:
                raise TemplateError(f"line {line}: sections are nested too deeply")
        elif kind == "/":
            section = stack.pop()
            if not stack:
                raise TemplateError(f"line {line}: {{{{/{name[:80]}}}}} has no opening tag")
            if section.name != name:
                raise TemplateError(
                    f"line {line}: {{{{/{name[:80]}}}}} closes {section.name[:80]!r}"
                    f" of line {section.line}"
                )
        elif kind == ">":
            raise TemplateError(f"line {line}: partials ({{{{>{name[:80]}}}}}) are not supported")
        elif kind in ("", "&"):
            source = template[start:end]
            stack[-1].nodes.append(_Variable(name, kind == "&", line, source) if name else source)
    if len(stack) > 1:
        raise TemplateError(
            f"line {stack[-1].line}: section {stack[-1].name[:80]!r} is never closed"
        )
    root.nodes.append(template[position:])
    return root


def _whole_line(template: str, position: int, start: int, after: int) -> tuple[int, int]:
    """Return the ends of the text around a tag; without the whole line if the tag is alone
    on it.
    """
    before = start
    while before > position and template[before - 1] in " \t":
        before -= 1
    if before > 0 and template[before - 1] != "\n":
        return start, after
    rest = after
    while rest < len(template) and template[rest] in " \t":
        rest += 1
    if rest == len(template):
        return before, rest
    for newline in ("\r\n", "\n"):
        if template.startswith(newline, rest):
            return before, rest + len(newline)
    return start, after


def _delimiters(tag: str, line: int) -> tuple[str, str]:
    words = tag[1:-1].split()
    if len(tag) < 2 or not tag.endswith("=") or len(words) != 2:
        raise TemplateError(f"line {line}: expected two delimiters as in {{{{=<% %>=}}}}")
    return words[0], words[1]


def _require(name: str, line: int) -> None:
    if not name:
        raise TemplateError(f"line {line}: this tag has no name")
