"""Reads files of environment variables: a NAME=VALUE on each line.

A value is all that follows `=`, without one pair of quotes around it. Shells and Docker Compose
read some lines differently. Those get a warning, and keep their value: it may be a password.
"""

import re
from pathlib import Path

from holdfast.inputs.characters import (
    BYTE_ORDER_MARK,
    SAVE_AS_UTF_8,
    TYPOGRAPHIC_QUOTES,
    damage_in,
    invisible_in,
)
from holdfast.inputs.limits import VARIABLES
from holdfast.inputs.problems import MOST_PROBLEMS, InputError, Kind, Problem, Warn
from holdfast.inputs.text import read_text

_EXPORT = re.compile(r"\Aexport\s+(?=[^=\s])")
_QUOTES = ("'", '"')
_EXPANSION = re.compile(r"\$[{(]|\$[A-Z_]{3}|\A`.*`\Z|\A~/")
_OTHER_FORMS = (
    (r"(?i)(set|setenv|declare -x|env)\s|\$env:", "remove the command before the name"),
    (r"[\w.-]+\s*:", "write = in place of the colon"),
    (r"\[.*\]\Z", "remove the heading: this file has no sections"),
    (r"[^=]*=", "a name has only letters, digits and _, and begins with no digit"),
)


def read_env_file(path: Path, warn: Warn | None = None, *, regular: bool = False) -> dict[str, str]:
    """Return the variables in the file. Raises InputError. No message repeats a value."""
    return parse_env(read_text(path, VARIABLES, regular=regular), str(path), warn)


def parse_env(text: str, source: str, warn: Warn | None = None) -> dict[str, str]:
    """Like `read_env_file`, for the text of `source`."""
    variables: dict[str, str] = {}
    lines: dict[str, int] = {}
    doubts: list[tuple[int, str, str]] = []
    goes_on = 0
    for number, raw in enumerate(text.split("\n"), start=1):
        line = _EXPORT.sub("", raw.lstrip(BYTE_ORDER_MARK).strip())  # `cat` leaves such marks
        if not line or line.startswith(("#", ";")):
            continue
        left, equals, written = line.partition("=")
        name = left.rstrip()
        if not equals or not name.isidentifier():
            expected = "expected NAME=VALUE, a comment (#) or an empty line"
            raise InputError(source, number, f"{expected}: {_remedy(line, goes_on)}")
        if name != left:
            written = written.lstrip()
        value = _unquoted(written)
        if variables.get(name, value) != value:
            twice = f"is set twice, and the value in line {lines[name]} is ignored; remove one"
            doubts.append((number, name, twice))
        if doubt := _doubt(written):
            quotes = "double" if _doubt(f"'{value}'") else "single"
            keep = f"If the value is in use as it is, put all of it in {quotes} quotes"
            doubts.append((number, name, f"{doubt[0]}. {keep}; else {doubt[1]}"))
        variables[name], lines[name] = value, number
        goes_on = number if _is_open(written) or written.endswith("\\") else 0
    if warn is not None:
        for number, name, message in doubts[:MOST_PROBLEMS]:
            warn(Problem(number, name, message, source, Kind.WARNING))
    return variables


def env_line(name: str, value: str) -> str:
    """Return the line from which `read_env_file` reads this variable; values have one line."""
    if value == value.strip() == _unquoted(value) and not _doubt(value):
        return f"{name}={value}"
    return f'{name}="{value}"' if _doubt(f"'{value}'") else f"{name}='{value}'"


def _unquoted(written: str) -> str:
    quoted = len(written) > 1 and written[0] == written[-1] and written[0] in _QUOTES
    return written[1:-1] if quoted else written


def _is_open(written: str) -> bool:
    return written.startswith(_QUOTES) and written[0] not in written[1:]


def _doubt(written: str) -> tuple[str, str] | None:
    """Return what is part of the value although it may not be meant, and the remedy."""
    value = _unquoted(written)
    quote = written[0] if value != written else ""
    if re.search(rf"{quote}\s+#" if quote else r"\s#", value):
        also = ", and so are the quotes" if value.startswith(_QUOTES) else ""
        cause = f"the comment after # is part of the value{also}"
        return cause, "move the comment to a line of its own"
    if quote == "'":
        return None
    if invisible := invisible_in(value):
        return f"the value has {invisible}", "type it again"
    if _EXPANSION.search(value):
        return "variables, commands and ~ in the value are not expanded", "write their result"
    if re.search(r'\\["\\$`n]' if quote else r"\\[ $]|\\\Z", value):
        return "the backslash is part of the value", "write the value on one line without escapes"
    if quote:
        return None
    if value != value.lstrip():
        return "the space after = is part of the value", "remove the space"
    if value.startswith(_QUOTES + TYPOGRAPHIC_QUOTES):
        cause = "the quotes are part of the value: they are not a straight pair around all of it"
        return cause, "correct the quotes"
    return None


def _remedy(line: str, goes_on: int) -> str:
    """`goes_on` is the line of the variable before, if its value seems to go on."""
    if goes_on:
        return f"the value of line {goes_on} cannot go on here; write it on one line"
    if damage := damage_in(line if "\0" in line else line.partition("=")[0] or line):
        return damage
    if min(line) > "\u0900":  # two characters of ASCII, read as one of UTF-16
        return f"this line seems to be in another encoding; type it again, and {SAVE_AS_UTF_8}"
    known = (remedy for form, remedy in _OTHER_FORMS if re.match(form, line))
    return next(known, "this line has no =; add the value, or begin the line with #")
