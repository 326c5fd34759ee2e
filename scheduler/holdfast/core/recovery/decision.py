"""Decides what happens to one failed pod instance, and explains the decision to the operator.

There are four choices:

- *Wait* until the instance can restart on its own agent, where its data is. This is the default.
- *Replace* the instance: start it on another agent with EMPTY volumes. This happens if an operator
  has marked the agent as gone, or after the timeout of the `replacement-failure-policy`.
- *Fail over*: start it on another agent with its *replicated volumes*, which are images in Ceph.
  This happens if the agent is marked as gone, or after the timeout of the `failover` policy.
- *Ask* the operator, if an automatic replacement or failover is not safe.

A replacement gives up data. So a policy replaces nothing during a *disaster* (many agents were lost
at once), while too many other instances are down, or if the instance may have the only copy. Three
rarer situations also prevent it:

- A *writer*: an unreachable task may still write to the instance's external volumes (of a Docker or
  CSI driver). A second task must not start on these volumes, so this also prevents a failover.
- A *duplicate*: another host offers the instance's volumes, so the data may be usable there.
- A lost majority: a service such as etcd cannot add a new member without a quorum.

The functions are pure. `assessment.py` calls `decide_recovery`, and `policy.py` carries out a
decision at its deadline. Times are seconds since the epoch.
"""

from collections.abc import Collection, Container, Mapping
from dataclasses import dataclass, field, replace
from datetime import UTC, datetime
from enum import StrEnum
from itertools import islice

from holdfast.core.disruption.advice import RECOVER_HINT, replace_command
from holdfast.core.disruption.disruption_budget import exceeds_limit
from holdfast.core.disruption.outage import LossKind, worst_loss
from holdfast.core.instances.copies import why_may_be_only_copy
from holdfast.core.records.overrides import AFTER_REBUILD_MESSAGE
from holdfast.core.records.replacements import HOUR, ReplacementHistory
from holdfast.core.recovery.failure import FailureCause, InstanceFailure
from holdfast.service.failure_model import ReplacementPolicy
from holdfast.service.model import PodSpec

OFFER_SECONDS = 60
"""The minimum wait before the failover of an instance whose agent is reachable."""

WAITS_FOR_DUPLICATE = "while another host offers its volumes"
"""The end of a message that says why an instance is not replaced yet."""

_RESTARTS_IN_PLACE = "it restarts there, where its data is, when that agent's offer arrives"
"""The part of a message about an instance that is down on a reachable agent."""

_FAILURE_TEXTS = {
    FailureCause.MARKED_GONE: "agent {host} was marked gone in Mesos",
    FailureCause.DRAINED: "Mesos drained its agent {host}",
    FailureCause.SERVICED: "its agent {host} is in maintenance, as scheduled in Mesos",
    FailureCause.UNREACHABLE: "agent {host} is unreachable",
    FailureCause.DOWN: "it is not running on {host}",
}
"""The description of each kind of failure, with which most messages begin."""

_WITHOUT_AGENT = (FailureCause.UNREACHABLE, FailureCause.MARKED_GONE, FailureCause.DRAINED)
"""The kinds of failure in which an instance cannot be expected to restart soon."""

_PLANNED_ABSENCE = (FailureCause.DRAINED, FailureCause.SERVICED)
"""The kinds of failure that an operator has caused on purpose."""


class RecoveryChoice(StrEnum):
    """What happens to a failed pod instance. The module's docstring explains the choices."""

    WAIT = "wait in place"
    REPLACE = "replace"
    FAILOVER = "fail over"
    ASK = "ask the operator"


