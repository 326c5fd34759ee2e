"""Decides which instance gets the clients of one endpoint, from the answers of the instances.

An endpoint with a `role` in svc.yml points at the *leader* of a service, for example the primary of
a database. The service elects its leader itself. The scheduler asks each instance once a second
whether it leads. An instance that says yes *claims* the lead, and one without an answer is
*silent*.

A former leader may still claim the lead, after it was cut off or restarted. Writes to it would be
lost. So a claim alone does not move the clients: there must be a sign of an election. Otherwise the
claim is *withheld*, and the operator gets a warning. The scheduler stores which instances have led,
and *doubts* their later claims. Two instances that claim the lead at the same time are *rivals*.

For example, db-0 leads and is cut off. db-1 changes its answer from no to yes: it was *promoted*,
and gets the clients. Then db-0 returns and still says yes. Its claim is withheld.

The table has the rules for competing leaders. The *successor* of a former leader is the instance
that has got the clients after it.

    the instance that claims the lead          gets the clients
    -----------------------------------------  ---------------------------------------------------
    had the clients last                       yes; if it is silent, it keeps them for 10 s
    has never led, and
      the leader says no or is gone            immediately
      the leader is silent                     immediately if it followed, otherwise after 10 s
      the leader still says yes                immediately if it followed for 5 s after its start;
                                               otherwise not, and after 3 s the instance counts as
                                               one that has led before
    has led before, and
      then followed its successor              as soon as the successor says no, is silent or gone
      the successor steps down for it          immediately
      the successor says no after a restart    when the successor's readiness check passes, or
                                               after 25 s if the successor has no such check
      claimed together with its successor      when all answer and the successor said no for 25 s
      did not follow, and the successor is     only by an operator's command
      silent or gone

An instance *follows* when it says no while another instance leads. A no during its start does not
count: with a `readiness-check` until that check passes, otherwise for the first 5 s. An instance
that has followed for a minute with a passed readiness check counts as one that has never led, until
it restarts.

A server also says no while it recovers its data after a start. Without a readiness check, that
cannot be distinguished from following. So an instance without such a check never takes the clients
from a leader that still says yes. The exception is an instance that has run since the service's
first deployment: it had no data to recover, so a no of 5 s is enough.

`leaders.py` calls the functions. They are pure, and return a new `Election`. Times are in seconds.
"""

import math
from collections.abc import Iterable, Mapping
from dataclasses import dataclass, field, replace
from enum import IntEnum

from immutables import Map

SILENT_SECONDS = 10.0
"""How long a silent leader keeps its clients. It may only be busy."""

HANDOVER_SECONDS = 3.0
"""How long two claims may overlap in a clean handover. Instances are asked at different times."""

FOLLOW_SECONDS = 5.0
"""How long a no must last to count as following. A shorter no may be a server that recovers."""

YIELD_SECONDS = 25.0
"""How long a leader must say no before a doubted claim wins. A shorter no may be a brief fault."""

PROVEN_SECONDS = 60.0
"""How long a former leader must follow, with a passed readiness check, to be trusted again."""


@dataclass(frozen=True, slots=True)
class RoleAnswer:
    """The answer of one task to the question whether it leads."""

    instance: str
    """The name of the pod instance."""
    task_id: str
    """The task that was asked."""
    leads: bool | None
    """Whether the task says that it leads; None if it did not answer."""
    ready: bool | None = None
    """False while the task starts or is being stopped. Otherwise True if the task has a readiness
    check, which has then passed, and None if it has no such check."""


class FollowerStanding(IntEnum):
    """How certain it is that a task has accepted another leader. The values are stored."""

    UNKNOWN = 0
    """The task was not seen to follow."""
    FOLLOWED = 1
    """After its start, the task said no while the leader said yes."""
    PROVEN = 2
    """The task did so for PROVEN_SECONDS, with a passed readiness check."""


