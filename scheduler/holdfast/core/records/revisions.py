"""The record of one numbered change of a service's definition.

It requires no feature: an earlier release ignores it, and nothing that runs depends on it.
"""

from dataclasses import dataclass

from holdfast.codec import Codec

REVISIONS = "revisions/"


@dataclass(frozen=True, slots=True)
class Revision:
    """`config` is the id of the definition. `recipe` is packed, and empty if it was too large."""

    number: int
    at: float | None
    by: str
    cause: str
    config: str
    recipe: str


REVISION = Codec(Revision)
