"""Judges places that are known without a search: reservations, and hosts that moves name."""

from dataclasses import replace

from holdfast.core.instances.requirement import Requirement
from holdfast.core.placement.guardrails import forbidden_reservation
from holdfast.core.placement.pool import AgentPool
from holdfast.core.records.ledger import Ledger
from holdfast.core.records.pods import Pod
from holdfast.service.policy.breach import Breach


def forbidden_start(
    ledger: Ledger, pod: Pod, wanted: Requirement, region: str | None
) -> Breach | None:
    """Return why the instance must not start on its reservation, whose agent is in that region.

    It always may next to its data. Only a first start and a restore would bring data there.
    """
    restores = pod.restore_task in wanted.tasks
    if not ledger.guardrails.applies or (pod.may_hold_data and not restores):
        return None
    assert pod.reservation is not None
    return forbidden_reservation(ledger.guardrails, replace(pod.reservation, region=region))


def follow_domain(ledger: Ledger, pool: AgentPool) -> None:
    """Note the region and zone of the instances on an agent: it can get them while they run."""
    if ledger.index.asked_for.get(pool.hostname):
        ledger.observed.named_hosts[pool.hostname] = pool
    for name in ledger.index.on_agent(pool.agent_id) if ledger.guardrails.applies else ():
        pod = ledger.pods[name]
        held = pod.reservation
        if held is not None and (held.region, held.zone) != (pool.region, pool.zone):
            here = replace(held, region=pool.region, zone=pool.zone)
            ledger.put_pod(replace(pod, reservation=here))
