"""Describes the failover of a pod instance that has lost its agent, for messages to operators.

A replicated volume is an image in a Ceph storage that any agent can attach. A failover starts an
instance on another agent with these volumes, so the instance keeps its data. The scheduler's
recovery either schedules a failover for a deadline, or leaves the failover to an operator.

`instances.py` puts the texts and commands of this module into the faults that it reports. All
functions read the view, a snapshot of the service.
"""

import shlex
from datetime import UTC, datetime
from typing import NamedTuple

from holdfast.core.conditions.codes import CRITICAL, ERROR, Severity
from holdfast.core.conditions.storage import LIST_VOLUMES_COMMAND
from holdfast.core.instances.data_loss import duration
from holdfast.core.plans.derive import RECOVERY, find_recovery_pause
from holdfast.core.recovery.decision import RecoveryChoice, RecoveryDecision
from holdfast.core.replicated.supply import why_volumes_unusable
from holdfast.core.view import View


class FailoverAdvice(NamedTuple):
    """The report on an instance with replicated volumes whose agent is lost."""

    text: str
    """The description for operators."""
    command: str
    """The command that an operator should type first."""
    severity: Severity
    """ERROR if a failover is scheduled, and CRITICAL if an operator must act."""


def failover_advice(view: View, decision: RecoveryDecision) -> FailoverAdvice:
    """Return the report on the instance for which the recovery has made this decision."""
    name = decision.pod
    text = f"{name}: {decision.reason}"
    severity = CRITICAL
    if decision.choice is RecoveryChoice.FAILOVER:
        # The reason has the form "what has happened; when it fails over". Replace the second part
        # with a sentence that has the present remaining time.
        text = text.partition("; ")[0] + pending_failover_suffix(view, name)
        severity = ERROR
    if why_volumes_unusable(view.replicas, view.pods.get(name)):
        # No agent could attach the volumes now, so a failover would not help.
        return FailoverAdvice(text, LIST_VOLUMES_COMMAND, severity)
    return FailoverAdvice(text, failover_command(view, name), severity)


def failover_command(view: View, name: str) -> str:
    """Return the command that fails the instance over, or that first resumes its recovery.

    While the recovery is paused, it refuses the failover of an instance that may still run.
    """
    paused_plan_and_phase = find_recovery_pause(view.plan_overrides.get(RECOVERY), name)
    pod = view.pods.get(name)
    may_still_run = pod is not None and not all(task.dead for task in pod.tasks)
    if paused_plan_and_phase and may_still_run:
        return shlex.join(("holdfast", "plan", "resume", *paused_plan_and_phase))
    return f"holdfast pod failover {name}"


def pending_failover_suffix(view: View, name: str) -> str:
    """Return ". " and a sentence on the instance's scheduled failover, or "" without one."""
    decision = view.recovery_decisions.get(name)
    if decision is None or decision.choice is not RecoveryChoice.FAILOVER:
        return ""
    if why := why_volumes_unusable(view.replicas, view.pods.get(name)):
        return f". Its failover has to wait: {why}"
    deadline = decision.deadline or 0.0
    seconds_left = deadline - view.taken_at
    if seconds_left <= 0:
        return ". Its failover is due"
    moment = datetime.fromtimestamp(deadline, UTC)
    return f". Unless it is back, it fails over in {duration(seconds_left)}, at {moment:%T} UTC"
