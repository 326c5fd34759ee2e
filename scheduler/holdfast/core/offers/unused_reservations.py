"""Gives up a reservation on which a pod instance has never run, so that it can try another agent.

An instance normally stays with its reservation for ever, because its data is there. But if no task
has ever started there, the volumes are empty and the instance is free to leave. It leaves if:

- svc.yml now asks for volumes that the reserved ones cannot become;
- Mesos never made the reservation, or the launch never started;
- the agent refuses the launch again and again.

The *ledger* holds the service's records, and a `Pod` is the record of one instance. A reservation
that is given up becomes a `Retired` record. Its cpus, memory and ports are unreserved when they are
offered. Its volumes are kept until they are destroyed by name.
"""

from collections.abc import Callable, Mapping
from dataclasses import replace

from holdfast.core.instances.availability import never_started
from holdfast.core.placement.owner import role_for
from holdfast.core.placement.pool import AgentPool, PoolKey
from holdfast.core.records.causes import Cause, CauseCode
from holdfast.core.records.ledger import Ledger
from holdfast.core.records.pods import Pod, Retired
from holdfast.service.model import PodSpec, VolumeSpec

NEVER_RESERVED_SECONDS = 3.0
"""How long after the end of the tasks an offer without the reservation proves that Mesos never made
it. An earlier offer may lack resources that are still on their way back to the allocator."""

ABANDON_SECONDS = 30.0
"""How long the reservation of a launch that never started is kept, if no offer gives that proof."""

MAX_REFUSED_LAUNCHES = 3
"""After this many launches in a row that never started, the instance tries another agent."""


def is_outdated(pod: Pod, spec: PodSpec) -> bool:
    """Return whether the reservation has no data, and its role or a volume does not suit `spec`."""
    reservation = pod.reservation
    if reservation is None or pod.may_hold_data:
        return False
    if reservation.pre_reserved_role != spec.pre_reserved_role:
        return True
    reserved_by_path = {volume.path: volume.spec for volume in reservation.volumes}
    for wanted in spec.volumes:
        reserved = reserved_by_path.get(wanted.path)
        if reserved is not None and not _satisfies(reserved, wanted):
            return True
    return False


def _satisfies(reserved: VolumeSpec, wanted: VolumeSpec) -> bool:
    lacks_encryption = wanted.encryption is not None and reserved.encryption is None
    is_too_small = reserved.size_mb < wanted.size_mb
    return reserved.kind is wanted.kind and not is_too_small and not lacks_encryption


def give_up_unused(
    ledger: Ledger,
    new_id: Callable[[], str],
    pod: Pod,
    spec: PodSpec,
    pools: Mapping[PoolKey, AgentPool],
    now: float,
) -> str | None:
    """Give up the reservation if it is useless for `spec`, and return why. None if it is kept.

    `pools` are the current offers, by agent and role. The caller has checked that they contain no
    part of the reservation, or else that `is_outdated` holds. There are three cases:

    1. svc.yml asks for other volumes, and the reserved ones have no data.
    2. The tasks have ended, and a later offer of the agent lacks the reservation. So Mesos has
       dropped the RESERVE.
    3. No offer proves that, but the launch never started, and ended ABANDON_SECONDS ago.
    """
    reservation = pod.reservation
    assert reservation is not None
    hostname = reservation.hostname
    if is_outdated(pod, spec):
        why = f"nothing ran on {hostname}, and svc.yml now asks for other volumes"
        give_up_reservation(ledger, new_id, pod, why, now)
        return why

    # Cases 2 and 3 do not apply to a `confirmed` reservation: its volumes are known to exist, and
    # may hold data.
    if reservation.confirmed or not all(task.dead for task in pod.tasks):
        return None
    ended_at = max((task.since for task in pod.tasks), default=0.0)
    role = role_for(ledger.service, reservation.pre_reserved_role)
    pool = pools.get(PoolKey(reservation.agent_id, role))
    if pool is not None:
        # The scheduler may have held the offers for a while. `made_after` is when they arrived.
        observed_at = min(now, pool.made_after)
        if observed_at - ended_at > NEVER_RESERVED_SECONDS:
            ledger.put_pod(replace(pod, reservation=None))  # there is nothing to retire
            return f"nothing was reserved on {hostname}"
    if never_started(pod) and now - ended_at > ABANDON_SECONDS:
        why = f"releasing the reservation on {hostname}: the launch never started"
        give_up_reservation(ledger, new_id, pod, why, now)
        return why
    return None


def agents_that_refuse(ledger: Ledger, pod: Pod) -> frozenset[str]:
    """Return the ids of the agents to avoid, if the instance's agent keeps refusing its launch.

    These are its current agent, and all earlier agents on which it never ran. The result is empty
    while the instance should try its current agent again.
    """
    failures_in_a_row = min((task.failure_count for task in pod.tasks), default=0)
    if pod.may_hold_data or failures_in_a_row < MAX_REFUSED_LAUNCHES:
        return frozenset()
    # A task reaches its goal when it becomes available, or finishes.
    has_working_instance = bool(ledger.index.instances_with_goal_reached)
    if not has_working_instance:  # then svc.yml may be at fault, and not the agent
        return frozenset()
    earlier_records = [
        ledger.retired[id_].former_record for id_ in ledger.index.retired_of(pod.name)
    ]
    return frozenset(
        record.reservation.agent_id
        for record in (pod, *earlier_records)
        if record.reservation is not None and not record.may_hold_data
    )


def give_up_reservation(
    ledger: Ledger, new_id: Callable[[], str], pod: Pod, why: str, now: float
) -> Retired:
    """Move the instance's reservation into a new `Retired` record, and return that record."""
    retired = Retired(new_id(), replace(pod, tasks=()), Cause(CauseCode.NEVER_STARTED, why), now)
    ledger.put_retired(retired)
    ledger.put_pod(replace(pod, reservation=None))
    return retired
