"""Lists the stages that a pod instance passes on its way to a launch, and runs them in order.

A pod instance, such as `db-0`, is one executor with its tasks and volumes. The evaluator of offers
calls `run_stages` for each instance that waits to start. A *stage* is a function that checks one
concern. It returns None to continue, or an outcome that ends the attempt: wait, launch, or resize
the volumes first.

The order protects the data. All checks for a safe start run before a reservation is used or given
up. Only the stages of `giving_up` give up a reservation, and only one without data.

An instance *grows* if an update gives it more resources. If its agent has no room for that, the
instance *falls back*: it starts with its previous resources.
"""

from collections.abc import Iterable

from holdfast.core.offers import giving_up, placing, resize_stages, start_checks
from holdfast.core.offers.attempt import MatchingState, OfferStage, StartAttempt
from holdfast.core.offers.outcomes import WAIT, LaunchOutcome, StageOutcome

PREPARATION: tuple[OfferStage, ...] = (
    start_checks.refuse_forbidden_mount,
    placing.join_running_executor,
)
"""The stages that run first. Tasks that join a running executor get no further than this."""

RESIZING: tuple[OfferStage, ...] = (
    resize_stages.wait_for_rest_of_offer,
    resize_stages.grow_volumes,
    resize_stages.shrink_volumes,
)
"""The stages that change the size of volumes. A new instance has no volumes, and skips them."""

PLACEMENT: tuple[OfferStage, ...] = (
    # Is a start safe for the data?
    start_checks.wait_for_unrecorded,
    start_checks.wait_for_doubtful_move,
    start_checks.wait_for_writers,
    start_checks.wait_for_lost_storage,
    # An instance without a reservation needs a new one.
    placing.find_reservation,
    placing.place_on_new_agent,
    # An instance with a reservation starts on it, or gives it up if it cannot start there.
    giving_up.leave_agent_that_cannot_encrypt,
    giving_up.leave_forbidden_agent,
    start_checks.refuse_forbidden_start,
    giving_up.leave_agent_that_refuses_launches,
    placing.resume_on_reservation,
    giving_up.leave_unused_reservation,
    # An instance that has given up its reservation needs a new one. Any other instance waits.
    placing.place_on_new_agent,
)
"""The stages that find the agent. They run a second time if the instance falls back."""

FALLEN_BACK = "with its former resources on its volumes, since there is no room for it to grow"
"""The phrase in the log for the launch of an instance that falls back."""


def run_stages(matching: MatchingState, attempt: StartAttempt) -> StageOutcome:
    """Run the stages for the instance `attempt.wanted` on the current offers. Return the outcome.

    1. PREPARATION and RESIZING run first, and may end the attempt.
    2. PLACEMENT runs with the wanted resources. It is skipped for a growing instance whose volumes
       are already known not to fit.
    3. If a growing instance was not launched, PLACEMENT runs again with its previous resources.
    """
    outcome = _first_outcome(PREPARATION, matching, attempt)
    is_new = attempt.wanted.name not in matching.ledger.pods  # the service has no record of it
    if outcome is None and not is_new:
        outcome = _first_outcome(RESIZING, matching, attempt)
    if outcome is not None:
        return outcome

    previous = attempt.wanted.fallback  # the instance with its previous resources, if it grows
    if previous is None:
        return _first_outcome(PLACEMENT, matching, attempt) or WAIT
    if not attempt.cannot_grow:
        outcome = _first_outcome(PLACEMENT, matching, attempt)
        if isinstance(outcome, LaunchOutcome):
            return outcome

    # Fall back.
    attempt.wanted = previous
    outcome = _first_outcome(PLACEMENT, matching, attempt)
    if not isinstance(outcome, LaunchOutcome):
        return WAIT
    matching.headroom.record_fallback(previous.name, outcome.placement.reservation, matching.now)
    return LaunchOutcome(outcome.placement, FALLEN_BACK)


def _first_outcome(
    stages: Iterable[OfferStage], matching: MatchingState, attempt: StartAttempt
) -> StageOutcome | None:
    for stage in stages:
        outcome = stage(matching, attempt)
        if outcome is not None:
            return outcome
    return None
