"""The stored records for stopping a service's leader gently: the update order and switchovers.

The leader of an endpoint is the instance that accepts its writes, such as a database's primary.
An update restarts the leader last. Before the leader stops, a switchover hands the lead to another
instance. `core/disruption/leaders/` runs switchovers. Both records are stored in ZooKeeper, so
that another scheduler can continue after a takeover.
"""

from collections.abc import Sequence
from dataclasses import dataclass
from enum import StrEnum
from typing import Any

from holdfast.codec import Codec
from holdfast.releases import REQUIRES

UPDATE_ORDER_PATH = "update-order"
"""The path of the `UpdateOrder` among the service's records."""

SWITCHOVERS_PATH = "switchovers"
"""The path of the `SwitchoverLog` among the service's records."""

MOST_SWITCHOVERS = 10
"""The number of latest switchovers that are kept. Older ones are kept while they are running."""


@dataclass(frozen=True, slots=True)
class UpdateOrder:
    """The instances that an update restarts last.

    An earlier release of Holdfast may safely ignore this record. It then updates the instances in
    the order of svc.yml.
    """

    about: str = ""
    """The id of the version of svc.yml that the update leads to. An update to any other version
    ignores this record."""
    last: tuple[str, ...] = ()
    """The names of the instances, in the order in which they are updated."""


def leadership_phrase(endpoint: str) -> str:
    """Return the phrase that follows a leader's name in a message, such as "leads primary".

    Many endpoints are named `leader`, so that name gets a more natural phrase.
    """
    return "is the leader" if endpoint == "leader" else f"leads {endpoint}"


class SwitchoverState(StrEnum):
    RUNNING = "running"
    DONE = "done"
    FAILED = "failed"


@dataclass(frozen=True, slots=True)
class Switchover:
    """One planned handover of an endpoint's lead to another instance."""

    id: str
    endpoint: str
    """The name of the endpoint."""
    former: str
    """The instance that gives up the lead."""
    task: str
    """The id of that instance's task which leads."""
    candidates: tuple[str, ...]
    """The instances that may take over the lead."""
    before: str
    """Why the leader must stop afterwards; "" if an operator has asked for the switchover."""
    began: float
    """When the switchover began, in seconds since the epoch."""
    timeout: float
    """The number of seconds after which the switchover fails."""
    state: SwitchoverState = SwitchoverState.RUNNING
    ended: float | None = None
    """When the switchover ended, in seconds since the epoch; None while it is running."""
    leader: str | None = None
    """The instance that led at the end; None if that is not known."""
    text: str = ""
    """The outcome as a message for operators; "" while the switchover is running."""
    missed: bool = False
    """Whether the timeout passed while no scheduler was running."""

    @property
    def is_running(self) -> bool:
        return self.state is SwitchoverState.RUNNING

    @property
    def description(self) -> str:
        """A description for messages, such as "db-0 hands leadership over to db-1 or db-2"."""
        role = "leadership" if self.endpoint == "leader" else self.endpoint
        return f"{self.former} hands {role} over to {' or '.join(self.candidates)}"


@dataclass(frozen=True, slots=True)
class SwitchoverLog:
    """The stored list of a service's latest switchovers."""

    switchovers: tuple[Switchover, ...] = ()
    """The switchovers, the oldest first."""


UPDATE_ORDER_CODEC = Codec(UpdateOrder)
"""Converts an `UpdateOrder` to JSON and back."""

SWITCHOVER_LOG_CODEC = Codec(SwitchoverLog)
"""Converts a `SwitchoverLog` to JSON and back."""


def switchovers_to_json(log: SwitchoverLog) -> dict[str, Any]:
    """Return the JSON to store. A release without the feature `switchover` refuses to open it."""
    return {**SWITCHOVER_LOG_CODEC.to_json(log), REQUIRES: ["switchover"]}


def with_switchover(
    switchovers: Sequence[Switchover], latest: Switchover
) -> tuple[Switchover, ...]:
    """Return the list with `latest` at its end, in place of an entry with the same id.

    The oldest entries beyond `MOST_SWITCHOVERS` are dropped, unless they are still running.
    """
    earlier = [switchover for switchover in switchovers if switchover.id != latest.id]
    excess = len(earlier) + 1 - MOST_SWITCHOVERS
    kept = [
        switchover
        for position, switchover in enumerate(earlier)
        if position >= excess or switchover.is_running
    ]
    return (*kept, latest)
