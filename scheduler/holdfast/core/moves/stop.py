"""Stops an instance for its move."""

from dataclasses import replace

from holdfast.core.disruption.gate import Action, Gate, Rule, StopRequest
from holdfast.core.plans.actions import Stop
from holdfast.core.plans.stopping import TaskStopper
from holdfast.core.records.causes import MOVING
from holdfast.core.records.ledger import Ledger
from holdfast.core.records.moves import Move, MovePhase, MoveWait


def stop_for(
    move: Move, ledger: Ledger, gate: Gate, stopper: TaskStopper, now: float
) -> MoveWait | None:
    """Begin the pause if the gate allows it; else return why not."""
    pod = ledger.pods[move.pod]
    live = tuple(task.name for task in pod.tasks if task.live)
    if denial := gate.denial(StopRequest(Action.MOVE, pod, live, MOVING), now):
        return MoveWait(denial.reason.text, blocked=denial.rule is not Rule.ECHO)
    ledger.put_move(replace(move.entering(MovePhase.STOPPED, now), stopped_at=now, offline=False))
    stopper.stop(pod, Stop(live, MOVING))
    return None
