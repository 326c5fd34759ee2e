"""Makes one decision for each failed pod instance."""

from collections.abc import Collection, Container, Mapping
from dataclasses import dataclass, field, replace
from datetime import UTC, datetime
from enum import StrEnum
from itertools import islice

from holdfast.core.disruption.advice import WAYS_OUT, replace_command
from holdfast.core.disruption.disruption_budget import exceeds
from holdfast.core.disruption.outage import Loss, loss_with
from holdfast.core.instances.copies import only_copy
from holdfast.core.records.overrides import AFTER_REBUILD
from holdfast.core.records.replacements import HOUR, ReplacementHistory
from holdfast.core.recovery.failure import Failure, FailureCause
from holdfast.service.model import PodSpec

EMPTY = "starts it elsewhere with an EMPTY volume"
STARTS_AGAIN = "it restarts there, where its data is, when that agent's offer arrives"
WAITS_FOR_DUPLICATE = "while another host offers its volumes"

OFFER_SECONDS = 60
"""An instance whose agent is in reach does not fail over before it has waited so long."""


class Choice(StrEnum):
    """What is to become of a failed pod instance."""

    WAIT = "wait in place"
    REPLACE = "replace"
    FAILOVER = "fail over"
    ASK = "ask the operator"


@dataclass(frozen=True, slots=True)
class RecoveryDecision:
    """The decision about a pod instance that failed at `since`, and why.

    It is replaced or failed over at `deadline`, unless it is back; seconds since the epoch.
    """

    pod: str
    choice: Choice
    reason: str
    since: float
    deadline: float | None = None
    cause: FailureCause = FailureCause.DOWN
    keeps_data: bool = False
    """Whether its volumes are replicated, so that it has them on any agent."""
    can_join: bool = True
    """Whether a replacement could join the other instances."""

    def __str__(self) -> str:
        return f"{self.pod}: {self.choice}: {self.reason}"


@dataclass(frozen=True, slots=True)
class RecoveryInputs:
    """What decisions depend on besides the policy.

    By pod type, `down` are the instances that do not serve, `replacing` those that take over from
    a predecessor and have not yet. `paused` are instances whose recovery an operator holds up,
    `back` those whose agent has come back without what they hold, under the id given. `serving` is
    how many instances serve, by pod type. `writers` says of instances who may still write to their
    external volumes, and what to do about it. `replicated` has those with replicated volumes, and
    since when their storage can be used. `rebuilt` says that pauses and closed hosts were lost.
    `members` has the pod types without the instances that have yet to join. `duplicates` has the
    instances whose volumes another host offers, and how to use those volumes.
    """

    failures: Mapping[str, Failure]
    down: Mapping[str, Collection[str]] = field(default_factory=dict)
    replacing: Mapping[str, Collection[str]] = field(default_factory=dict)
    history: ReplacementHistory = field(default_factory=ReplacementHistory)
    disaster: str | None = None
    paused: Container[str] = ()
    back: Mapping[str, str] = field(default_factory=dict)
    serving: Mapping[str, int] = field(default_factory=dict)
    writers: Mapping[str, str] = field(default_factory=dict)
    replicated: Mapping[str, float] = field(default_factory=dict)
    rebuilt: bool = False
    members: Mapping[str, PodSpec] = field(default_factory=dict)
    duplicates: Mapping[str, str] = field(default_factory=dict)


def needs_operator(decision: RecoveryDecision, spec: PodSpec) -> bool:
    """Return whether nothing goes on until one acts: he is asked, or it is out of reach and has no
    policy."""
    if decision.choice is Choice.ASK:
        return True
    waits = decision.choice is Choice.WAIT and decision.cause is not FailureCause.DOWN
    return waits and (spec.failover if decision.keeps_data else spec.replacement) is None


def verdict(name: str, spec: PodSpec, situation: RecoveryInputs) -> RecoveryDecision:
    """Return what to do about the failed instance `name`; `spec` is its pod as it is asked for
    now."""
    cause = situation.failures[name].cause
    if cause is FailureCause.DOWN and name in situation.writers:
        cause = FailureCause.BLOCKED
    if name in situation.replicated and name not in situation.writers:
        return _with_replicas(name, spec, situation)
    if cause is FailureCause.UNREACHABLE and name not in situation.writers:
        failure = situation.failures[name]
        quorum = situation.members.get(spec.type, spec)
        if why := lost_majority(quorum, situation.failures, situation.replacing):
            choice = Choice.WAIT if spec.replacement is None else Choice.ASK
            why = f"{_state(name, situation)}. {why}"
            return RecoveryDecision(name, choice, why, failure.since, cause=cause, can_join=False)
    decision = _verdict(name, spec, situation)
    if decision.choice is Choice.REPLACE and name in situation.duplicates:
        decision = _with_duplicate(name, spec, situation)
    return replace(decision, cause=cause, keeps_data=name in situation.replicated)


