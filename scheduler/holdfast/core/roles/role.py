"""The role of an endpoint, as the decisions on stops and switchovers need to know it."""

from collections.abc import Callable, Container
from dataclasses import dataclass

from holdfast.core.roles.election import Election, Seen, Standing

FRESH_SECONDS = 5.0
"""An older answer is no evidence: instances are asked once a second, and get 3 s to answer."""


@dataclass(frozen=True, slots=True)
class Role:
    """Who leads an endpoint of the pod type `pod`.

    The `leader` gets the clients, has just said that it leads, and no other instance says so.
    Without one, `doubt` says why, which has been so `since` then. The `likely` leader had the
    clients last, and has not said since that it does not lead. The `claimants` say that they lead.
    Those that `deny` it have just said so. Of them, the `followers` are known to have accepted the
    leader, so that the clients would go to them after an election.
    """

    pod: str
    leader: str | None = None
    doubt: str = ""
    since: float = 0.0
    likely: str | None = None
    claimants: frozenset[str] = frozenset()
    deny: Container[str] = frozenset()
    followers: Container[str] = frozenset()


@dataclass(frozen=True, slots=True)
class _Saying(Container[str]):
    """The instances whose answer is fresh at that time, and passes the test."""

    election: Election
    now: float
    test: Callable[[Seen], bool]

    def __contains__(self, name: object) -> bool:
        seen = self.election.seen.get(name) if isinstance(name, str) else None
        return seen is not None and _is_fresh(seen, self.now) and self.test(seen)


def _is_fresh(seen: Seen, now: float) -> bool:
    return not seen.silent and now - seen.at <= FRESH_SECONDS


def _denies(seen: Seen) -> bool:
    return not seen.leads


def _follows(seen: Seen) -> bool:
    return not seen.leads and seen.ready is not False and seen.standing >= Standing.FOLLOWED


def role_of(election: Election, pod: str, before: Role | None, now: float) -> Role:
    """Return what is sure now. `before` is the last result for that endpoint."""
    claimants = frozenset(n for n in election.claimants if _is_fresh(election.seen[n], now))
    deny = _Saying(election, now, _denies)
    likely = None if election.elected in deny else election.elected
    doubt = _doubt(election, claimants, likely)
    return Role(
        pod,
        leader=None if doubt else election.leader,
        doubt=doubt,
        since=before.since if before is not None and before.doubt and doubt else now,
        likely=likely,
        claimants=claimants,
        deny=deny,
        followers=_Saying(election, now, _follows),
    )


def _doubt(election: Election, claimants: frozenset[str], likely: str | None) -> str:
    if not election.known:
        return "the instances have not all been asked yet"
    if claimants == {election.leader}:
        return ""
    names = ", ".join(sorted(claimants))
    if len(claimants) > 1:
        return f"several instances say that they lead: {names}"
    if claimants:
        return f"{names} says that it leads, but its election was not seen"
    if likely is not None and likely in election.running:
        return f"{likely}, which led last, does not answer"
    return "no instance says that it leads"
