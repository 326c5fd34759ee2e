"""Hides values that look like secrets, so that a configuration can be shown."""

import re
from collections.abc import Mapping
from typing import Any, TypeGuard

from holdfast_executor import masking

NOT_SHOWN = masking.NOT_SHOWN

_LOGIN = re.compile(r"(?<=://)[^\s/@\"']+@")
_PAIRS = frozenset(
    {"env", "driver_options", "environment", "driver-options", "labels", "task-labels"}
)
"""Parts of a configuration with names and values that the author of svc.yml chose."""


def looks_secret(name: str) -> bool:
    """Return True if a variable of that name may contain a secret."""
    return masking.SECRET_NAME.search(name) is not None


def without_logins(text: str) -> str:
    """Return the text without `user:password@` in URLs."""
    return _LOGIN.sub(f"{NOT_SHOWN}@", text)


def redacted(document: Any) -> Any:
    """Return a configuration (service.encode.to_json) or Mesos message without values that look
    secret.
    """
    if isinstance(document, str):
        return without_logins(document)
    if isinstance(document, list):
        return [redacted(each) for each in document]
    if not isinstance(document, dict):
        return document
    name, value = document.get("key", document.get("name")), document.get("value")
    if isinstance(name, str) and isinstance(value, str):  # a label or variable in a Mesos message
        document = {**document, "value": shown_pairs({name: value})[name]}
    return {
        key: shown_pairs(value) if key in _PAIRS and _is_pairs(value) else redacted(value)
        for key, value in document.items()
    }


def _is_pairs(value: object) -> TypeGuard[dict[str, str]]:
    return isinstance(value, dict) and all(isinstance(each, str) for each in value.values())


def shown_pairs(pairs: Mapping[str, str]) -> dict[str, str]:
    """Return variables as they can be shown: secret values hidden by name, no logins in URLs."""
    return {
        name: NOT_SHOWN if looks_secret(name) else without_logins(value)
        for name, value in pairs.items()
    }
