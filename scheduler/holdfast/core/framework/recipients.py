"""Finds the services that an agent, an offer or a report concerns, without asking each."""

from collections.abc import Iterable, Iterator, Mapping, Sequence

from holdfast.core import events as ev
from holdfast.core.framework.service import HostedService
from holdfast.core.framework.services import Services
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

    def note(self, service: HostedService, has_offers: bool) -> None:
        """Take in a service that is new, or has made a step."""
        name, ledger = service.name, service.ledger
        if name not in self._bits:
            self._bits[name] = 1 << len(self._bits)
            self._knows(name, ledger.index.agents())
        has_more = ledger.moves or ledger.replicated.volumes or ledger.uninstalling
        (self._for_any_agent.add if has_more else self._for_any_agent.discard)(name)
        if not has_offers:
            self.forget_offers(name)

    def offered(self, name: str, offers: Sequence[Offer]) -> None:
        self._knows(name, (offer.agent_id for offer in offers))
        ids = [offer.id for offer in offers]
        self._by_offer.update(dict.fromkeys(ids, name))
        self._offers_of.setdefault(name, []).extend(ids)

    def forget_offers(self, name: str) -> None:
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
        names = [name for name, bit in self._bits.items() if known & bit or name in always]
        return [name for name in names if name in self._services.ledgers]

    def of_volumes(self, event: ev.VolumesMeasured) -> Iterator[tuple[str, ev.Event]]:
        """Yield each service with its part of the reports."""
        ids = {*event.volumes, *event.states}
        for name, ledger in self._services.ledgers.items():
            own = ledger.index.volumes.keys() & ids
            if name in self._for_any_agent:
                own |= ids.intersection(ledger.replicated.volumes)
            if own:
                use = {id_: event.volumes[id_] for id_ in own if id_ in event.volumes}
                states = {id_: event.states[id_] for id_ in own if id_ in event.states}
                yield name, ev.VolumesMeasured(use, states)

    def of_checks(self, event: ev.ChecksReported) -> Iterator[tuple[str, ev.Event]]:
        """Yield each service with its part of the reports."""
        parts: dict[str, dict[str, Mapping[str, CheckState]]] = {}
        for task_id, states in event.tasks.items():
            if (name := self._services.owner_of(task_id)) is not None:
                parts.setdefault(name, {})[task_id] = states
        for name, tasks in parts.items():
            yield name, ev.ChecksReported(tasks)