@dataclass(frozen=True, slots=True)
class AnswerHistory:
    """A summary of the answers of the running task of one instance.

    The last three fields are not stored. So a new scheduler finds the task silent at first.
    """

    task_id: str
    """The task that gave the answers."""
    leads: bool
    """The last yes or no of the task."""
    ready: bool | None = None
    """The `ready` of that answer."""
    has_claimed: bool = False
    """Whether the task has ever said yes."""
    was_promoted: bool = False
    """Whether the task went from no to yes after its start, which is the sign of an election. It is
    reset when any instance gets the clients."""
    standing: FollowerStanding = FollowerStanding.UNKNOWN
    """How certainly the task follows, or followed before its present claim."""
    rivals: frozenset[str] = frozenset()
    """The instances whose claims have overlapped with the task's present claim."""
    followed_after_start: bool = False
    """Whether the task said no for FOLLOW_SECONDS under a leader, and certainly had finished its
    start. Such a no was real following, and not the recovery of a server."""
    silent: bool = True
    """Whether the task has failed to answer since its last yes or no."""
    since: float = -math.inf
    """Since when the task has given its last answer without a break."""
    answered_at: float = -math.inf
    """When the task last said yes or no."""

    @property
    def claims(self) -> bool:
        """Whether the task says at present that it leads."""
        return self.leads and not self.silent


@dataclass(frozen=True, slots=True)
class Election:
    """The state of one endpoint. Instances are given by name. The first four fields are stored.

    The last three fields only save time: with them, an answer needs no loop over all instances.
    """

    elected: str | None = None
    """The instance that got the clients last, even if it has lost them since."""
    former_leaders: frozenset[str] = frozenset()
    """The other instances that have led before, or have claimed to. Their claims are doubted."""
    histories: Mapping[str, AnswerHistory] = field(default_factory=dict)
    """The answers of each instance's running task, if that task has ever answered."""
    late_starters: frozenset[str] = frozenset()
    """The instances that have restarted, or have joined after the service's first deployment."""
    running: Mapping[str, str] = field(default_factory=dict)
    """The id of the running task, by instance."""
    asked: Mapping[str, bool] = field(default_factory=dict)
    """The instances that this scheduler has asked, as a set: the values are always True."""
    has_asked_all: bool = False
    """Whether this scheduler has asked all running instances. Until then it decides nothing."""
    leader: str | None = None
    """The instance that has the clients now: `elected` while that says yes, otherwise None."""
    claimants: frozenset[str] = frozenset()
    """The instances that claim the lead at present."""
    changed: frozenset[str] = frozenset()
    """The instances whose answers or running task have changed. `leaders.py` empties this set."""
    new_leader: bool = False
    """Whether the other instances have yet to be compared with a newly `elected` instance."""

    @property
    def withheld(self) -> tuple[str, ...]:
        """The instances that claim the lead but do not get the clients, sorted."""
        return tuple(sorted(self.claimants - {self.leader})) if self.has_asked_all else ()


# -- inputs: which tasks run, what they answer, and an operator's choice --------------------------


def with_running_tasks(
    election: Election, running: Mapping[str, str], now: float, *, deployed: bool = False
) -> Election:
    """Return the election in which exactly these tasks run. `running` has task ids by instance.

    For `deployed`, see `with_changed_tasks`.
    """
    instances = (*running, *election.running, *election.histories)
    task_ids = {instance: running.get(instance) for instance in instances}
    return with_changed_tasks(election, task_ids, now, deployed=deployed)


def with_changed_tasks(
    election: Election, task_ids: Mapping[str, str | None], now: float, *, deployed: bool = False
) -> Election:
    """Return the election with these running tasks, by instance. None means that no task runs.

    The answers of a task that has ended are forgotten, but not whether its instance has led.
    `deployed` says that the service's first deployment was already complete.
    """
    histories = election.histories
    ended = {
        instance
        for instance, task_id in task_ids.items()
        if instance in histories and histories[instance].task_id != task_id
    }
    changed_ids = {
        instance: task_id
        for instance, task_id in task_ids.items()
        if election.running.get(instance) != task_id
    }
    if ended or changed_ids:
        # An instance is a late starter once a task of it has ended, or if it joins a service that
        # is already deployed.
        joined = {
            instance
            for instance, task_id in changed_ids.items()
            if deployed and task_id and instance not in histories
        }
        newly_late = (ended | joined) - election.late_starters
        election = replace(
            _with_histories(election, dict.fromkeys(ended)),
            running=_updated_map(election.running, changed_ids),
            late_starters=election.late_starters | newly_late
            if newly_late
            else election.late_starters,
            changed=election.changed.union(ended, changed_ids),
        )
    return _with_decision(election, now)


