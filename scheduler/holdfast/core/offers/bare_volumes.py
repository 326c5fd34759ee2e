"""Detects a reservation of which only the volumes still exist, so that its instance can start.

A stopped pod instance normally waits until its agent offers its complete reservation again. But the
scheduler's records can be outdated, for example after ZooKeeper was restored from a backup. If the
instance was replaced after that backup, its cpus, memory and ports are unreserved, and only its
volumes remain. The instance would then wait for ever.

So if an agent offers only the volumes for BARE_SECONDS, the launch reserves the rest again.
"""

from holdfast.core.placement.evaluate import are_all_volumes_offered, missing_parts
from holdfast.core.placement.pool import AgentPool
from holdfast.core.records.pods import Pod
from holdfast.core.records.reservations import Reservation

BARE_SECONDS = 10.0
"""How long an agent must offer all volumes of an instance without its cpus, memory or ports, before
these count as unreserved. Mesos may offer the resources of an ended executor in parts."""


class BareVolumes:
    """The timers of the instances whose agents offer only their volumes. Nothing is stored."""

    def __init__(self) -> None:
        self._bare_since: dict[str, float] = {}
        """When an offer first had the volumes without the rest, by the name of the instance."""

    def still_reserved(
        self, pod: Pod, reservation: Reservation, offer: AgentPool, now: float
    ) -> Reservation:
        """Return the reservation whose parts the launch must wait for, and update the timer.

        Normally that is `reservation` itself. After BARE_SECONDS it is a copy in which only the
        volumes are known to exist, so the launch reserves the other parts anew.
        """
        if not _is_bare(pod, reservation, offer):
            self._bare_since.pop(pod.name, None)
            return reservation
        since = self._bare_since.setdefault(pod.name, now)
        # The scheduler may have held the offer for a while. `made_after` is when it arrived.
        observed_at = min(now, offer.made_after)
        if observed_at - since < BARE_SECONDS:
            return reservation
        return reservation.with_only_volumes_existing(
            frozenset(volume.id for volume in reservation.volumes)
        )

    def forget(self, name: str) -> None:
        """Reset the timer of the instance."""
        self._bare_since.pop(name, None)


def _is_bare(pod: Pod, reservation: Reservation, offer: AgentPool) -> bool:
    """Return whether all tasks have ended, and the offer has all volumes but lacks another part."""
    if not reservation.volumes or not all(task.dead for task in pod.tasks):
        return False
    offered = offer.offered_parts(reservation)
    return bool(missing_parts(reservation, offered)) and are_all_volumes_offered(
        reservation, offered
    )
