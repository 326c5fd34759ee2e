"""Notifications: what one says, and its record."""

from dataclasses import dataclass, replace
from enum import StrEnum

from holdfast.codec import Codec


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
    the epoch.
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


NOTIFICATION = Codec(Notification)


def rehearsal(route: str, key: str, at: float) -> tuple[Notification, Notification]:
    """Return what opens an incident that is only a test, and what resolves it."""
    title = "Test of Holdfast's notifications"
    text = "Nothing has failed. This incident is resolved at once."
    kind, firing = Kind.ACTION_REQUIRED, Status.FIRING
    opened = Notification(key, 1, route, key, kind, firing, at, title, text, (), ())
    over = replace(opened, id=f"{key}-2", number=2, status=Status.RESOLVED)
    return opened, replace(over, title=f"Resolved: {title}")
