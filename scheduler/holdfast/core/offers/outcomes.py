"""Defines the results with which a stage ends the attempt to start a pod instance.

A pod instance that waits to start is taken through a list of *stages* (see `stages.py`). A stage
returns None to pass the instance to the next stage, or one of these outcomes to end the attempt.
"""

from dataclasses import dataclass

from holdfast.core.placement.difference import Json, Placement
from holdfast.core.placement.pool import PoolKey


@dataclass(frozen=True, slots=True)
class WaitOutcome:
    """The outcome that the instance does not start. The stage records any reason separately."""


WAIT = WaitOutcome()
"""The only instance of this outcome, which has no fields."""


@dataclass(slots=True)
class LaunchOutcome:
    """The outcome that the instance starts on these offers."""

    placement: Placement
    """The agent, the resources to reserve there, and the volumes to create."""
    how: str
    """How the instance starts, as a phrase for the log: "again on its volumes"."""


@dataclass(slots=True)
class AgentOperations:
    """Operations for an ACCEPT of one agent's offers.

    A stage returns them to resize volumes. The instance then starts on a later offer.
    """

    pool_key: PoolKey
    """The agent and the role whose offers are accepted."""
    operations: list[Json]
    """Mesos' `Offer.Operation` messages, in order."""


StageOutcome = WaitOutcome | LaunchOutcome | AgentOperations
"""Any result that ends an attempt."""
