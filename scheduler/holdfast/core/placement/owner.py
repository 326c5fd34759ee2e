"""Defines the roles and labels that mark a Mesos reservation as belonging to one service.

Holdfast labels each dynamic reservation with an id, the framework id, the service and the pod
instance, such as `db-0`. The cpus, memory, gpus and ports of an instance share one id. The disk of
each volume has its own id. By these labels the scheduler recognizes its resources in later offers.

The label with the id has one of two keys. Releases before 0.17.0 wrote the *old key*, and later
ones write the *new key*. The field `new_key` of a record says which one its label has.

A pod may have a `pre-reserved-role`. Its reservations then refine the agent's static reservation
for that role, as in dcos-commons: `slave_public` and `db-role` give `slave_public/db-role`.
"""

from collections.abc import Callable, Collection, Mapping
from dataclasses import dataclass, field
from typing import Any

from holdfast.core.records.encryption import ENCRYPTION_LABEL
from holdfast.core.records.reservations import Reservation, Volume
from holdfast.mesos import messages, operations
from holdfast.service.model import ANY_ROLE, ServiceSpec
from holdfast.service.policy.guardrails import Guardrails

Json = dict[str, Any]
"""A Mesos message in its JSON form."""

RESOURCE_ID = messages.RESOURCE_ID
"""The old key. Parsing an offer puts the id under this key, even if Mesos has the new key."""

FRAMEWORK_ID_LABEL = "framework_id"
"""The key of the label with the id that the framework had when it made the reservation."""

SERVICE_LABEL = "service"
"""The key of the label with the name of the service."""

POD_LABEL = "pod"
"""The key of the label with the name of the pod instance."""

RESERVATION_LABEL = "reservation"
"""The key of a label on a volume's disk. Its value is the id of the instance's other resources."""

MARATHON_GUARD_LABEL = {"marathon_task_id": "none"}
"""A label for a role that is shared with Marathon. Without it, Marathon's apps take the reserved
cpus, memory and ports while these are idle."""

UNLABELLED = "unlabelled"
"""The owner that is reported for a reservation without a framework id label."""


@dataclass(frozen=True, slots=True)
class ExecutorShare:
    """The resources of the executor itself, which each pod instance reserves beside its tasks'."""

    cpus: float = 0.1
    """The executor's cpus."""
    memory_mb: float = 32.0
    """The executor's memory."""


DEFAULT_EXECUTOR_SHARE = ExecutorShare()
"""The default resources of an executor, which are the same as in dcos-commons."""


def foreign_owner(
    labels: Mapping[str, str], service: str, framework_ids: Collection[str]
) -> str | None:
    """Return the framework id in the labels of a foreign reservation. None if it is the service's.

    A reservation is the service's if its labels have the service's name, and one of the
    `framework_ids` that the framework has or had. The role and the principal prove nothing, because
    two services with the same name have the same role and principal.
    """
    framework_id = labels.get(FRAMEWORK_ID_LABEL) or UNLABELLED
    if labels.get(SERVICE_LABEL) == service and framework_id in framework_ids:
        return None
    return framework_id


@dataclass(frozen=True, slots=True)
class ReservationOwner:
    """The service for which reservations are made, with the settings that apply to all of them."""

    service: ServiceSpec
    """The current definition of the service. It gives the name, the role and the principal."""
    framework_id: str
    """The current id of the framework, which new reservations get."""
    executor: ExecutorShare = DEFAULT_EXECUTOR_SHARE
    """The resources that each instance reserves for its executor."""
    disk_labels: Callable[[str], Mapping[str, str]] | None = None
    """Returns additional labels for new disks, given the name of the pod instance."""
    guardrails: Guardrails = field(default_factory=Guardrails, kw_only=True)
    """The rules of the operator's site policy on where the service may keep data."""

    def reservation_stacks(self, pod: str, reservation: Reservation) -> dict[str, list[Json]]:
        """Return the value of Mesos' `Resource.reservations` for each id of the instance `pod`.

        With a pre-reserved role, each stack begins with the static reservation for that role.
        """
        pre_reserved_role = reservation.pre_reserved_role
        static = []
        if pre_reserved_role != ANY_ROLE:
            static = [{"type": "STATIC", "role": pre_reserved_role}]
        role, principal = role_for(self.service, pre_reserved_role), self.service.principal

        common = {
            FRAMEWORK_ID_LABEL: reservation.framework_id,
            SERVICE_LABEL: self.service.name,
            POD_LABEL: pod,
        }
        # In a role that other frameworks share, add the label against Marathon. A reservation with
        # the old key was made without it, and Mesos only matches exactly equal labels.
        guard = MARATHON_GUARD_LABEL if reservation.new_key and self.service.shared_role else {}
        labels_by_id = {reservation.resource_id: _id_label(reservation) | common | guard}

        additional = self.disk_labels(pod) if self.disk_labels else {}
        for_all_disks = {RESERVATION_LABEL: reservation.resource_id, **common, **additional}
        for volume in reservation.volumes:
            encryption = {ENCRYPTION_LABEL: volume.encryption.label} if volume.encryption else {}
            labels_by_id[volume.resource_id] = _id_label(volume) | for_all_disks | encryption
        return {
            id_: [*static, operations.reservation(role=role, principal=principal, labels=labels)]
            for id_, labels in labels_by_id.items()
        }


def _id_label(record: Reservation | Volume) -> dict[str, str]:
    """Return the id label. Its key is the old one if a release before 0.17.0 wrote the label."""
    key = messages.NEW_KEY if record.new_key else RESOURCE_ID
    return {key: record.resource_id}


def role_for(service: ServiceSpec, pre_reserved_role: str = ANY_ROLE) -> str:
    """Return the role in which the service reserves the resources of a pre-reserved role."""
    if pre_reserved_role == ANY_ROLE:
        return service.role
    return f"{pre_reserved_role}/{service.role}"


def required_roles(service: ServiceSpec) -> tuple[str, ...]:
    """Return the roles to which the framework must subscribe to get offers for all pods."""
    return tuple(sorted({role_for(service, pod.pre_reserved_role) for pod in service.pods}))
