"""Rates how well each pod instance could take over from the leader, and explains the ratings.

The *leader* is the instance that accepts a service's writes. Before it stops, or on an operator's
command, it hands the lead to another instance (a *switchover*). The best successor is healthy, has
confirmed that it follows the leader, and is not about to stop itself. During an update, for
example, an instance that already has the new version is better than one that has yet to restart.

The ratings use the *ledger* (the records of the service), and the *role* of an endpoint (the
instances' latest answers to the question whether they lead).
"""

from collections.abc import Callable, Collection, Mapping
from dataclasses import dataclass
from enum import Enum, auto

from holdfast.core.disruption.disruption_budget import DownInstances
from holdfast.core.instances.activity import why_blocked
from holdfast.core.instances.activity_table import AVOID, Activity
from holdfast.core.instances.availability import is_down, is_recently_restarted
from holdfast.core.records.ledger import Ledger
from holdfast.core.records.pods import Pod
from holdfast.core.roles.role import EndpointRole

UnreadyAndOverdue = Callable[[float], tuple[Collection[str], Collection[str]]]
"""Takes the time. Returns the instances that fail their readiness check, and the instances whose
executor has missed its regular report."""

_MAX_LISTED = 4
"""A message explains the ratings of at most this many instances."""


class Fitness(Enum):
    """How well an instance can take the lead, from best to worst."""

    FIT = auto()
    """Nothing speaks against the instance."""
    STOPS_LATER = auto()
    """The instance can lead, but will stop soon, and would then have to hand the lead on."""
    NOT_YET_FOLLOWING = auto()
    """The instance is ready, but has not yet confirmed that it follows the leader."""
    UNFIT = auto()
    """The instance is down, is not ready, or is stopping."""


@dataclass(frozen=True, slots=True)
class SuccessorRating:
    """The rating of one instance."""

    fitness: Fitness
    """How well the instance can take the lead."""
    why: str = ""
    """The objection, as text that follows the name of the instance in a sentence; "" if FIT."""
    only_awaits_update: bool = False
    """Whether the only objection is that an update will restart the instance."""


class Successors:
    """The source of ratings for the instances of one service."""

    def __init__(
        self, ledger: Ledger, down: DownInstances, unready_and_overdue: UnreadyAndOverdue
    ) -> None:
        self._ledger = ledger
        self._down = down
        """Knows the agents that are down for maintenance, or about to be."""
        self._unready_and_overdue = unready_and_overdue

    def rate(
        self, role: EndpointRole, now: float, stopping: Collection[str] = ()
    ) -> Mapping[str, SuccessorRating]:
        """Return the rating of each instance of the role's pod type but the leader, by name.

        `stopping` are the instances that stop together with the leader.
        """
        unready, overdue = self._unready_and_overdue(now)
        ratings = {}
        for index in range(self._ledger.service.pod(role.pod).count):
            name = f"{role.pod}-{index}"
            if name == role.leader:
                continue
            pod = self._ledger.pods.get(name)
            if pod is None or not pod.tasks:
                ratings[name] = SuccessorRating(Fitness.UNFIT, "does not run")
                continue
            why = self._why_stopping(pod, stopping) or self._why_unhealthy(pod, unready, overdue)
            if why:
                ratings[name] = SuccessorRating(Fitness.UNFIT, why)
            elif name not in role.followers:
                why = "has not said that it follows the leader"
                ratings[name] = SuccessorRating(Fitness.NOT_YET_FOLLOWING, why)
            else:
                ratings[name] = self._rate_healthy_follower(pod)
        return ratings

    def _why_stopping(self, pod: Pod, stopping: Collection[str]) -> str:
        """Return why the instance is stopping, is paused or is in maintenance; otherwise ""."""
        # `why_blocked` describes an operation on the instance that conflicts with a switchover: a
        # stop, a pause or maintenance. A stop is harmless if it only kills the task of a plan, such
        # as a backup task.
        harmless = () if pod.stops_serving else (Activity.STOP,)
        why = why_blocked(self._ledger, Activity.SWITCHOVER, pod.name, ignored=harmless, subject="")
        if why:
            return why.lstrip()  # the sentence has no subject, and begins with a space
        reservation = pod.reservation
        is_in_maintenance = reservation is not None and reservation.agent_id in self._down.serviced
        if pod.name in stopping or is_in_maintenance:
            return "is about to stop with its agent"
        return ""

    def _why_unhealthy(self, pod: Pod, unready: Collection[str], overdue: Collection[str]) -> str:
        """Return why the instance may not serve reliably; "" if it is healthy."""
        if is_down(self._ledger, pod) or pod.name in unready:
            return "is not ready"
        if is_recently_restarted(pod):
            return "has not been ready for long enough since its restart (min-ready-secs)"
        if pod.name in overdue:
            return "may be down: its agent does not report"
        return ""

    def _rate_healthy_follower(self, pod: Pod) -> SuccessorRating:
        """Return STOPS_LATER if an operation will stop the instance soon, and otherwise FIT."""
        ledger = self._ledger
        # AVOID selects the operations that will stop the instance soon, such as a move or a pending
        # restart. An update is one of them, but counts as under way even for the instances that it
        # has finished. So it is ignored here, and tested for this instance below.
        why = why_blocked(
            ledger, Activity.SWITCHOVER, pod.name, AVOID, ignored=[Activity.UPDATE], subject=""
        )
        if why:
            return SuccessorRating(Fitness.STOPS_LATER, why.lstrip())
        # The *target* is the version of svc.yml that the service is to run.
        equals_target = ledger.comparison_with_target(pod.type)
        is_updating = ledger.deployed_config_id != ledger.target_id
        is_outdated = is_updating and not equals_target(pod.launched_with)
        if is_outdated or pod.deployed_config_id is None:
            why = "is about to be restarted by the update"
            return SuccessorRating(Fitness.STOPS_LATER, why, only_awaits_update=True)
        return SuccessorRating(Fitness.FIT)


def names_rated(ratings: Mapping[str, SuccessorRating], *fitness: Fitness) -> list[str]:
    """Return the names of the instances that have one of these ratings."""
    return [name for name, rating in ratings.items() if rating.fitness in fitness]


def describe_objections(ratings: Mapping[str, SuccessorRating]) -> str:
    """Return the objections to the first few instances, for a message."""
    objections = [f"{name} {rating.why}" for name, rating in ratings.items()]
    text = "; ".join(objections[:_MAX_LISTED])
    if len(objections) > _MAX_LISTED:
        text += f"; and {len(objections) - _MAX_LISTED} more"
    return text
