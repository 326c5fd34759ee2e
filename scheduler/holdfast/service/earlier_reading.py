"""Keeps the pods of release 0.1.0 as it read them, until their svc.yml really changes.

Later releases read the same file differently. Without this, an upgrade would update the service,
and an update of one pod type would restart the others.
"""

import re
from collections.abc import Mapping
from dataclasses import fields, is_dataclass, replace
from typing import Any

from holdfast.service.changes import pod_changed
from holdfast.service.instance_names import service_key
from holdfast.service.model import MIN_READY_SECS, PodSpec, ReadBy, ServiceSpec
from holdfast.service.sandbox_files import SDK_BOOTSTRAP, fetched_name
from holdfast_executor.contract.mustache import USUAL_NAME

_TAG = re.compile(r"\{\{\{(.*?)\}\}\}|\{\{&?(.*?)\}\}", re.DOTALL)


def with_earlier_reading(definition: ServiceSpec, stored: ServiceSpec) -> ServiceSpec:
    """Return the definition with the `stored` values wherever only the release makes the
    difference. A pod that restarts anyway is taken as this release reads it.
    """
    earlier = {pod.type: pod for pod in stored.pods if pod.read_by is not None}
    if not earlier:
        return definition
    folder = service_key(stored.name)
    pods = (
        _pod(earlier[pod.type], pod, folder) if pod.type in earlier else pod
        for pod in definition.pods
    )
    rest: ServiceSpec = _kept(replace(stored, pods=()), replace(definition, pods=()))
    return replace(rest, pods=tuple(pods))


def _pod(old: PodSpec, new: PodSpec, folder: str) -> PodSpec:
    if new.read_by is not None:  # a stored definition, as in a rollback
        return new
    kept: PodSpec = replace(_kept(old, new), read_by=old.read_by)
    if new.min_ready_secs == MIN_READY_SECS:
        kept = replace(kept, min_ready_secs=0)
    if tuple(uri for uri in old.uris if fetched_name(uri) != SDK_BOOTSTRAP) == new.uris:
        kept = replace(kept, uris=old.uris)
    if old.read_by is ReadBy.FIRST_RELEASE_MULTI:  # its services had no folders for secrets
        own = (replace(s, secret=f"{folder}/{s.secret.lstrip('/')}") for s in old.secrets)
        if tuple(own) == new.secrets:
            kept = replace(kept, secrets=old.secrets)
    return new if pod_changed(old, kept) else kept


def _kept(old: Any, new: Any, key: str = "") -> Any:
    """Return `new` with each text and number of `old` that 0.1.0 would have read in its place."""
    if old == new or type(old) is not type(new):
        return new
    if is_dataclass(new) and not isinstance(new, type):
        names = (field.name for field in fields(new))
        return replace(new, **{n: _kept(getattr(old, n), getattr(new, n), n) for n in names})
    if type(new) is tuple and len(old) == len(new):
        return tuple(map(_kept, old, new, strict=True))
    if isinstance(new, Mapping):
        return {name: _kept(old.get(name), value) for name, value in new.items()}
    if isinstance(new, float):
        return old if round(old, 3) == new else new
    if isinstance(new, str):
        alike = _has_other_line_ends(old, new) if key == "content" else _has_kept_tags(old, new)
        return old if alike else new
    return new


def _has_other_line_ends(old: str, new: str) -> bool:
    """0.1.0 read templates with \\n at the end of each line."""
    return re.sub(r"\r\n?", "\n", new) == old


def _has_kept_tags(old: str, new: str) -> bool:
    """0.1.0 left every tag empty that had no value, also one for another program."""

    def emptied(tag: re.Match[str]) -> str:
        return tag[0] if USUAL_NAME.match((tag[1] or tag[2] or "").strip()) else ""

    without = _TAG.sub(emptied, new)
    return without != new and without.strip() == old.strip()
