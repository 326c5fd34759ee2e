"""Notifications: what one says, and its record."""

from dataclasses import dataclass, replace
from datetime import UTC, datetime
from enum import StrEnum
from typing import Annotated

from holdfast.codec import OMIT_EMPTY, Codec

SHOWN = 20
"""So many instances have a line each; of a lost rack nobody reads more."""
LONGEST = 500
"""The characters of such a line."""

LEFT_OUT = "The receiver did not take the details. Type `holdfast status` or `holdfast events`."
_SAMPLE = 'Sample output: File "<string>", in <module>: a_b & *c* [d] (\\e) größer 容量 💾. '


class Kind(StrEnum):
    """What a notification is about; the file of `--notify` uses these names."""

    FAILURE = "failure"
    """Instances do not serve, and Holdfast does what it can."""
    ACTION_REQUIRED = "action-required"
    """Nothing goes on until an operator acts."""
    COMMAND = "command"
    """An operator gave an order."""


class Status(StrEnum):
    """Whether that goes on; in the words of Alertmanager, which many receivers know."""

    FIRING = "firing"
    RESOLVED = "resolved"


@dataclass(frozen=True, slots=True)
class Notification:
    """One message for one route. Whoever gets it twice knows it by its `id`.

    All about one incident have the id of the first as their `key`, so that a ticket can be updated
    and closed; a command has no `status`. `number` gives the order, `at` the time in seconds since
    the epoch. `drill` is the id of the run of a drill that has caused the failure.
    """

    id: str
    number: int
    route: str
    key: str
    kind: Kind
    status: Status | None
    at: float
    title: str
    text: str
    services: tuple[str, ...]
    instances: tuple[str, ...]
    drill: Annotated[str, OMIT_EMPTY] = ""


NOTIFICATION = Codec(Notification)


def brief(message: Notification) -> Notification | None:
    """Return it without the details, for a receiver that refuses them; None if it has few."""
    short = replace(message, text=LEFT_OUT)
    return short if len(short.text) < len(message.text) else None


def late(message: Notification) -> Notification:
    """Return it with a first line that keeps readers from taking it for the latest news."""
    when = f"{datetime.fromtimestamp(message.at, UTC):%Y-%m-%d %H:%M:%S} UTC"
    return replace(message, text=f"Delayed since {when}; newer ones came first.\n{message.text}")


def rehearsal(route: str, key: str, at: float) -> tuple[Notification, Notification]:
    """Return what opens an incident that is only a test, and what resolves it.

    The first is as long as that of a lost rack, and has the signs that the output of tasks has.
    """
    title = "Test of Holdfast's notifications"
    calm = "Nothing has failed. This incident is resolved at once."
    lines = (f"test-{n}: {_SAMPLE * (LONGEST // len(_SAMPLE) + 1)}".strip() for n in range(SHOWN))
    text = "\n".join([calm, *lines, "These lines test whether a long message arrives."])
    kind, firing = Kind.ACTION_REQUIRED, Status.FIRING
    opened = Notification(key, 1, route, key, kind, firing, at, title, text, (), ())
    over = replace(opened, id=f"{key}-2", number=2, status=Status.RESOLVED, text=calm)
    return opened, replace(over, title=f"Resolved: {title}")
