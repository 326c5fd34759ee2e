"""Decides which instances must return to their previous volumes together.

When a replicated database is restored from a backup, all its instances leave their volumes at the
same time. The volumes are kept ("retired"), so an operator can undo the restore. But an instance
cannot return alone: it would join the other instances, and replication would overwrite its data.
So the instances that have left their volumes together form a group, and return as a group.
"""

from collections.abc import Collection

from holdfast.core.records.causes import Cause, CauseCode
from holdfast.service.model import PodSpec

RestoreGroup = tuple[str, CauseCode, str, float]
"""The identity of a group: the pod type, the code and the subject of the reason for leaving the
volumes, and the time of leaving. Callers only compare these values with each other."""


def restore_group_of(pod_type: str, reason: Cause, at: float) -> RestoreGroup | None:
    """Return the group of an instance that has left its volumes for `reason` at the time `at`.

    Only a restore from a backup and a common return to previous volumes form groups. For any other
    reason the result is None.
    """
    if reason.code in (CauseCode.FROM_BACKUP, CauseCode.ALL_RETURNED):
        return pod_type, reason.code, reason.subject, at
    return None


def can_return_alone(spec: PodSpec) -> bool:
    """Return whether an instance can return alone, because no other one has a copy of its data.

    With `min-serving-copies`, svc.yml declares that the instances are copies of each other.
    """
    return spec.count == 1 or spec.min_serving_copies is None


def why_group_cannot_return(
    spec: PodSpec, group_members: Collection[str], instance: str
) -> str | None:
    """Return why `instance` cannot return to its previous data; None if it can.

    `group_members` names the instances of its group that still have their volumes of that time,
    including `instance` itself. A group of several instances must include the instance with the
    index 0, such as `db-0`.
    """
    if len(group_members) <= 1:
        if can_return_alone(spec):
            return None
        return (
            f"no other instance has its data of that time any more. Alone, {instance} would join"
            " the others, and they would overwrite the volume"
        )
    first_instance = f"{spec.type}-0"
    if first_instance not in group_members:
        return (
            f"the volume that {first_instance} left with {instance} was destroyed, and the"
            " instances return to former data only together"
        )
    return None
