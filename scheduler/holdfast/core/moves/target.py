"""Computes what a move must reserve on its target, and checks whether a target is still usable.

A move copies an instance's data from its *source* reservation to a new *target* reservation. That
can take hours. Meanwhile the target's agent may fail, or the volumes, the placement rules and the
cluster's policy (its *guardrails*) may change. So `MoveRunner` repeats the checks until the
instance switches to the target.

`pod` is the record of the instance, and `ledger` holds all records of the service in memory.
"""

import math
from collections.abc import Container, Mapping
from dataclasses import replace

from holdfast.core.disruption.cordon import maintenance_refusal
from holdfast.core.placement.constraints import Refusal, first_refusal
from holdfast.core.placement.evaluate import required_amounts
from holdfast.core.placement.guardrails import guardrail_refusal, reservation_breach
from holdfast.core.placement.owner import DEFAULT_EXECUTOR_SHARE
from holdfast.core.records.index import AgentLocation
from holdfast.core.records.kept_volume_kind import with_present_volume_kind
from holdfast.core.records.ledger import Ledger
from holdfast.core.records.pods import Pod
from holdfast.core.records.reservations import Reservation, Volume
from holdfast.core.records.sizes import with_requested_sizes
from holdfast.core.records.stored_service import StoredService
from holdfast.service.instance_names import type_of
from holdfast.service.model import Operator, PodSpec, VolumeKind, VolumeSpec
from holdfast_executor.contract.volume_use import VolumeUse

SIZE_MARGIN = 1.1
"""When a target volume is sized by the measured data, it gets this multiple of the data."""


def target_spec(
    records: StoredService, volume_use: Mapping[str, VolumeUse], pod: Pod, same_host: bool = False
) -> PodSpec:
    """Return the pod definition by which a target is reserved, with room for each present volume.

    `volume_use` has the last measurements by volume id. With `same_host` the result has no ports:
    the instance still holds them on that host, and reserves them again after the switch.
    """
    assert pod.reservation is not None
    # The current definition, but with the kind of volumes (local or replicated) that the pod has.
    wanted = with_present_volume_kind(records.service.pod(pod.type), pod, records.replicas)
    launched = records.configs[pod.launched_with].pod(pod.type) if pod.tasks else wanted
    # An update may not have reached the instance yet, so it may start on the target with the
    # definition of its last launch. If the current definition has less of any resource, reserve as
    # for that launch.
    amount_pairs = zip(
        required_amounts(wanted, DEFAULT_EXECUTOR_SHARE),
        required_amounts(launched, DEFAULT_EXECUTOR_SHARE),
        strict=True,
    )
    spec = wanted if all(new >= old for new, old in amount_pairs) else launched
    # Operators may have given this instance larger volumes than svc.yml has.
    resized = with_requested_sizes(wanted, records.sizes, pod.name)
    wanted_by_path = {volume.path: volume for volume in resized.volumes}
    target_volumes = tuple(
        _target_volume(volume, wanted_by_path.get(volume.path), volume_use.get(volume.id))
        for volume in pod.reservation.volumes
    )
    # All volumes are listed once, at the level of the pod.
    return replace(
        spec,
        placement=wanted.placement,
        replicated_volumes=wanted.replicated_volumes,
        shared_volumes=target_volumes,
        tasks=tuple(
            replace(task, volumes=(), ports=() if same_host else task.ports) for task in spec.tasks
        ),
        resource_sets=tuple(
            replace(resource_set, volumes=(), ports=() if same_host else resource_set.ports)
            for resource_set in spec.resource_sets
        ),
    )


def _target_volume(source: Volume, wanted: VolumeSpec | None, use: VolumeUse | None) -> VolumeSpec:
    """Return the volume that svc.yml asks for, enlarged to hold the data of the `source` volume.

    `wanted` is None if svc.yml no longer has the volume. `use` is None without a measurement.
    """
    wanted = wanted or source.spec
    min_size_mb: float = source.size_mb
    if use is not None:
        data_mb = use.used * SIZE_MARGIN
        exceeds_its_size = use.used > source.size_mb  # few agents enforce the size
        if source.kind is VolumeKind.MOUNT:
            min_size_mb = min(min_size_mb, data_mb)  # the disk may be far larger than the data
        # A new MOUNT disk cannot hold more than its size, so it must fit the measured data.
        elif wanted.kind is VolumeKind.MOUNT or exceeds_its_size:
            min_size_mb = max(min_size_mb, data_mb)
    return replace(wanted, size_mb=max(wanted.size_mb, math.ceil(min_size_mb)))


def why_target_unusable(
    ledger: Ledger, pod: Pod, target: Reservation, unavailable_agent_ids: Container[str]
) -> str | None:
    """Return why the instance must not move to the reserved target, or None if it may."""
    host = target.hostname
    if target.agent_id in unavailable_agent_ids:
        return f"agent {host} is unreachable, deactivated or being serviced"
    if maintenance_refusal(ledger, host) is not None:
        return f"{host} is in maintenance"
    spec = ledger.service.pod(pod.type)
    peers = ledger.index.peers_of(pod.name, pod.type)
    guardrails = ledger.guardrails
    breach = guardrail_refusal(guardrails, spec, target, peers)
    breach_of_policy = breach or reservation_breach(guardrails, target)
    if breach_of_policy:
        return f"the policy no longer allows {host}: {breach_of_policy}"
    # GROUP_BY is not checked again. It compares the numbers of instances in each group. During a
    # move both the source and the target count, which would distort that comparison.
    rules = [rule for rule in spec.placement if rule.operator is not Operator.GROUP_BY]
    refusal = first_refusal(rules, target, peers)
    return f"the placement rules no longer allow {host} ({refusal})" if refusal else None


def has_outgrown_target(source: Reservation, target: Reservation, is_conversion: bool) -> bool:
    """Return whether the source has got a new or a larger volume since the target was reserved.

    A conversion between local and replicated volumes is exempt. It has its own check of the paths,
    and its volumes can grow after the switch.
    """
    if is_conversion:
        return False
    target_mb_by_path = {volume.path: volume.size_mb for volume in target.volumes}
    for volume in source.volumes:
        if volume.path not in target_mb_by_path:
            return True
        if volume.kind is not VolumeKind.MOUNT and volume.size_mb > target_mb_by_path[volume.path]:
            return True
    return False


def policy_refusal(ledger: Ledger, name: str, agent: AgentLocation) -> Refusal | None:
    """Return why the policy forbids the agent for the named instance, or None if it allows it.

    The answer assumes that the other instances stay on their agents.
    """
    pod_type = type_of(name)
    peers = ledger.index.peers_of(name, pod_type)
    return guardrail_refusal(ledger.guardrails, ledger.service.pod(pod_type), agent, peers)


def forbidden_moves(ledger: Ledger) -> frozenset[str]:
    """Return the instances whose last move names a host (`--to`) that the policy forbids."""
    names = set()
    for name, move in ledger.moves.items():
        # The region and zone of the named host, if this scheduler has seen them.
        agent = ledger.observed.named_move_targets.get(move.to)
        if agent is None:
            continue
        is_in_definition = ledger.position_if_wanted(name) is not None
        if is_in_definition and policy_refusal(ledger, name, agent):
            names.add(name)
    return frozenset(names)
