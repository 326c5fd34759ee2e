"""Finds the services that an agent, an offer or a report concerns, without asking each."""

from collections.abc import Iterable, Iterator, Mapping, Sequence

from holdfast.core import events as ev
from holdfast.core.framework.service import HostedService
from holdfast.core.framework.services import Services
from holdfast.core.offers.batch import OfferBatch
from holdfast.mesos.messages import Offer
from holdfast_executor.contract.report import CheckState


class Recipients:
    """A service learns of an agent from its records, when it is added, and then only by offers."""

    def __init__(self, services: Services) -> None:
        self._services = services
        self._bits: dict[str, int] = {}
        self._by_agent: dict[str, int] = {}
        """The sum of the bits of the services that know it. A set for each would be too large."""
        self._for_any_agent: set[str] = set()
        self._by_offer: dict[str, str] = {}
        self._offers_of: dict[str, list[str]] = {}
        self._free_bits: list[int] = []
        self._by_volume: dict[str, str] = {}
        """Who had the volume at its last report."""

    def note(self, service: HostedService, has_offers: bool) -> None:
        """Take in a service that is new, or has made a step."""
        name, ledger = service.name, service.ledger
        if name not in self._bits:
            self._bits[name] = self._free_bits.pop() if self._free_bits else 1 << len(self._bits)
            self._knows(name, ledger.index.agents())
        has_more = ledger.moves or ledger.replicated.volumes or ledger.uninstalling
        (self._for_any_agent.add if has_more else self._for_any_agent.discard)(name)
        if not has_offers:
            self._forget_offers(name)

    def offered(self, name: str, offers: Sequence[Offer]) -> None:
        batch = OfferBatch.of(offers)
        self._knows(name, batch.hostnames)
        self._by_offer.update(dict.fromkeys(batch.by_id, name))
        self._offers_of.setdefault(name, []).extend(batch.by_id)

    def forget(self, name: str) -> None:
        """The service is gone. The next one gets its bit, and so hears of its agents too."""
        self._forget_offers(name)
        self._for_any_agent.discard(name)
        self._free_bits.append(self._bits.pop(name))
        self._by_volume = {id_: owner for id_, owner in self._by_volume.items() if owner != name}

    def _forget_offers(self, name: str) -> None:
        for id_ in self._offers_of.pop(name, ()):
            self._by_offer.pop(id_, None)

    def _knows(self, name: str, agent_ids: Iterable[str]) -> None:
        bit, known = self._bits[name], self._by_agent
        for id_ in agent_ids:
            known[id_] = known.get(id_, 0) | bit

    def of_offer(self, offer_id: str) -> str | None:
        """Return the service that may not have answered it yet."""
        return self._by_offer.get(offer_id)

    def of_agent(self, agent_id: str) -> list[str]:
        """Return all services to which its loss can matter, and perhaps some more."""
        known, always = self._by_agent.get(agent_id, 0), self._for_any_agent
        return [name for name, bit in self._bits.items() if known & bit or name in always]

    def of_volumes(self, event: ev.VolumesMeasured) -> Iterator[tuple[str, ev.Event]]:
        """Yield each service with its part of the reports."""
        ids = {*event.volumes, *event.states}
        for name in self._may_have(ids):
            ledger = self._services.ledgers[name]
            own = ledger.index.volumes.keys() & ids
            if name in self._for_any_agent:
                own |= ids.intersection(ledger.replicated.volumes)
            if own:
                self._by_volume.update(dict.fromkeys(own, name))
                use = {id_: event.volumes[id_] for id_ in own if id_ in event.volumes}
                states = {id_: event.states[id_] for id_ in own if id_ in event.states}
                yield name, ev.VolumesMeasured(use, states)

    def _may_have(self, volume_ids: set[str]) -> Iterable[str]:
        """A local volume never changes its service."""
        known = self._by_volume
        names = {known[id_] for id_ in volume_ids if id_ in known} | self._for_any_agent
        if new := volume_ids.difference(known):
            ledgers = self._services.ledgers.items()
            names |= {n for n, ledger in ledgers if not ledger.index.volumes.keys().isdisjoint(new)}
        return names

    def of_checks(self, event: ev.ChecksReported) -> Iterator[tuple[str, ev.Event]]:
        """Yield each service with its part of the reports."""
        parts: dict[str, dict[str, Mapping[str, CheckState]]] = {}
        for task_id, states in event.tasks.items():
            if (name := self._services.owner_of(task_id)) is not None:
                parts.setdefault(name, {})[task_id] = states
        for name, tasks in parts.items():
            yield name, ev.ChecksReported(tasks)
