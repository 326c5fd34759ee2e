"""The stored record of the framework ids that Mesos has given this framework.

Mesos removes a framework whose failover timeout has passed. Holdfast then subscribes again, gets a
new id, and keeps using its volumes. The labels of these volumes still name the previous id, so no
id is ever forgotten.
"""

from dataclasses import dataclass
from typing import Annotated

from pydantic import Field

from holdfast.codec import Codec

FRAMEWORK_PATH = "framework"
"""The path of the record in ZooKeeper."""


@dataclass(frozen=True, slots=True)
class FrameworkIds:
    """The present id of the framework, and all its previous ids."""

    current: Annotated[str | None, Field(alias="id")] = None
    """The present id; None before the first subscription."""
    former: tuple[str, ...] = ()
    """The previous ids, the oldest first."""

    @property
    def all(self) -> frozenset[str]:
        """All ids that the framework has or had."""
        return frozenset(self._oldest_first())

    def with_current(self, framework_id: str) -> FrameworkIds:
        """Return the record with `framework_id` as the present id, and all others as previous."""
        if self.current == framework_id:
            return self
        former = tuple(other for other in self._oldest_first() if other != framework_id)
        return FrameworkIds(framework_id, former)

    def _oldest_first(self) -> tuple[str, ...]:
        return (*self.former, self.current) if self.current else self.former


NO_FRAMEWORK_IDS = FrameworkIds()
"""The record of a framework that has never subscribed."""

FRAMEWORK_IDS_CODEC = Codec(FrameworkIds)
"""Converts a `FrameworkIds` to JSON and back."""
