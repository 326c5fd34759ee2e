"""The arguments of a stage: the offers of this step, and the attempt to start one pod instance."""

from collections.abc import Callable
from dataclasses import dataclass

from holdfast.core.instances.requirement import Requirement
from holdfast.core.offers.agent_features import Inspections
from holdfast.core.offers.bare_volumes import BareVolumes
from holdfast.core.offers.evaluation import Evaluation
from holdfast.core.offers.headroom import Headroom
from holdfast.core.offers.new_places import NewPlaces
from holdfast.core.offers.offered_agents import OfferedAgents
from holdfast.core.offers.outcomes import Outcome
from holdfast.core.offers.resizing import Resizing
from holdfast.core.placement.owner import Owner
from holdfast.core.placement.pool import AgentPool
from holdfast.core.records.ledger import Ledger
from holdfast.core.records.pods import Pod, Reservation


@dataclass(slots=True)
class Matching:
    """What the attempts of one step share: the records, the offers and the evaluator's parts."""

    ledger: Ledger
    new_id: Callable[[], str]
    inspections: Inspections
    headroom: Headroom
    resizing: Resizing
    bare_volumes: BareVolumes
    new_places: NewPlaces
    owner: Owner
    """The roles and labels for new reservations."""
    agents: OfferedAgents
    """What earlier attempts have left of the offers."""
    region: str | None
    """The region in which an instance stays, unless a constraint names another region."""
    result: Evaluation
    """Collects the refusals and the log lines."""
    now: float


@dataclass(slots=True)
class Reserved:
    """The reservation that a pod instance has already, and the offer that contains it."""

    pod: Pod
    reservation: Reservation
    offer: AgentPool | None
    """The offers of the agent that offers any part of the reservation. None if no agent does."""


@dataclass(slots=True)
class Attempt:
    """One attempt to start a pod instance. A stage leaves here what later stages need."""

    wanted: Requirement
    """What to start. A stage may replace it with a smaller requirement."""
    reserved: Reserved | None = None
    """Set by `find_reservation`. None if the instance has no reservation, or has given it up."""
    cannot_grow: bool = False
    """Whether the agent lacks the free space for the volumes that `wanted` asks for."""
    grows_later: bool = False
    """Whether `wanted` leaves out a size that an operator ordered, for lack of free space."""


Stage = Callable[[Matching, Attempt], Outcome | None]
"""A check or an action. It returns an outcome to end the attempt, or None to let it continue."""