@dataclass(frozen=True, slots=True)
class RecoveryDecision:
    """The decision about one failed pod instance."""

    pod: str
    """The name of the instance."""
    choice: RecoveryChoice
    """What happens to the instance."""
    reason: str
    """The explanation for the operator, often with the commands that help."""
    since: float
    """When the failure began."""
    deadline: float | None = None
    """When the instance is replaced or fails over, unless it is back; otherwise None."""
    cause: FailureCause = FailureCause.DOWN
    """The kind of failure."""
    keeps_data: bool = False
    """Whether the instance has replicated volumes, so that it has its data on any agent."""
    can_join: bool = True
    """Whether a replacement could join the other instances. It cannot if they lack a majority."""

    def __str__(self) -> str:
        return f"{self.pod}: {self.choice}: {self.reason}"


@dataclass(frozen=True, slots=True)
class RecoveryInputs:
    """The facts about the service that decisions depend on. Instances are given by name."""

    failures: Mapping[str, InstanceFailure]
    """The failure of each failed instance."""
    down: Mapping[str, Collection[str]] = field(default_factory=dict)
    """By pod type, the instances that do not serve, for whatever reason."""
    replacing: Mapping[str, Collection[str]] = field(default_factory=dict)
    """By pod type, the instances that have new volumes and have not got their data yet."""
    history: ReplacementHistory = field(default_factory=ReplacementHistory)
    """The times of the recent automatic replacements, and of the last disaster."""
    disaster: str | None = None
    """A description of the present disaster; None if there is none."""
    paused: Container[str] = ()
    """The instances whose recovery an operator has paused."""
    back: Mapping[str, str] = field(default_factory=dict)
    """The instances whose agent has returned with another id, but without their reservation. The
    values are the new agent ids."""
    serving: Mapping[str, int] = field(default_factory=dict)
    """By pod type, how many instances serve and have a copy of the data."""
    writers: Mapping[str, str] = field(default_factory=dict)
    """The instances to whose external volumes (of a Docker or CSI driver) an unreachable task may
    still write. The values explain that, and say what an operator can do."""
    replicated: Mapping[str, float] = field(default_factory=dict)
    """The failed instances with replicated volumes, each with since when the storage answers."""
    rebuilt: bool = False
    """Whether the records were rebuilt from Mesos, and no operator has resumed recovery since. A
    rebuild loses the pauses of plans, and the hosts that were closed for maintenance."""
    members: Mapping[str, PodSpec] = field(default_factory=dict)
    """The pod types that need a majority, by name, without the instances that have yet to join."""
    duplicates: Mapping[str, str] = field(default_factory=dict)
    """The instances whose volumes another host offers, for example a clone of the machine. The
    values say how an operator can use these volumes."""


def needs_operator(decision: RecoveryDecision, spec: PodSpec) -> bool:
    """Return whether the scheduler will not end this failure by itself.

    That is so if the decision asks the operator. It is also so if the instance waits for an agent
    that is not available, and svc.yml has no policy that would end the wait.
    """
    if decision.choice is RecoveryChoice.ASK:
        return True
    waits_for_agent = (
        decision.choice is RecoveryChoice.WAIT and decision.cause is not FailureCause.DOWN
    )
    policy = spec.failover if decision.keeps_data else spec.replacement
    return waits_for_agent and policy is None


