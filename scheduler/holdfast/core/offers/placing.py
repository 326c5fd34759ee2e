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
    spec = with_cpus_left_by(
        pod.executor, wanted.spec
    )  # with the cpus that the executor leaves to tasks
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
    expected = matching.bare_volumes.still_reserved(pod, expected, offer, now)
    refusal = matching.inspections.check_agent(
        spec, offer, now, pod
    )  # the agent may lack a feature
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

    Under the same agent id, an unreachable task may still run. Its executor holds the volumes, so
    only an offer of all volumes proves that the task has ended. Without volumes, only an offer of
    the complete reservation proves it.

    Under a new id, an agent knows no previous task (slave.cpp, recovery). A part that it does not
    offer was never reserved: Mesos may have dropped a RESERVE, a CREATE or the whole launch.
    """
    if offer.agent_id != reservation.agent_id or not any(task.uncertain for task in pod.tasks):
        return reservation
    if reservation.volumes:
        return reservation.after_launch()  # all volumes are certain
    return reservation.with_all_existing()  # all parts are certain
