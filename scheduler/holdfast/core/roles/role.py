"""Summarizes which instance leads an endpoint right now, for decisions on stops and switchovers.

An endpoint with a `role` in svc.yml points at the *leader* of a service, for example the primary of
a database. The scheduler asks each instance once a second whether it leads, and an `Election` holds
the answers. The core stops the leader last, and first hands the lead to a follower (a
*switchover*).

These decisions need more certainty than the routing of clients does. So only fresh answers count
here, and the leader counts as unknown as soon as a second instance says that it leads.
`leaders.py` calls `role_of` before each step of the core.
"""

from collections.abc import Callable, Container
from dataclasses import dataclass

from holdfast.core.roles.election import AnswerHistory, Election, FollowerStanding

FRESH_SECONDS = 5.0
"""An older answer does not count. Instances are asked once a second, and get 3 s to answer."""


@dataclass(frozen=True, slots=True)
class EndpointRole:
    """The leader and the followers of one endpoint, by fresh answers."""

    pod: str
    """The pod type of the endpoint."""
    leader: str | None = None
    """The instance that has the clients, if it says that it leads and no other instance says so."""
    doubt: str = ""
    """Why there is no `leader`; "" if there is one."""
    since: float = 0.0
    """Since when there has been no `leader`, in seconds since the epoch. With a leader: now."""
    likely_leader: str | None = None
    """The instance that had the clients last, unless its fresh answer is that it does not lead."""
    claimants: frozenset[str] = frozenset()
    """The instances that say that they lead."""
    non_leaders: Container[str] = frozenset()
    """The instances that say that they do not lead."""
    followers: Container[str] = frozenset()
    """The non-leaders that are known to have accepted the leader. If the service elects one of
    them, that instance gets the clients."""


@dataclass(frozen=True, slots=True)
class _InstancesWithAnswer(Container[str]):
    """The instances whose answer is fresh and fulfils a condition.

    Membership is tested on demand, so that a step needs no loop over all instances.
    """

    election: Election
    """The source of the answers."""
    now: float
    """The time at which an answer must be fresh."""
    condition: Callable[[AnswerHistory], bool]
    """The test for the answers of one instance."""

    def __contains__(self, instance: object) -> bool:
        history = self.election.histories.get(instance) if isinstance(instance, str) else None
        return history is not None and _is_fresh(history, self.now) and self.condition(history)


def role_of(
    election: Election, pod_type: str, previous: EndpointRole | None, now: float
) -> EndpointRole:
    """Return the role of an endpoint at this time. `previous` is the last result for it."""
    claimants = frozenset(
        instance for instance in election.claimants if _is_fresh(election.histories[instance], now)
    )
    non_leaders = _InstancesWithAnswer(election, now, _says_no)
    # `election.elected` got the clients last. `election.leader` has them now, and may be None.
    likely_leader = None if election.elected in non_leaders else election.elected
    doubt = _why_leader_is_unknown(election, claimants, likely_leader)
    since = now
    if doubt and previous is not None and previous.doubt:
        since = previous.since
    return EndpointRole(
        pod_type,
        leader=None if doubt else election.leader,
        doubt=doubt or "",
        since=since,
        likely_leader=likely_leader,
        claimants=claimants,
        non_leaders=non_leaders,
        followers=_InstancesWithAnswer(election, now, _follows),
    )


def _is_fresh(history: AnswerHistory, now: float) -> bool:
    return not history.silent and now - history.answered_at <= FRESH_SECONDS


def _says_no(history: AnswerHistory) -> bool:
    return not history.leads


def _follows(history: AnswerHistory) -> bool:
    """Return whether the instance says no, and has said so while another instance was leading."""
    starts_or_stops = history.ready is False  # None means that it has no readiness check
    has_followed = history.standing >= FollowerStanding.FOLLOWED
    return not history.leads and not starts_or_stops and has_followed


def _why_leader_is_unknown(
    election: Election, claimants: frozenset[str], likely_leader: str | None
) -> str | None:
    """Return why no instance is certainly the leader; None if the only claimant has the clients."""
    if not election.has_asked_all:
        return "the instances have not all been asked yet"
    if claimants == {election.leader}:
        return None
    names = ", ".join(sorted(claimants))
    if len(claimants) > 1:
        return f"several instances say that they lead: {names}"
    if claimants:
        return f"{names} says that it leads, but its election was not seen"
    if likely_leader is not None and likely_leader in election.running:
        return f"{likely_leader}, which led last, does not answer"
    return "no instance says that it leads"
