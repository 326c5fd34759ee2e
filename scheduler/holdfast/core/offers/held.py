"""The offers that are not answered yet. Those of very many agents are used in groups.

A group is at hand until all its offers are answered, as if Mesos had sent it by itself. So the work
of a step does not grow with the cluster. The agents that suit best come first.
"""

import math
from collections import Counter, deque
from collections.abc import Collection, Iterable, Mapping, Sequence
from dataclasses import dataclass, field

from holdfast.core.events import OffersReceived
from holdfast.core.instances.requirement import Requirement
from holdfast.core.placement.owner import RESOURCE_ID
from holdfast.core.records.index import values_at
from holdfast.core.records.ledger import Ledger
from holdfast.core.replicated.near_copy import remoteness
from holdfast.mesos.messages import Offer

GROUP = 200
"""Hosts in a group. Only what must be seen together makes one larger."""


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
        self._groups: deque[Sequence[str]] = deque()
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

    def add(self, offers: Sequence[Offer], made_after: float) -> None:
        """Take offers in. They tell nothing of what has happened since `made_after`."""
        by_id = {offer.id: offer for offer in offers}
        self._made_after |= dict.fromkeys(by_id, made_after)
        self._unexplained |= _unexplained(self._ledger, offers)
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
            offers = [self._waiting[id_] for id_ in self._arrived if id_ in self._waiting]
            self._arrived, self._groups = [], deque(_grouped(self._ledger, offers, wanted))


def _grouped(
    ledger: Ledger, offers: Sequence[Offer], wanted: Iterable[Requirement]
) -> list[list[str]]:
    """Return the ids in groups of about the same size. The offers of a host stay together.

    The first group has all hosts that restored instances return to, or they would go elsewhere.
    """
    by_host: dict[str, list[str]] = {}
    for offer in offers:
        by_host.setdefault(offer.hostname, []).append(offer.id)
    first = _homes(ledger, wanted) & by_host.keys()
    hosts = sorted(first) + [host for host in _best_first(ledger, offers) if host not in first]
    size = math.ceil(len(hosts) / math.ceil(len(hosts) / GROUP))
    starts = [0, *range(max(size, len(first)), len(hosts), size)]
    if len(starts) > 1 and len(hosts) - starts[-1] < size // 2:
        starts.pop()  # a few agents by themselves would get more than their share
    ends = [*starts[1:], len(hosts)]
    parts = (hosts[start:end] for start, end in zip(starts, ends, strict=True))
    return [[id_ for host in part for id_ in by_host[host]] for part in parts]


def has_unrecorded(ledger: Ledger, offers: Iterable[Offer]) -> bool:
    """Return whether something is reserved that no record has or gave up.

    It need not be a volume: an executor holds that for a while after its tasks have ended.
    """
    return any(
        not ledger.index.has_resource(id_ := resource.labels.get(RESOURCE_ID, ""))
        and id_ not in ledger.given_up
        for offer in offers
        for resource in offer.resources
        if resource.role == offer.role
    )


def _unexplained(ledger: Ledger, offers: Iterable[Offer]) -> dict[str, Offer]:
    """Return by id the offers with a volume of the service's roles that no record has."""
    return {
        offer.id: offer
        for offer in offers
        for resource in offer.resources
        if resource.persistence_id and resource.role == offer.role
        if not ledger.index.has_resource(resource.labels.get(RESOURCE_ID, ""))
    }


def _homes(ledger: Ledger, wanted: Iterable[Requirement]) -> set[str]:
    if not ledger.restores.under_way:
        return set()
    pods = (ledger.pods.get(each.name) for each in wanted)
    return {pod.home.hostname for pod in pods if pod is not None and pod.home is not None}


def _best_first(ledger: Ledger, offers: Sequence[Offer]) -> Iterable[str]:
    """Return the hosts: first those with something reserved, then the nearest to replicated data,
    then the emptiest. Zones, and whatever else placement rules look at, take turns."""
    pods = ledger.service.pods
    fields = sorted({rule.field for pod in pods for rule in pod.placement} - {"hostname"})
    near = [pod for pod in pods if pod.replicated_volumes]
    counts: Mapping[str, int] = ledger.index.counts
    turns: Counter[object] = Counter()
    ranked = []
    for offer in offers:
        is_free = has_no_gpus = True
        for resource in offer.resources:
            is_free = is_free and resource.role != offer.role
            has_no_gpus = has_no_gpus and resource.name != "gpus"
        far = min(remoteness(ledger.replicas, pod, offer) for pod in near) if near else 0
        rank = is_free, far, not has_no_gpus, counts.get(offer.agent_id, 0)
        kind = rank, offer.zone, *[values_at(offer, name) for name in fields]
        turns[kind] = turn = turns.get(kind, 0) + 1
        ranked.append((*rank, turn, offer.hostname))
    ranked.sort()
    return dict.fromkeys([each[-1] for each in ranked])
