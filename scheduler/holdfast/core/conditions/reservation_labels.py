"""Warns of reservations that another framework in the same Mesos role may destroy.

A service can share its role with other frameworks. A scheduler of dcos-commons before 0.57.3 in
that role takes a reservation for its own if it has the label that dcos-commons uses for resource
ids. It finds no record of that id, and destroys the volume while no task uses it.

Holdfast has used the same label key, the "old key". In a shared role it uses a "new key", which
dcos-commons does not know. An existing reservation is relabelled with the new key when its instance
restarts. Until then, `of_labels` yields a condition, which is a warning that operators are shown.
`summary.py` calls it with the view, a snapshot of the service.
"""

from collections.abc import Iterator

from holdfast.core.conditions.codes import ConditionCode
from holdfast.core.conditions.condition import SERVICE, Condition, make_condition
from holdfast.core.conditions.name_lists import join_shortened
from holdfast.core.records.reservations import Reservation
from holdfast.core.view import View


def of_labels(view: View) -> Iterator[Condition]:
    """Yield one condition if any reservation in a shared role may still have the old label key."""
    if view.service.shared_role is None:
        return
    instances = sorted(
        name
        for name, pod in view.pods.items()
        if pod.reservation is not None and _may_have_old_key(pod.reservation)
    )
    retired_volumes = sorted(_retired_volumes_with_old_key(view))
    if not instances and not retired_volumes:
        return
    exposed = join_shortened(instances + retired_volumes)
    text = (
        f"the reservations of {exposed} have an old label in the shared role"
        f" {view.service.role}. A restart relabels an instance. FIRST stop all schedulers of"
        " dcos-commons before 0.57.3 in that role"
    )
    command = f"holdfast pod restart {instances[0]}" if instances else "holdfast events"
    yield make_condition(
        ConditionCode.RESERVATIONS_EXPOSED, SERVICE, view.core_started_at, text, command
    )


def _may_have_old_key(reservation: Reservation) -> bool:
    """Return whether the reservation or one of its volumes may have the old label key."""
    if reservation.relabelling:
        # The change of the labels was sent, but only the next launch proves that the agent has it.
        return True
    # `new_key` is a flag that says which of the two keys the label has.
    return not reservation.new_key or any(not volume.new_key for volume in reservation.volumes)


def _retired_volumes_with_old_key(view: View) -> Iterator[str]:
    """Yield a description of each retired volume that has the old key and should be kept.

    A retired volume is a volume that its instance has left. It is kept until an operator destroys
    it by name.
    """
    for retired in view.retired.values():
        for volume in retired.reservation.volumes:
            is_being_destroyed = volume.id in view.destroy_intents
            if not volume.new_key and not is_being_destroyed:
                yield f"retired volume {volume.id}"
