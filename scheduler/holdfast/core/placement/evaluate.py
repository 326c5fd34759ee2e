"""Matches a pod instance with one agent's offers, and returns what to reserve or why it cannot.

A pod instance, such as `db-0`, is one executor with its tasks and volumes. Its `Reservation` is the
record of all that it has reserved on one agent. There is one function for each kind of launch:

- `place_new_instance`: the instance has no reservation, and needs free resources.
- `place_on_reservation`: the instance starts again on its reservation and its volumes.
- `place_in_running_executor`: the executor runs, and more tasks start in it.

Two more functions serve an update that enlarges an instance. `take_room_to_grow` checks that the
agent has the additional resources, and `growth_operations` enlarges the volumes.

Mesos may drop a RESERVE or a CREATE without notice. So the record says which parts of a reservation
are *certain* to exist (`surely_existing`), and it is *confirmed* once its volumes exist and may
hold data. Mesos offers nothing that is in use. So an offer of all certain parts proves that no
executor uses them.

A *pool* is the combined offers of one agent to one role. A successful placement subtracts the
resources that it takes from the pool. Amounts are rounded to three decimals, as in Mesos.
"""

from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from dataclasses import replace

from holdfast.core.placement.constraints import Refusal, first_refusal
from holdfast.core.placement.difference import (
    Json,
    Placement,
    ReservedResources,
    compute_placement,
    reserved_disk_message,
    stacks_for_offer,
    volume_message,
    with_offered_size,
)
from holdfast.core.placement.disks import choose_disks
from holdfast.core.placement.guardrails import guardrail_refusal
from holdfast.core.placement.owner import ExecutorShare, ReservationOwner
from holdfast.core.placement.pool import AgentPool, FreeResources
from holdfast.core.placement.ports import assign_ports
from holdfast.core.records.encryption import Encryption
from holdfast.core.records.index import PeerLocations
from holdfast.core.records.reservations import ExistingResources, Port, Reservation, Volume
from holdfast.mesos import operations
from holdfast.mesos.scalars import scalar_text
from holdfast.service.model import PodSpec, TaskSpec, VolumeKind, VolumeSpec

NOTHING_OFFERED = ExistingResources(0.0, 0.0, 0.0, frozenset(), frozenset())
"""The offered parts of a reservation that does not exist yet."""


def place_new_instance(
    owner: ReservationOwner,
    spec: PodSpec,
    name: str,
    pool: AgentPool,
    peers: PeerLocations,
    home_region: str | None,
    new_id: Callable[[], str],
    previous_ports: Iterable[Port] = (),
) -> Placement | Refusal:
    """Return a new reservation for the instance `name` on the agent, or the first rule that fails.

    `peers` are the locations of the other instances of the pod type. Without a constraint on
    `@region`, the instance stays in `home_region`, which is by default the master's region: data
    leaves its region only if the service asks for that. The instance gets its `previous_ports`
    again where they are free.
    """
    refusal = (
        guardrail_refusal(owner.guardrails, spec, pool, peers)  # the operator's site policy
        or first_refusal(spec.placement, pool, peers)  # the constraints in svc.yml
        # If the site policy forbids the home region, `home` returns None, for any region.
        or region_refusal(spec, pool, owner.guardrails.home(home_region))
    )
    if refusal:
        return refusal
    free = pool.copy_of_free(spec.pre_reserved_role)
    # A port that is not `on_host` is on the instance's own IP address, and is always free.
    reusable = [port for port in previous_ports if not port.on_host or free.has_port(port.number)]
    ports = assign_ports(spec, free, reusable)
    if isinstance(ports, Refusal):
        return ports
    cpus, memory_mb, gpus = required_amounts(spec, owner.executor)
    wanted = Reservation(
        resource_id=new_id(),
        agent_id=pool.agent_id,
        hostname=pool.hostname,
        ip=pool.ip,
        region=pool.region,
        zone=pool.zone,
        attributes=pool.attributes,
        cpus=cpus,
        memory_mb=memory_mb,
        ports=ports,
        volumes=_new_volume_records(owner, spec, spec.volumes, new_id),
        gpus=gpus,
        pre_reserved_role=spec.pre_reserved_role,
        framework_id=owner.framework_id,
        new_key=True,  # label the resource id with this release's label key, not the old one
    )
    return compute_placement(owner, name, spec, wanted, pool, free, NOTHING_OFFERED)


