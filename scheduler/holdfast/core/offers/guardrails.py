"""Judges places that are known without a search: reservations, and hosts that moves name."""

from dataclasses import replace

from holdfast.core.instances.requirement import Requirement
from holdfast.core.placement.constraints import Refusal
from holdfast.core.placement.guardrails import forbidden_place, forbidden_reservation
from holdfast.core.placement.pool import AgentPool
from holdfast.core.records.index import Place
from holdfast.core.records.ledger import Ledger
from holdfast.core.records.pods import Pod
from holdfast.service.instance_names import type_of
from holdfast.service.model import backup_task
from holdfast.service.policy.breach import Breach


def forbidden_start(
    ledger: Ledger, pod: Pod, wanted: Requirement, region: str | None
) -> Breach | None:
    """Return why the instance must not start on its reservation, whose agent is in that region.

    It always may next to its data. Only a first start and a restore would bring data there.
    """
    restores = pod.source is not None and backup_task(pod.source.backup) in wanted.tasks
    if not ledger.guardrails.applies or (pod.may_hold_data and not restores):
        return None
    assert pod.reservation is not None
    return forbidden_reservation(ledger.guardrails, replace(pod.reservation, region=region))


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


def follow_domain(ledger: Ledger, pool: AgentPool) -> None:
    """Note the region and zone of the instances on an agent: it can get them while they run."""
    if any(move.to == pool.hostname for move in ledger.moves.values()):
        ledger.observed.named_hosts[pool.hostname] = pool
    for name in ledger.index.on_agent(pool.agent_id) if ledger.guardrails.applies else ():
        pod = ledger.pods[name]
        held = pod.reservation
        if held is not None and (held.region, held.zone) != (pool.region, pool.zone):
            here = replace(held, region=pool.region, zone=pool.zone)
            ledger.put_pod(replace(pod, reservation=here))
