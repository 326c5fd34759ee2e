"""Removes the values of secrets from texts that are reported. No I/O, no clock.

A task's last lines and the output of its checks reach Mesos, logs, notifications and users with the
role `read-only`. The scheduler uses this module, too.
"""

from __future__ import annotations

import base64
import os
import re
from collections.abc import Iterable, Iterator, Mapping
from itertools import takewhile
from operator import eq

from holdfast_executor.contract import credentials, escapes
from holdfast_executor.contract.credentials import NOT_SHOWN, SECRET_NAME

ENV_REPOSITORY = "HOLDFAST_BACKUP_REPOSITORY"
"""The variable with a backup repository as JSON; its `environment` has the credentials."""

SHORTEST = 4
"""Shorter values are masked only in output, as whole words. Shorter lines of a value never are."""
PART_AT_CUT = 6
"""The shortest beginning or end of a value that is masked where a line may have been cut."""
PART = 12
"""The shortest beginning or end of a value that is masked anywhere."""

_PASSWORD_IN_URL = re.compile(r"://[^\s/:@]*:([^\s/]+)@")
_SETTING = re.compile(r"([\w.-]{1,100})\"?\s{0,9}[=:]\s{0,9}(\"[^\"]*\"|'[^']*'|[^\s,;]+)")
_PLACE = re.compile(r"^HOLDFAST_|_(FILE|PATH|DIR)$")
"""Variables that only say where secrets are."""
_NO_CREDENTIAL = re.compile(r"^RESTIC_REPOSITORY$|_REGION$")
_CUTS = ("\n", "\r", "...", "\u2026")


class Mask:
    """Knows the values of secrets, in the forms in which programs print them."""

    def __init__(self) -> None:
        self._added: set[str] = set()
        self._words: set[str] = set()
        self._by_start: dict[str, set[str]] = {}
        self._by_end: dict[str, set[str]] = {}

    def add(self, content: bytes) -> None:
        """Add a secret, each of its lines, and the passwords in it if it is a file of settings.

        The first secret imports modules, and can raise ImportError and OSError.
        """
        text = content.decode("utf-8", "replace").strip()
        if not text or text in self._added:
            return
        if len(text) < SHORTEST:
            self._words.add(text)
            return
        escapes.load()
        forms = {line.strip() for line in text.splitlines()}
        for value in {content, content.strip(), *(each.encode() for each in _passwords(text))}:
            forms.update(_forms(value))
        for form in forms:
            if len(form) >= SHORTEST:
                self._by_start.setdefault(form[:SHORTEST], set()).add(form)
                self._by_end.setdefault(form[-SHORTEST:], set()).add(form)
        self._added.add(text)

    def add_variables(self, variables: Mapping[str, str]) -> None:
        """Add the values of variables whose names look like secrets."""
        for value in secret_values(variables):
            self.add(os.fsencode(value))

    def add_repository(self, environment: Mapping[str, str]) -> None:
        """Add the credentials among the variables with which restic reaches a repository."""
        for name, value in environment.items():
            secret = not _NO_CREDENTIAL.search(name) and len(value) >= PART_AT_CUT
            for each in [value] if secret or SECRET_NAME.search(name) else _passwords(value):
                self.add(os.fsencode(each))

    def output(self, text: str) -> str:
        """Like `message`, for a text that is all output of a program."""
        for word in self._words:
            text = re.sub(rf"(?<!\w){re.escape(word)}(?!\w)", NOT_SHOWN, text)
        return self.message(text)

    def message(self, text: str) -> str:
        """Return the text without the values, and without what has the form of a credential."""
        found = list(self._found(text))
        for plain, origins in escapes.unescaped(text) if self._by_start else ():
            found += [(origins[start][0], origins[end - 1][1]) for start, end in self._found(plain)]
        return credentials.replaced(text, [*found, *credentials.spans(text)])

    def _found(self, text: str) -> Iterator[tuple[int, int]]:
        """Yield the start and end of each value, and of what a cut has left of one."""
        for at in range(len(text) - SHORTEST + 1 if self._by_start else 0):
            end = at + SHORTEST
            for form in self._by_start.get(text[at:end], ()):
                size = _common(form, text[at : at + len(form)])
                cut = at + size == len(text) or text.startswith(_CUTS, at + size)
                if size >= min(len(form), PART_AT_CUT if cut else PART):
                    yield at, at + size
            for form in self._by_end.get(text[at:end], ()):
                before = text[max(0, end - len(form)) : end]
                size = _common(reversed(form), reversed(before))
                cut = size == end or text.endswith(_CUTS, 0, end - size)
                if size >= min(len(form), PART_AT_CUT if cut else PART):
                    yield end - size, end


def secret_values(variables: Mapping[str, str]) -> Iterator[str]:
    """Yield the values of variables whose names look like secrets, but no flags and counts."""
    for name, value in variables.items():
        if len(value) >= PART_AT_CUT and SECRET_NAME.search(name) and not _PLACE.search(name):
            yield value


def _common(one: Iterable[str], other: Iterable[str]) -> int:
    """Return the number of equal characters at the beginning."""
    return sum(takewhile(bool, map(eq, one, other)))


def _passwords(text: str) -> list[str]:
    """Return the passwords of URLs in a text, and the values of settings that look like secrets."""
    found: list[str] = _PASSWORD_IN_URL.findall(text)
    if SECRET_NAME.search(text):
        settings = _SETTING.findall(text)
        named = [value.strip("\"'") for name, value in settings if SECRET_NAME.search(name)]
        found += [value for value in named if len(value) >= PART_AT_CUT]
    return found


def _forms(value: bytes) -> Iterator[str]:
    """Yield the value as it is, and in the forms that `escapes` cannot undo."""
    from urllib.parse import unquote  # only tasks with secrets wait for this import

    text = value.decode("utf-8", "replace").strip()
    yield from (text, unquote(text), text.replace(" ", "+"))
    for encode in (base64.b64encode, base64.urlsafe_b64encode):
        yield encode(value).decode()
        for offset, mixed in enumerate((0, 2, 3)):  # inside a longer text, such as user:password
            yield encode(bytes(offset) + value).decode()[mixed : (offset + len(value)) * 4 // 3]


known = Mask()
"""The secrets of all tasks of this executor: they share a sandbox, so each can print any."""
