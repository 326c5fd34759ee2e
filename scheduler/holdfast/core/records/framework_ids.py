"""The ids that Mesos has given the framework.

After its failover timeout a framework goes on under a new id, on volumes that are labelled with the
one before. So none of them is ever forgotten.
"""

from dataclasses import dataclass
from typing import Annotated

from pydantic import Field

from holdfast.codec import Codec

FRAMEWORK_PATH = "framework"


@dataclass(frozen=True, slots=True)
class FrameworkIds:
    """`current` is None before the first subscription; `former` are those it had, oldest first."""

    current: Annotated[str | None, Field(alias="id")] = None
    former: tuple[str, ...] = ()

    @property
    def all(self) -> frozenset[str]:
        """All that the framework has or had."""
        return frozenset({*self.former, *([self.current] if self.current else ())})

    def renewed(self, framework_id: str) -> "FrameworkIds":
        """Return the same once the framework has that id."""
        if self.current == framework_id:
            return self
        known = (*self.former, *([self.current] if self.current else ()))
        return FrameworkIds(framework_id, tuple(id_ for id_ in known if id_ != framework_id))


NONE_YET = FrameworkIds()
"""Of a framework that Mesos does not know yet."""


FRAMEWORK_IDS = Codec(FrameworkIds)
