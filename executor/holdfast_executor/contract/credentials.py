"""Finds credentials in a longer text by their form, in linear time. No I/O, no clock.

These are logins in URLs, and values after a name that looks like a secret: in the query of a URL,
in a connection string, in JSON or in a command. The scheduler uses this module, too.
"""

from __future__ import annotations

import re
from collections.abc import Iterable, Iterator

NOT_SHOWN = "(not shown)"

SECRET_NAME = re.compile(
    r"passw|passphrase|secret|token|credential|(private|api|access|account|encryption)[_.-]?key"
    r"|([_.-](pass|pwd|pw)|(require|store|key)pass|(master|signing|license)_?key"
    r"|(master|rediscli_|neo4j_)auth|(erlang|node|release)_+cookie)(?![\w.-])",
    re.IGNORECASE,
)
"""PWD alone is a directory, and most other names with AUTH, KEY or COOKIE are plain options."""

LOGIN = re.compile(r"(?<=://)[^\s/\"']+(?=@)")
_NAME = re.compile(
    r"(?<![\w.-])(?P<name>[\w.-]+)"
    r"(?:(?P<equals> = |=(?!=)|%3[Dd])|(?P<json>\\?[\"']: ?(?=\\?[\"']))|[ \t]+(?![\s-]))"
)
_OTHER_NAME = re.compile(r"^(pwd|pass)$|(^|[_.-])(sig|signature)$|accesssignature$", re.IGNORECASE)
_IN_QUERY = frozenset({"key", "auth", "authorization", "jwt", "hmac", "pw"})
_OPTION = re.compile(r"(password|passwd|pass|passphrase|token|secret|key|auth)$", re.IGNORECASE)
_PLACE = re.compile(r"[_.-](file|path|dir)$", re.IGNORECASE)
_QUOTED = re.compile(r"\\\"([^\"\n]*)\\\"|\"((?:[^\"\\\n]|\\.)*)\"|'([^'\n]*)'")
_BARE = re.compile(r"\\?[\"']?((?:\{\{ *[^\s{}]+ *\}\}|\(not shown\)|[^\s&;\"'])*)")
_REFERENCE = re.compile(
    r"\$[A-Z_][A-Z0-9_]*|\$\{\w+\}|\$\(.*|\{\{\{?[^{}]+\}\}\}?|\(not shown\)", re.DOTALL
)
"""A value that only says where the secret comes from, or that is hidden already."""
_PUNCTUATION = ".,:)]}\\"


def hidden(text: str) -> str:
    """Return the text without the credentials that their form gives away."""
    return replaced(text, spans(text))


def names_secrets(value: str) -> bool:
    """Return whether a secret is a word such as `password`, by which other secrets are found."""
    return value.isalpha() and SECRET_NAME.search(value) is not None


def replaced(text: str, found: Iterable[tuple[int, int]]) -> str:
    """Return the text with NOT_SHOWN from each start to its end; they may overlap."""
    parts: list[str] = []
    position = 0
    for start, end in sorted(found):
        if start > position or not parts:
            parts += [text[position:start], NOT_SHOWN]
        position = max(position, end)
    return "".join([*parts, text[position:]])


def spans(text: str) -> Iterator[tuple[int, int]]:
    """Yield the start and end of each credential."""
    yield from (login.span() for login in LOGIN.finditer(text))
    position = 0
    for named in _NAME.finditer(text):
        if named.start() < position or not _names_secret(named):
            continue
        start, position = _value(text, named.end())
        value = text[start:position]
        if value and not _REFERENCE.fullmatch(value):
            yield start, position


def _names_secret(named: re.Match[str]) -> bool:
    name = named["name"]
    if not (named["equals"] or named["json"] or (name[0] == "-" and _OPTION.search(name))):
        return False
    if name.lower() in _IN_QUERY:
        return named.string.endswith(("?", "&"), 0, named.start())
    return bool(SECRET_NAME.search(name) or _OTHER_NAME.search(name)) and not _PLACE.search(name)


def _value(text: str, start: int) -> tuple[int, int]:
    """Return the start and end of a value, without its quotes and the punctuation after it."""
    found = _QUOTED.match(text, start)
    if found:
        return found.span(found.lastindex or 0)
    found = _BARE.match(text, start)
    assert found, "it also matches no characters"
    reference = _REFERENCE.match(found[1])
    kept = reference.end() if reference else 0
    return found.start(1), found.start(1) + max(kept, len(found[1].rstrip(_PUNCTUATION)))
