"""Tells when further steps may be decided while one is still being stored and sent.

Steps are stored and sent in their order, and each is stored before it is sent, as always. But the
core hears of a failed call some steps later. That must change nothing. So a step that lags must not
take back an offer, destroy, or act on anything but the master. Those that pass it do not ask about
a launch that may still arrive, and take no answer whose meaning depends on an earlier call.
"""

from collections.abc import Collection, Iterable

from holdfast.core import effects as ef
from holdfast.core import events as ev
from holdfast.core import orders as od
from holdfast.core.effects import launched_tasks
from holdfast.core.records.unrecorded import ROLL_CALL
from holdfast.mesos.messages import TaskState, TaskStatus

MOST_LAGGING = 16
"""Steps whose calls may wait for the master."""

_ADDING = frozenset({"RESERVE", "CREATE", "LAUNCH"})
_PLAIN = (
    *(ef.Write, ef.Log, ef.Journalled, ef.Reply),
    *(ef.Acknowledge, ef.Kill, ef.Decline, ef.Reconcile),
    *(ef.Revive, ef.Suppress, ef.UpdateFramework),
    *(ef.InspectAgent, ef.AskQuotas, ef.ReadFetchError),
)
_PASSING = (
    *(ev.OffersReceived, ev.OfferRescinded, ev.AgentFailed, ev.AgentsDeactivated),
    *(ev.VolumesMeasured, ev.ChecksReported, ev.ProgressReported, ev.RoleAnswered, ev.Tick),
    *(ev.AgentInspected, ev.QuotasTold, ev.FetchErrorRead, ev.RepositoriesChecked),
    *(od.Command, od.DefineService, ev.EchoWanted),
    ev.AgentsJoined,
)


def may_lag(effects: Iterable[ef.Effect], withdrawing: bool) -> bool:
    """Return whether the next step need not wait for these effects, nor these for earlier calls.

    A core that is `withdrawing` takes a DECLINE for sent, unless its next step hears otherwise.
    """
    return not withdrawing and all(
        isinstance(effect, _PLAIN)
        or (
            isinstance(effect, ef.Accept)
            and all(operation["type"] in _ADDING for operation in effect.operations)
        )
        for effect in effects
    )


def may_pass(events: Iterable[ev.Event], one_asks_for_all: bool) -> bool:
    """Return whether a step with these events need not wait for those before."""
    return all(
        not _depends_on_call(event.status, one_asks_for_all)
        if isinstance(event, ev.StatusReceived)
        else isinstance(event, _PASSING)
        for event in events
    )


def _depends_on_call(status: TaskStatus, one_asks_for_all: bool) -> bool:
    """The roll call proves nothing if the question for all tasks has failed. That the master lacks
    a task proves nothing if its launch has."""
    if status.task_id.endswith(ROLL_CALL):
        return one_asks_for_all
    return status.uuid is None and status.state is TaskState.GONE


def doubted_by(failed: Iterable[ef.Call | ef.Ack]) -> set[str]:
    """Return the tasks that these calls may still launch."""
    return {task for call in failed if isinstance(call, ef.Accept) for task in launched_tasks(call)}


def without_question(
    call: ef.Worded | ef.Ack, doubted: Collection[str]
) -> ef.Worded | ef.Ack | None:
    """Return what is left of a call that was decided before the core heard of the `doubted` tasks.

    After a kill or a question the master would say that it does not know them, before their offers
    are taken back. The core repeats both.
    """
    if doubted and isinstance(call, ef.Reconcile) and call.tasks:
        tasks = tuple(each for each in call.tasks if each[0] not in doubted)
        return ef.Reconcile(tasks) if tasks else None
    return None if isinstance(call, ef.Kill) and call.task_id in doubted else call
