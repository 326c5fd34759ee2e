"""Uninstalls a framework: tears it down in Mesos once no service has a reservation any more.

The uninstall has three stages, and cannot be cancelled:

1. Each service releases its reservations. The services do that themselves (`core/uninstall.py`).
2. *Deregistering*: TEARDOWN is sent, and repeated until the master has removed the framework.
3. *Done*: all records in ZooKeeper are deleted.

The record of the uninstall is stored before anything else happens, and is deleted last. So after a
crash, the next scheduler continues the uninstall. `FrameworkScheduler` is the caller.
"""

from collections.abc import Collection, Iterator, Mapping
from dataclasses import replace

from holdfast.core.effects import Effect, Log, Teardown, Wipe
from holdfast.core.framework.view import uninstall_wait_reason
from holdfast.core.plans.derive import DEPLOY
from holdfast.core.records.load import Record, Stored, read_record
from holdfast.core.records.plan import Phase, Plan, PlanStatus, Step
from holdfast.core.records.uninstall import UNINSTALLING_CODEC, UNINSTALLING_PATH, Uninstalling
from holdfast.core.uninstall import DEREGISTER_PHASE
from holdfast.core.view import View
from holdfast.service.model import Strategy

HOSTS_MANY_KEY = "many"
"""The key in the record whose value says whether the framework hosts many services or only one."""

SERVICES_PHASE = "uninstall-services"
"""The name of the plan's first phase, which has one step for each service."""

TEARDOWN_AGAIN_SECONDS = 5.0
"""The time between two TEARDOWN calls."""

_LONG_AGO = -1e9
"""A time that makes the next TEARDOWN due immediately."""


def is_uninstalling_many_services(stored: Stored) -> bool:
    """Return whether the records show the uninstall of a framework that hosts many services."""
    return bool(stored.get(UNINSTALLING_PATH, {}).get(HOSTS_MANY_KEY))


class FrameworkUninstall:
    """The state of the framework's uninstall. It does nothing until the uninstall has begun."""

    def __init__(self, stored: Stored, hosts_many: bool) -> None:
        """Read the state from the framework's records. Raises BadRecord."""
        self.record = read_record(stored, UNINSTALLING_PATH, UNINSTALLING_CODEC.from_json)
        """How far the uninstall is. None if it has not begun."""
        self._hosts_many = hosts_many
        self._stored_record = self.record
        """The record as it was last written."""
        self._last_teardown_at = _LONG_AGO

    @property
    def is_deregistering(self) -> bool:
        """Whether the uninstall has reached stage 2 or 3."""
        return self.record is not None and self.record.deregistering

    @property
    def is_done(self) -> bool:
        return self.record is not None and self.record.done

    def begin(self, now: float, nothing_stored: bool = False) -> None:
        """Begin the uninstall, unless it has begun. If `nothing_stored`, it is done immediately."""
        if self.record is None:
            self.record = Uninstalling(now, deregistering=nothing_stored, done=nothing_stored)

    def take_writes(self) -> dict[str, Record | None]:
        """Return the record by its path, if it has changed since the last call."""
        if self.record is None or self.record == self._stored_record:
            return {}
        self._stored_record = self.record
        data = {**UNINSTALLING_CODEC.to_json(self.record), HOSTS_MANY_KEY: self._hosts_many}
        return {UNINSTALLING_PATH: data}

    def on_subscribed(self) -> None:
        """Allow the next TEARDOWN immediately, because the last one may have been lost."""
        self._last_teardown_at = _LONG_AGO

    def step(
        self, service_states: Collection[Uninstalling | None], subscribed: bool, now: float
    ) -> Iterator[Effect]:
        """Enter stage 2 once all services are finished, and yield TEARDOWN when it is due.

        `service_states` has the record of each service's own uninstall, or None if it has none.
        """
        if self.record is None:
            return
        if not self.record.deregistering:
            # In a service's record, `deregistering` means that it has no reservation left.
            finished = [
                state for state in service_states if state is not None and state.deregistering
            ]
            if len(finished) < len(service_states):
                return
            # Keep the services' lists of what stays on the agents. `forgotten` are reservations
            # that were given up, and `left` are resources that no record explains.
            self.record = replace(
                self.record,
                deregistering=True,
                forgotten=tuple(item for state in finished for item in state.forgotten),
                left=tuple(item for state in finished for item in state.left),
            )
            yield Log("nothing is reserved any more; deregistering the framework")
        # This also applies in stage 3: a SUBSCRIBE that was on its way may have succeeded since.
        if subscribed and now - self._last_teardown_at >= TEARDOWN_AGAIN_SECONDS:
            self._last_teardown_at = now
            yield Teardown()

    def on_framework_removed(self) -> Iterator[Effect]:
        """Enter stage 3, because the master no longer has the framework."""
        if self.record is None or self.record.done:
            return
        self.record = replace(self.record, deregistering=True, done=True)
        yield Wipe()  # deletes all records
        yield Log("uninstalled: the framework is deregistered and its records are deleted")

    def plan(self, views: Mapping[str, View]) -> Plan | None:
        """Return the progress as a plan, or None if the uninstall has not begun.

        `views` has the snapshot of each service, by name. The plan is called `deploy`, because
        Cosmos, the package manager of DC/OS, waits for the plan of that name.
        """
        if self.record is None:
            return None
        service_steps = tuple(_service_step(name, view) for name, view in sorted(views.items()))
        phases = (
            Phase(SERVICES_PHASE, Strategy.PARALLEL, service_steps),
            Phase(DEREGISTER_PHASE, Strategy.SERIAL, (_deregister_step(self.record),)),
        )
        return Plan(DEPLOY, Strategy.SERIAL, phases)


def _service_step(name: str, view: View) -> Step:
    """Return the plan step that shows the uninstall of one service."""
    step_name = f"uninstall-{name}"
    if view.uninstalling is not None and view.uninstalling.deregistering:
        return Step(step_name, name, (), PlanStatus.COMPLETE, "")
    return Step(step_name, name, (), PlanStatus.IN_PROGRESS, uninstall_wait_reason(view))


def _deregister_step(record: Uninstalling) -> Step:
    """Return the plan step that shows stages 2 and 3."""
    if record.done:
        status, message = PlanStatus.COMPLETE, "nothing is left"
    elif record.deregistering:
        status, message = PlanStatus.IN_PROGRESS, "no service is left"
    else:
        status, message = PlanStatus.PENDING, "it waits until all services are removed"
    return Step("deregister", "", (), status, message)
