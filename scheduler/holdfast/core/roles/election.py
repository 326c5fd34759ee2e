"""The rule that finds the leader of one endpoint, by what the instances say of themselves.

A former leader may still say that it leads: when it was cut off, or after a restart. So a claim
alone does not move the clients. There must be a sign of an election; without one the claim is
withheld, and an operator is told. All functions return a new `Election`; times are in seconds.
"""

import math
from collections.abc import Mapping
from dataclasses import dataclass, field, replace
from enum import IntEnum
from typing import TypeVar

from immutables import Map

T = TypeVar("T")

SILENT_SECONDS = 10.0
"""A leader that does not answer keeps its clients for so long: it may only be busy."""

HANDOVER_SECONDS = 3.0
"""Instances are not asked at the same moment, so two claims can overlap for so long in a
handover."""

FOLLOW_SECONDS = 5.0
"""A shorter no after a start may be recovery, not following."""

YIELD_SECONDS = 25.0
"""A shorter no of a leader may be a fault that passes, so a doubted claim does not win by it."""

PROVEN_SECONDS = 60.0
"""A former leader that follows for so long while its readiness check passes is like any other."""


@dataclass(frozen=True, slots=True)
class Answer:
    """What a task said. `leads` is None if it did not answer. `ready` is False while it starts or
    is being stopped, True if its readiness check has passed, and None if it has no such check."""

    instance: str
    task_id: str
    leads: bool | None
    ready: bool | None = None


class Standing(IntEnum):
    """How sure it is that a task has accepted another leader. The values are stored."""

    UNKNOWN = 0
    FOLLOWED = 1
    PROVEN = 2


@dataclass(frozen=True, slots=True)
class Seen:
    """What is known of the running task of an instance.

    `leads` and `ready` are its last answer, given without a break from `since` until `at`. `silent`
    says that it has not answered after that. `claimed`: it has ever said that it leads. `rose`: its
    claim followed a no, and nobody was elected since. `rivals` claimed at the same time.
    `settled`: it has followed after its start, so that its no was no recovery.
    """

    task_id: str
    leads: bool
    ready: bool | None = None
    claimed: bool = False
    rose: bool = False
    standing: Standing = Standing.UNKNOWN
    rivals: frozenset[str] = frozenset()
    settled: bool = False
    silent: bool = True
    since: float = -math.inf
    at: float = -math.inf

    @property
    def claims(self) -> bool:
        return self.leads and not self.silent


@dataclass(frozen=True, slots=True)
class Election:
    """What is known of an endpoint.

    `elected` got the clients last; it is the `leader` while it says so. `former` have led before,
    or claimed to. `running` has the task id of each instance that runs. Nothing is decided until
    all of them were `asked` by this scheduler; then it is `known`. `late` have restarted, or joined
    a service that was deployed already.

    The rest spares a look at all instances. `claimants` are those of `seen` that claim. `changed`
    are those with news in `seen` or `running`; its reader empties it. `new_leader` says that the
    others have not been compared with `elected` yet.
    """

    elected: str | None = None
    former: frozenset[str] = frozenset()
    seen: Mapping[str, Seen] = field(default_factory=dict)
    late: frozenset[str] = frozenset()
    running: Mapping[str, str] = field(default_factory=dict)
    asked: Mapping[str, bool] = field(default_factory=dict)
    known: bool = False
    leader: str | None = None
    claimants: frozenset[str] = frozenset()
    changed: frozenset[str] = frozenset()
    new_leader: bool = False

    @property
    def withheld(self) -> tuple[str, ...]:
        """The instances that say they lead, and do not get the clients."""
        return tuple(sorted(self.claimants - {self.leader})) if self.known else ()


def with_running(
    election: Election, running: Mapping[str, str], now: float, *, deployed: bool = False
) -> Election:
    """Take in all tasks that run, as `with_tasks` does."""
    tasks = {name: running.get(name) for name in (*running, *election.running, *election.seen)}
    return with_tasks(election, tasks, now, deployed=deployed)


