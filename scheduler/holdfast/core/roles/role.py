"""The role of an endpoint, as the decisions on stops and switchovers need to know it."""

from dataclasses import dataclass

from holdfast.core.roles.election import Election, Standing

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
    deny: frozenset[str] = frozenset()
    followers: frozenset[str] = frozenset()


def role_of(election: Election, pod: str, before: Role | None, now: float) -> Role:
    """Return what is sure now. `before` is the last result for that endpoint."""
    fresh = {
        name: seen
        for name, seen in election.seen.items()
        if not seen.silent and now - seen.at <= FRESH_SECONDS
    }
    claimants = frozenset(name for name, seen in fresh.items() if seen.leads)
    deny = frozenset(fresh.keys() - claimants)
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
        followers=frozenset(
            name
            for name in deny
            if fresh[name].ready is not False and fresh[name].standing >= Standing.FOLLOWED
        ),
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
    if likely in election.running:
        return f"{likely}, which led last, does not answer"
    return "no instance says that it leads"
