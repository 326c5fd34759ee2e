"""Undoes the escapes that programs put into a value when they print it. No I/O, no clock.

Encoders differ in which characters they escape, so no list of a value's forms can be complete.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Iterator

_CONTROLS = {"n": "\n", "r": "\r", "t": "\t", "b": "\b", "f": "\f"}
_ROUNDS = 2
"""A log in JSON that quotes a message in JSON escapes twice."""


def load() -> None:
    """Import what `unescaped` needs, so that the report of a failure reads no file of Python."""
    import encodings.utf_16_be  # noqa: F401
    import html  # noqa: F401


def _backslash(escape: str) -> str:
    if len(escape) == 2:
        return _CONTROLS.get(escape[1], escape[1])
    if escape[1] == "u":
        return bytes.fromhex(escape.replace("\\u", "")).decode("utf-16-be", "replace")
    raw = bytes.fromhex(escape.replace("\\x", ""))
    try:
        return raw.decode()
    except UnicodeDecodeError:
        return raw.decode("latin-1")


def _percent(escape: str) -> str:
    return bytes.fromhex(escape.replace("%", "")).decode("utf-8", "replace")


def _entity(escape: str) -> str:
    import html  # only tasks with secrets wait for this import, in `load`

    return html.unescape(escape)


_SCHEMES: tuple[tuple[re.Pattern[str], Callable[[str], str]], ...] = (
    (re.compile(r"(?:\\u[0-9a-fA-F]{4})+|(?:\\x[0-9a-fA-F]{2})+|\\."), _backslash),
    (re.compile(r"(?:%[0-9a-fA-F]{2})+"), _percent),
    (re.compile(r"&#?\w{1,10};"), _entity),
    (re.compile(r"'\\''|'\"'\"'|''|\"\""), lambda escape: escape[0]),  # shells, SQL, CSV
)


def unescaped(text: str) -> Iterator[tuple[str, list[tuple[int, int]]]]:
    """Yield the text without the escapes of each scheme that it has.

    With it comes, for each character, the start and end of what it was in `text`.
    """
    for pattern, decode in _SCHEMES:
        if not pattern.search(text):
            continue
        plain, origins = text, [(at, at + 1) for at in range(len(text))]
        for _ in range(_ROUNDS):
            plain, origins = _once(plain, origins, pattern, decode)
            yield plain, origins
            if not pattern.search(plain):
                break


def _once(
    text: str,
    origins: list[tuple[int, int]],
    pattern: re.Pattern[str],
    decode: Callable[[str], str],
) -> tuple[str, list[tuple[int, int]]]:
    parts, moved, position = [], [], 0
    for escape in pattern.finditer(text):
        start, end = escape.span()
        meant = decode(escape[0])
        parts += [text[position:start], meant]
        moved += origins[position:start] + [(origins[start][0], origins[end - 1][1])] * len(meant)
        position = end
    return "".join(parts) + text[position:], moved + origins[position:]
