"""Decides which service of a framework gets each offer.

Mesos makes each offer for one role. Usually one service has that role, and gets the offer. Several
services can share a role. Then each host's offers go to these services in rotation, so that every
service sees every host. Services that have suppressed offers are skipped, unless all services of
the role have. A service that waits for its first deployment (`offer_discipline.py`) gets no offer.
"""

from collections import Counter
from collections.abc import Iterator, Sequence
from typing import NamedTuple

from holdfast.core.framework.offer_discipline import OfferDiscipline
from holdfast.core.framework.services import HostedServices
from holdfast.core.offers.batch import OfferBatch, OffersByRole
from holdfast.mesos.messages import Offer


class RoutedOffers(NamedTuple):
    """The offers of one OFFERS event, divided among the services."""

    by_service: dict[str, OfferBatch]
    """All offers for each service, by the service's name."""
    unwanted_ids: list[str]
    """The ids of the offers that no service gets."""


class OfferRouter:
    """The distributor of offers. It remembers the rotation for shared roles."""

    def __init__(self, services: HostedServices, discipline: OfferDiscipline) -> None:
        self._services = services
        self._discipline = discipline
        self._rotation: Counter[tuple[str, str]] = Counter()
        """By role and hostname, how often the host was offered while services shared the role."""

    def route(self, offers: Sequence[Offer]) -> RoutedOffers:
        """Assign each offer to at most one service."""
        by_service: dict[str, OfferBatch] = {}
        unwanted_ids: list[str] = []
        for name, batch in self._assign_by_role(offers):
            if name is None:
                unwanted_ids += batch.by_id
            elif name in by_service:
                # A service can have several roles. It must get all offers of a host in one event.
                by_service[name] = OfferBatch(by_service[name] + batch)
            else:
                by_service[name] = batch
        return RoutedOffers(by_service, unwanted_ids)

    def _assign_by_role(self, offers: Sequence[Offer]) -> Iterator[tuple[str | None, OfferBatch]]:
        """Yield a service's name with its offers of one role. The name None means no service."""
        services = self._services
        for role, batch in OffersByRole.of(offers).batches.items():
            candidates = services.wanting_offers(role) or services.by_role.get(role, ())
            names = [name for name in candidates if not self._discipline.must_wait(name)]
            if not names:
                yield None, batch
            elif len(names) == 1:
                yield names[0], batch
            else:
                yield from self._rotate(role, batch, names)

    def _rotate(
        self, role: str, batch: OfferBatch, names: Sequence[str]
    ) -> Iterator[tuple[str, OfferBatch]]:
        """Give the offers of each host to the next of the services that share the role."""
        for hostname in dict.fromkeys(batch.hostnames.values()):  # each host once
            self._rotation[role, hostname] += 1
        offers_by_service: dict[str, list[Offer]] = {}
        for offer in batch:
            name = names[self._rotation[role, offer.hostname] % len(names)]
            offers_by_service.setdefault(name, []).append(offer)
        for name, offers in offers_by_service.items():
            yield name, OfferBatch(offers)