def decide_recovery(instance: str, spec: PodSpec, inputs: RecoveryInputs) -> RecoveryDecision:
    """Return the decision about a failed instance. `spec` is its present pod type.

    1. An instance with replicated volumes and without a writer waits or fails over.
    2. An unreachable instance is not replaced if the other instances have lost their majority.
    3. An instance with replicated volumes and a writer needs an operator.
    4. Any other instance follows the replacement policy, unless a duplicate forbids a replacement.
    """
    failure = inputs.failures[instance]
    is_replicated = instance in inputs.replicated
    has_writer = instance in inputs.writers
    # 1. A failover keeps the data, so the rules for replacements do not apply.
    if is_replicated and not has_writer:
        return _decide_with_replicas(instance, spec, inputs)

    cause = failure.cause
    # 2. With a replacement policy, the operator expects an action, and so is asked.
    if cause is FailureCause.UNREACHABLE and not has_writer:
        quorum_spec = inputs.members.get(spec.type, spec)
        why_cannot_join = why_replacement_cannot_join(
            quorum_spec, inputs.failures, inputs.replacing
        )
        if why_cannot_join:
            choice = RecoveryChoice.WAIT if spec.replacement is None else RecoveryChoice.ASK
            reason = f"{_describe_failure(instance, inputs)}. {why_cannot_join}"
            return RecoveryDecision(
                instance, choice, reason, failure.since, cause=cause, can_join=False
            )

    if is_replicated:
        # 3. The writer prevents a failover, and no policy replaces replicated volumes.
        decision = RecoveryDecision(
            instance, RecoveryChoice.ASK, inputs.writers[instance], failure.since
        )
    else:
        # 4. The usual case.
        decision = _decide_without_replicas(instance, spec, inputs)
    if decision.choice is RecoveryChoice.REPLACE and instance in inputs.duplicates:
        decision = _decide_with_duplicate(instance, inputs)
    if cause is FailureCause.DOWN and has_writer:
        cause = FailureCause.BLOCKED  # the agent is reachable, and only the writer is in the way
    return replace(decision, cause=cause, keeps_data=is_replicated)


def why_replacement_cannot_join(
    spec: PodSpec, failures: Mapping[str, InstanceFailure], replacing: Mapping[str, Collection[str]]
) -> str | None:
    """Return why a replacement cannot join the instances of the pod type; None if it can.

    This concerns only a pod type that needs a quorum, such as etcd. svc.yml marks such a type with
    `lost-majority`, a text that advises the operator what to do once the quorum is lost for good.
    `failures` and `replacing` are as in `RecoveryInputs`.
    """
    if not spec.lost_majority:
        return None
    being_replaced = replacing.get(spec.type, ())
    lost_count = 0
    for index in range(spec.count):
        instance = f"{spec.type}-{index}"
        lacks_agent = instance in failures and failures[instance].cause in _WITHOUT_AGENT
        if lacks_agent or instance in being_replaced:
            lost_count += 1
    if not lost_count:
        return None
    loss = worst_loss(spec, spec.count - lost_count)
    # COPIES is the mild loss: fewer than `min-serving-copies` remain, but they are a majority.
    if loss in (None, LossKind.COPIES):
        return None
    return (
        f"{lost_count} of {spec.count} instances of {spec.type} are lost, drained or still empty,"
        " and a replacement cannot join without a majority. Bring the agents back. If they are"
        f" lost for good: {spec.lost_majority.rstrip('.')}"
    )


# -- instances with replicated volumes ------------------------------------------------------------


def _decide_with_replicas(instance: str, spec: PodSpec, inputs: RecoveryInputs) -> RecoveryDecision:
    """Decide about an instance whose data is not on its agent, so that a failover loses nothing.

    The first case that applies wins:

    1. The agent is marked as gone: fail over immediately.
    2. Recovery is paused, or svc.yml has no `failover` policy: wait.
    3. There is a disaster: wait if the agent is reachable, and otherwise ask the operator.
    4. Otherwise fail over after the policy's timeout.
    """
    failure = inputs.failures[instance]
    cause = failure.cause
    policy = spec.failover
    state = _FAILURE_TEXTS[cause].format(host=failure.host)
    advice = f"`holdfast pod failover {instance}` starts it on another agent, with its data"

    def decision(choice: RecoveryChoice, reason: str) -> RecoveryDecision:
        return RecoveryDecision(
            instance, choice, reason, failure.since, cause=cause, keeps_data=True
        )

    if cause is FailureCause.MARKED_GONE:
        return replace(decision(RecoveryChoice.FAILOVER, state), deadline=failure.since)
    if instance in inputs.paused:
        return decision(RecoveryChoice.WAIT, f"{state}. Its recovery is paused")
    if cause is FailureCause.DOWN and (policy is None or inputs.disaster):
        return decision(
            RecoveryChoice.WAIT, f"{state}; it restarts there when that agent's offer arrives"
        )
    if policy is None:
        return decision(RecoveryChoice.WAIT, f"{state}. It waits for that agent. {advice}")
    if inputs.disaster:
        why_not = f"There is no automatic failover during a disaster: {inputs.disaster}"
        return decision(RecoveryChoice.ASK, f"{state}. {why_not}. {advice}")

    since = failure.since
    timeout = policy.after
    if cause is FailureCause.DOWN:
        # The agent is reachable, so the instance may be down only because the storage did not
        # answer, or because no offer has come yet. So count from the time since which the storage
        # answers, and leave time for an offer.
        since = max(since, inputs.replicated[instance])
        timeout = max(timeout, OFFER_SECONDS)
    reason = f"{state}; it will have been down for {timeout} s"
    return RecoveryDecision(
        instance, RecoveryChoice.FAILOVER, reason, since, since + timeout, cause, keeps_data=True
    )


