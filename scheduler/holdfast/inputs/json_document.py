"""Parses JSON within a limit, and keeps the line of each key."""

import json
import math
import re
from collections.abc import Mapping
from dataclasses import dataclass
from typing import Any

from holdfast.inputs.characters import damage_in
from holdfast.inputs.limits import LONGEST_KEY, Limit
from holdfast.inputs.problems import MOST_WARNINGS, InputError, Report, Stopped, Warn

KeyPath = tuple[str, ...]

_TOKEN = re.compile(r'("(?:[^"\\]++|\\.)*+"?)(\s*+:)?|[\[\]{}]|[^\s"\[\]{},:]++')
_HALF_CHARACTER = re.compile("[\ud800-\udfff]")
_NUMBER = re.compile(r"-?([0-9]++(\.[0-9]++)?([eE][-+]?[0-9]++)?|Infinity|NaN)")


@dataclass(frozen=True, slots=True)
class JsonDocument:
    """The value, and the line of each key by the keys and list positions that lead to it."""

    value: Any
    lines: Mapping[KeyPath, int]


def parse_json(text: str, source: str, limit: Limit, warn: Warn | None = None) -> JsonDocument:
    """Return the document. Raises InputError, which repeats no value.

    Of a key that is given twice the last counts, as in other programs; `warn` is told.
    """
    _check_size(text, source, limit)
    try:
        value = json.loads(text)
    except json.JSONDecodeError as error:
        what = f"is not valid JSON ({error.msg.removesuffix(' at')}, column {error.colno})"
        raise InputError(source, error.lineno, f"{what}: {_remedy(error)}") from None
    report = Report(source)
    try:
        lines = _lines(text, source, report if warn else None)
    except Stopped:
        why = f"has more than {MOST_WARNINGS} keys that are set twice; remove them"
        raise InputError(source, report.errors[0].line, why) from None
    if warn is not None:
        for warning in report.warnings:
            warn(warning)
    return JsonDocument(value, lines)


def _check_size(text: str, source: str, limit: Limit) -> None:
    """Refuse what would take the parser too much time, memory or stack."""
    level = values = keys = 0
    for token in _TOKEN.finditer(text):
        word, why = token[0], ""
        level += (word in ("[", "{")) - (word in ("]", "}"))
        keys += token[2] is not None
        values += token[2] is None and word not in ("]", "}")
        if level < 0:
            return  # the parser stops here at the latest
        if level > limit.levels:
            why = f"is nested too deeply: a {limit.name} has at most {limit.levels} levels"
        elif max(values, keys) > limit.values:
            why = f"is too large: a {limit.name} has at most {limit.values} values"
        elif (number := _NUMBER.match(word)) and not math.isfinite(float(number[0])):
            why = "has a number that is too large or not finite; write an ordinary one"
        if why:
            raise InputError(source, text.count("\n", 0, token.start()) + 1, why)


def _lines(text: str, source: str, report: Report | None) -> dict[KeyPath, int]:
    """Return the lines of the keys in valid JSON. `report` gets the keys that are set twice."""
    lines: dict[KeyPath, int] = {}
    steps: list[str | int] = []
    seen: list[dict[str, int]] = []
    line, position = 1, 0
    for token in _TOKEN.finditer(text):
        line += text.count("\n", position, token.start())
        position, word = token.start(), token[0]
        if word in ("]", "}"):
            del steps[-1], seen[-1]
            continue
        string = json.loads(token[1]) if token[1] else ""
        if _HALF_CHARACTER.search(string):
            why = "has an escape that is half a character; write the character itself"
            raise InputError(source, line, why)
        if token[2]:
            if len(string) > LONGEST_KEY:
                why = f"has a key that is too long: at most {LONGEST_KEY} characters are allowed"
                raise InputError(source, line, why)
            steps[-1] = string
            path = tuple(map(str, steps))
            if report is not None and string in seen[-1]:
                why = f"is set twice, and the one in line {seen[-1][string]} is ignored; remove one"
                report.warn(line, ".".join(path), why)
            lines[path] = seen[-1][string] = line
        elif steps and isinstance(steps[-1], int):
            steps[-1] += 1
        if word in ("[", "{"):
            steps.append(-1 if word == "[" else "")
            seen.append({})
    return lines


def _remedy(error: json.JSONDecodeError) -> str:
    before, after = error.doc[: error.pos].rstrip(), error.doc[error.pos :]
    if not after.strip():
        return "it ends too early; close its brackets" if before else "the file is empty"
    if after.startswith(("//", "/*", "#")):
        return "JSON has no comments; remove this one"
    if re.match(r",\s*[\]}]", before[-1:] + after) or re.match(r",\s*[\]}]", after):
        return "remove the comma before the closing bracket"
    if damage := damage_in(after.partition("\n")[0]):
        return damage
    if after.startswith(("True", "False", "None")):
        return "write true, false and null in small letters"
    if after[0].isalpha() and before[-1:].isdigit():
        return "put a number with a unit in double quotes"
    for start, remedy in (
        ("Invalid \\", "write a backslash as \\\\"),
        ("Invalid control", "close the quotes in this line, or write a line break as \\n"),
        ("Unterminated", "close the quotes"),
        ("Expecting ','", 'add the missing comma, or write a quote inside a text as \\"'),
        ("Expecting ':'", "write a colon after the key"),
        ("Extra", "a file has one object; remove what follows it"),
    ):
        if error.msg.startswith(start):
            return remedy
    return 'put keys and texts in double quotes, as in {"name": "value"}'
