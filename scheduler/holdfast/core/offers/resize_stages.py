"""The stages that resize the volumes of a pod instance before it starts."""

from dataclasses import replace

from holdfast.core.offers.attempt import Attempt, Matching
from holdfast.core.offers.outcomes import WAIT, Operations, Wait
from holdfast.core.placement.constraints import Refusal


def wait_for_rest_of_offer(matching: Matching, attempt: Attempt) -> Wait | None:
    """Let an instance that must grow wait briefly for an offer of its agent's free resources."""
    if matching.resizing.awaits_free_part(attempt.wanted, matching.agents, matching.now):
        return WAIT
    return None


def grow_volumes(matching: Matching, attempt: Attempt) -> Operations | None:
    """Grow the offered volumes that are smaller than the requirement asks for.

    If the agent lacks the free space for a size that an operator ordered, the instance continues
    with the sizes in svc.yml.
    """
    resizing, wanted = matching.resizing, attempt.wanted
    grown = resizing.grow(matching.owner, wanted, matching.agents, matching.result, matching.now)
    if not isinstance(grown, Refusal):
        return grown
    defined = matching.ledger.configs[wanted.config_id].pod(wanted.spec.type)
    if defined is not wanted.spec:
        attempt.grows_later = True
        attempt.wanted = replace(wanted, spec=defined)
        grown = resizing.grow(
            matching.owner, attempt.wanted, matching.agents, matching.result, matching.now
        )
    if isinstance(grown, Refusal):
        attempt.cannot_grow = True
        return None
    return grown


def shrink_volumes(matching: Matching, attempt: Attempt) -> Operations | None:
    """Shrink the offered volumes that an operator ordered to be smaller."""
    return matching.resizing.shrink(attempt.wanted, matching.agents, matching.result, matching.now)
