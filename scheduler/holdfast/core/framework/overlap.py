"""Tells when the next step may be decided while one is still being stored and sent.

Steps are stored in their order, and each is stored before it is sent, as always. But the core hears
of a failed call one step later. That must change nothing, so neither step may do what rests on
having heard of none: take back an offer, destroy, ask the master, or answer an operator.
"""

from collections.abc import Iterable

from holdfast.core import effects as ef
from holdfast.core import events as ev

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