def with_tasks(
    election: Election, tasks: Mapping[str, str | None], now: float, *, deployed: bool = False
) -> Election:
    """Take in which task runs in each of these instances, if any. What other tasks said is
    forgotten, but not who has led.

    `deployed` says that the service's first deployment was complete before.
    """
    seen = election.seen
    ended = {name for name, id_ in tasks.items() if name in seen and seen[name].task_id != id_}
    other = {name: id_ for name, id_ in tasks.items() if election.running.get(name) != id_}
    if ended or other:
        new = {name for name, id_ in other.items() if deployed and id_ and name not in seen}
        late = (ended | new) - election.late
        election = replace(
            _with_seen(election, dict.fromkeys(ended)),
            running=_updated(election.running, other),
            late=election.late | late if late else election.late,
            changed=election.changed.union(ended, other),
        )
    return _decided(election, now)


def with_answer(election: Election, answer: Answer, now: float) -> Election:
    """Take in an answer. One from a task that has ended meanwhile is ignored."""
    name = answer.instance
    if election.running.get(name) != answer.task_id:
        return election
    own = election.seen.get(name)
    if answer.leads is not None:
        own = _after(own, answer, answer.leads, now)
    elif own is not None:
        own = replace(own, silent=True)
    election = _with_seen(election, {name: own})
    # A follower is compared with the leader alone, and a claimant with the other claimants.
    concerns_all = name == election.elected or election.new_leader
    names = election.seen if concerns_all else election.claimants | ({name} if own else set())
    compared = ((each, _compared(election, each)) for each in names)
    news = {each: seen for each, seen in compared if seen is not election.seen[each]}
    asked = _updated(election.asked, {name: True})
    return _decided(replace(_with_seen(election, news), asked=asked, new_leader=False), now)


def _with_seen(election: Election, news: Mapping[str, Seen | None]) -> Election:
    """Change `seen`, and what follows from it. None forgets an instance."""
    if not news:
        return election
    claiming = (name for name, seen in news.items() if seen is not None and seen.claims)
    return replace(
        election,
        seen=_updated(election.seen, news),
        claimants=election.claimants.difference(news).union(claiming),
        changed=election.changed.union(news),
    )


def _updated(known: Mapping[str, T], news: Mapping[str, T | None]) -> Mapping[str, T]:
    """Return a changed copy, which shares the rest with the former one."""
    new = (known if isinstance(known, Map) else Map(known)).mutate()
    for name, value in news.items():
        if value is not None:
            new[name] = value
        elif name in new:
            del new[name]
    return new.finish()


def with_leader(election: Election, name: str) -> Election:
    """Give the clients to that instance. All others that have led or claim to are doubted."""
    claims = {
        each: replace(seen, rose=False, standing=Standing.UNKNOWN)
        for each, seen in election.seen.items()
        if seen.leads
    }
    former = election.former.union(claims, (election.elected,) if election.elected else ())
    election = _with_seen(election, claims)
    return replace(election, elected=name, leader=name, former=former - {name}, new_leader=True)


def _after(before: Seen | None, answer: Answer, leads: bool, now: float) -> Seen:
    if before is None:
        before = Seen(answer.task_id, leads)
    same = before.leads == leads
    unbroken = same and not before.silent and (leads or before.ready == answer.ready)
    had_started = before.ready is not False or before.standing >= Standing.FOLLOWED
    return Seen(
        answer.task_id,
        leads,
        answer.ready,
        claimed=before.claimed or leads,
        rose=leads and (before.rose if same else had_started),
        standing=before.standing if same or leads else Standing.UNKNOWN,
        rivals=before.rivals if same else frozenset(),
        settled=before.settled and (same or leads),
        silent=False,
        since=before.since if unbroken else now,
        at=now,
    )


