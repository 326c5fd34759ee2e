"""Says what a move reserves on its target, and when a target is of no use any more."""

import math
from collections.abc import Container, Mapping
from dataclasses import replace

from holdfast.core.disruption.cordon import closed
from holdfast.core.placement.constraints import Refusal, first_refusal
from holdfast.core.placement.evaluate import amounts
from holdfast.core.placement.guardrails import forbidden_place, forbidden_reservation
from holdfast.core.placement.owner import USUAL_SHARE
from holdfast.core.records.index import Place
from holdfast.core.records.kept_kind import with_kept_kind
from holdfast.core.records.ledger import Ledger
from holdfast.core.records.pods import Pod, Reservation, Volume
from holdfast.core.records.sizes import as_ordered
from holdfast.core.records.stored_service import StoredService
from holdfast.service.instance_names import type_of
from holdfast.service.model import Operator, PodSpec, VolumeKind, VolumeSpec
from holdfast_executor.contract.volume_use import VolumeUse

SPARE = 1.1
"""A volume gets at least so many times the size of its files, if it leaves or gets a whole disk,
or has more than its size."""


def target_spec(
    known: StoredService, used: Mapping[str, VolumeUse], pod: Pod, same_host: bool = False
) -> PodSpec:
    """Return the pod as its target is reserved: with room for every volume that it has.

    On its own host the instance has its ports already, and reserves them after the switch.
    """
    assert pod.reservation is not None
    wanted = with_kept_kind(known.service.pod(pod.type), pod, known.replicas)
    launched = known.configs[pod.launched_with].pod(pod.type) if pod.tasks else wanted
    pairs = zip(amounts(wanted, USUAL_SHARE), amounts(launched, USUAL_SHARE), strict=True)
    spec = wanted if all(new >= old for new, old in pairs) else launched
    asked = {volume.path: volume for volume in as_ordered(wanted, known.sizes, pod.name).volumes}
    volumes = (_room(v, asked.get(v.path), used.get(v.id)) for v in pod.reservation.volumes)
    return replace(
        spec,
        placement=wanted.placement,
        replicated_volumes=wanted.replicated_volumes,
        shared_volumes=tuple(volumes),
        tasks=tuple(
            replace(task, volumes=(), ports=() if same_host else task.ports) for task in spec.tasks
        ),
        resource_sets=tuple(
            replace(each, volumes=(), ports=() if same_host else each.ports)
            for each in spec.resource_sets
        ),
    )


def _room(volume: Volume, asked: VolumeSpec | None, use: VolumeUse | None) -> VolumeSpec:
    """Return the volume that svc.yml asks for, but large enough for the data of this one."""
    asked, least = asked or volume.spec, volume.size_mb
    if use is not None:
        if volume.kind is VolumeKind.MOUNT:
            least = min(least, use.used * SPARE)
        elif asked.kind is VolumeKind.MOUNT or use.used > least:  # few agents enforce the size
            least = max(least, use.used * SPARE)
    return replace(asked, size_mb=max(asked.size_mb, math.ceil(least)))


def unusable(ledger: Ledger, pod: Pod, target: Reservation, away: Container[str]) -> str:
    """Return why the instance must not go to that host; "" if it may.

    `away` are the ids of the agents that are out of reach, serviced or deactivated.
    """
    host = target.hostname
    if target.agent_id in away:
        return f"agent {host} is unreachable, deactivated or being serviced"
    if closed(ledger, host) is not None:
        return f"{host} is in maintenance"
    spec, peers = ledger.service.pod(pod.type), ledger.index.peers_of(pod.name, pod.type)
    rails = ledger.guardrails
    if why := forbidden_place(rails, spec, target, peers) or forbidden_reservation(rails, target):
        return f"the policy no longer allows {host}: {why}"
    # The target counts as an instance's place meanwhile, which would upset a comparison.
    strict = [rule for rule in spec.placement if rule.operator is not Operator.GROUP_BY]
    refusal = first_refusal(strict, target, peers)
    return f"the placement rules no longer allow {host} ({refusal})" if refusal else ""


def outgrown(source: Reservation, target: Reservation, converts: bool) -> bool:
    """Return whether the instance has got another or a larger volume since the move began.

    A conversion has its own check of the paths, and its volumes can grow after the switch.
    """
    room = {volume.path: volume.size_mb for volume in target.volumes}
    return not converts and any(
        volume.path not in room
        or (volume.kind is not VolumeKind.MOUNT and volume.size_mb > room[volume.path])
        for volume in source.volumes
    )


def forbidden_target(ledger: Ledger, name: str, at: Place) -> Refusal | None:
    """Return why the instance must not move there, as long as the others stay where they are."""
    pod_type = type_of(name)
    peers = ledger.index.peers_of(name, pod_type)
    return forbidden_place(ledger.guardrails, ledger.service.pod(pod_type), at, peers)


def barred_moves(ledger: Ledger) -> frozenset[str]:
    """Return the instances whose last move names a host that the policy forbids."""
    return frozenset(
        name
        for name, move in ledger.moves.items()
        if (at := ledger.observed.named_hosts.get(move.to)) is not None
        and ledger.rank(name) is not None
        and forbidden_target(ledger, name, at)
    )
