"""Adds options to the `holdfast` commands in a message, so that they work as pasted.

Messages are written as if the scheduler had one service. Whoever shows them knows better.
"""

import re
import shlex
from collections.abc import Callable
from typing import Any

NOT_FOR_A_SERVICE = frozenset(
    {
        *("maintenance", "agents", "orphans", "dns", "compliance", "version", "service", "run"),
        *("context", "playground", "doctor", "import", "validate", "completion"),
    }
)
"""Commands that -s would narrow to one service by mistake, or that refuse it."""
_WITHOUT_SCHEDULER = ("context", "playground", "doctor", "import", "validate", "completion")

_COMMAND = re.compile(
    r"(^ {2,}|`|&& |[Tt]ype: )((?:\x1b\[[0-9;]*m)*holdfast) (?=([a-z-][^`\n]*))", re.MULTILINE
)
"""A command is in backquotes, follows `type:`, or is an indented line."""
_CHOOSES_SCHEDULER = {"--url", "--context"}
_CHOOSES_SERVICE = {"-s", "--service"}


def with_service(text: str, service: str) -> str:
    """Return the text with `-s SERVICE` in each command that needs a service, and names none."""

    def is_needed(words: list[str]) -> bool:
        is_chosen = {"--url", *_CHOOSES_SERVICE}.intersection(words)
        return not is_chosen and _verb(words) not in NOT_FOR_A_SERVICE

    return _with(text, f"-s {shlex.quote(service)}", is_needed)


def with_scheduler(text: str, option: str, value: str, only_with_service: bool = False) -> str:
    """Return the text with `--url` or `--context` in each command that names no scheduler."""

    def is_needed(words: list[str]) -> bool:
        if only_with_service and _CHOOSES_SERVICE.isdisjoint(words):
            return False
        return _CHOOSES_SCHEDULER.isdisjoint(words) and _verb(words) not in _WITHOUT_SCHEDULER

    return _with(text, f"{option} {shlex.quote(value)}", is_needed)


def in_all_texts(data: Any, change: Callable[[str], str]) -> Any:
    """Return JSON data with that change to each text. A key `command` has a bare command."""
    if isinstance(data, str):
        return change(data)
    if isinstance(data, list):
        return [in_all_texts(each, change) for each in data]
    if isinstance(data, dict):
        changed = {key: in_all_texts(value, change) for key, value in data.items()}
        if isinstance(data.get("command"), str):
            changed["command"] = change(f"`{data['command']}")[1:]
        return changed
    return data


def of_its_service(entry: Any) -> Any:
    """Return a condition, or other JSON with a `service`, with that service in its commands."""
    if not entry["service"]:
        return entry
    return in_all_texts(entry, lambda text: with_service(text, entry["service"].strip("/")))


def _verb(words: list[str]) -> str:
    return "".join(words[2:3]) if words[0] in _CHOOSES_SCHEDULER else words[0]


def _with(text: str, option: str, is_needed: Callable[[list[str]], bool]) -> str:
    def changed(found: re.Match[str]) -> str:
        own = re.split(r" -- | && |\x1b", found[3])[0]  # the words after -- are another program's
        words = [word.partition("=")[0] for word in own.split()]
        return f"{found[0]}{option} " if is_needed(words) else found[0]

    return _COMMAND.sub(changed, text) if "holdfast " in text else text