def with_answer(election: Election, answer: RoleAnswer, now: float) -> Election:
    """Return the election after an answer. The answer of a task that has ended is ignored."""
    instance = answer.instance
    if election.running.get(instance) != answer.task_id:
        return election
    history = election.histories.get(instance)
    if answer.leads is not None:
        history = _history_after_answer(history, answer, answer.leads, now)
    elif history is not None:
        history = replace(history, silent=True)
    election = _with_histories(election, {instance: history})
    election = _with_histories(election, _histories_changed_by_comparison(election, instance))
    asked = _updated_map(election.asked, {instance: True})
    return _with_decision(replace(election, asked=asked, new_leader=False), now)


def with_leader(election: Election, instance: str) -> Election:
    """Return the election in which the instance has the clients.

    The previous leader, and each other instance whose last answer was yes, is doubted from now on.
    All claimants lose their promotion and their standing as followers. So a claimant that has lost
    must follow and be promoted again, before these signs count in its favour.
    """
    reset_claims = {
        claimant: replace(history, was_promoted=False, standing=FollowerStanding.UNKNOWN)
        for claimant, history in election.histories.items()
        if history.leads
    }
    previous_leader = (election.elected,) if election.elected else ()
    doubted = election.former_leaders.union(reset_claims, previous_leader) - {instance}
    election = _with_histories(election, reset_claims)
    return replace(
        election, elected=instance, leader=instance, former_leaders=doubted, new_leader=True
    )


def _with_histories(election: Election, changes: Mapping[str, AnswerHistory | None]) -> Election:
    """Return the election with these histories, by instance. None removes a history."""
    if not changes:
        return election
    claiming = (name for name, history in changes.items() if history is not None and history.claims)
    return replace(
        election,
        histories=_updated_map(election.histories, changes),
        claimants=election.claimants.difference(changes).union(claiming),
        changed=election.changed.union(changes),
    )


def _updated_map[T](original: Mapping[str, T], changes: Mapping[str, T | None]) -> Mapping[str, T]:
    """Return a copy with the changes, in which None removes a key. It shares the other entries."""
    copy = (original if isinstance(original, Map) else Map(original)).mutate()
    for key, value in changes.items():
        if value is not None:
            copy[key] = value
        elif key in copy:
            del copy[key]
    return copy.finish()


# -- the history of one instance ------------------------------------------------------------------


def _history_after_answer(
    previous: AnswerHistory | None, answer: RoleAnswer, leads: bool, now: float
) -> AnswerHistory:
    """Return the history of a task after it has said yes or no. `leads` is that answer."""
    if previous is None:
        previous = AnswerHistory(answer.task_id, leads)
    is_same_answer = previous.leads == leads
    steps_down = previous.leads and not leads
    # A no begins anew when the task becomes ready, so that the time of its start does not count.
    is_unbroken = (
        is_same_answer and not previous.silent and (leads or previous.ready == answer.ready)
    )
    # A promotion is a change from no to yes. It is remembered for as long as the yes lasts.
    if not leads:
        was_promoted = False
    elif is_same_answer:
        was_promoted = previous.was_promoted
    else:  # A change from no to yes proves nothing if the task said no only while it started.
        had_followed = previous.standing >= FollowerStanding.FOLLOWED
        was_promoted = previous.ready is not False or had_followed
    return AnswerHistory(
        answer.task_id,
        leads,
        answer.ready,
        has_claimed=previous.has_claimed or leads,
        was_promoted=was_promoted,
        standing=FollowerStanding.UNKNOWN if steps_down else previous.standing,
        rivals=previous.rivals if is_same_answer else frozenset(),
        followed_after_start=previous.followed_after_start and not steps_down,
        silent=False,
        since=previous.since if is_unbroken else now,
        answered_at=now,
    )


