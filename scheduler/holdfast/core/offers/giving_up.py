"""The stages that give up a reservation on which the pod instance has no data and cannot start."""

from holdfast.core.offers.attempt import Attempt, Matching
from holdfast.core.offers.cannot_encrypt import leave_agent, must_leave
from holdfast.core.offers.guardrails import forbidden_start
from holdfast.core.offers.outcomes import WAIT, Launch, Wait
from holdfast.core.offers.placing import ANEW
from holdfast.core.offers.unused import give_up, give_up_unused, refused_by
from holdfast.core.placement.guardrails import as_refusal


def leave_agent_that_cannot_encrypt(matching: Matching, attempt: Attempt) -> Wait | None:
    """Give up the reservation if the launch there failed because the disk cannot encrypt."""
    reserved = attempt.reserved
    if reserved is None or not must_leave(reserved.pod):
        return None
    decision = leave_agent(matching.ledger, matching.new_id, reserved.pod, matching.now)
    if not decision:
        why = "encryption: it cannot encrypt, and has yet to unmount the external volumes"
        matching.result.refuse(reserved.pod.name, reserved.reservation.hostname, why)
        return WAIT
    matching.result.decisions.append(decision)
    matching.agents.left(reserved.reservation)
    attempt.reserved = None
    return None


def leave_forbidden_agent(matching: Matching, attempt: Attempt) -> Wait | None:
    """Give up the reservation if the site policy forbids its agent. A later offer gives a new one.

    The instance keeps the reservation while the policy is unknown.
    """
    ledger, reserved = matching.ledger, attempt.reserved
    if reserved is None or reserved.offer is None:
        return None
    pod, hostname = reserved.pod, reserved.offer.hostname
    if pod.may_hold_data or ledger.guardrails.unknown is not None:
        return None
    breach = forbidden_start(ledger, pod, attempt.wanted, reserved.offer.region)
    if breach is None:
        return None
    give_up(ledger, matching.new_id, pod, f"nothing ran on {hostname}: {breach}", matching.now)
    matching.result.decisions.append(f"{pod.name} leaves {hostname}: {breach}")
    matching.result.refuse(pod.name, hostname, str(as_refusal(breach)))
    return WAIT


def leave_agent_that_refuses_launches(matching: Matching, attempt: Attempt) -> Launch | None:
    """Launch the instance on another agent if its own agent has refused several launches in a row.

    The instance keeps its reservation until another agent can take it.
    """
    reserved = attempt.reserved
    if reserved is None or reserved.offer is None:
        return None
    pod = reserved.pod
    refusing = refused_by(matching.ledger, pod)
    if not refusing:
        return None
    placement = matching.new_places.find(
        matching.owner,
        attempt.wanted,
        matching.agents,
        matching.region,
        matching.result,
        matching.now,
        refusing,
    )
    if placement is None:
        return None
    why = f"agent {reserved.offer.hostname} cannot start it: {pod.tasks[0].message}"
    give_up(matching.ledger, matching.new_id, pod, why, matching.now)
    matching.agents.left(reserved.reservation)
    matching.result.decisions.append(f"{pod.name} moves to another agent: {why}")
    return Launch(placement, ANEW)


def leave_unused_reservation(matching: Matching, attempt: Attempt) -> None:
    """Give up the reservation if Mesos never made it, or if svc.yml asks for other volumes."""
    reserved = attempt.reserved
    if reserved is None:
        return
    why = give_up_unused(
        matching.ledger,
        matching.new_id,
        reserved.pod,
        attempt.wanted.spec,
        matching.agents.by_key,
        matching.now,
    )
    if why is None:
        return
    matching.result.decisions.append(f"{reserved.pod.name}: {why}")
    matching.agents.left(reserved.reservation)
    attempt.reserved = None