def place_on_reservation(
    owner: ReservationOwner,
    spec: PodSpec,
    name: str,
    reservation: Reservation,
    pool: AgentPool,
    new_id: Callable[[], str],
) -> Placement | Refusal:
    """Return the instance's reservation, adjusted to `spec`, or why the instance must wait.

    The agent must offer all certain parts of a confirmed reservation. The volumes may hold data, so
    an empty volume never replaces a missing one, and nothing is resized while it may be in use.

    The cpus, memory, gpus and ports become what `spec` asks for, and new volumes are added.
    Existing volumes stay as they are, even if `spec` no longer has them.
    """
    offered = pool.offered_parts(reservation)
    missing = missing_parts(reservation, offered)
    if missing and reservation.confirmed:
        return _incomplete_offer_refusal(missing)
    free = pool.copy_of_free(reservation.pre_reserved_role)
    reusable = [
        port
        for port in reservation.ports
        if not port.on_host or port.number in offered.ports or free.has_port(port.number)
    ]
    ports = assign_ports(spec, free, reusable)
    if isinstance(ports, Refusal):
        return ports
    existing_paths = {volume.path for volume in reservation.volumes}
    added = [volume for volume in spec.volumes if volume.path not in existing_paths]
    cpus, memory_mb, gpus = required_amounts(spec, owner.executor)
    wanted = replace(
        reservation,
        agent_id=pool.agent_id,
        hostname=pool.hostname,
        ip=pool.ip,
        region=pool.region,
        zone=pool.zone,
        attributes=pool.attributes,
        cpus=cpus,
        memory_mb=memory_mb,
        gpus=gpus,
        ports=ports,
        volumes=(*reservation.volumes, *_new_volume_records(owner, spec, added, new_id)),
    )
    return compute_placement(owner, name, spec, wanted, pool, free, offered)


def place_in_running_executor(
    owner: ReservationOwner,
    spec: PodSpec,
    name: str,
    reservation: Reservation,
    tasks: Sequence[TaskSpec],
    pool: AgentPool,
) -> Placement | Refusal:
    """Return the reserved resources for starting `tasks` in the running executor, or why they wait.

    The executor uses its own cpus and memory and all volumes, so the offer lacks these. The result
    still names the volumes, because Mesos requires the same ExecutorInfo for each further task.
    """
    # A resource set is a group of resources in svc.yml that several tasks can use in turn. So each
    # set counts once.
    resource_sets = {resources.id: resources for resources in map(spec.resources, tasks)}.values()
    needed = {
        "cpus": _rounded_sum(resources.cpus for resources in resource_sets),
        "mem": _rounded_sum(resources.memory_mb for resources in resource_sets),
        "gpus": _rounded_sum(resources.gpus for resources in resource_sets),
    }
    task_names = {task.name for task in tasks}
    ports = {port.number for port in reservation.ports if port.on_host and port.task in task_names}
    free = pool.copy_of_free(reservation.pre_reserved_role)
    to_reserve = _amounts_to_reserve_again(
        needed, ports, reservation, pool.offered_parts(reservation), free
    )
    if isinstance(to_reserve, Refusal):
        return to_reserve

    # A stack is the value of `Resource.reservations`, with the role and the labels.
    stacks = owner.reservation_stacks(name, reservation)
    as_reserved = {"reservations": stacks[reservation.resource_id]}
    free.take(to_reserve)
    pool.set_free(free)
    resources = ReservedResources(
        cpus=operations.scalar("cpus", needed["cpus"]) | as_reserved,
        mem=operations.scalar("mem", needed["mem"]) | as_reserved,
        gpus=operations.scalar("gpus", needed["gpus"]) | as_reserved if needed["gpus"] else None,
        ports=operations.ports(ports) | as_reserved if ports else None,
        volumes=tuple(
            volume_message(reserved_disk_message(volume, stacks), volume, owner.service.principal)
            for volume in reservation.volumes
        ),
    )
    reserve = [operations.scalar(kind, amount) | as_reserved for kind, amount in to_reserve.items()]
    return Placement(pool.key, reservation, resources, reserve)


