"""Finds the services that an event about an agent, an offer, a volume or a task concerns.

In a framework with hundreds of services, it is too slow to pass every event to every service. So
`inboxes.py` looks up the recipients in the indexes of this module. The indexes may name too many
services, which only costs time. They must never miss a service.

A service knows an agent in two ways: its *ledger* (its records) had a reservation on the agent when
the service was registered here, or the service has received an offer of the agent since then.
"""

from collections.abc import Iterable, Iterator, Mapping, Sequence

from holdfast.core import events as ev
from holdfast.core.framework.service import HostedService
from holdfast.core.framework.services import HostedServices
from holdfast.core.offers.batch import OfferBatch
from holdfast.mesos.messages import Offer
from holdfast_executor.contract.report import CheckState


class EventRecipients:
    """The indexes from agents, offers and volumes to the names of services."""

    def __init__(self, services: HostedServices) -> None:
        self._services = services
        self._bit_by_service: dict[str, int] = {}
        """Each service's own power of two, which represents the service in a bit mask."""
        self._free_bits: list[int] = []
        """The bits of removed services, for reuse."""
        self._mask_by_agent: dict[str, int] = {}
        """By agent id, the bit mask of the services that know the agent. A set for each agent would
        take too much memory."""
        self._always_concerned: set[str] = set()
        """The services that the indexes do not cover, so that any agent or volume may concern them.
        They move instances between agents, have volumes in Ceph, or are being uninstalled."""
        self._service_by_offer: dict[str, str] = {}
        """By offer id, the service that has received the offer and may not have answered it."""
        self._offer_ids_by_service: dict[str, list[str]] = {}
        """The inverse of `_service_by_offer`."""
        self._service_by_volume: dict[str, str] = {}
        """By volume id, the service that had the volume at the volume's last report."""

    def refresh(self, service: HostedService, has_unanswered_offers: bool) -> None:
        """Update the indexes for a service that is new or has taken a step."""
        name = service.name
        ledger = service.ledger
        if name not in self._bit_by_service:
            # Without free bits, the N services use the lowest N bits, so the next bit is unused.
            bit = self._free_bits.pop() if self._free_bits else 1 << len(self._bit_by_service)
            self._bit_by_service[name] = bit
            self._add_known_agents(name, ledger.index.agents_with_reservations())
        if ledger.moves or ledger.replicated.volumes or ledger.uninstalling:
            self._always_concerned.add(name)
        else:
            self._always_concerned.discard(name)
        if not has_unanswered_offers:
            self._forget_offers(name)

    def on_offers(self, name: str, offers: Sequence[Offer]) -> None:
        """Record that the service has received these offers, and so knows their agents."""
        batch = OfferBatch.of(offers)
        self._add_known_agents(name, batch.hostnames)  # its keys are the agent ids
        self._service_by_offer.update(dict.fromkeys(batch.by_id, name))
        self._offer_ids_by_service.setdefault(name, []).extend(batch.by_id)

    def forget(self, name: str) -> None:
        """Drop a removed service.

        Its bit stays set in the agents' masks. So the next service that gets the bit also receives
        the events of those agents, which is harmless.
        """
        self._forget_offers(name)
        self._always_concerned.discard(name)
        self._free_bits.append(self._bit_by_service.pop(name))
        self._service_by_volume = {
            volume_id: owner
            for volume_id, owner in self._service_by_volume.items()
            if owner != name
        }

    def _forget_offers(self, name: str) -> None:
        for offer_id in self._offer_ids_by_service.pop(name, ()):
            self._service_by_offer.pop(offer_id, None)

    def _add_known_agents(self, name: str, agent_ids: Iterable[str]) -> None:
        bit = self._bit_by_service[name]
        masks = self._mask_by_agent
        for agent_id in agent_ids:
            masks[agent_id] = masks.get(agent_id, 0) | bit

    def holder_of_offer(self, offer_id: str) -> str | None:
        """Return the service that may not have answered the offer yet, or None."""
        return self._service_by_offer.get(offer_id)

    def concerned_by_agent(self, agent_id: str) -> list[str]:
        """Return all services to which the loss of the agent can matter, and perhaps some more."""
        mask = self._mask_by_agent.get(agent_id, 0)
        always_concerned = self._always_concerned
        return [
            name
            for name, bit in self._bit_by_service.items()
            if mask & bit or name in always_concerned
        ]

    def split_volume_reports(self, event: ev.VolumesMeasured) -> Iterator[tuple[str, ev.Event]]:
        """Yield each service that has a reported volume, with an event of only its volumes."""
        reported_ids = {*event.volumes, *event.states}
        for name in self._possible_owners(reported_ids):
            ledger = self._services.ledgers[name]
            owned_ids = ledger.index.instance_by_volume.keys() & reported_ids
            if name in self._always_concerned:
                owned_ids |= reported_ids.intersection(ledger.replicated.volumes)
            if owned_ids:
                self._service_by_volume.update(dict.fromkeys(owned_ids, name))
                usage = {id_: event.volumes[id_] for id_ in owned_ids if id_ in event.volumes}
                states = {id_: event.states[id_] for id_ in owned_ids if id_ in event.states}
                yield name, ev.VolumesMeasured(usage, states)

    def _possible_owners(self, volume_ids: set[str]) -> Iterable[str]:
        """Return the services that may have one of these volumes.

        A volume on an agent's disk never changes its service. So all ledgers are searched only for
        a volume that has not been reported before.
        """
        owners = self._service_by_volume
        names = {owners[id_] for id_ in volume_ids if id_ in owners} | self._always_concerned
        new_ids = volume_ids.difference(owners)
        if new_ids:
            names |= {
                name
                for name, ledger in self._services.ledgers.items()
                if not ledger.index.instance_by_volume.keys().isdisjoint(new_ids)
            }
        return names

    def split_check_reports(self, event: ev.ChecksReported) -> Iterator[tuple[str, ev.Event]]:
        """Yield each service that has a reported task, with an event of only its tasks' checks."""
        tasks_by_service: dict[str, dict[str, Mapping[str, CheckState]]] = {}
        for task_id, check_states in event.tasks.items():
            name = self._services.owner_of(task_id)
            if name is not None:
                tasks_by_service.setdefault(name, {})[task_id] = check_states
        for name, tasks in tasks_by_service.items():
            yield name, ev.ChecksReported(tasks)
