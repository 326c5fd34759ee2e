"""The stored record of a revision, which is one numbered change of a service's svc.yml.

Operators list the revisions, and roll back to one. `updates/history.py` writes them. No running
task depends on a revision, so an earlier release of Holdfast may safely ignore these records.
"""

from dataclasses import dataclass

from holdfast.codec import Codec

REVISIONS_FOLDER = "revisions/"
"""The folder of the `Revision` records in ZooKeeper."""


@dataclass(frozen=True, slots=True)
class Revision:
    """One change of a service's definition."""

    number: int
    """The sequence number, from 1."""
    at: float | None
    """When the change was stored, in seconds since the epoch; None if the time is not known."""
    by: str
    """Who made the change; "" if that is not known."""
    cause: str
    """The kind of change, such as "install", "update" or "scheduler start"."""
    config: str
    """The config id of the definition that the change has led to."""
    recipe: str
    """The inputs from which that definition was made, such as svc.yml and its variables, as packed
    by `service/recipe.py`. It is "" if they were too large to store."""


REVISION_CODEC = Codec(Revision)
"""Converts a `Revision` to JSON and back."""