def _amounts_to_reserve_again(
    needed: Mapping[str, float],
    needed_ports: set[int],
    reservation: Reservation,
    offered: ExistingResources,
    free: FreeResources,
) -> dict[str, float] | Refusal:
    """Return the amounts that tasks need beyond the offered ones, by resource name, or a refusal.

    The offer may lack a part for two reasons. If the part is not certain, Mesos may have dropped
    its RESERVE, so it is reserved again from `free`. If it is certain, it exists and may be in use,
    so the tasks wait for it.
    """
    certain = reservation.surely_existing
    to_reserve: dict[str, float] = {}
    missing: list[str] = []
    for kind, unit, offered_amount, uncertain_amount in (
        ("cpus", "cpus", offered.cpus, reservation.cpus - certain.cpus),
        ("mem", "MB of memory", offered.memory_mb, reservation.memory_mb - certain.memory_mb),
        ("gpus", "gpus", offered.gpus, reservation.gpus - certain.gpus),
    ):
        shortfall = round(needed[kind] - offered_amount, 3)
        if shortfall > 0:
            to_reserve[kind] = shortfall
            reservable = round(min(uncertain_amount, free.amounts[kind]), 3)
            if shortfall > reservable:
                missing.append(f"{scalar_text(needed[kind])} {unit}")
    missing += [f"port {number}" for number in sorted(needed_ports - offered.ports)]
    return _incomplete_offer_refusal(missing) if missing else to_reserve


def _incomplete_offer_refusal(missing: Iterable[str]) -> Refusal:
    return Refusal("reservation", f"waits until the agent offers {', '.join(missing)} again")


def growth_operations(
    owner: ReservationOwner, spec: PodSpec, name: str, reservation: Reservation, pool: AgentPool
) -> tuple[list[Json], FreeResources] | Refusal:
    """Return the RESERVE and GROW_VOLUME operations that give the volumes the sizes in `spec`.

    The list is empty if no volume is too small. The second result is the agent's free resources
    after the operations; the pool itself is not changed. All volumes must be in the pool. A launch
    can use them only when the agent offers them again in their new size.
    """
    stacks = stacks_for_offer(owner, name, reservation, pool)
    free = pool.copy_of_free(reservation.pre_reserved_role)
    volumes = [with_offered_size(volume, pool) for volume in reservation.volumes]
    result: list[Json] = []
    for volume, growth_mb in _too_small_volumes(spec, volumes):
        parts = pool.reserved[volume.resource_id]
        # Reserved space beside the volume remains if Mesos dropped an earlier GROW_VOLUME.
        reserved_mb = sum(part.amount for part in parts if part.persistence_id is None)
        missing_mb = round(growth_mb - reserved_mb, 3)
        if missing_mb > 0:
            if refusal := _take_space_beside(free, volume, missing_mb):
                return refusal
            missing_space = reserved_disk_message(replace(volume, size_mb=missing_mb), stacks)
            result.append(operations.reserve([missing_space]))
        addition = reserved_disk_message(replace(volume, size_mb=growth_mb), stacks)
        offered_volume = next(part for part in parts if part.persistence_id == volume.id)
        result.append(operations.grow_volume(offered_volume.raw, addition))
    return result, free


def _too_small_volumes(spec: PodSpec, volumes: Iterable[Volume]) -> Iterator[tuple[Volume, float]]:
    """Yield each volume that is smaller than `spec` asks for, with the difference in MB.

    MOUNT disks are left out. A volume on a MOUNT disk cannot grow, and an existing volume gets a
    MOUNT disk only by `holdfast pod move`.
    """
    wanted_mb = {
        volume.path: volume.size_mb
        for volume in spec.volumes
        if volume.kind is not VolumeKind.MOUNT
    }
    for volume in volumes:
        growth_mb = round(wanted_mb.get(volume.path, 0) - volume.size_mb, 3)
        if growth_mb > 0 and volume.kind is not VolumeKind.MOUNT:
            yield volume, growth_mb


def _take_space_beside(free: FreeResources, volume: Volume, size_mb: float) -> Refusal | None:
    """Subtract space on the volume's own disk from `free`. Return a refusal if it lacks that."""
    if volume.source is None:  # the root disk
        return free.take({"disk": size_mb}, already_held=("disk",))
    same_disk = [disk for disk in free.disks if disk.source and disk.source.raw == volume.source]
    if not same_disk or same_disk[0].amount < size_mb:
        offered = scalar_text(same_disk[0].amount) if same_disk else "none"
        text = f"volume {volume.path} needs {scalar_text(size_mb)} more, its disk offers {offered}"
        return Refusal("disk", text)
    free.take_disk(same_disk[0], size_mb)
    return None


