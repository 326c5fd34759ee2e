"""The offers of one event, with all that a step must know of them at once.

To look through ten thousand takes most of a step. So the thread that reads the event does that.
"""

from collections import defaultdict
from collections.abc import Iterable
from typing import Self

from holdfast.mesos.messages import Offer


class _Offers(tuple[Offer, ...]):
    @classmethod
    def of(cls, offers: Iterable[Offer]) -> Self:
        """Return the offers as this class, without any work if they have it."""
        return offers if isinstance(offers, cls) else cls(offers)


class OfferBatch(_Offers):
    """For one service. `hostnames` are by agent id. `reserved` are those with a reservation."""

    def __init__(self, _offers: Iterable[Offer]) -> None:
        self.by_id = {offer.id: offer for offer in self}
        self.hostnames = {offer.agent_id: offer.hostname for offer in self}
        self.reserved = {o.id: o for o in self for each in o.resources if each.role == o.role}


class OffersByRole(_Offers):
    """For the framework."""

    def __init__(self, _offers: Iterable[Offer]) -> None:
        by_role = defaultdict(list)
        for offer in self:
            by_role[offer.role].append(offer)
        self.batches = {role: OfferBatch(offers) for role, offers in by_role.items()}
