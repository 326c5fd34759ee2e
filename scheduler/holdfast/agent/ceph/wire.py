"""Converts requests and states to JSON and back, between a scheduler and its own program."""

from __future__ import annotations

import json
from dataclasses import fields, is_dataclass
from typing import Any, Mapping

from holdfast.agent.ceph.rules import claim, requests, state

_CLASSES = {
    name: kind
    for module in (claim, requests, state)
    for name, kind in vars(module).items()
    if isinstance(kind, type) and is_dataclass(kind)
}


def encode(message: Mapping[str, object]) -> bytes:
    return json.dumps(_plain(message)).encode()


def decode(content: bytes) -> dict[str, Any]:
    """Raises ValueError."""
    try:
        return dict(_typed(json.loads(content)))
    except (KeyError, TypeError) as error:
        raise ValueError(repr(error)) from None


def _plain(value: Any) -> Any:
    if type(value).__name__ in _CLASSES:
        values = {each.name: _plain(getattr(value, each.name)) for each in fields(value)}
        return {"class": type(value).__name__, "values": values}
    if isinstance(value, Mapping):
        return {"class": "", "values": {key: _plain(each) for key, each in value.items()}}
    return [_plain(each) for each in value] if isinstance(value, (tuple, list)) else value


def _typed(value: Any) -> Any:
    if isinstance(value, dict):
        values = {key: _typed(each) for key, each in value["values"].items()}
        return _CLASSES[value["class"]](**values) if value["class"] else values
    return tuple(map(_typed, value)) if isinstance(value, list) else value
