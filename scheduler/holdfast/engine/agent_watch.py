"""Asks the master which agents are deactivated or new: Mesos tells no scheduler of either."""

import threading
from collections.abc import Callable, Container, Mapping, Sequence

import structlog

from holdfast.core.events import AgentsDeactivated, AgentsJoined
from holdfast.mesos.inventory import NoInventory
from holdfast.mesos.machines import ListedAgent
from holdfast.pace import Pace

EVERY_SECONDS = 20.0
PACE = Pace(share=0.01)
"""The list of a large cluster is long: it is asked for at most this share of the time."""

KEPT_SECONDS = 300.0
"""While the master does not answer, its last answer counts for so long."""

log = structlog.get_logger("holdfast.engine.agent_watch")


class AgentWatch:
    """Posts each change. `clock` is the core's.

    `ask` is given the known registrations. It returns all agents, or raises NoInventory.
    """

    def __init__(
        self,
        ask: Callable[[Container[str]], Sequence[ListedAgent]],
        post: Callable[[AgentsDeactivated | AgentsJoined], object],
        clock: Callable[[], float],
    ) -> None:
        self._ask, self._post, self._clock = ask, post, clock
        self._told: Mapping[str, float] = {}
        self._known: frozenset[str] = frozenset()
        self._answered: float | None = clock()

    def run(self, stop: threading.Event) -> None:
        """Look again and again, until `stop`."""
        rest = 0.0
        while not stop.wait(max(EVERY_SECONDS, rest)):
            rest = PACE.run(self.look)

    def look(self) -> None:
        """Ask once."""
        now = self._clock()
        try:
            agents = self._ask(self._known)
            self._answered = now
        except NoInventory as problem:
            if self._answered is None or now - self._answered < KEPT_SECONDS:
                return
            log.warning("deactivated agents are not noticed", why=str(problem))
            agents, self._answered = [], None
        since = {each.id: self._told.get(each.id, now) for each in agents if each.is_deactivated}
        if since != self._told:
            self._told = since
            self._post(AgentsDeactivated(since))
        self._known = frozenset(agent.registration for agent in agents)
        reserved: dict[str, tuple[str, ...]] = {}
        for agent in agents:
            for resource_id in agent.resource_ids:
                reserved[resource_id] = (*reserved.get(resource_id, ()), agent.id)
        if reserved:
            self._post(AgentsJoined(reserved))
