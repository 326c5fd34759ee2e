"""The records about leaders that stop: the order of an update, and the latest switchovers."""

from collections.abc import Sequence
from dataclasses import dataclass
from enum import StrEnum
from typing import Any

from holdfast.codec import Codec
from holdfast.releases import REQUIRES

UPDATE_ORDER_PATH = "update-order"
SWITCHOVERS_PATH = "switchovers"

MOST_SWITCHOVERS = 10
"""So many are kept, besides those that are under way."""


@dataclass(frozen=True, slots=True)
class UpdateOrder:
    """The instances that the update to the configuration `about` takes `last`, in that order.

    The record requires no feature: a release that ignores it updates in the order of svc.yml.
    """

    about: str = ""
    last: tuple[str, ...] = ()


def leads(endpoint: str) -> str:
    """Return what messages say of the leader of an endpoint, which is often named `leader`."""
    return "is the leader" if endpoint == "leader" else f"leads {endpoint}"


class SwitchoverState(StrEnum):
    RUNNING = "running"
    DONE = "done"
    FAILED = "failed"


@dataclass(frozen=True, slots=True)
class Switchover:
    """The instance `former` hands the lead of `endpoint` to one of the `candidates`.

    `task` is the id of the task that leads. `before` is the reason why that is to stop; "" if an
    operator has ordered the switchover. It `began` then, in seconds since the epoch, and fails
    after `timeout` seconds. At its end `text` says what happened, and `leader` who leads, if that
    is known. It was `missed` if no scheduler ran until its time was over.
    """

    id: str
    endpoint: str
    former: str
    task: str
    candidates: tuple[str, ...]
    before: str
    began: float
    timeout: float
    state: SwitchoverState = SwitchoverState.RUNNING
    ended: float | None = None
    leader: str | None = None
    text: str = ""
    missed: bool = False

    @property
    def is_running(self) -> bool:
        return self.state is SwitchoverState.RUNNING

    @property
    def words(self) -> str:
        """What it does, for messages."""
        what = "leadership" if self.endpoint == "leader" else self.endpoint
        return f"{self.former} hands {what} over to {' or '.join(self.candidates)}"


@dataclass(frozen=True, slots=True)
class SwitchoverLog:
    """The latest switchovers of a service, the oldest first."""

    switchovers: tuple[Switchover, ...] = ()


UPDATE_ORDER = Codec(UpdateOrder)
SWITCHOVER_LOG = Codec(SwitchoverLog)


def switchovers_to_json(log: SwitchoverLog) -> dict[str, Any]:
    return {**SWITCHOVER_LOG.to_json(log), REQUIRES: ["switchover"]}


def with_switchover(known: Sequence[Switchover], new: Switchover) -> tuple[Switchover, ...]:
    """Return the switchovers with this one as the latest, and without those that are too many."""
    others = [each for each in known if each.id != new.id]
    surplus = len(others) + 1 - MOST_SWITCHOVERS
    return (*(each for n, each in enumerate(others) if n >= surplus or each.is_running), new)
