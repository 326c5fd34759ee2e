"""Asks the master which agents an operator has deactivated: Mesos tells no scheduler of that."""

import threading
from collections.abc import Callable, Iterable, Mapping

import structlog

from holdfast.core.events import AgentsDeactivated
from holdfast.mesos.inventory import NoInventory
from holdfast.pace import Pace

EVERY_SECONDS = 20.0
PACE = Pace(share=0.01)
"""The list of a large cluster is long: it is asked for at most this share of the time."""

KEPT_SECONDS = 300.0
"""While the master does not answer, its last answer counts for so long."""

log = structlog.get_logger("holdfast.engine.deactivated_agents")


class DeactivatedAgents:
    """Posts each change. `ask` returns their ids, or raises NoInventory; `clock` is the core's."""

    def __init__(
        self,
        ask: Callable[[], Iterable[str]],
        post: Callable[[AgentsDeactivated], object],
        clock: Callable[[], float],
    ) -> None:
        self._ask, self._post, self._clock = ask, post, clock
        self._told: Mapping[str, float] = {}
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
            ids = self._ask()
            self._answered = now
        except NoInventory as problem:
            if self._answered is None or now - self._answered < KEPT_SECONDS:
                return
            log.warning("deactivated agents are not noticed", why=str(problem))
            ids, self._answered = [], None
        since = {id_: self._told.get(id_, now) for id_ in ids}
        if since != self._told:
            self._told = since
            self._post(AgentsDeactivated(since))
