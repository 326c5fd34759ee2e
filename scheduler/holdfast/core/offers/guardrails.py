"""Applies the operator's site policy to reservations that already exist.

The site policy limits where a service may keep data, for example to certain regions. Its rules for
one service are the *guardrails*, and a `Breach` names the rule that would be broken.
`placement/guardrails.py` checks an agent before a pod instance reserves resources there. But the
policy or the agent's region can change afterwards. So this module checks again before data first
arrives, and keeps the recorded regions current.

The `ledger` holds the service's records, and a `Pod` is the record of one instance.
"""

from dataclasses import replace

from holdfast.core.instances.requirement import Requirement
from holdfast.core.placement.guardrails import reservation_breach
from holdfast.core.placement.pool import AgentPool
from holdfast.core.records.ledger import Ledger
from holdfast.core.records.pods import Pod
from holdfast.service.policy.breach import Breach


def start_breach(
    ledger: Ledger, pod: Pod, wanted: Requirement, region: str | None
) -> Breach | None:
    """Return the breach if the wanted tasks may not start on the reservation, or None if they may.

    `region` is the agent's current region. An instance may always restart next to its data. Only a
    first start and a restore from a backup bring data to the agent, so only these are checked.
    """
    if not ledger.guardrails.applies:
        return None
    is_restore = pod.restore_task in wanted.tasks
    if pod.may_hold_data and not is_restore:
        return None
    assert pod.reservation is not None
    return reservation_breach(ledger.guardrails, replace(pod.reservation, region=region))


def record_fault_domain(ledger: Ledger, pool: AgentPool) -> None:
    """Record the region and the zone that an agent's offers (`pool`) show.

    An agent can get its fault domain while instances run on it, so their records are updated. If an
    operator has named the host as the target of a move, its location is remembered as well. The
    scheduler can then report that the policy forbids the move.
    """
    is_move_target = ledger.index.move_count_by_named_host.get(pool.hostname)
    if is_move_target:
        ledger.observed.named_move_targets[pool.hostname] = pool
    if not ledger.guardrails.applies:
        return
    for name in ledger.index.instances_on_agent(pool.agent_id):
        pod = ledger.pods[name]
        reservation = pod.reservation
        if reservation is None:
            continue
        if (reservation.region, reservation.zone) != (pool.region, pool.zone):
            updated = replace(reservation, region=pool.region, zone=pool.zone)
            ledger.put_pod(replace(pod, reservation=updated))