def take_room_to_grow(
    executor: ExecutorShare, spec: PodSpec, reservation: Reservation, free: FreeResources
) -> Refusal | None:
    """Subtract from `free` what `spec` needs beyond the reservation. Return None if all is free.

    Otherwise return a refusal for the first resource that is short. `free` must be a copy. With an
    empty `free`, a refusal means that the instance must grow.
    """
    ports = assign_ports(spec, free, reservation.ports)
    if isinstance(ports, Refusal):
        return ports
    cpus, memory_mb, gpus = required_amounts(spec, executor)
    reserved = {"cpus": reservation.cpus, "mem": reservation.memory_mb, "gpus": reservation.gpus}
    wanted = {"cpus": cpus, "mem": memory_mb, "gpus": gpus}
    refusal = free.take(
        {kind: max(0.0, round(wanted[kind] - reserved[kind], 3)) for kind in wanted},
        {port.number for port in ports if port.on_host} - reservation.host_ports,
        already_held=[kind for kind, amount in reserved.items() if amount],
    )
    if refusal is not None:
        return refusal
    for volume, growth_mb in _too_small_volumes(spec, reservation.volumes):
        if refusal := _take_space_beside(free, volume, growth_mb):
            return refusal
    existing_paths = {volume.path for volume in reservation.volumes}
    added = [volume for volume in spec.volumes if volume.path not in existing_paths]
    disks = choose_disks(added, free)
    return disks if isinstance(disks, Refusal) else None


def missing_parts(reservation: Reservation, offered: ExistingResources) -> list[str]:
    """Return a description of each certain part that is not offered, such as "port 5432".

    An empty list proves that no executor uses the reservation.
    """
    certain = reservation.surely_existing
    missing = []
    for unit, certain_amount, offered_amount in (
        ("cpus", certain.cpus, offered.cpus),
        ("MB of memory", certain.memory_mb, offered.memory_mb),
        ("gpus", certain.gpus, offered.gpus),
    ):
        if offered_amount < certain_amount:
            missing.append(f"{scalar_text(certain_amount)} {unit}")
    for number in sorted(certain.ports - offered.ports):
        missing.append(f"port {number}")
    missing_volume_ids = certain.volumes - offered.volumes
    for volume in reservation.volumes:
        if volume.id in missing_volume_ids:
            missing.append(f"volume {volume.id}")
    return missing


def are_all_volumes_offered(reservation: Reservation, offered: ExistingResources) -> bool:
    """Return whether all volumes of the reservation are offered, so that nothing uses them."""
    return offered.volumes.issuperset(volume.id for volume in reservation.volumes)


def required_amounts(spec: PodSpec, executor: ExecutorShare) -> tuple[float, float, float]:
    """Return the cpus, the memory in MB and the gpus of one instance, including its executor."""
    resource_sets = spec.reserved_sets
    cpus = _rounded_sum((executor.cpus, *(resources.cpus for resources in resource_sets)))
    memory_mb = executor.memory_mb + sum(resources.memory_mb for resources in resource_sets)
    gpus = _rounded_sum(resources.gpus for resources in resource_sets)
    return cpus, memory_mb, gpus


def _rounded_sum(values: Iterable[float]) -> float:
    return round(sum(values), 3)


def _new_volume_records(
    owner: ReservationOwner,
    spec: PodSpec,
    volume_specs: Iterable[VolumeSpec],
    new_id: Callable[[], str],
) -> tuple[Volume, ...]:
    """Return the records of volumes that do not exist yet. Their disks are chosen later.

    `spec` may come from a previous version of svc.yml. If the current version asks for encryption,
    the new volume is encrypted all the same.
    """
    volumes = []
    for wanted in volume_specs:
        requested = owner.service.encryption_of(spec.type, wanted.path) or wanted.encryption
        encryption = Encryption(requested.secret, new=True) if requested is not None else None
        volume = Volume(
            id=new_id(),
            resource_id=new_id(),
            path=wanted.path,
            size_mb=wanted.size_mb,
            encryption=encryption,
            new_key=True,
        )
        volumes.append(volume)
    return tuple(volumes)


def region_refusal(spec: PodSpec, pool: AgentPool, home_region: str | None) -> Refusal | None:
    """Return a refusal if the agent is outside `home_region`, unless a constraint names regions.

    A `home_region` of None allows all regions. An agent without a fault domain is always allowed,
    because it counts as being in the master's region.
    """
    if home_region is None or "@region" in spec.placement_fields:
        return None
    if pool.region in (None, home_region):
        return None
    return Refusal(
        "@region", f"the agent is in region {pool.region}, but the service stays in {home_region}"
    )