# -- all other instances. `decide_recovery` adds `cause` to these decisions. ----------------------


def _decide_without_replicas(
    instance: str, spec: PodSpec, inputs: RecoveryInputs
) -> RecoveryDecision:
    """Decide between waiting, replacing and asking. The first case that applies wins:

    1. The agent is marked as gone: replace immediately.
    2. The agent is drained, or in planned maintenance (SERVICED): wait.
    3. There is a writer: ask the operator.
    4. Recovery is paused, or svc.yml has no replacement policy: wait.
    5. The other instances, or the risk to the data, forbid a replacement: wait or ask.
    6. Otherwise replace after the policy's timeout.
    """
    failure = inputs.failures[instance]
    since = failure.since
    if failure.cause is FailureCause.MARKED_GONE:
        reason = f"agent {failure.host} and its volumes were marked gone in Mesos"
        return RecoveryDecision(instance, RecoveryChoice.REPLACE, reason, since, deadline=since)
    if failure.cause is FailureCause.DRAINED:
        reason = _explain_drain(instance, spec, inputs)
        return RecoveryDecision(instance, RecoveryChoice.WAIT, reason, since)
    if failure.cause is FailureCause.SERVICED:
        return RecoveryDecision(instance, RecoveryChoice.WAIT, _explain_maintenance(failure), since)

    # The instance is down on a reachable agent, or its agent is unreachable.
    state = _describe_failure(instance, inputs)
    is_agent_reachable = failure.cause is FailureCause.DOWN
    policy = spec.replacement
    if instance in inputs.writers:
        reason = f"{state}; {inputs.writers[instance]}"
        return RecoveryDecision(instance, RecoveryChoice.ASK, reason, since)
    # Without a policy, a pause changes nothing for an instance on an unreachable agent.
    if instance in inputs.paused and (policy is not None or is_agent_reachable):
        return RecoveryDecision(
            instance, RecoveryChoice.WAIT, f"{state}. Its recovery is paused", since
        )
    if policy is None and is_agent_reachable:
        return RecoveryDecision(
            instance, RecoveryChoice.WAIT, f"{state}; {_RESTARTS_IN_PLACE}", since
        )
    if policy is None:
        reason = (
            f"{state}. {_explain_wait(instance, inputs)}. If it never comes back, {RECOVER_HINT}"
        )
        return RecoveryDecision(instance, RecoveryChoice.WAIT, reason, since)

    return (
        _objection_by_other_instances(instance, spec, inputs, state)
        or _objection_by_data(instance, spec, inputs, state)
        or _scheduled_replacement(instance, policy, inputs, state)
    )


