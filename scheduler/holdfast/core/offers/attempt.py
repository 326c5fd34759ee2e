"""Defines the arguments of a stage: the shared state of a step, and the attempt of one instance.

A pod instance that waits to start is taken through a list of *stages* (see `stages.py`). Each stage
is a function that checks one concern, or that places the instance. A *step* is one pass of the
core, and tries many instances on the same offers.
"""

from collections.abc import Callable
from dataclasses import dataclass

from holdfast.core.instances.requirement import Requirement
from holdfast.core.offers.agent_features import AgentInspections
from holdfast.core.offers.agent_search import AgentSearch
from holdfast.core.offers.bare_volumes import BareVolumes
from holdfast.core.offers.evaluation import OfferEvaluation
from holdfast.core.offers.headroom import Headroom
from holdfast.core.offers.offered_agents import OfferedAgents
from holdfast.core.offers.outcomes import StageOutcome
from holdfast.core.offers.resizing import Resizing
from holdfast.core.placement.owner import ReservationOwner
from holdfast.core.placement.pool import AgentPool
from holdfast.core.records.ledger import Ledger
from holdfast.core.records.pods import Pod
from holdfast.core.records.reservations import Reservation


@dataclass(slots=True)
class MatchingState:
    """The state that all attempts of one step share: the records, the offers and the helpers."""

    ledger: Ledger
    """The records of the service."""
    new_id: Callable[[], str]
    """Returns a new unique id for a reservation, a volume or a record."""
    inspections: AgentInspections
    """Knows which features each agent supports."""
    headroom: Headroom
    """Tracks the instances that need more resources on their agent."""
    resizing: Resizing
    """Grows and shrinks volumes."""
    bare_volumes: BareVolumes
    """Detects reservations of which only the volumes still exist."""
    agent_search: AgentSearch
    """Chooses the agent for a new reservation."""
    owner: ReservationOwner
    """The roles and labels for new reservations."""
    agents: OfferedAgents
    """The offers, without the resources that earlier attempts have taken."""
    region: str | None
    """The region in which an instance stays, unless a constraint names another region."""
    result: OfferEvaluation
    """Collects the refusals and the log lines."""
    now: float
    """The time of the step, in seconds since the epoch."""


@dataclass(slots=True)
class ExistingReservation:
    """The reservation that a pod instance has already, and the offer that contains it."""

    pod: Pod
    """The record of the instance."""
    reservation: Reservation
    """The reservation in that record."""
    offer: AgentPool | None
    """The offers of the agent that offers any part of the reservation. None if no agent does."""


@dataclass(slots=True)
class StartAttempt:
    """One attempt to start a pod instance. Stages store results here for later stages."""

    wanted: Requirement
    """The instance and its tasks to start. A stage may substitute a version with less resources."""
    reserved: ExistingReservation | None = None
    """Set by `find_reservation`. None if the instance has no reservation, or has given it up."""
    cannot_grow: bool = False
    """Whether the agent lacks the free space for the volumes that `wanted` asks for."""
    grows_later: bool = False
    """Whether the agent lacks the space for a size that an operator has set with `holdfast volumes
    grow`. `wanted` then has the sizes in svc.yml, and the volume grows at a later restart."""


OfferStage = Callable[[MatchingState, StartAttempt], StageOutcome | None]
"""A check or an action. It returns an outcome to end the attempt, or None to let it continue."""
