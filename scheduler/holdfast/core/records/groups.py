"""Tells which instances have left their data together, and whether enough of them can return."""

from collections.abc import Collection

from holdfast.core.records.causes import Cause, CauseCode
from holdfast.service.model import PodSpec

Group = tuple[str, CauseCode, str, float]


def group_of(pod_type: str, reason: Cause, at: float) -> Group | None:
    """Return the same for all instances that left their data at once to get other data together.

    One alone cannot return: it would join the others, and they would overwrite its data.
    """
    if reason.code in (CauseCode.FROM_BACKUP, CauseCode.ALL_RETURNED):
        return pod_type, reason.code, reason.subject, at
    return None


def returns_alone(spec: PodSpec) -> bool:
    """Return whether no other instance has a copy of an instance's data."""
    return spec.count == 1 or spec.min_serving_copies is None


def why_too_few(spec: PodSpec, names: Collection[str], name: str) -> str:
    """Return why `name` cannot return to its former data with only these instances; else ""."""
    if len(names) <= 1 and returns_alone(spec):
        return ""
    if len(names) <= 1:
        return (
            f"no other instance has its data of that time any more. Alone, {name} would join the"
            " others, and they would overwrite the volume"
        )
    if (first := f"{spec.type}-0") not in names:
        return (
            f"the volume that {first} left with {name} was destroyed, and the instances return to"
            " former data only together"
        )
    return ""