def _histories_changed_by_comparison(election: Election, asked: str) -> dict[str, AnswerHistory]:
    """Compare the instances that an answer of `asked` concerns. Return the changed histories.

    A follower is compared only with the leader, and a claimant only with the other claimants. So
    only an answer of the leader, or a new leader, concerns all instances.
    """
    if asked == election.elected or election.new_leader:
        concerned: Iterable[str] = election.histories
    else:
        concerned = election.claimants | ({asked} if asked in election.histories else set())
    changes = {}
    for instance in concerned:
        history = _history_after_comparison(election, instance)
        if history is not election.histories[instance]:
            changes[instance] = history
    return changes


def _history_after_comparison(election: Election, instance: str) -> AnswerHistory:
    """Return the instance's history with the conclusions from the answers of the other instances.

    A claimant may gain rivals, and a follower may gain standing. Otherwise the result is the same
    object.
    """
    history = election.histories[instance]
    if history.claims:
        return _with_rivals(election, instance)
    leader = election.histories.get(election.elected or "")
    if history.silent or history.ready is False or leader is None or not leader.claims:
        return history

    # The instance says no, is not starting or stopping, and the leader says yes.
    is_long_no = _answer_seconds(history) >= FOLLOW_SECONDS
    leader_answered_meanwhile = leader.answered_at >= history.since
    standing = FollowerStanding.UNKNOWN
    if history.ready and _overlap_seconds(history, leader) >= PROVEN_SECONDS:
        standing = FollowerStanding.PROVEN
    elif leader_answered_meanwhile and (history.has_claimed or history.ready or is_long_no):
        # The task's start is over: it has said yes before, is ready, or has said no for long.
        standing = FollowerStanding.FOLLOWED
    standing = max(history.standing, standing)
    followed = history.followed_after_start or (is_long_no and _start_is_known(election, instance))
    if standing == history.standing and followed == history.followed_after_start:
        return history
    return replace(history, standing=standing, followed_after_start=followed)


def _with_rivals(election: Election, claimant: str) -> AnswerHistory:
    """Return the claimant's history with all its rivals, or the same object if none is new.

    A short overlap of two claims is a normal handover, and makes no rivals. Before the first leader
    there can be no handover, so then any other claimant is a rival.
    """
    history = election.histories[claimant]
    least_overlap = HANDOVER_SECONDS if election.elected else -math.inf
    rivals = {
        other
        for other in election.claimants
        if other != claimant
        and _overlap_seconds(history, election.histories[other]) >= least_overlap
    }
    return history if rivals <= history.rivals else replace(history, rivals=history.rivals | rivals)


def _start_is_known(election: Election, instance: str) -> bool:
    """Return whether a long no of the instance can be distinguished from a slow start.

    That needs a readiness check, because a server may recover or copy data for any length of time.
    The instances of the first deployment are the exception: they have no data to recover.
    """
    has_readiness_check = election.histories[instance].ready is not None
    return has_readiness_check or instance not in election.late_starters


def _overlap_seconds(first: AnswerHistory, second: AnswerHistory) -> float:
    """Return for how long the last answers of two tasks overlap; negative if they do not."""
    return min(first.answered_at, second.answered_at) - max(first.since, second.since)


def _answer_seconds(history: AnswerHistory) -> float:
    """Return for how long the task has given its last answer without a break."""
    return history.answered_at - history.since


# -- the decision ---------------------------------------------------------------------------------


def _with_decision(election: Election, now: float) -> Election:
    """Return the election with the instance that has the clients now.

    The clients move only if exactly one claimant wins. Otherwise each claimant that is a rival of
    the elected instance is doubted from now on.
    """
    if not election.has_asked_all and not all(
        instance in election.asked for instance in election.running
    ):
        return election
    leader = election.elected if _keeps_clients(election, now) else None
    election = replace(election, has_asked_all=True, leader=leader)
    challengers = election.claimants - {election.elected}
    winners = [instance for instance in challengers if _wins(election, instance)]
    if len(winners) == 1:
        return with_leader(election, winners[0])
    doubted = {name for name in challengers if election.elected in election.histories[name].rivals}
    return replace(election, former_leaders=election.former_leaders | doubted)


