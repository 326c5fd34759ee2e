"""Detects reservations of which only the volumes are left.

This happens when the records are older than a replacement that unreserved the other resources.
"""

from holdfast.core.placement.evaluate import has_volumes, missing_parts
from holdfast.core.placement.pool import AgentPool
from holdfast.core.records.pods import Pod, Reservation

BARE_SECONDS = 10.0
"""How long an agent must offer all volumes of an instance without its cpus, memory or ports, before
these count as unreserved. Mesos may offer the resources of an ended executor in parts."""


class BareVolumes:
    """The timers of the instances whose agents offer only their volumes. Nothing is stored."""

    def __init__(self) -> None:
        self._since: dict[str, float] = {}
        """By instance: when an offer first had its volumes without the rest."""

    def still_reserved(
        self, pod: Pod, reservation: Reservation, offer: AgentPool, now: float
    ) -> Reservation:
        """Return the reservation, or only its volumes if the rest has been missing for too long."""
        is_vacant = reservation.volumes and all(task.dead for task in pod.tasks)
        seen = offer.seen(reservation) if is_vacant else None
        if (
            seen is None
            or not missing_parts(reservation, seen)
            or not has_volumes(reservation, seen)
        ):
            self._since.pop(pod.name, None)
            return reservation
        since = self._since.setdefault(pod.name, now)
        if min(now, offer.made_after) - since < BARE_SECONDS:
            return reservation
        return reservation.bare(frozenset(volume.id for volume in reservation.volumes))

    def forget(self, name: str) -> None:
        """Reset the timer of the instance."""
        self._since.pop(name, None)
