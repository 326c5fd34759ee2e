"""Uninstalls a framework: once no service holds anything any more, it is torn down.

The order is stored beside the services before anything else is done, and deleted last.
"""

from collections.abc import Collection, Iterator, Mapping
from dataclasses import replace

from holdfast.core.effects import Effect, Log, Teardown, Wipe
from holdfast.core.framework.view import waits_for
from holdfast.core.plans.derive import DEPLOY
from holdfast.core.records.load import Record, Stored, read_record
from holdfast.core.records.plan import Phase, Plan, Status, Step
from holdfast.core.records.uninstall import UNINSTALLING, UNINSTALLING_PATH, Uninstalling
from holdfast.core.uninstall import DEREGISTER
from holdfast.core.view import View
from holdfast.service.model import Strategy

MANY = "many"
"""The key that tells the record from that of a single service."""

SERVICES = "uninstall-services"

TEARDOWN_AGAIN_SECONDS = 5.0


def uninstalls_many(stored: Stored) -> bool:
    """Return whether the records are of a framework of many services that is being ended."""
    return bool(stored.get(UNINSTALLING_PATH, {}).get(MANY))


class FrameworkUninstall:
    """Drives it, once it was ordered; `record` is None before."""

    def __init__(self, stored: Stored, many: bool) -> None:
        """Raises BadRecord."""
        self.record = read_record(stored, UNINSTALLING_PATH, UNINSTALLING.from_json)
        self._many = many
        self._stored = self.record
        self._asked = -1e9

    @property
    def deregisters(self) -> bool:
        """Whether the framework is being torn down."""
        return self.record is not None and self.record.deregistering

    @property
    def done(self) -> bool:
        return self.record is not None and self.record.done

    def begin(self, now: float, nothing_stored: bool = False) -> None:
        """Take the order, for which there is no way back. `now` is seconds since the epoch."""
        if self.record is None:
            self.record = Uninstalling(now, deregistering=nothing_stored, done=nothing_stored)

    def writes(self) -> dict[str, Record | None]:
        """Return the record, if it has to be stored."""
        if self.record is None or self.record == self._stored:
            return {}
        self._stored = self.record
        return {UNINSTALLING_PATH: {**UNINSTALLING.to_json(self.record), MANY: self._many}}

    def subscribed(self) -> None:
        """What was sent to the master before may be lost."""
        self._asked = -1e9

    def step(
        self, services: Collection[Uninstalling | None], subscribed: bool, now: float
    ) -> Iterator[Effect]:
        """One step further. `services` tells how far each is."""
        if self.record is None:
            return
        ended = [each for each in services if each is not None and each.deregistering]
        if not self.record.deregistering:
            if len(ended) < len(services):
                return
            self.record = replace(
                self.record,
                deregistering=True,
                forgotten=tuple(item for each in ended for item in each.forgotten),
                left=tuple(item for each in ended for item in each.left),
            )
            yield Log("nothing is reserved any more; deregistering the framework")
        # A subscription may have been on its way when all was done.
        if subscribed and now - self._asked >= TEARDOWN_AGAIN_SECONDS:
            self._asked = now
            yield Teardown()

    def removed(self) -> Iterator[Effect]:
        """The master has no such framework any more: nothing is left but the records."""
        if self.record is None or self.record.done:
            return
        self.record = replace(self.record, deregistering=True, done=True)
        yield Wipe()
        yield Log("uninstalled: the framework is deregistered and its records are deleted")

    def plan(self, services: Mapping[str, View]) -> Plan | None:
        """Return how far it is, as the plan that Cosmos waits for."""
        if self.record is None:
            return None
        steps = []
        for name, view in sorted(services.items()):
            over = view.uninstalling is not None and view.uninstalling.deregistering
            status, text = Status.IN_PROGRESS, waits_for(view)
            if over:
                status, text = Status.COMPLETE, ""
            steps.append(Step(f"uninstall-{name}", name, (), status, text))
        if self.record.done:
            status, text = Status.COMPLETE, "nothing is left"
        elif self.record.deregistering:
            status, text = Status.IN_PROGRESS, "no service is left"
        else:
            status, text = Status.PENDING, "it waits until all services are removed"
        last = Step("deregister", "", (), status, text)
        phases = (
            Phase(SERVICES, Strategy.PARALLEL, tuple(steps)),
            Phase(DEREGISTER, Strategy.SERIAL, (last,)),
        )
        return Plan(DEPLOY, Strategy.SERIAL, phases)
