"""The stages that resize the volumes of a stopped pod instance before it starts again.

A volume's size comes from svc.yml, unless an operator has set another size with a command such as
`holdfast volumes grow`. A resize uses up the offer, so the instance starts on a later offer.

A stage is one check or action in the attempt to start an instance; `stages.py` has their order. It
returns an outcome to end the attempt, or None to continue. `matching` has the offers and the
service's records (the *ledger*), and `attempt.wanted` is the instance to start.
"""

from dataclasses import replace

from holdfast.core.offers.attempt import MatchingState, StartAttempt
from holdfast.core.offers.outcomes import WAIT, AgentOperations, WaitOutcome
from holdfast.core.placement.constraints import Refusal


def wait_for_rest_of_offer(matching: MatchingState, attempt: StartAttempt) -> WaitOutcome | None:
    """Let an instance that must grow wait briefly for an offer of its agent's free resources."""
    if matching.resizing.must_wait_for_free_resources(
        attempt.wanted, matching.agents, matching.now
    ):
        return WAIT
    return None


def grow_volumes(matching: MatchingState, attempt: StartAttempt) -> AgentOperations | None:
    """Grow the offered volumes that are smaller than the requirement asks for.

    If the agent lacks the free space for a size from an operator's command, the instance continues
    with the sizes in svc.yml. If these do not fit either, `attempt.cannot_grow` is set.
    """
    resizing, wanted = matching.resizing, attempt.wanted
    grown = resizing.grow(matching.owner, wanted, matching.agents, matching.result, matching.now)
    if not isinstance(grown, Refusal):
        return grown
    spec_in_svc_yml = matching.ledger.configs[wanted.config_id].pod(wanted.spec.type)
    has_sizes_from_command = wanted.spec is not spec_in_svc_yml
    if has_sizes_from_command:
        attempt.grows_later = True
        attempt.wanted = replace(wanted, spec=spec_in_svc_yml)
        grown = resizing.grow(
            matching.owner, attempt.wanted, matching.agents, matching.result, matching.now
        )
    if isinstance(grown, Refusal):
        attempt.cannot_grow = True
        return None
    return grown


def shrink_volumes(matching: MatchingState, attempt: StartAttempt) -> AgentOperations | None:
    """Shrink the offered volumes for which an operator has set a smaller size."""
    return matching.resizing.shrink(attempt.wanted, matching.agents, matching.result, matching.now)
