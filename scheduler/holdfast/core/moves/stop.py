"""Stops an instance so that its move to another agent can finish.

A move copies the data while the instance runs. The last pass and the change of agent need the
instance to be down. That downtime is the move's *pause*.
"""

from dataclasses import replace

from holdfast.core.disruption.gate import Gate
from holdfast.core.disruption.stop_rules import StopAction, StopRequest, StopRule
from holdfast.core.plans.actions import StopTasks
from holdfast.core.plans.stopping import TaskStopper
from holdfast.core.records.causes import MOVING
from holdfast.core.records.ledger import Ledger
from holdfast.core.records.moves import Move, MovePhase, MoveWait


def stop_for_move(
    move: Move, ledger: Ledger, gate: Gate, stopper: TaskStopper, now: float
) -> MoveWait | None:
    """Put the move into the phase STOPPED, kill the instance's tasks, and return None.

    The gate decides whether an instance may be stopped on purpose, for example by
    `max-unavailable`. If the gate denies the stop, change nothing, and return the reason to wait.
    """
    pod = ledger.pods[move.pod]
    live_task_names = tuple(task.name for task in pod.tasks if task.live)
    denial = gate.check_stop(StopRequest(StopAction.MOVE, pod, live_task_names, MOVING), now)
    if denial:
        # Under the rule ECHO, the gate only waits until the master confirms that all status updates
        # have arrived. Every other denial may last until an operator acts.
        return MoveWait(denial.reason.text, blocked=denial.rule is not StopRule.ECHO)
    # `offline` is False because it is the move that stops the instance, which was running.
    ledger.put_move(replace(move.with_phase(MovePhase.STOPPED, now), stopped_at=now, offline=False))
    stopper.stop(pod, StopTasks(live_task_names, MOVING))
    return None
