"""Lists the commands that `holdfast recover` proposes to the operator.

The scheduler does not give up data by itself unless svc.yml has a policy for that. So after a
failure, an operator often has to decide. `holdfast recover` first shows the proposal of this
module. When the operator agrees, the core builds the proposal again, and `recover.py` carries out
the agreed commands.
"""

from collections.abc import Iterable
from dataclasses import dataclass

from holdfast.core.plans.derive import RECOVERY
from holdfast.core.records.overrides import PlanOverrides
from holdfast.core.recovery.decision import RecoveryDecision
from holdfast.core.recovery.failure import FailureCause
from holdfast.core.volumes.proposed import ProposedGrowth

REPLACE_POD = "pod replace"
"""The command that starts a pod instance on another agent, with EMPTY volumes."""

FAIL_OVER = "pod failover"
"""The command that starts a pod instance on another agent, with its replicated volumes."""

CONTINUE_PLAN = "plan continue"
"""The command that resumes a paused plan."""

GROW_VOLUME = "volumes grow"
"""The command that enlarges a volume."""


@dataclass(frozen=True, slots=True)
class ProposedCommand:
    """One proposed command, such as `pod replace etcd-0`."""

    verb: str
    """The command without its arguments: one of the constants above."""
    target: str
    """The name of the pod instance or the plan that the command is for."""
    why: str
    """The reason for the proposal, for the operator."""
    growth: ProposedGrowth | None = None
    """For GROW_VOLUME, the volume and its new size. Otherwise None."""

    @property
    def name(self) -> str:
        """The command with its arguments. An operator agrees to a proposal by this text."""
        return self.growth.command if self.growth else f"{self.verb} {self.target}"


def propose_commands(
    decisions: Iterable[RecoveryDecision],
    overrides: PlanOverrides | None,
    growths: Iterable[ProposedGrowth] = (),
) -> tuple[ProposedCommand, ...]:
    """Return the commands that fix the present failures.

    `decisions` are about the failed instances. `overrides` says whether an operator has
    paused the recovery plan. `growths` are the volumes that may grow once an operator agrees.

    - An instance with replicated volumes fails over if its agent is unreachable or drained.
    - Any other instance on an unreachable agent is replaced, unless the replacement could not join
      the remaining instances.
    - An instance that is down on a reachable agent gets no command. The scheduler retries it there,
      and no command removes the cause of its failure, except the growth of a full volume.
    - An instance on an agent that is marked as gone needs no command: the scheduler acts by itself.
    """
    commands = []
    if overrides is not None and (overrides.interrupted or overrides.phases):
        why = "it is paused, in part or as a whole"
        commands.append(ProposedCommand(CONTINUE_PLAN, RECOVERY, why))
    for decision in decisions:
        is_unreachable = decision.cause is FailureCause.UNREACHABLE
        is_drained = decision.cause is FailureCause.DRAINED
        if decision.keeps_data and (is_unreachable or is_drained):
            commands.append(ProposedCommand(FAIL_OVER, decision.pod, decision.reason))
        elif is_unreachable and decision.can_join:
            commands.append(ProposedCommand(REPLACE_POD, decision.pod, decision.reason))
    commands += [ProposedCommand(GROW_VOLUME, growth.pod, growth.why, growth) for growth in growths]
    return tuple(commands)
