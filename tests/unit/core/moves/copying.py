"""Plays the two tasks of a move in the `World`."""

from holdfast.core import events as ev
from holdfast.core.operator_commands import CommandVerb
from holdfast.core.records.moves import MovePhase
from holdfast.mesos.messages import TaskState
from holdfast_executor.contract import transfer
from holdfast_executor.contract.progress import Progress

PROOF = transfer.Proof("a" * 64, 3, 1000)


def move_of(world, name="db-0"):
    return world.core.ledger.moves[name]


def copying(world, name="db-0", **options):
    """Order the move, and go on until both of its tasks run."""
    assert world.order(CommandVerb.POD_MOVE, name, **options) == 200, world.answer

    def both_run():
        return [task.state for task in move_of(world, name).tasks] == [TaskState.RUNNING] * 2

    world.until(both_run)


def ready(world, name="db-0", pause=1.0):
    sender = move_of(world, name).session.sender
    world.step(ev.ProgressReported(sender.id, Progress(transfer.READY, 9, 9, 1.0, 0.0, pause)))


def finish(world, name="db-0"):
    """Stop the instance, and have both ends find the same."""
    if move_of(world, name).phase is MovePhase.COPYING:
        ready(world, name)
    world.until(lambda: not world.pod(name).has_live_tasks)
    for end in ("sender", "receiver"):
        world.reports[f"move.{name}-{end}"] = PROOF.line()
        world.end(f"move.{name}-{end}", TaskState.FINISHED)


def moved(world, name="db-0", **options):
    copying(world, name, **options)
    finish(world, name)
    world.until(lambda: move_of(world, name).phase is MovePhase.DONE)
    world.settle()
