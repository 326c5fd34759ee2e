"""Tells when the next step may be decided while one is still being stored and sent.

Steps are stored in their order, and each is stored before it is sent, as always. But the core hears
of a failed call one step later. That must change nothing. So the first step must not take back an
offer, destroy, ask the master or answer an operator. The second one takes only news of the cluster,
and does not ask about a launch that may still arrive.
"""

from collections.abc import Iterable, Sequence

from holdfast.core import effects as ef
from holdfast.core import events as ev
from holdfast.core.offers.evaluator import launched_tasks

_ADDING = frozenset({"RESERVE", "CREATE", "LAUNCH"})
_PLAIN = (ef.Write, ef.Log, ef.Acknowledge, ef.Kill, ef.Decline)
_NEWS = (
    *(ev.StatusReceived, ev.OffersReceived, ev.OfferRescinded, ev.AgentFailed),
    *(ev.VolumesMeasured, ev.ChecksReported, ev.Tick),
)


def may_lag(effects: Iterable[ef.Effect], withdrawing: bool) -> bool:
    """Return whether the next step need not wait for these effects.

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


def may_pass(events: Iterable[ev.Event]) -> bool:
    """Return whether a step with these events need not wait for the one before."""
    return all(isinstance(event, _NEWS) for event in events)


def without_early_questions(
    effects: list[ef.Effect], unheard: Sequence[ev.Event]
) -> list[ef.Effect]:
    """Leave out the kills and questions for tasks whose launch has failed, `unheard` by the core.

    The master would say that it does not know them, before their offers are taken back. The core
    repeats both.
    """
    failed = (event.call for event in unheard if isinstance(event, ev.CallFailed))
    if not (doubted := {task for call in failed for task in launched_tasks(call)}):
        return effects
    left: list[ef.Effect] = []
    for effect in effects:
        if isinstance(effect, ef.Reconcile) and effect.tasks:
            tasks = tuple(each for each in effect.tasks if each[0] not in doubted)
            left += [ef.Reconcile(tasks)] if tasks else []
        elif not (isinstance(effect, ef.Kill) and effect.task_id in doubted):
            left.append(effect)
    return left
