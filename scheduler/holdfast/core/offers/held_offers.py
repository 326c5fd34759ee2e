"""Holds the offers that the scheduler has received and has not accepted or declined yet.

The core works in short *steps*, because status updates and commands wait while a step runs. One
step cannot evaluate the offers of thousands of agents. So only the *current group* of offers is
evaluated, as if Mesos had sent no others. The other offers wait. When all offers of the current
group are answered, the next group becomes current.

In a small cluster, offers go directly into the current group. Otherwise they are first ranked over
several steps, so that the most suitable hosts are in the first group (see `groups.py`).

All offers are searched at once for *unrecorded* resources, which are reserved for the service but
are in none of its records. They suggest that the records were restored from an old copy.
"""

from collections import deque
from collections.abc import Collection, Iterable, Mapping
from dataclasses import dataclass, field

from holdfast.core.events import OffersReceived
from holdfast.core.instances.requirement import Requirement
from holdfast.core.offers.batch import OfferBatch
from holdfast.core.offers.groups import Grouping
from holdfast.core.pacing import take_first
from holdfast.core.placement.owner import RESOURCE_ID
from holdfast.core.records.ledger import Ledger
from holdfast.mesos.messages import Offer

GROUP_SIZE = 200
"""The usual number of hosts in a group. Up to this many offers need no ranking."""

MAX_RANKED_PER_STEP = 500
"""How many offers one step ranks."""


@dataclass(frozen=True, slots=True)
class OfferContext:
    """The facts about all held offers that the evaluation of the current group needs."""

    has_waiting: bool = False
    """Whether other offers wait for a later group."""
    with_unrecorded_volume: Collection[Offer] = ()
    """The offers, of any group, with a volume that the service's records lack. Such a volume may
    have the newest data of a pod instance, which then must not start elsewhere."""
    made_after: Mapping[str, float] = field(default_factory=dict)
    """When each offer arrived, by offer id. A resource that it lacks may have become free since."""


NO_CONTEXT = OfferContext()
"""The context of offers that have just arrived, if no others are held."""


class HeldOffers:
    """The unanswered offers of one service. They are only in memory."""

    def __init__(self, ledger: Ledger) -> None:
        self._ledger = ledger
        """The records of the service."""
        self._current: dict[str, Offer] = {}
        """The offers of the current group, by id."""
        self._waiting: dict[str, Offer] = {}
        """All other offers, by id. Their ids pass through the next four fields in order."""
        self._arrived: list[str] = []
        """The ids of the waiting offers for which no ranking has begun."""
        self._to_rank: dict[str, None] = {}
        """An ordered set of the ids that the running ranking has not reached yet."""
        self._grouping = Grouping(ledger)
        """The running ranking."""
        self._next_groups: deque[Iterable[str]] = deque()
        """The offer ids of each group that the last ranking produced."""
        self._with_unrecorded_volume: dict[str, Offer] = {}
        """The offers with a volume that the records lack, by id."""
        self._made_after: dict[str, float] = {}
        """When each offer arrived, by id."""

    def __bool__(self) -> bool:
        """Return whether any offer is held."""
        return bool(self._current or self._waiting)

    def current_group(self) -> Collection[Offer]:
        """Return the offers of the current group."""
        return self._current.values()

    @property
    def has_waiting(self) -> bool:
        """Whether offers wait for a later group."""
        return bool(self._waiting)

    @property
    def context(self) -> OfferContext:
        """The facts about all held offers that the evaluation of the current group needs."""
        return OfferContext(
            self.has_waiting, self._with_unrecorded_volume.values(), self._made_after
        )

    def add(self, offers: OfferBatch, made_after: float) -> None:
        """Hold new offers. They show the state of their agents only up to the time `made_after`."""
        by_id = offers.by_id
        self._made_after |= dict.fromkeys(by_id, made_after)
        self._find_unrecorded(offers.with_reservations.values())
        if not self._waiting and len(self._current) + len(offers) <= GROUP_SIZE:
            self._current |= by_id
        else:
            self._waiting |= by_id
            self._arrived += by_id

    def drop(self, offer_ids: Iterable[str]) -> None:
        """Forget offers that are answered or rescinded. Their ids are skipped in later groups."""
        for offer_id in offer_ids:
            self._current.pop(offer_id, None)
            self._waiting.pop(offer_id, None)
            self._with_unrecorded_volume.pop(offer_id, None)
            self._made_after.pop(offer_id, None)

    def take_all(self) -> list[OffersReceived]:
        """Forget all offers, and return them as one event. The list is empty if none is held.

        When the service's definition changes, a new core replaces this one, and gets the event.
        """
        offers = (*self._current.values(), *self._waiting.values())
        held_since = min(self._made_after.values(), default=None)
        self.clear()
        return [OffersReceived(offers, held_since)] if offers else []

    def clear(self) -> None:
        """Forget all offers, without answering them."""
        self._current = {}
        self._waiting = {}
        self._arrived = []
        self._to_rank = {}
        self._grouping = Grouping(self._ledger)
        self._next_groups = deque()
        self._with_unrecorded_volume = {}
        self._made_after = {}

    def advance_to_next_group(self, wanted: Iterable[Requirement]) -> None:
        """If the current group is used up, make the next group current, or else rank more offers.

        `wanted` are the pod instances that wait to start.
        """
        if self._current:
            return
        if not self._waiting:
            self.clear()
        elif self._next_groups:
            ids = self._next_groups.popleft()
            self._current = {id_: self._waiting.pop(id_) for id_ in ids if id_ in self._waiting}
        else:
            self._continue_ranking(wanted)

    def _continue_ranking(self, wanted: Iterable[Requirement]) -> None:
        """Rank the next portion of the waiting offers. After the last portion, form the groups."""
        if not self._to_rank:
            self._to_rank = dict.fromkeys(self._arrived)
            self._arrived = []
        ids = take_first(self._to_rank, MAX_RANKED_PER_STEP)  # removes them from `_to_rank`
        self._grouping.add([self._waiting[id_] for id_ in ids if id_ in self._waiting])
        if not self._to_rank:
            self._next_groups = deque(self._grouping.groups(GROUP_SIZE, wanted))
            self._grouping = Grouping(self._ledger)

    def _find_unrecorded(self, offers: Iterable[Offer]) -> None:
        """Find reserved resources that the records lack, which suggests that these are outdated.

        An offer with such a volume is remembered, so that the volume's instance does not start
        without it. In addition the service is notified of any such resource, unless it has dropped
        the resource on purpose (`given_up`). Even cpus count: an executor holds its volumes for a
        while after its tasks have ended, so the volume may be offered only later.
        """
        ledger = self._ledger
        for offer in offers:
            for resource in offer.resources:
                if resource.role != offer.role:
                    continue
                resource_id = resource.labels.get(RESOURCE_ID, "")
                if ledger.index.has_resource(resource_id):
                    continue
                if resource.persistence_id:
                    self._with_unrecorded_volume[offer.id] = offer
                if resource_id not in ledger.given_up:
                    ledger.observed.unrecorded.on_unrecorded_reservation()
