"""Carries out `holdfast recover`: the proposed commands to which an operator has agreed.

The operator first sees a proposal from `proposal.py`, for example `pod replace etcd-0`. The request
then names the agreed commands. The situation may have changed in between: the agent may be back,
and a replacement would give up its data. So the command handler builds the proposal again, and
nothing is done unless each agreed command is still proposed.

The functions only change the records of the service (the *ledger*). The core then stops and starts
the tasks.
"""

from collections.abc import Callable, Collection
from dataclasses import replace

from holdfast.core.errors import Conflict
from holdfast.core.instances.replace import BY_COMMAND, replace_pod
from holdfast.core.plans.derive import RECOVERY
from holdfast.core.records.ledger import Ledger
from holdfast.core.records.overrides import PlanOverrides
from holdfast.core.recovery.proposal import CONTINUE_PLAN, FAIL_OVER, ProposedCommand
from holdfast.core.replicated.failover import fail_over
from holdfast.core.volumes.grow import grow
from holdfast.core.volumes.named import find_volumes


def agreed_commands(
    proposed: Collection[ProposedCommand], agreed_names: Collection[str]
) -> list[ProposedCommand]:
    """Return the proposed commands to which the operator has agreed, in the proposal's order.

    Raises Conflict if an agreed command is no longer proposed. Also raises Conflict if the operator
    has agreed to nothing, but commands are proposed by now.
    """
    proposed_names = {command.name for command in proposed}
    has_obsolete_command = not proposed_names.issuperset(agreed_names)
    has_missed_proposal = bool(proposed_names) and not agreed_names
    if has_obsolete_command or has_missed_proposal:
        needed = ", ".join(command.name for command in proposed) or "nothing"
        raise Conflict(
            f"the situation has changed, so nothing was done. What is needed now: {needed}. Check"
            " it, then repeat the command",
        )
    return [command for command in proposed if command.name in agreed_names]


def carry_out_proposal(
    ledger: Ledger,
    commands: Collection[ProposedCommand],
    new_id: Callable[[], str],
    now: float,
) -> str:
    """Carry out the commands, and return the reply to the operator. `new_id` makes unique ids."""
    replies = [_carry_out_command(ledger, command, new_id, now) for command in commands]
    return "; ".join(replies) or "nothing needed to be done"


def _carry_out_command(
    ledger: Ledger, command: ProposedCommand, new_id: Callable[[], str], now: float
) -> str:
    """Carry out one command, and return its part of the reply.

    The command resumes the recovery plan, starts an instance on another agent with its replicated
    volumes (a *failover*), grows a volume, or replaces an instance with EMPTY volumes.
    """
    if command.verb == CONTINUE_PLAN:
        # An operator may have paused the entire plan (`interrupted`), or single `phases` of it.
        overrides = ledger.plan_overrides.get(RECOVERY, PlanOverrides(RECOVERY))
        ledger.put_plan_overrides(replace(overrides, interrupted=False, phases=frozenset()))
        return f"{RECOVERY} was resumed"
    if command.verb == FAIL_OVER:
        return fail_over(ledger, command.target, BY_COMMAND.text, new_id, now)
    if command.growth is not None:
        volumes = find_volumes(ledger, command.growth.pod, command.growth.path)
        return grow(ledger, volumes, command.growth.size_mb, now)
    return replace_pod(ledger, command.target, new_id, now)
