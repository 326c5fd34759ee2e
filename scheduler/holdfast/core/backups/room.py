"""Checks before a restore that the agents have room for the new volumes.

A restore keeps the previous volumes, so each instance needs its disk space a second time. Its CPUs,
memory and ports become free when it stops. To find out whether that works, this module places the
instances in a simulation, on the free resources that the master has reported (`Room`). Nothing is
reserved. Without this check, a server could stop and then wait for an offer forever.

`require_free_disk_space` adds a check of the free space that was really measured on a disk.
"""

from collections.abc import Mapping, Sequence
from itertools import count

from holdfast.agent.backup.rules.manifest import FILES
from holdfast.core.disruption.cordon import maintenance_refusal
from holdfast.core.errors import CannotRestore
from holdfast.core.instances.homes import home_of, retired_before_restore
from holdfast.core.placement.constraints import Refusal
from holdfast.core.placement.difference import Placement
from holdfast.core.placement.evaluate import place_new_instance
from holdfast.core.placement.owner import ExecutorShare, ReservationOwner
from holdfast.core.placement.pool import AgentPool
from holdfast.core.records.catalog import Backup
from holdfast.core.records.index import PeerLocations
from holdfast.core.records.ledger import Ledger
from holdfast.core.records.reservations import Reservation
from holdfast.mesos.room import Room
from holdfast.service.backup_fit import MB
from holdfast.service.model import PodSpec, VolumeKind

MAX_SHOWN_AGENTS = 3
"""For how many agents a refusal says why the instance does not fit there."""

FORCE_HINT = "With --force the instances stop now, and wait until there is room"
"""The last sentence of a refusal."""


def simulate_new_reservations(
    ledger: Ledger, spec: PodSpec, names: Sequence[str], room: Room, executor: ExecutorShare
) -> dict[str, Reservation]:
    """Return a reservation that each instance could get after it has stopped, by name.

    Raise CannotRestore unless it is known that all instances fit.
    """
    simulation = _PlacementSimulation(ledger, spec, names, room, executor)
    # First place the instances that can stay on their agents, and then the largest. Otherwise other
    # instances could take their room.
    moving = [name for name in names if not simulation.try_place(name, same_agent=True)]
    moving.sort(key=lambda name: -_disk_mb(simulation.specs[name]))
    unplaced = [name for name in moving if not simulation.try_place(name, same_agent=False)]
    if not unplaced:
        return simulation.reservations
    # `unknown` is the reason why the free resources could not be read, or "".
    if room.unknown:
        raise CannotRestore(
            f"it is not known whether the agents have room for new volumes: {room.unknown}. Repeat"
            f" the command later. {FORCE_HINT}"
        )
    name = unplaced[0]
    refusals = [f"{host}: {refusal}" for host, refusal in simulation.refusals[name].items()]
    reasons = "; ".join(refusals[:MAX_SHOWN_AGENTS]) or "there is no agent"
    raise CannotRestore(
        f"the present volumes are kept, so {name} needs {_disk_mb(simulation.specs[name])} MB of"
        f" disk again. The agents have room for {len(simulation.reservations)} of {len(names)}"
        f" ({reasons}). Add agents, or destroy retired volumes whose"
        f" data you can do without: `holdfast volumes list` shows them. {FORCE_HINT}"
    )


def require_free_disk_space(
    ledger: Ledger, name: str, backup: Backup, planned: Reservation
) -> None:
    """Raise CannotRestore if the agent's disk has less measured free space than the backup needs.

    Mesos counts only reservations, not what other programs write to the disk. The executor measures
    the disk of the current volumes. So this check works only if the `planned` volumes are on the
    same root disk, and if the backup is an archive of files, whose restored size is known.
    """
    manifest = backup.manifest
    current = ledger.pods[name].reservation
    if manifest is None or manifest.method != FILES:
        return
    if current is None or current.agent_id != planned.agent_id:
        return
    if any(volume.kind is not VolumeKind.ROOT for volume in (*current.volumes, *planned.volumes)):
        return
    for volume in current.volumes:
        usage = ledger.observed.volume_use.get(volume.id)
        if usage is None:
            continue
        # `usage.disk` is the size in MB of the file system that the executor sees. With an XFS
        # quota that is only the volume's size, which says nothing about the disk.
        is_of_entire_disk = usage.disk > volume.size_mb + 1
        if is_of_entire_disk and usage.free * MB < manifest.size:
            raise CannotRestore(
                f"backup {backup.id} has {manifest.size / MB:.0f} MB, and the disk of"
                f" {current.hostname} only {usage.free:.0f} MB free. Make room there, and repeat"
                " the command when `holdfast volumes list` shows it. --force tries all the same"
            )


