"""Polls the Mesos master's list of agents, to find deactivated and newly registered agents.

Mesos sends a scheduler no event for either. The scheduler's core needs the deactivated agents
because they make no offers, so a stopped instance could not restart there. It needs the
reservations of new agents to notice the same reservation on two agents, as after cloning a machine.
A thread of the leading scheduler runs the polls, and posts the results to the core as events.
"""

import threading
from collections.abc import Callable, Container, Mapping, Sequence

import structlog

from holdfast.core.events import AgentsDeactivated, AgentsJoined
from holdfast.mesos.inventory import NoInventory
from holdfast.mesos.machines import ListedAgent
from holdfast.pace import Pace

EVERY_SECONDS = 20.0
"""The shortest time between two polls."""

PACE = Pace(share=0.01)
"""Limits polling to this share of the time, because the list of a large cluster is long."""

KEPT_SECONDS = 300.0
"""While the master does not respond, its last response stays valid for this long."""

log = structlog.get_logger("holdfast.engine.agent_watch")


class AgentWatch:
    """Polls the agents, and posts an event for each change."""

    def __init__(
        self,
        ask: Callable[[Container[str]], Sequence[ListedAgent]],
        post: Callable[[AgentsDeactivated | AgentsJoined], object],
        clock: Callable[[], float],
    ) -> None:
        self._list_agents = ask
        """Returns all agents, or raises NoInventory. It takes the known registrations, and fills
        in `resource_ids` only for agents with a new registration."""
        self._post = post
        self._clock = clock
        """Returns the core's time."""
        self._deactivated_since: Mapping[str, float] = {}
        """The last posted state: when each agent was first seen deactivated, by agent id."""
        self._registrations: frozenset[str] = frozenset()
        """The registrations in the last list. An agent gets a new one each time it registers."""
        self._last_response_at: float | None = clock()
        """When the master last responded. None after that response has expired."""

    def run(self, stop: threading.Event) -> None:
        """Poll until `stop` is set."""
        pause_seconds = 0.0
        while not stop.wait(max(EVERY_SECONDS, pause_seconds)):
            pause_seconds = PACE.run(self.poll)

    def poll(self) -> None:
        """List the agents once, and post the changes."""
        now = self._clock()
        try:
            agents = self._list_agents(self._registrations)
            self._last_response_at = now
        except NoInventory as error:
            if self._last_response_at is None or now - self._last_response_at < KEPT_SECONDS:
                return
            log.warning("deactivated agents are not noticed", why=str(error))
            agents = []  # no agent counts as deactivated any longer
            self._last_response_at = None
        self._post_deactivated(agents, now)
        self._registrations = frozenset(agent.registration for agent in agents)
        self._post_new_reservations(agents)

    def _post_deactivated(self, agents: Sequence[ListedAgent], now: float) -> None:
        deactivated_since = {
            agent.id: self._deactivated_since.get(agent.id, now)
            for agent in agents
            if agent.is_deactivated
        }
        if deactivated_since != self._deactivated_since:
            self._deactivated_since = deactivated_since
            self._post(AgentsDeactivated(deactivated_since))

    def _post_new_reservations(self, agents: Sequence[ListedAgent]) -> None:
        agent_ids_by_resource: dict[str, tuple[str, ...]] = {}
        for agent in agents:
            for resource_id in agent.resource_ids:
                earlier_ids = agent_ids_by_resource.get(resource_id, ())
                agent_ids_by_resource[resource_id] = (*earlier_ids, agent.id)
        if agent_ids_by_resource:
            self._post(AgentsJoined(agent_ids_by_resource))