def _keeps_clients(election: Election, now: float) -> bool:
    """Return whether the elected instance says yes, or has only been silent briefly after a yes."""
    history = election.histories.get(election.elected or "")
    if history is None or not history.leads:
        return False
    return history.claims or now - history.answered_at <= SILENT_SECONDS


def _wins(election: Election, claimant: str) -> bool:
    """Return whether there is a sign that the service has elected the claimant.

    This implements the table in the module's docstring. The first case that applies decides:

    1. A trusted follower was promoted: it wins, even against a leader that still says yes.
    2. The elected instance still says yes: the claimant loses.
    3. Any follower was promoted, and has no rival: it wins.
    4. The elected instance has been silent only briefly: the claimant loses for now.
    5. No instance has the clients: the claimant wins once all its opponents have given up.
    """
    history = election.histories[claimant]
    is_doubted = claimant in election.former_leaders
    # The *opponents* are the rivals that count. A claimant that has never led need not wait for
    # former leaders to give up their claims.
    opponents = history.rivals if is_doubted else history.rivals - election.former_leaders

    # 1. If an opponent was promoted, too, it is unknown which of the two was elected.
    is_trusted = not is_doubted or history.standing is FollowerStanding.PROVEN
    if history.was_promoted and is_trusted and _may_replace(election, claimant):
        return not any(_was_promoted(election, opponent) for opponent in opponents)

    # 2. No other claim wins against an elected instance that still says yes.
    elected = election.histories.get(election.elected or "")
    if elected is not None and elected.claims:
        return False

    # 3. Unlike in case 1, the claimant may be a former leader that is still doubted.
    has_followed = history.standing >= FollowerStanding.FOLLOWED
    if history.was_promoted and has_followed and not history.rivals:
        return True

    # 4. The elected instance is silent, but still has its clients.
    if election.leader is not None:
        return False

    # 5. For a former leader, its successor is always an opponent.
    if is_doubted and election.elected is not None:
        opponents |= {election.elected}
    return all(_has_yielded(election, opponent, claimant) for opponent in opponents)


def _may_replace(election: Election, claimant: str) -> bool:
    """Return whether the claimant has followed certainly enough to take the leader's clients.

    Against a leader that says yes, it must have followed when its start was certainly over. Against
    a silent leader, any following is enough. If no instance has the clients, nothing is needed.
    """
    history = election.histories[claimant]
    if election.leader is None or history.followed_after_start:
        return True
    return (
        election.histories[election.leader].silent and history.standing >= FollowerStanding.FOLLOWED
    )


def _was_promoted(election: Election, instance: str) -> bool:
    return instance in election.histories and election.histories[instance].was_promoted


def _has_yielded(election: Election, opponent: str, claimant: str) -> bool:
    """Return whether the opponent has given up the lead in favour of the claimant.

    The opponent must say no. Silence is no sign, and neither is the no of a server that starts or
    stops.
    """
    history = election.histories.get(opponent)
    claim = election.histories[claimant]
    if history is None or history.leads or history.silent or history.ready is False:
        return False

    # The same task has gone from yes to no, so this is not the no of a restarted server.
    has_stepped_down = history.has_claimed
    # The claims never overlapped, and the opponent has stepped down or passes its readiness check.
    if not claim.rivals and (has_stepped_down or history.ready):
        return True
    # The opponent has stepped down for a claimant that has never led, or has really followed.
    if has_stepped_down and (claimant not in election.former_leaders or claim.followed_after_start):
        return True

    # Otherwise the no must last. After overlapping claims, all instances must also answer.
    all_answer = all(
        instance in election.histories and not election.histories[instance].silent
        for instance in election.running
    )
    return _answer_seconds(history) >= YIELD_SECONDS and (all_answer or not claim.rivals)