def _objection_by_other_instances(
    instance: str, spec: PodSpec, inputs: RecoveryInputs, state: str
) -> RecoveryDecision | None:
    """Return the decision if the state of other instances forbids an automatic replacement.

    Return None if it does not. `state` is the description of the failure, which begins the reason.
    """
    since = inputs.failures[instance].since
    if inputs.disaster:
        reason = (
            f"{state}. There is no automatic replacement during a disaster: {inputs.disaster}."
            f" Bring the agents back. Otherwise {RECOVER_HINT}"
        )
        return RecoveryDecision(instance, RecoveryChoice.ASK, reason, since)

    # `max-unavailable` applies although this instance is down already. If more instances are down,
    # the service may have lost its quorum, and replacing them one by one could lose all data. If
    # one of the others is down on purpose, it will return, so the instance just waits.
    limit = spec.max_unavailable
    down = inputs.down.get(spec.type, ())
    if exceeds_limit(limit, down, (instance,)):
        others = list(islice((other for other in down if other != instance), limit))
        names = ", ".join(others)
        if not all(_is_unplanned(inputs.failures.get(other)) for other in others):
            reason = f"{state}. {names} must be running again first"
            return RecoveryDecision(instance, RecoveryChoice.WAIT, reason, since)
        reason = (
            f"{state}. {names} failed, too: more than max-unavailable ({limit}) of this"
            f" type. Bring the agents back. Otherwise {RECOVER_HINT}"
        )
        return RecoveryDecision(instance, RecoveryChoice.ASK, reason, since)

    being_replaced = [other for other in inputs.replacing.get(spec.type, ()) if other != instance]
    if being_replaced:
        reason = f"{state}. The replacement of {min(being_replaced)} is still in progress"
        return RecoveryDecision(instance, RecoveryChoice.WAIT, reason, since)
    return None


def _is_unplanned(failure: InstanceFailure | None) -> bool:
    """Return whether this is a failure that an operator must fix, and no planned absence."""
    return failure is not None and failure.cause not in _PLANNED_ABSENCE


def _objection_by_data(
    instance: str, spec: PodSpec, inputs: RecoveryInputs, state: str
) -> RecoveryDecision | None:
    """Return the decision if an automatic replacement might lose data; otherwise None.

    That is so if too few other instances have a copy. It is also so after the records were rebuilt,
    because the scheduler then no longer knows if an operator had paused the instance's recovery.
    """
    if not spec.volumes:
        return None
    why_only_copy = why_may_be_only_copy(spec, inputs.serving.get(spec.type, 0))
    if why_only_copy is None and not inputs.rebuilt:
        return None
    failure = inputs.failures[instance]
    if failure.cause is FailureCause.DOWN:
        reason = f"{state}; {_RESTARTS_IN_PLACE}"
        return RecoveryDecision(instance, RecoveryChoice.WAIT, reason, failure.since)
    if why_only_copy is not None:
        reason = (
            f"{state}. Its data may be the only copy, so there is no automatic replacement:"
            f" {why_only_copy}. Bring the agent back. Otherwise {RECOVER_HINT}"
        )
    else:
        reason = (
            f"{state}. There is no automatic replacement: {AFTER_REBUILD_MESSAGE}. {RECOVER_HINT}"
        )
    return RecoveryDecision(instance, RecoveryChoice.ASK, reason, failure.since)


def _scheduled_replacement(
    instance: str, policy: ReplacementPolicy, inputs: RecoveryInputs, state: str
) -> RecoveryDecision:
    """Return the decision to replace the instance at the earliest time that the policy allows."""
    failure = inputs.failures[instance]
    history = inputs.history
    replacement_times = sorted(history.replacements)

    timeout_text = f"it will have been down for {policy.timeout} s"
    if failure.maintenance_ends is not None:
        timeout_text = f"{timeout_text}, not counting the maintenance of its agent"
    # Each limit is an earliest time and its explanation. The latest of these times is the deadline.
    limits = [(failure.since + policy.timeout, timeout_text)]
    if history.ended is not None:  # the time at which the last disaster ended
        limits.append((history.ended + policy.delay, "a disaster has just ended"))
    if replacement_times:
        limits.append((replacement_times[-1] + policy.delay, "another instance was just replaced"))
    if len(replacement_times) >= policy.per_hour:
        hour_ends = replacement_times[-policy.per_hour] + HOUR
        limits.append((hour_ends, f"the limit is {policy.per_hour} per hour"))
    deadline, explanation = max(limits, key=lambda limit: limit[0])
    reason = f"{state}; {explanation}"
    return RecoveryDecision(instance, RecoveryChoice.REPLACE, reason, failure.since, deadline)


