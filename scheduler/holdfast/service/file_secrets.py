"""Hides the values in a configuration file that follow the name of a secret, in any syntax.

The lines and their punctuation stay, so that a file for clients can still be parsed.
"""

import re

from holdfast.service.redact import NOT_SHOWN, looks_secret, precedes_secret

_ENTRY = re.compile(r"""([ \t#"'-]*+([\w.-]++)["']?[ \t:=]++)(\S.*)""")
"""A line such as `password: x` or `requirepass x`."""
_NAME = re.compile(r"identified(?: with \w+)? by|[\w.-]+", re.IGNORECASE)
_PLACE = re.compile(r"[_.-](file|path|dir)$", re.IGNORECASE)
_VALUE = re.compile(r""""([^"]*+)"|'([^']*+)'|>([^<>"']++)(?=</)""")
"""A text in quotes, or that of an XML element."""
_HARMLESS = re.compile(r"true|false|\d{0,5}|\{\{.*\}\}|\$\{.*\}")
_REDIS = re.compile(r"""(\bauth-pass[ =]\S+ |\buser[ =][^\n>]{0,200} >)[^\s<>="']+""")
"""The password of a sentinel's master, or that of a user in an access control list."""


def without_secret_entries(text: str) -> str:
    """Return the text with the same lines, but without the values of its secrets."""
    shown, names_next_value = [], False
    for line in without_redis_passwords(text).split("\n"):
        start = 0 if names_next_value and "<value>" in line else _end_of_secret_name(line)
        names_next_value = start is not None and line.rstrip().endswith("</name>")
        shown.append(_without_entry(line) or _without_values(line, start))
    return "\n".join(shown)


def without_redis_passwords(text: str) -> str:
    """These passwords follow no name, and can also be in a setting or in a command."""
    return _REDIS.sub(rf"\1{NOT_SHOWN}", text)


def _without_entry(line: str) -> str | None:
    """Return the line without its value, if it begins with the name of a secret."""
    entry = _ENTRY.match(line)
    if entry is None:
        return None
    beginning, name, value = entry.groups()
    is_login = name.endswith("_auth") and ":" in value
    if not (is_login or precedes_secret(f"--{name}")):
        return None
    is_address = name.endswith("_pass") and "://" in value  # as after nginx' `proxy_pass`
    is_path = name.lower().endswith("key") and value.startswith("/")
    return None if is_address or is_path else beginning + NOT_SHOWN


def _end_of_secret_name(line: str) -> int | None:
    for name in _NAME.finditer(line):
        if " " in name[0] or (looks_secret(name[0]) and not _PLACE.search(name[0])):
            return name.end()
    return None


def _without_values(line: str, start: int | None) -> str:
    """Hide each value that begins after `start`."""
    if start is None:
        return line

    def shown(found: re.Match[str]) -> str:
        value = found[found.lastindex or 0]
        if found.start() < start or _HARMLESS.fullmatch(value.strip()):
            return found[0]
        return found[0][0] + NOT_SHOWN + found[0][1 + len(value) :]

    return _VALUE.sub(shown, line)
