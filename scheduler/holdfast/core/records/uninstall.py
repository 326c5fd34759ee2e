"""The stored records of an uninstall that is in progress.

An uninstall kills a service's tasks, destroys its volumes, releases its reservations, and finally
wipes its records from ZooKeeper. `Uninstalling` is written first and deleted last. While it exists,
the scheduler does nothing for the service but uninstall it.

Each reservation also gets a `HeldReservation`, which outlasts the reservation. So a scheduler can
still show the complete uninstall plan after a crash. Times are in seconds since the epoch.
"""

from dataclasses import dataclass
from typing import Annotated, NamedTuple

from pydantic import Field

from holdfast.codec import Codec
from holdfast.state.store import LAST_RECORD

UNINSTALLING_PATH = LAST_RECORD
"""The path of the `Uninstalling` record. The store deletes this path last when it wipes records."""

HELD_RESERVATIONS_FOLDER = "uninstall/"
"""The folder of the `HeldReservation` records."""


class ForgottenReservation(NamedTuple):
    """A reservation that an operator has let the uninstall skip. It is stored as a list.

    Its machine still has the reservation, including the data.
    """

    pod: str
    """The name of the instance that had the reservation."""
    hostname: str
    volumes: tuple[str, ...]
    """The ids of the volumes that remain."""
    at: float
    """When the operator gave the reservation up."""


class UntouchedResource(NamedTuple):
    """A resource that the uninstall has not touched. It is stored as a list.

    The resource is reserved for the service, but no record explained it.
    """

    id: str
    kind: str
    """The kind of resource, such as "volume"."""
    size: float
    """The amount of the resource. For a volume it is in MB."""
    hostname: str
    """The host that has the resource, or the storage for a volume in Ceph."""
    owner: str | None
    """The other owner that the resource's labels name; None if they name no other owner."""


@dataclass(frozen=True, slots=True)
class Uninstalling:
    """The progress of an uninstall."""

    at: float
    """When the operator started the uninstall."""
    deregistering: bool = False
    """Whether the service holds nothing any more, so that only its removal remains."""
    done: Annotated[bool, Field(exclude=True)] = False
    """Whether the records are wiped. This field is never stored, because no record remains."""
    forgotten: tuple[ForgottenReservation, ...] = ()
    """The reservations that an operator has let the uninstall skip."""
    left: tuple[UntouchedResource, ...] = ()
    """The unexplained resources that remain in the cluster."""


@dataclass(frozen=True, slots=True)
class HeldReservation:
    """The contents of one reservation at the time when the uninstall began to release it."""

    id: str
    """The id of the reservation's `Retired` record. The uninstall first takes each reservation from
    its instance, and keeps it in such a record until it is released."""
    pod: str
    """The name of the instance that had the reservation."""
    hostname: str
    tasks: tuple[str, ...]
    """The ids of its tasks."""
    resource_ids: Annotated[tuple[str, ...], Field(alias="resources")]
    """The ids of its resources."""


UNINSTALLING_CODEC = Codec(Uninstalling)
"""Converts an `Uninstalling` to JSON and back."""

HELD_RESERVATION_CODEC = Codec(HeldReservation)
"""Converts a `HeldReservation` to JSON and back."""
