"""Decides when the next step may run while earlier steps are still being stored and sent.

In a *step*, the core (the scheduler's decision logic) turns events into effects. The engine stores
the step's writes in ZooKeeper, and then sends its calls to the Mesos master. Normally the next step
waits for both, and gets each failed call as an event. That wait limits the throughput.

So steps may overlap. The engine still stores and sends them in order, and stores each step before
it sends the step. But the core learns of a failed call some steps later. Three rules make that
delay harmless:

1. A step may be stored and sent in the background only if it destroys nothing, changes nothing
   outside ZooKeeper and the master, and does not decline the offers of a failed call
   (`may_finish_in_background`).
2. A later step may run ahead only if none of its events depends on whether an earlier call has
   succeeded (`may_run_ahead`).
3. An ACCEPT that has failed, as by a timeout, may still reach the master. Its tasks are *doubted*,
   and are removed from the KILL and RECONCILE calls that wait to be sent (`without_doubted_tasks`).
"""

from collections.abc import Collection, Iterable

from holdfast.core import effects as ef
from holdfast.core import events as ev
from holdfast.core import operator_commands as cmd
from holdfast.core.effects import launched_task_ids
from holdfast.core.records.unrecorded import SENTINEL_SUFFIX
from holdfast.mesos.messages import TaskState, TaskStatus

MAX_BACKGROUND_STEPS = 16
"""How many steps may wait at the same time for their calls to reach the master."""

_ADDING_OPERATIONS = frozenset({"RESERVE", "CREATE", "LAUNCH"})
"""The offer operations that destroy nothing. An ACCEPT with only these meets rule 1."""

_BACKGROUND_EFFECTS = (
    ef.Write,
    ef.Log,
    ef.Journalled,
    ef.Reply,
    ef.Acknowledge,
    ef.Kill,
    ef.Decline,
    ef.Reconcile,
    ef.Revive,
    ef.Suppress,
    ef.UpdateFramework,
    ef.InspectAgent,
    ef.AskQuotas,
    ef.ReadFetchError,
)
"""The other effects that meet rule 1."""

_INDEPENDENT_EVENTS = (
    ev.OffersReceived,
    ev.OfferRescinded,
    ev.AgentFailed,
    ev.AgentsDeactivated,
    ev.VolumesMeasured,
    ev.ChecksReported,
    ev.ProgressReported,
    ev.RoleAnswered,
    ev.Tick,
    ev.AgentInspected,
    ev.QuotasReceived,
    ev.FetchErrorRead,
    ev.RepositoriesChecked,
    cmd.Command,
    cmd.DefineService,
    ev.EchoWanted,
    ev.AgentsJoined,
)
"""The events that always meet rule 2. Most status updates meet it, too."""


def may_finish_in_background(effects: Iterable[ef.Effect], has_pending_failed_calls: bool) -> bool:
    """Return whether a step with these effects may be stored and sent in the background.

    `has_pending_failed_calls` is True while the core declines the offers of a failed call, so that
    the call has no effect if it arrives late. The core assumes that such a DECLINE has succeeded
    unless the very next step reports a failure. So the next step must wait.
    """
    if has_pending_failed_calls:
        return False
    for effect in effects:
        if isinstance(effect, _BACKGROUND_EFFECTS):
            continue
        if not isinstance(effect, ef.Accept):
            return False
        if not all(operation["type"] in _ADDING_OPERATIONS for operation in effect.operations):
            return False
    return True


def may_run_ahead(events: Iterable[ev.Event], implicit_reconcile_is_queued: bool) -> bool:
    """Return whether a step with these events may run before the earlier steps are sent."""
    for event in events:
        if isinstance(event, ev.StatusReceived):
            if _depends_on_earlier_call(event.status, implicit_reconcile_is_queued):
                return False
        elif not isinstance(event, _INDEPENDENT_EVENTS):
            return False
    return True


def _depends_on_earlier_call(status: TaskStatus, implicit_reconcile_is_queued: bool) -> bool:
    """Return whether the status would mislead the core if an earlier call has failed."""
    if status.task_id.endswith(SENTINEL_SUFFIX):
        # The core reconciles this made-up task right after an implicit reconciliation. The master
        # answers in order, so this answer means that all tasks have been reported. But that is
        # true only if the implicit reconciliation has succeeded, which is not known while queued.
        return implicit_reconcile_is_queued
    # GONE without a uuid is the master's answer that it lacks the task. If the task's ACCEPT has
    # failed, it may still arrive, so the core must learn of that failure first.
    return status.uuid is None and status.state is TaskState.GONE


def doubted_task_ids_of(failed_calls: Iterable[ef.Call | ef.Ack]) -> set[str]:
    """Return the ids of the tasks that these calls may still launch, if they arrive late."""
    task_ids: set[str] = set()
    for call in failed_calls:
        if isinstance(call, ef.Accept):
            task_ids.update(launched_task_ids(call))
    return task_ids


def without_doubted_tasks(
    call: ef.SelfContainedCall | ef.Ack, doubted_task_ids: Collection[str]
) -> ef.SelfContainedCall | ef.Ack | None:
    """Return a queued call without the tasks of failed launches, or None if nothing remains of it.

    The core has made the call before it learned of the failure. To a KILL or a RECONCILE, the
    master would answer that it does not know the task, although the launch may still arrive. The
    core repeats both calls after it has declined the offers of the launch.
    """
    if doubted_task_ids and isinstance(call, ef.Reconcile) and call.tasks:
        tasks = tuple(
            (task_id, agent_id)
            for task_id, agent_id in call.tasks
            if task_id not in doubted_task_ids
        )
        return ef.Reconcile(tasks) if tasks else None
    if isinstance(call, ef.Kill) and call.task_id in doubted_task_ids:
        return None
    return call