def _with_duplicate(name: str, spec: PodSpec, situation: RecoveryInputs) -> RecoveryDecision:
    """Return the decision that takes the place of an automatic replacement."""
    failure = situation.failures[name]
    why = f"There is no automatic replacement {WAITS_FOR_DUPLICATE}"
    if failure.cause is FailureCause.DOWN:
        why = f"{_state(name, situation)}; {STARTS_AGAIN}. {why}"
        return RecoveryDecision(name, Choice.WAIT, why, failure.since)
    why = f"{_state(name, situation)}. {why}. If that host is a clone, {WAYS_OUT}"
    return RecoveryDecision(name, Choice.ASK, why, failure.since)


def lost_majority(
    spec: PodSpec, failures: Mapping[str, Failure], replacing: Mapping[str, Collection[str]]
) -> str:
    """Return why no replacement can join the instances of the type, and the way out; or ""."""
    if not spec.lost_majority:
        return ""
    lost = sum(
        name in replacing.get(spec.type, ()) or (name in failures and failures[name].cause in _LOST)
        for name in (f"{spec.type}-{index}" for index in range(spec.count))
    )
    if not lost or loss_with(spec, spec.count - lost) in (None, Loss.COPIES):
        return ""
    return (
        f"{lost} of {spec.count} instances of {spec.type} are lost, drained or still empty, and a"
        " replacement cannot join without a majority. Bring the agents back. If they are lost for"
        f" good: {spec.lost_majority.rstrip('.')}"
    )


def _with_replicas(name: str, spec: PodSpec, situation: RecoveryInputs) -> RecoveryDecision:
    """Its data is not on its agent, so another one can take over and nothing is lost."""
    failure, policy = situation.failures[name], spec.failover
    cause, host, since = failure.cause, failure.host, failure.since
    state = _STATES[cause].format(host=host)
    command = f"`holdfast pod failover {name}` starts it on another agent, with its data"

    def decided(choice: Choice, why: str, deadline: float | None = None) -> RecoveryDecision:
        return RecoveryDecision(name, choice, why, since, deadline, cause, keeps_data=True)

    if cause is FailureCause.MARKED_GONE:
        return decided(Choice.FAILOVER, state, since)
    if name in situation.paused:
        return decided(Choice.WAIT, f"{state}. Its recovery is paused")
    if cause is FailureCause.DOWN and (policy is None or situation.disaster):
        return decided(Choice.WAIT, f"{state}; it restarts there when that agent's offer arrives")
    if policy is None:
        return decided(Choice.WAIT, f"{state}. It waits for that agent. {command}")
    if situation.disaster:
        why = f"There is no automatic failover during a disaster: {situation.disaster}"
        return decided(Choice.ASK, f"{state}. {why}. {command}")
    after = policy.after
    if cause is FailureCause.DOWN:  # it may only wait for its storage, or for the next offer
        since, after = max(since, situation.replicated[name]), max(after, OFFER_SECONDS)
    return decided(Choice.FAILOVER, f"{state}; it will have been down for {after} s", since + after)


_LOST = (FailureCause.UNREACHABLE, FailureCause.MARKED_GONE, FailureCause.DRAINED)

_STATES = {
    FailureCause.MARKED_GONE: "agent {host} was marked gone in Mesos",
    FailureCause.DRAINED: "Mesos drained its agent {host}",
    FailureCause.SERVICED: "its agent {host} is in maintenance, as scheduled in Mesos",
    FailureCause.UNREACHABLE: "agent {host} is unreachable",
    FailureCause.DOWN: "it is not running on {host}",
}