def _disk_mb(spec: PodSpec) -> int:
    return sum(volume.size_mb for volume in spec.volumes)


class _PlacementSimulation:
    """A copy of the agents' free resources, on which instances are placed. It changes no record."""

    def __init__(
        self,
        ledger: Ledger,
        spec: PodSpec,
        names: Sequence[str],
        room: Room,
        executor: ExecutorShare,
    ) -> None:
        self._ledger = ledger
        self._owner = ReservationOwner(
            ledger.service, ledger.framework_id or "", executor, guardrails=ledger.guardrails
        )
        """The service in whose name the resources would be reserved."""
        self._pools = [AgentPool([offer]) for offer in room.agents]
        """The remaining free resources of each agent."""
        self._dummy_ids = map(str, count())
        """Ids for the simulated reservations."""
        self._current: Mapping[str, Reservation] = {
            name: pod.reservation
            for name, pod in ledger.pods.items()
            if pod.type == spec.type and pod.reservation is not None
        }
        """The current reservation of each instance of the pod type."""
        self._peers = PeerLocations(self._current).without(*names)
        """The locations of the other and the already placed instances, for placement rules."""
        self.specs = {
            name: self._with_current_sizes(ledger.with_requested_sizes(spec, name), name)
            for name in names
        }
        """The spec of each instance to place, with the volume sizes that it would get."""
        self.reservations: dict[str, Reservation] = {}
        """The simulated reservation of each instance that has been placed."""
        self.refusals: dict[str, dict[str, Refusal]] = {name: {} for name in names}
        """Why an instance does not fit on an agent, by instance and then by host name."""

        pool_by_agent = {pool.agent_id: pool for pool in self._pools}
        for name in names:
            self._free_resources_of(name, pool_by_agent)

    def _free_resources_of(self, name: str, pool_by_agent: Mapping[str, AgentPool]) -> None:
        """Add the resources that the instance frees by stopping to the pool of its agent."""
        ledger = self._ledger
        pod = ledger.pods.get(name)
        if pod is not None and pod.reservation is None and pod.address_before_restore is not None:
            # The instance has just left its reservation for another restore. Its tasks may still be
            # stopping there, so use its record from before that restore.
            retired = retired_before_restore(ledger.retired.values(), (), name)
            if retired is not None:
                pod = retired.former_record
        if pod is None or pod.reservation is None:
            return
        reservation = pod.reservation
        pool = pool_by_agent.get(reservation.agent_id)
        if pool is None:
            return
        free = pool.copy_of_free(reservation.pre_reserved_role)
        if any(task.running for task in pod.tasks):
            # No offer may have confirmed the resources yet, but running tasks prove them.
            reservation = reservation.with_all_existing()
        # Count only the parts of the reservation that are known to exist on the agent.
        free.add_as_unreserved(reservation.surely_existing)
        pool.set_free(free)  # makes `free` the pool's remaining resources

    def _with_current_sizes(self, spec: PodSpec, name: str) -> PodSpec:
        """Return the spec with volumes at least as large as the instance's current ones."""
        volumes = self._current[name].volumes if name in self._current else ()
        return spec.at_least({volume.path: int(volume.size_mb) for volume in volumes})

    def try_place(self, name: str, same_agent: bool) -> bool:
        """Place the instance on the first agent where it fits, and return whether there is one.

        With `same_agent`, try only the host on which the instance served last.
        """
        ledger = self._ledger
        pod = ledger.pods.get(name)
        home = home_of(pod) if pod is not None else None
        current = self._current.get(name)
        spec = self.specs[name]
        for pool in self._pools:
            if same_agent and (home is None or home.hostname != pool.hostname):
                continue
            # Unless svc.yml names a region, the instance stays in the region of its current agent.
            region = ledger.service.region or (current or pool).region
            # A host that is closed to new instances, as for maintenance, gives a refusal.
            outcome = maintenance_refusal(ledger, pool.hostname) or place_new_instance(
                self._owner, spec, name, pool, self._peers, region, self._dummy_ids.__next__
            )
            if isinstance(outcome, Placement):
                self.reservations[name] = outcome.reservation
                self._peers.add(name, outcome.reservation)
                return True
            self.refusals[name][pool.hostname] = outcome
        return False
