"""Tuples of the offers in one OFFERS event, with lookup tables that are computed in advance.

One event can have ten thousand offers. A pass over them would take most of the time that the
scheduler's main loop may spend on one step. So the thread that reads the event from Mesos builds
these objects, and the main loop only uses the tables.

Both classes are tuples. `tuple.__new__` stores the offers before `__init__` runs, so `__init__`
ignores its argument and iterates over `self`.
"""

from collections import defaultdict
from collections.abc import Iterable
from typing import Self

from holdfast.mesos.messages import Offer


class _Offers(tuple[Offer, ...]):
    """The base class of the tuples of offers."""

    @classmethod
    def of(cls, offers: Iterable[Offer]) -> Self:
        """Return the offers as this class. If they already are, no table is computed again."""
        return offers if isinstance(offers, cls) else cls(offers)


class OfferBatch(_Offers):
    """Offers that go to one service."""

    def __init__(self, _offers: Iterable[Offer]) -> None:
        self.by_id = {offer.id: offer for offer in self}
        """All offers, by offer id."""
        self.hostnames = {offer.agent_id: offer.hostname for offer in self}
        """The hostname of each agent that makes an offer, by agent id."""
        self.with_reservations: dict[str, Offer] = {}
        """The offers that contain a resource that is reserved for the offer's role, by offer id."""
        for offer in self:
            for resource in offer.resources:
                if resource.role == offer.role:
                    self.with_reservations[offer.id] = offer


class OffersByRole(_Offers):
    """All offers of an event. The framework, which may run many services, divides them by role."""

    def __init__(self, _offers: Iterable[Offer]) -> None:
        by_role = defaultdict(list)
        for offer in self:
            by_role[offer.role].append(offer)
        self.batches = {role: OfferBatch(offers) for role, offers in by_role.items()}
        """The offers, by the role to which they are allocated."""
