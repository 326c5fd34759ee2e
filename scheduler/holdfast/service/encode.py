"""Converts a service to JSON for the stored record, and computes its id.

Templates are included: a scheduler that starts on another machine does not need the files of this
one.

A record has every key of format 2, also at its default. A later key is written only if it is used,
and the record then requires its feature (`holdfast.releases`). An absent key means the default of
the model, and ids leave defaults out, so those defaults never change: a new default for svc.yml
belongs in the module that reads the key.
"""

import hashlib
import json
from collections.abc import Iterator, Mapping
from dataclasses import fields, is_dataclass
from enum import Enum
from typing import Any

from pydantic import TypeAdapter

from holdfast import __version__, releases
from holdfast.service.model import DrillSchedule, PlanSpec, PodSpec, ServiceSpec

_ADAPTER = TypeAdapter(ServiceSpec)
_DIGITS = 32

_Path = tuple[str | int, ...]


class UnknownSetting(ValueError):
    """A stored definition has a key or requires a feature that this release does not know."""


def with_all_keys(spec: ServiceSpec) -> dict[str, Any]:
    """Return `spec` with every key of the model, as values that json.dumps accepts."""
    encoded: dict[str, Any] = _ADAPTER.dump_python(spec, mode="json")
    return encoded


def to_json(spec: ServiceSpec) -> dict[str, Any]:
    """Return the record of a service, which names the features that it requires, if any."""
    record, features = _encoded(spec)
    return {**record, releases.REQUIRES: features} if features else record


def backup_features(pod: PodSpec) -> list[str]:
    """Return the features that a reader of the pod's backups must know."""
    return [name for name in _encoded(_alone(pod))[1] if releases.DECLARED[name].in_backups]


def _alone(pod: PodSpec) -> ServiceSpec:
    """Return a service with nothing but the pod: an adapter for pods would take long to build."""
    return ServiceSpec("", "", "", "", (pod,), PlanSpec("", ()))


def _encoded(spec: ServiceSpec) -> tuple[dict[str, Any], list[str]]:
    """Return `spec` as JSON without the later keys that it does not use, and its features."""
    feature_of = {key: name for name, each in releases.DECLARED.items() for key in each.keys}
    record = _ADAPTER.dump_python(spec, mode="json")
    used = _ADAPTER.dump_python(spec, mode="json", exclude_defaults=True)
    required = set()
    for value, encoded, path in _parts(spec, record):
        kind = type(value).__name__
        if isinstance(value, Enum):
            required.add(feature_of.get(f"{kind}.{value.name}"))
            continue
        if isinstance(value, DrillSchedule) and value.hours[0] > value.hours[1]:
            required.add("drills-across-midnight")
        if isinstance(value, PodSpec) and value.mounts_into_image:
            required.add("docker-images")
        for key in [key for key in encoded if f"{kind}.{key}" in feature_of]:
            if _has(used, (*path, key)):
                required.add(feature_of[f"{kind}.{key}"])
            else:
                del encoded[key]
    return record, sorted(filter(None, required))


def from_json(document: Mapping[str, Any]) -> ServiceSpec:
    """Return the service that `to_json` encoded.

    Raises UnknownSetting, or pydantic.ValidationError; both are a ValueError.
    """
    record = dict(document)
    features = releases.unknown_features(record.pop(releases.REQUIRES, ()))
    if features:
        raise UnknownSetting(_unknown(f"requires {', '.join(features)}"))
    spec = _ADAPTER.validate_python(record)
    keys = [
        ".".join(map(str, (*path, key)))
        for value, encoded, path in _parts(spec, record)
        if not isinstance(value, Enum)
        for key in sorted(encoded.keys() - {field.name for field in fields(value)})
    ]
    if keys:
        raise UnknownSetting(_unknown(f"has the key {', '.join(keys)}"))
    return spec


def _unknown(what: str) -> str:
    return f"the definition {what}, which Holdfast {__version__} does not know"


def _parts(value: Any, encoded: Any, path: _Path = ()) -> Iterator[tuple[Any, Any, _Path]]:
    """Yield each dataclass and enum member in `value` that `encoded` has, its JSON and its path."""
    if isinstance(value, Enum):
        yield value, encoded, path
    elif is_dataclass(value):
        yield value, encoded, path
        for field in fields(value):
            if field.name in encoded:
                inner = getattr(value, field.name)
                yield from _parts(inner, encoded[field.name], (*path, field.name))
    elif isinstance(value, tuple | list):
        for index, (inner, item) in enumerate(zip(value, encoded, strict=False)):
            yield from _parts(inner, item, (*path, index))
    elif isinstance(value, Mapping):
        for key, inner in value.items():
            yield from _parts(inner, encoded[key], (*path, key))


def _has(document: Any, path: _Path) -> bool:
    for step in path:
        if isinstance(step, str) and step not in document:
            return False
        document = document[step]
    return True


def config_id(spec: ServiceSpec) -> str:
    """Return the id of a configuration: a UUID, the same for equal services.

    Keys with default values are left out: a release that adds a key does not change the id of
    running services.
    """
    digits = _digest(_settings(spec))
    return "-".join((digits[:8], digits[8:12], digits[12:16], digits[16:20], digits[20:]))


def pod_config_id(spec: PodSpec) -> str:
    """Return the id of a pod type's settings, computed in the same way: 32 hex digits."""
    return _digest(_settings(_alone(spec))["pods"][0])


def _settings(spec: ServiceSpec) -> Any:
    # There and back, so that a float given as an int has the same digits.
    same = _ADAPTER.validate_python(_ADAPTER.dump_python(spec, mode="json"))
    return _ADAPTER.dump_python(same, mode="json", exclude_defaults=True)


def _digest(settings: object) -> str:
    canonical = json.dumps(settings, sort_keys=True)
    return hashlib.sha256(canonical.encode()).hexdigest()[:_DIGITS]
