"""Fills text settings into svc.yml so that their characters do not become YAML syntax.

The file is first rendered with placeholders. The scanner of YAML then finds the scalar around each
placeholder, and a scalar that its values would break is written again with escapes.
"""

import re
import sys
from collections.abc import Iterator, Mapping
from contextlib import suppress
from dataclasses import replace
from itertools import pairwise
from typing import Any

import yaml

from holdfast.inputs.limits import DEFINITION
from holdfast.service.broken_lines import COMMAND
from holdfast.service.template_lines import Rendered, render
from holdfast_executor.contract import mustache

_LOADER = getattr(yaml, "CSafeLoader", yaml.SafeLoader)
_PLACEHOLDER = re.compile("(?:\ue0f2&|#\ue0f2)(amp;)?(\\w+)\ue0f3")
"""Has the name of a setting. Its `&` becomes `&amp;` in a tag that escapes HTML. The second
form is a comment, which the scanner skips."""
_AT_LINE_START = re.compile("(?m)^( *)\ue0f2&")
_HARMLESS = re.compile(r"[\w/][\w/.=-]*")
_EMPTY_WORD = re.compile(r"""(?<![^\s=])''(?![^\s"]| '')""")
_CLOSED = re.compile(r"""(?s)(?:[^"\\]|\\.|"(?:[^"\\]|\\.)*")*""")
_DROPPED = re.compile(r"\A(&|!(?!!))|\n#")
"""Without quotes, YAML takes these for an anchor, a tag and a comment."""
_STARTS_YAML = tuple("'\"[{|>\n")


def render_with_texts(
    template: str, values: Mapping[str, object], texts: Mapping[str, str]
) -> Rendered:
    """Render the template; `texts` are the values that are texts. Raises TemplateError."""
    rendered = render(template, values)
    held = {name: f"\ue0f2&{name}\ue0f3" for name in texts if not _HARMLESS.fullmatch(texts[name])}
    if not held or "\ue0f2" in template or len(rendered.text) > 2 * DEFINITION.characters:
        return rendered
    frame = render(template.removeprefix("\ufeff"), {**values, **held})
    parts, position = [], 0
    for scalar in _broken_scalars(frame.text, texts):
        start, end = scalar.start_mark.index, scalar.end_mark.index
        value = _filled(scalar.value, texts)
        quoted = yaml.dump(value, default_style='"', width=sys.maxsize).rstrip()
        parts += [frame.text[position:start], quoted, "\n" * frame.text.count("\n", start, end)]
        position = end
    if not parts:
        return rendered
    rows = [_filled(row, texts) for row in "".join([*parts, frame.text[position:]]).split("\n")]
    lines = [line for line, row in zip(frame.lines, rows, strict=True) for _ in row.split("\n")]
    return replace(rendered, text="\n".join(rows), lines=lines, has_escapes=True)


def _filled(text: str, texts: Mapping[str, str]) -> str:
    escapes = mustache.DEFINITION.escapes
    return _PLACEHOLDER.sub(
        lambda it: texts.get(it[2], "").translate(escapes if it[1] else {}), text
    )


def _broken_scalars(frame: str, texts: Mapping[str, str]) -> list[Any]:
    """Tags that stand for whole lines of YAML stop the scanner, so a second try skips them."""
    for text in (frame, _AT_LINE_START.sub("\\1#\ue0f2", frame)):
        with suppress(yaml.YAMLError, ValueError):  # the parser of the result reports the error
            return list(_scan(text, texts))
    return []


def _scan(frame: str, texts: Mapping[str, str]) -> Iterator[Any]:
    """Yield the scalars that need escapes. A tag in place of keys or items is meant as YAML."""
    entry: Any = None  # the token that begins the present key or item
    key, brackets = "", 0
    tokens: Iterator[Any] = yaml.scan(frame, _LOADER)
    for before, token in pairwise(tokens):
        brackets += (token.id in ("[", "{")) - (token.id in ("]", "}"))
        if brackets > DEFINITION.levels:
            return
        if token.id in ("?", "-"):
            entry = token
        elif token.id == "<scalar>" and before.id == "?":
            key = token.value
        elif token.id == "<scalar>" and entry and _PLACEHOLDER.search(token.value):
            is_value = token.style or (
                not brackets and token.start_mark.line == entry.start_mark.line
            )
            source = frame[token.start_mark.index : token.end_mark.index]
            if is_value and (
                _loses_text(token, key, texts) or not _is_one_value(_filled(source, texts), entry)
            ):
                yield token


def _loses_text(scalar: Any, key: str, texts: Mapping[str, str]) -> bool:
    """Return whether YAML would drop characters that are not meant for YAML.

    Doubled quotes, a comment at the end and a command that is wrapped are meant for YAML.
    """
    given = " ".join(_filled(tag[0], texts) for tag in _PLACEHOLDER.finditer(scalar.value))
    if scalar.style == "'" and "'" in given:
        are_empty_words = "'" not in _EMPTY_WORD.sub("", given) and _CLOSED.fullmatch(given)
        return "'" in given.replace("''", "") or bool(are_empty_words)
    if scalar.style == "'":
        return not given.isprintable() and not COMMAND.fullmatch(key)
    whole = _filled(scalar.value, texts)
    if scalar.style or whole.startswith(_STARTS_YAML):
        return False
    if _DROPPED.search(whole):
        return True
    return " #" in " " + (whole.partition(" # ")[0] if scalar.value.endswith("\ue0f3") else whole)


def _is_one_value(source: str, entry: Any) -> bool:
    """Return whether the source is valid YAML after that key or dash, and adds no key beside it."""
    start = " " * entry.start_mark.column + ("- " if entry.id == "-" else "key: ")
    depth = nodes = 0
    try:
        for event in yaml.parse(start + source, _LOADER):
            nodes += depth <= 1 and isinstance(event, yaml.NodeEvent)
            depth += isinstance(event, yaml.CollectionStartEvent)
            depth -= isinstance(event, yaml.CollectionEndEvent)
            if depth > DEFINITION.levels:
                return False
    except yaml.YAMLError, ValueError:
        return False
    return entry.id == "-" or nodes == 3  # the mapping, its key and its value