def _decide_with_duplicate(instance: str, inputs: RecoveryInputs) -> RecoveryDecision:
    """Return the decision that overrides a replacement while another host offers the volumes."""
    failure = inputs.failures[instance]
    state = _describe_failure(instance, inputs)
    why_not = f"There is no automatic replacement {WAITS_FOR_DUPLICATE}"
    if failure.cause is FailureCause.DOWN:
        reason = f"{state}; {_RESTARTS_IN_PLACE}. {why_not}"
        return RecoveryDecision(instance, RecoveryChoice.WAIT, reason, failure.since)
    reason = f"{state}. {why_not}. If that host is a clone, {RECOVER_HINT}"
    return RecoveryDecision(instance, RecoveryChoice.ASK, reason, failure.since)


# -- parts of messages ----------------------------------------------------------------------------


def _describe_failure(instance: str, inputs: RecoveryInputs) -> str:
    """Return what has happened to the instance, and which other host offers its volumes, if any."""
    failure = inputs.failures[instance]
    state = _FAILURE_TEXTS[failure.cause].format(host=failure.host)
    if failure.cause is FailureCause.UNREACHABLE and instance in inputs.back:
        state = (
            f"agent {failure.host} is back with another id ({inputs.back[instance]}) but without"
            " its reservation"
        )
    if instance in inputs.duplicates and failure.cause is not FailureCause.DOWN:
        return f"{state}. {inputs.duplicates[instance]}"
    return state


def _explain_wait(instance: str, inputs: RecoveryInputs) -> str:
    """Return what an instance on an unreachable agent waits for, if it has no policy."""
    if instance in inputs.duplicates:
        return f"Otherwise {instance} waits for {inputs.failures[instance].host}"
    if instance in inputs.back:
        return "It waits for that: mount a missing disk or work directory, and restart the agent"
    return f"When that is back, {instance} restarts there"


def _explain_maintenance(failure: InstanceFailure) -> str:
    """Return the reason for an instance whose agent is in a maintenance window."""
    duration = "for a while"
    if failure.maintenance_ends is not None:
        duration = f"until {datetime.fromtimestamp(failure.maintenance_ends, UTC):%F %R} UTC"
    return (
        f"its agent {failure.host} is in maintenance {duration}, as scheduled in"
        " Mesos. It restarts there afterwards"
    )


def _explain_drain(instance: str, spec: PodSpec, inputs: RecoveryInputs) -> str:
    """Return the reason for an instance on a drained agent, with the alternative to waiting."""
    if instance in inputs.writers:
        alternative = f"But {inputs.writers[instance]}"
    elif effect := _describe_harmless_replacement(spec, inputs):
        alternative = f"{replace_command(instance, spec.disruption_check is not None)} {effect}"
    else:
        alternative = f"If the agent stays away for long, {RECOVER_HINT}"
    # If the message also names a host with a duplicate, "there" would be ambiguous.
    where = f"on {inputs.failures[instance].host}" if instance in inputs.duplicates else "there"
    return (
        f"{_describe_failure(instance, inputs)}. It restarts {where} when the agent is reactivated"
        f" (REACTIVATE_AGENT). {alternative}"
    )


def _describe_harmless_replacement(spec: PodSpec, inputs: RecoveryInputs) -> str | None:
    """Return what a replacement does to an instance of this pod type; None if it may lose data."""
    if not spec.volume_paths and spec.external_volumes:
        return "starts it elsewhere, with the same external volumes"
    if not spec.volume_paths:
        return "starts it elsewhere, as it has no volumes"
    others_have_copies = why_may_be_only_copy(spec, inputs.serving.get(spec.type, 0)) is None
    if others_have_copies:
        return "starts it elsewhere with an EMPTY volume, which the others fill with their data"
    return None