def _compared(election: Election, name: str) -> Seen:
    """Return what is known of an instance, with what follows from the answers of the others."""
    own = election.seen[name]
    if own.claims:
        slack = HANDOVER_SECONDS if election.elected else -math.inf
        rivals = {
            other
            for other in election.claimants
            if other != name and _together(own, election.seen[other]) >= slack
        }
        return own if rivals <= own.rivals else replace(own, rivals=own.rivals | rivals)
    leader = election.seen.get(election.elected or "")
    if own.silent or own.ready is False or leader is None or not leader.claims:
        return own
    standing = Standing.UNKNOWN
    if own.ready and _together(own, leader) >= PROVEN_SECONDS:
        standing = Standing.PROVEN
    elif leader.at >= own.since and (own.claimed or own.ready or _lasted(own) >= FOLLOW_SECONDS):
        standing = Standing.FOLLOWED
    settled = _lasted(own) >= FOLLOW_SECONDS and _start_is_known(election, name)
    if standing <= own.standing and (own.settled or not settled):
        return own
    return replace(own, standing=max(own.standing, standing), settled=own.settled or settled)


def _start_is_known(election: Election, name: str) -> bool:
    """Return whether a long no of the instance can be told from its start.

    Without a readiness check it cannot: a server may recover or copy data for any time. Only the
    instances of the first deployment have none to recover.
    """
    return election.seen[name].ready is not None or name not in election.late


def _together(one: Seen, other: Seen) -> float:
    return min(one.at, other.at) - max(one.since, other.since)


def _lasted(seen: Seen) -> float:
    return seen.at - seen.since


def _decided(election: Election, now: float) -> Election:
    if not election.known and not all(name in election.asked for name in election.running):
        return election
    last = election.seen.get(election.elected or "")
    holds = last is not None and last.leads and (last.claims or now - last.at <= SILENT_SECONDS)
    election = replace(election, known=True, leader=election.elected if holds else None)
    claimants = election.claimants - {election.elected}
    winners = [name for name in claimants if _wins(election, name)]
    if len(winners) == 1:
        return with_leader(election, winners[0])
    doubted = {name for name in claimants if election.elected in election.seen[name].rivals}
    return replace(election, former=election.former | doubted)


def _wins(election: Election, name: str) -> bool:
    """Return whether there is a sign that the instance, which claims to lead, was elected."""
    own, last = election.seen[name], election.seen.get(election.elected or "")
    doubted = name in election.former
    opponents = own.rivals if doubted else own.rivals - election.former
    if (
        own.rose
        and (not doubted or own.standing is Standing.PROVEN)
        and _may_replace(election, name)
    ):
        return all(not _rose(election, other) for other in opponents)
    if last is not None and last.claims:
        return False
    if own.rose and own.standing >= Standing.FOLLOWED and not own.rivals:
        return True
    if election.leader is not None:
        return False
    if doubted and election.elected is not None:
        opponents |= {election.elected}
    return all(_has_yielded(election, other, name) for other in opponents)


def _may_replace(election: Election, name: str) -> bool:
    """Return whether the instance has followed surely enough to take the clients of the leader."""
    own = election.seen[name]
    if election.leader is None or own.settled:
        return True
    return election.seen[election.leader].silent and own.standing >= Standing.FOLLOWED


def _rose(election: Election, name: str) -> bool:
    return name in election.seen and election.seen[name].rose


def _has_yielded(election: Election, name: str, to: str) -> bool:
    """Return whether an instance has given up its claim. Silence is no sign of that, and neither
    is the no of a server that starts or stops."""
    seen, claim = election.seen.get(name), election.seen[to]
    if seen is None or seen.leads or seen.silent or seen.ready is False:
        return False
    if not claim.rivals and (seen.claimed or seen.ready):
        return True
    if seen.claimed and (to not in election.former or claim.settled):
        return True
    all_answer = all(n in election.seen and not election.seen[n].silent for n in election.running)
    return _lasted(seen) >= YIELD_SECONDS and (all_answer or not claim.rivals)
