"""The results with which a stage ends the attempt to start a pod instance."""

from dataclasses import dataclass

from holdfast.core.placement.difference import Json, Placement
from holdfast.core.placement.pool import PoolKey


@dataclass(frozen=True, slots=True)
class Wait:
    """The instance does not start on these offers. `Evaluation.refusals` has the reasons."""


WAIT = Wait()


@dataclass(slots=True)
class Launch:
    """The instance starts on these offers."""

    placement: Placement
    """The agent, and what to reserve and create there."""
    how: str
    """How the instance starts, as a phrase for the log: "again on its volumes"."""


@dataclass(slots=True)
class Operations:
    """Operations for an ACCEPT of one agent's offers.

    A stage returns them to resize volumes. The instance then starts on a later offer.
    """

    pool: PoolKey
    """The agent and the role whose offers are accepted."""
    operations: list[Json]
    """Mesos' `Offer.Operation` messages, in order."""


Outcome = Wait | Launch | Operations
