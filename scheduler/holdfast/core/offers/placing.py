"""The stages that place a pod instance: in its executor, on its reservation, or on a new agent."""

from holdfast.core.launch.idle_cpus import as_run_by
from holdfast.core.offers.attempt import Attempt, Matching, Reserved
from holdfast.core.offers.outcomes import WAIT, Launch, Wait
from holdfast.core.offers.unrecorded_tasks import unrecorded_task
from holdfast.core.offers.unused import is_outdated
from holdfast.core.placement.constraints import Refusal
from holdfast.core.placement.difference import Placement
from holdfast.core.placement.evaluate import join, resume
from holdfast.core.placement.owner import role_for
from holdfast.core.placement.pool import AgentPool, PoolKey
from holdfast.core.records.pods import Pod, Reservation

JOINING = "in its running executor"
RESUMING = "again on its volumes"
ANEW = "as a new instance"
ATTACHING = "with its replicated volumes"


def join_running_executor(matching: Matching, attempt: Attempt) -> Launch | Wait | None:
    """Launch tasks in the instance's running executor, if the requirement asks for that."""
    ledger, wanted = matching.ledger, attempt.wanted
    if not wanted.join:
        return None
    unrecorded = unrecorded_task(ledger, wanted, matching.now)
    if unrecorded is not None:  # the running executor may not be the recorded executor
        matching.result.refuse(wanted.name, unrecorded.hostname, unrecorded.reason)
        return WAIT
    pod = ledger.pods[wanted.name]
    reservation = pod.reservation
    assert reservation is not None
    role = role_for(ledger.service, reservation.pre_reserved_role)
    offer = matching.agents.by_key.get(PoolKey(reservation.agent_id, role))
    if offer is None:
        return WAIT
    spec = as_run_by(pod.executor, wanted.spec)
    tasks = [spec.task(name) for name in wanted.tasks]
    joined = join(matching.owner, spec, pod.name, reservation, tasks, offer)
    if isinstance(joined, Refusal):
        matching.result.refuse(wanted.name, offer.hostname, str(joined))
        return WAIT
    return Launch(joined, JOINING)


def find_reservation(matching: Matching, attempt: Attempt) -> None:
    """Look up the instance's reservation and the offer that contains it, for the next stages."""
    pod = matching.ledger.pods.get(attempt.wanted.name)
    if pod is None or pod.reservation is None:
        attempt.reserved = None
    else:
        attempt.reserved = Reserved(pod, pod.reservation, matching.agents.holding(pod.reservation))


def resume_on_reservation(matching: Matching, attempt: Attempt) -> Launch | Wait | None:
    """Launch the instance on its offered reservation, or wait until the agent can run it there."""
    reserved, spec = attempt.reserved, attempt.wanted.spec
    if reserved is None or reserved.offer is None or is_outdated(reserved.pod, spec):
        return None
    pod, offer, now = reserved.pod, reserved.offer, matching.now
    expected = _expected_in_offer(pod, reserved.reservation, offer)
    expected = matching.bare_volumes.still_reserved(pod, expected, offer, now)
    refusal = matching.inspections.refusal(spec, offer, now, pod)
    resumed = refusal or resume(matching.owner, spec, pod.name, expected, offer, matching.new_id)
    if isinstance(resumed, Placement):
        return Launch(resumed, RESUMING)
    matching.result.refuse(pod.name, offer.hostname, str(resumed))
    return WAIT


def place_on_new_agent(matching: Matching, attempt: Attempt) -> Launch | Wait | None:
    """Launch an instance that has no reservation on the best agent that can take it.

    An instance with a reservation never starts here, because it would get empty volumes.
    """
    if attempt.reserved is not None:
        return None
    wanted = attempt.wanted
    placement = matching.new_places.find(
        matching.owner, wanted, matching.agents, matching.region, matching.result, matching.now
    )
    if placement is None:
        return WAIT
    return Launch(placement, ATTACHING if wanted.spec.data_outlives_agent else ANEW)


def _expected_in_offer(pod: Pod, reservation: Reservation, offer: AgentPool) -> Reservation:
    """Return the reservation, with those parts marked as certain that the offer must contain.

    Under the same agent id, an unreachable task may still run. Its executor holds the volumes, so
    only an offer of all volumes proves that the task has ended. Without volumes, only an offer of
    the complete reservation proves it.

    Under a new id, an agent knows no previous task (slave.cpp, recovery). What it does not offer
    was never reserved: Mesos may have dropped a RESERVE, a CREATE or the whole launch.
    """
    if offer.agent_id != reservation.agent_id or not any(task.uncertain for task in pod.tasks):
        return reservation
    return reservation.proven() if reservation.volumes else reservation.settled()
