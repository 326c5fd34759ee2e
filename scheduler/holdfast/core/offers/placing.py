"""The stages that place a pod instance: in its executor, on its reservation, or on a new agent.

A pod instance, such as `db-0`, is one executor with its tasks and volumes. Once it has a
reservation, it starts only on that reservation, because its data is there.

A stage is one check or action in the attempt to start an instance; `stages.py` has their order. It
returns an outcome to end the attempt, or None to continue. `matching` has the offers and the
service's records (the *ledger*), and `attempt.wanted` is the instance to start.
"""

from holdfast.core.launch.idle_cpus import with_cpus_left_by
from holdfast.core.offers.attempt import ExistingReservation, MatchingState, StartAttempt
from holdfast.core.offers.outcomes import WAIT, LaunchOutcome, WaitOutcome
from holdfast.core.offers.unrecorded_tasks import unrecorded_task
from holdfast.core.offers.unused_reservations import is_outdated
from holdfast.core.placement.constraints import Refusal
from holdfast.core.placement.difference import Placement
from holdfast.core.placement.evaluate import place_in_running_executor, place_on_reservation
from holdfast.core.placement.owner import role_for
from holdfast.core.placement.pool import AgentPool, PoolKey
from holdfast.core.records.pods import Pod
from holdfast.core.records.reservations import Reservation

# The ways in which an instance starts, as phrases for the log.
JOINING = "in its running executor"
RESUMING = "again on its volumes"
ANEW = "as a new instance"
ATTACHING = "with its replicated volumes"


def join_running_executor(
    matching: MatchingState, attempt: StartAttempt
) -> LaunchOutcome | WaitOutcome | None:
    """Launch tasks in the instance's running executor, if the requirement asks for that."""
    ledger, wanted = matching.ledger, attempt.wanted
    if not wanted.joins_executor:  # the instance needs a new executor
        return None
    unrecorded = unrecorded_task(ledger, wanted, matching.now)
    if unrecorded is not None:
        # Mesos has a task that the records lack, so another executor may be running.
        matching.result.refuse(wanted.name, unrecorded.hostname, unrecorded.reason)
        return WAIT
    pod = ledger.pods[wanted.name]
    reservation = pod.reservation
    assert reservation is not None
    role = role_for(ledger.service, reservation.pre_reserved_role)
    offer = matching.agents.pools_by_key.get(PoolKey(reservation.agent_id, role))
    if offer is None:
        return WAIT
    # An executor that was started for a backup or a restore holds most of the tasks' cpus itself.
    spec = with_cpus_left_by(pod.executor, wanted.spec)
    tasks = [spec.task(name) for name in wanted.tasks]
    joined = place_in_running_executor(matching.owner, spec, pod.name, reservation, tasks, offer)
    if isinstance(joined, Refusal):
        matching.result.refuse(wanted.name, offer.hostname, str(joined))
        return WAIT
    return LaunchOutcome(joined, JOINING)


def find_reservation(matching: MatchingState, attempt: StartAttempt) -> None:
    """Find the instance's reservation and the offer that contains it, for the next stages."""
    pod = matching.ledger.pods.get(attempt.wanted.name)
    if pod is None or pod.reservation is None:
        attempt.reserved = None
    else:
        offer = matching.agents.pool_that_offers(pod.reservation)
        attempt.reserved = ExistingReservation(pod, pod.reservation, offer)


def resume_on_reservation(
    matching: MatchingState, attempt: StartAttempt
) -> LaunchOutcome | WaitOutcome | None:
    """Launch the instance on its offered reservation, or wait until the agent can run it there."""
    reserved, spec = attempt.reserved, attempt.wanted.spec
    if reserved is None or reserved.offer is None:
        return None
    if is_outdated(reserved.pod, spec):
        return None  # it has no data and the wrong volumes, so the next stage gives it up
    pod, offer, now = reserved.pod, reserved.offer, matching.now
    expected = _expected_in_offer(pod, reserved.reservation, offer)
    # If the agent has offered nothing but the volumes for a while, the rest is reserved anew.
    expected = matching.bare_volumes.still_reserved(pod, expected, offer, now)
    # The agent may lack a feature that the pod needs, such as an isolator.
    refusal = matching.inspections.check_agent(spec, offer, now, pod)
    result = refusal or place_on_reservation(
        matching.owner, spec, pod.name, expected, offer, matching.new_id
    )
    if isinstance(result, Placement):
        return LaunchOutcome(result, RESUMING)
    matching.result.refuse(pod.name, offer.hostname, str(result))
    return WAIT


def place_on_new_agent(
    matching: MatchingState, attempt: StartAttempt
) -> LaunchOutcome | WaitOutcome | None:
    """Launch an instance that has no reservation on the best agent that can take it.

    An instance with a reservation never starts here, because it would get empty volumes.
    """
    if attempt.reserved is not None:
        return None
    wanted = attempt.wanted
    placement = matching.agent_search.find(
        matching.owner, wanted, matching.agents, matching.region, matching.result, matching.now
    )
    if placement is None:
        return WAIT
    has_replicated_volumes = wanted.spec.data_outlives_agent
    return LaunchOutcome(placement, ATTACHING if has_replicated_volumes else ANEW)


def _expected_in_offer(pod: Pod, reservation: Reservation, offer: AgentPool) -> Reservation:
    """Return the reservation, with those parts marked as certain that the offer must contain.

    Mesos may drop a RESERVE or a CREATE, so the record says which parts are *certain* to exist. A
    launch waits until all certain parts are offered, and reserves any other part anew.

    Normally the record is returned unchanged. But a task that is unreachable may still run. Only an
    offer of all volumes, which its executor holds, proves that it has ended. So all volumes are
    marked as certain, or all parts if there are no volumes.

    That is not needed if the agent has a new id, because it then knows no previous task (slave.cpp,
    recovery).
    """
    if offer.agent_id != reservation.agent_id or not any(task.uncertain for task in pod.tasks):
        return reservation
    if reservation.volumes:
        return reservation.after_launch()  # all volumes are certain
    return reservation.with_all_existing()  # all parts are certain
