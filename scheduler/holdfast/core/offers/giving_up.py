"""The stages that give up a reservation on which a pod instance has no data and cannot start.

An instance normally waits for its own agent, because its data is there. If it has never run there,
it can safely take another agent instead. No stage here gives up a reservation that may hold data.

A stage is one check or action in the attempt to start an instance; `stages.py` has their order. It
returns an outcome to end the attempt, or None to continue. `matching` has the offers and the
service's records (the *ledger*), and `attempt.wanted` is the instance to start.
A stage that clears `attempt.reserved` lets a later stage find a new agent in the same offers.
"""

from holdfast.core.offers.attempt import MatchingState, StartAttempt
from holdfast.core.offers.cannot_encrypt import leave_agent, must_leave_agent
from holdfast.core.offers.guardrails import start_breach
from holdfast.core.offers.outcomes import WAIT, LaunchOutcome, WaitOutcome
from holdfast.core.offers.placing import ANEW
from holdfast.core.offers.unused_reservations import (
    agents_that_refuse,
    give_up_reservation,
    give_up_unused,
)
from holdfast.core.placement.guardrails import as_refusal


def leave_agent_that_cannot_encrypt(
    matching: MatchingState, attempt: StartAttempt
) -> WaitOutcome | None:
    """Give up the reservation if the launch there failed because the disk cannot encrypt."""
    reserved = attempt.reserved
    if reserved is None or not must_leave_agent(reserved.pod):
        return None
    log_line = leave_agent(matching.ledger, matching.new_id, reserved.pod, matching.now)
    # None means that the failed container may still mount an external volume.
    if log_line is None:
        why = "encryption: it cannot encrypt, and has yet to unmount the external volumes"
        matching.result.refuse(reserved.pod.name, reserved.reservation.hostname, why)
        return WAIT
    matching.result.log_lines.append(log_line)
    matching.agents.on_reservation_left(reserved.reservation)
    attempt.reserved = None
    return None


def leave_forbidden_agent(matching: MatchingState, attempt: StartAttempt) -> WaitOutcome | None:
    """Give up the reservation if the operator's site policy forbids data on its agent.

    A later offer gives the instance a new reservation. The instance keeps the reservation if a task
    may have written data there, or while the policy's rules for the service are unknown.
    """
    ledger, reserved = matching.ledger, attempt.reserved
    if reserved is None or reserved.offer is None:
        return None
    pod, hostname = reserved.pod, reserved.offer.hostname
    if pod.may_hold_data or ledger.guardrails.unknown is not None:
        return None
    # A breach names the rule of the policy that the start would break.
    breach = start_breach(ledger, pod, attempt.wanted, reserved.offer.region)
    if breach is None:
        return None
    give_up_reservation(
        ledger, matching.new_id, pod, f"nothing ran on {hostname}: {breach}", matching.now
    )
    matching.agents.on_reservation_left(reserved.reservation)
    matching.result.log_lines.append(f"{pod.name} leaves {hostname}: {breach}")
    matching.result.refuse(pod.name, hostname, str(as_refusal(breach)))
    return WAIT


def leave_agent_that_refuses_launches(
    matching: MatchingState, attempt: StartAttempt
) -> LaunchOutcome | None:
    """Launch the instance on another agent if its own agent has refused several launches in a row.

    The instance keeps its reservation until another agent can take it.
    """
    reserved = attempt.reserved
    if reserved is None or reserved.offer is None:
        return None
    pod = reserved.pod
    refusing_agent_ids = agents_that_refuse(matching.ledger, pod)
    if not refusing_agent_ids:
        return None
    placement = matching.agent_search.find(
        matching.owner,
        attempt.wanted,
        matching.agents,
        matching.region,
        matching.result,
        matching.now,
        refusing_agent_ids,
    )
    if placement is None:
        return None
    why = f"agent {reserved.offer.hostname} cannot start it: {pod.tasks[0].message}"
    give_up_reservation(matching.ledger, matching.new_id, pod, why, matching.now)
    matching.agents.on_reservation_left(reserved.reservation)
    matching.result.log_lines.append(f"{pod.name} moves to another agent: {why}")
    return LaunchOutcome(placement, ANEW)


def leave_unused_reservation(matching: MatchingState, attempt: StartAttempt) -> None:
    """Give up the reservation if it never came into use, or if svc.yml asks for other volumes."""
    reserved = attempt.reserved
    if reserved is None:
        return
    why = give_up_unused(
        matching.ledger,
        matching.new_id,
        reserved.pod,
        attempt.wanted.spec,
        matching.agents.pools_by_key,
        matching.now,
    )
    if why is None:
        return
    matching.result.log_lines.append(f"{reserved.pod.name}: {why}")
    matching.agents.on_reservation_left(reserved.reservation)
    attempt.reserved = None