def _verdict(name: str, spec: PodSpec, situation: RecoveryInputs) -> RecoveryDecision:
    failure = situation.failures[name]
    host, since = failure.host, failure.since
    if name in situation.replicated:  # no policy gives it empty volumes
        return RecoveryDecision(name, Choice.ASK, situation.writers[name], since)
    if failure.cause is FailureCause.MARKED_GONE:
        why = f"agent {host} and its volumes were marked gone in Mesos"
        return RecoveryDecision(name, Choice.REPLACE, why, since, since)
    if failure.cause is FailureCause.DRAINED:
        command = replace_command(name, spec.disruption_check is not None)
        then = f"{command} {_elsewhere(spec, situation)}"
        if name in situation.writers:
            then = f"But {situation.writers[name]}"
        where = f"on {host}" if name in situation.duplicates else "there"
        why = (
            f"{_state(name, situation)}. It restarts {where} when the agent is reactivated"
            f" (REACTIVATE_AGENT). {then}"
        )
        return RecoveryDecision(name, Choice.WAIT, why, since)
    if failure.cause is FailureCause.SERVICED:
        why = (
            f"its agent {host} is in maintenance {_until(failure.service_ends)}, as scheduled in"
            " Mesos. It restarts there afterwards"
        )
        return RecoveryDecision(name, Choice.WAIT, why, since)
    state = _state(name, situation)
    if name in situation.writers:
        return RecoveryDecision(name, Choice.ASK, f"{state}; {situation.writers[name]}", since)
    policy = spec.replacement
    if name in situation.paused and (policy is not None or failure.cause is FailureCause.DOWN):
        return RecoveryDecision(name, Choice.WAIT, f"{state}. Its recovery is paused", since)
    if policy is None and failure.cause is FailureCause.DOWN:
        return RecoveryDecision(name, Choice.WAIT, f"{state}; {STARTS_AGAIN}", since)
    if policy is None:
        waits = f"When that is back, {name} restarts there"
        if name in situation.duplicates:
            waits = f"Otherwise {name} waits for {host}"
        elif name in situation.back:
            waits = (
                "It waits for that: mount a missing disk or work directory, and restart the agent"
            )
        why = f"{state}. {waits}. If it never comes back, {WAYS_OUT}"
        return RecoveryDecision(name, Choice.WAIT, why, since)
    if situation.disaster:
        why = (
            f"{state}. There is no automatic replacement during a disaster: {situation.disaster}."
            f" Bring the agents back. Otherwise {WAYS_OUT}"
        )
        return RecoveryDecision(name, Choice.ASK, why, since)
    limit, down = spec.max_unavailable, situation.down.get(spec.type, ())
    if exceeds(limit, down, (name,)):  # although it is down: a timer must not replace a lost quorum
        others = list(islice((other for other in down if other != name), limit))
        if not all(_has_failed(situation.failures.get(other)) for other in others):
            also = ", ".join(others)
            return RecoveryDecision(
                name, Choice.WAIT, f"{state}. {also} must be running again first", since
            )
        why = (
            f"{state}. {', '.join(others)} failed, too: more than max-unavailable ({limit}) of this"
            f" type. Bring the agents back. Otherwise {WAYS_OUT}"
        )
        return RecoveryDecision(name, Choice.ASK, why, since)
    under_way = min((n for n in situation.replacing.get(spec.type, ()) if n != name), default="")
    if under_way:
        why = f"{state}. The replacement of {under_way} is still in progress"
        return RecoveryDecision(name, Choice.WAIT, why, since)
    alone = only_copy(spec, situation.serving.get(spec.type, 0)) if spec.volumes else None
    is_held = situation.rebuilt and bool(spec.volumes)
    if (alone is not None or is_held) and failure.cause is FailureCause.DOWN:
        return RecoveryDecision(name, Choice.WAIT, f"{state}; {STARTS_AGAIN}", since)
    if alone is not None:
        why = (
            f"{state}. Its data may be the only copy, so there is no automatic replacement:"
            f" {alone}. Bring the agent back. Otherwise {WAYS_OUT}"
        )
        return RecoveryDecision(name, Choice.ASK, why, since)
    if is_held:
        why = f"{state}. There is no automatic replacement: {AFTER_REBUILD}. {WAYS_OUT}"
        return RecoveryDecision(name, Choice.ASK, why, since)
    deadline, why = since + policy.timeout, f"it will have been down for {policy.timeout} s"
    if failure.service_ends is not None:
        why = f"{why}, not counting the maintenance of its agent"
    history = situation.history
    earlier = sorted(history.replacements)
    limits = [(deadline, why)]
    if history.ended is not None:
        limits.append((history.ended + policy.delay, "a disaster has just ended"))
    if earlier:
        limits.append((earlier[-1] + policy.delay, "another instance was just replaced"))
    if len(earlier) >= policy.per_hour:
        limits.append(
            (earlier[-policy.per_hour] + HOUR, (f"the limit is {policy.per_hour} per hour"))
        )
    deadline, why = max(limits, key=lambda limit: limit[0])
    return RecoveryDecision(name, Choice.REPLACE, f"{state}; {why}", since, deadline)


def _state(name: str, situation: RecoveryInputs) -> str:
    """Return what has happened to the instance, and which other host offers its volumes."""
    failure = situation.failures[name]
    state = _STATES[failure.cause].format(host=failure.host)
    if failure.cause is FailureCause.UNREACHABLE and name in situation.back:
        state = (
            f"agent {failure.host} is back with another id ({situation.back[name]}) but without its"
            " reservation"
        )
    if name in situation.duplicates and failure.cause is not FailureCause.DOWN:
        return f"{state}. {situation.duplicates[name]}"
    return state


def _elsewhere(spec: PodSpec, situation: RecoveryInputs) -> str:
    """Return what replacing an instance does."""
    if not spec.volume_paths and spec.external_volumes:
        return "starts it elsewhere, with the same external volumes"
    if not spec.volume_paths:
        return "starts it elsewhere, as it has no volumes"
    has_copies = only_copy(spec, situation.serving.get(spec.type, 0)) is None
    return f"{EMPTY}, which the others fill with their data" if has_copies else EMPTY


def _has_failed(failure: Failure | None) -> bool:
    """Return whether it is for an operator to help; what is being serviced serves again after
    that."""
    return failure is not None and failure.cause not in (
        FailureCause.DRAINED,
        FailureCause.SERVICED,
    )


def _until(end: float | None) -> str:
    """For how long an agent is serviced, in words; `end` is that of the accepted window."""
    return "for a while" if end is None else f"until {datetime.fromtimestamp(end, UTC):%F %R} UTC"
