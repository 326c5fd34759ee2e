"""The offers that are not answered yet. Those of very many agents are used in groups.

A group is at hand until all its offers are answered, as if Mesos had sent it by itself. So the work
of a step does not grow with the cluster.
"""

from collections import deque
from collections.abc import Collection, Iterable, Mapping
from dataclasses import dataclass, field

from holdfast.core.events import OffersReceived
from holdfast.core.instances.requirement import Requirement
from holdfast.core.offers.batch import OfferBatch
from holdfast.core.offers.groups import Grouping
from holdfast.core.pacing import take
from holdfast.core.placement.owner import RESOURCE_ID
from holdfast.core.records.ledger import Ledger
from holdfast.mesos.messages import Offer

GROUP = 200
"""Hosts in a group. Only what must be seen together makes one larger."""

MOST_RANKED = 500
"""Offers that a step puts in order."""


@dataclass(frozen=True, slots=True)
class Beside:
    """What must be known when the offers at hand are used.

    `more` says that other offers wait. `unexplained` are those, waiting or not, with a volume that
    no record has. `made_after` has, by id, the earliest time at which an offer can have been made:
    what it lacks may have become free since.
    """

    more: bool = False
    unexplained: Collection[Offer] = ()
    made_after: Mapping[str, float] = field(default_factory=dict)


NOTHING_BESIDE = Beside()


class HeldOffers:
    """Nothing of it is stored."""

    def __init__(self, ledger: Ledger) -> None:
        self._ledger = ledger
        self._at_hand: dict[str, Offer] = {}
        self._waiting: dict[str, Offer] = {}
        self._arrived: list[str] = []
        """The ids of the waiting offers that are in no group yet."""
        self._to_rank: dict[str, None] = {}
        self._grouping = Grouping(ledger)
        """Those that had arrived when the last group was used up go from one to the other."""
        self._groups: deque[Iterable[str]] = deque()
        self._unexplained: dict[str, Offer] = {}
        self._made_after: dict[str, float] = {}

    def __bool__(self) -> bool:
        return bool(self._at_hand or self._waiting)

    def values(self) -> Collection[Offer]:
        """Return the offers at hand."""
        return self._at_hand.values()

    @property
    def more(self) -> bool:
        """Whether offers wait behind those at hand."""
        return bool(self._waiting)

    @property
    def beside(self) -> Beside:
        return Beside(self.more, self._unexplained.values(), self._made_after)

    def add(self, offers: OfferBatch, made_after: float) -> None:
        """Take offers in. They tell nothing of what has happened since `made_after`."""
        by_id = offers.by_id
        self._made_after |= dict.fromkeys(by_id, made_after)
        self._find_unrecorded(offers.reserved.values())
        if not self._waiting and len(self._at_hand) + len(offers) <= GROUP:
            self._at_hand |= by_id
        else:
            self._waiting |= by_id
            self._arrived += by_id

    def drop(self, offer_ids: Iterable[str]) -> None:
        """These are answered, or rescinded."""
        for id_ in offer_ids:
            for known in (self._at_hand, self._waiting, self._unexplained, self._made_after):
                known.pop(id_, None)

    def take_all(self) -> list[OffersReceived]:
        """Return all offers with their age, if there are any, and forget them."""
        offers = (*self._at_hand.values(), *self._waiting.values())
        held_since = min(self._made_after.values(), default=None)
        self.clear()
        return [OffersReceived(offers, held_since)] if offers else []

    def clear(self) -> None:
        self._at_hand, self._waiting, self._arrived, self._groups = {}, {}, [], deque()
        self._unexplained, self._made_after = {}, {}
        self._to_rank, self._grouping = {}, Grouping(self._ledger)

    def advance(self, wanted: Iterable[Requirement]) -> None:
        """If nothing is at hand, make groups of what has arrived, or else take the next one."""
        if self._at_hand:
            return
        if not self._waiting:
            self.clear()
        elif self._groups:
            ids = self._groups.popleft()
            self._at_hand = {id_: self._waiting.pop(id_) for id_ in ids if id_ in self._waiting}
        else:
            self._group(wanted)

    def _group(self, wanted: Iterable[Requirement]) -> None:
        if not self._to_rank:
            self._to_rank, self._arrived = dict.fromkeys(self._arrived), []
        self._grouping.add(filter(None, map(self._waiting.get, take(self._to_rank, MOST_RANKED))))
        if not self._to_rank:
            self._groups = deque(self._grouping.groups(GROUP, wanted))
            self._grouping = Grouping(self._ledger)

    def _find_unrecorded(self, offers: Iterable[Offer]) -> None:
        """Note what is reserved for the service's roles, although no record has it.

        It need not be a volume: an executor holds that for a while after its tasks have ended.
        """
        ledger = self._ledger
        reserved = ((o, each) for o in offers for each in o.resources if each.role == o.role)
        for offer, resource in reserved:
            if ledger.index.has_resource(id_ := resource.labels.get(RESOURCE_ID, "")):
                continue
            if resource.persistence_id:
                self._unexplained[offer.id] = offer
            if id_ not in ledger.given_up:
                ledger.observed.unrecorded.found_reservation()
