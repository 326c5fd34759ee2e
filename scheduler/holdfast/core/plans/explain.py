"""Explains to operators why pod instances wait, for `holdfast explain` and the steps of plans.

The *coordinator* decides the next action of each instance. If that is a launch, it makes a
*requirement*, which waits for an offer. `WaitingInstances` records the coordinator's reason for
each waiting instance, and reports the requirements so that offers are revived. It also records the
*refusals*: for each agent, the first rule that has kept the instance from using the agent's offer.

The core builds an immutable *view* of the service for the API. Most views are never read, and a
service may have thousands of instances. So the other classes here are lazy, read-only mappings over
a snapshot. They compose a text only when the API reads it, which may happen in another thread.
`Explanations` is the main one. It adds what `AbsentAgents` knows about agents that make no offers.
"""

from collections.abc import Callable, Collection, Container, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from functools import cached_property
from typing import overload

from immutables import Map

from holdfast.core.instances.data_loss import duration
from holdfast.core.instances.requirement import WaitReason, WorkResult
from holdfast.core.offers.quotas import QuotaLimits
from holdfast.core.offers.revive import OfferDemand
from holdfast.core.placement.constraints import Refusal, first_refusal, rule_of_refusal
from holdfast.core.plans.derive import PlanInputs
from holdfast.core.plans.derive_all import all_plans
from holdfast.core.records.index import PeerLocations
from holdfast.core.records.ledger import Ledger
from holdfast.core.records.plan import Plan, PlanStatus
from holdfast.core.records.pods import Pod
from holdfast.mesos.messages import TaskState
from holdfast.service.instance_names import type_of
from holdfast.service.model import ServiceSpec

UNREACHABLE = Refusal("agent", "it is unreachable")
"""The refusal of an agent that satisfies the placement rules, but makes no offers."""

RECENT_SECONDS = 24 * 3600.0
"""For this long, explanations mention an agent that has left the cluster."""

SHOWN_HOSTS = 10
"""How many unreachable agents an explanation names."""

SHOWN_RULES = 3
"""How many different refusals the one-line reason of an instance names."""

Refusals = Mapping[str, str]
"""The first refusal of each agent, as the text "RULE: DETAILS", by hostname."""

DownDescriptions = Mapping[str, Mapping[str, str]]
"""The result of `describe_down_instances`: a phrase by pod type and by the name of an instance."""

_NO_REFUSALS: Refusals = {}
"""One object for all instances without refusals. Caches are keyed by the `id` of such mappings."""


@dataclass(frozen=True, slots=True)
class Explanation:
    """The explanation of why one instance waits."""

    reason: str
    """What the instance waits for, in one line."""
    agents: Refusals
    """Why each agent does not fit."""
    lacks_only_offer: bool = False
    """Whether the instance has a reservation, and nothing is known that keeps it from an offer."""


@dataclass(frozen=True, slots=True)
class WaitEntry:
    """The facts about one waiting instance, from which its explanation is composed."""

    reason: WaitReason
    """The coordinator's reason."""
    refusals: Refusals
    """Why each agent does not fit. Many instances share one such mapping."""
    needs_resources: bool = False
    """Whether the instance waits for an offer, or for more room on its agent."""
    tasks: tuple[str, ...] = ()
    """The tasks that start as soon as an offer fits."""
    since: float | None = None
    """When the instance began to wait for that offer, or to become ready, in seconds since the
    epoch. None if it only waits for its turn."""


class WaitingInstances:
    """The record of why instances wait. It also reports which instances need offers."""

    def __init__(self, ledger: Ledger, demand: OfferDemand) -> None:
        self._ledger = ledger
        """The records of the service."""
        self._demand = demand
        """Revives and suppresses offers, according to the needs that it is given."""
        self._entries: Map[str, WaitEntry] = Map()
        """The entry of each waiting instance. The map is immutable, so views can share it."""

    def record_decision(self, name: str, result: WorkResult, now: float) -> None:
        """Record the coordinator's latest decision on the instance."""
        if result.reason is None:
            self.end_wait(name)
            return
        requirement = result.requirement
        previous = self._entries.get(name)
        refusals = previous.refusals if previous is not None else _NO_REFUSALS
        needs_resources = requirement is not None or result.reason.needs_room
        tasks = requirement.tasks if requirement is not None else ()
        # The wait for an offer keeps its start time as long as it is about the same tasks.
        if not tasks:
            since = result.reason.since
        elif previous is not None and previous.tasks == tasks and previous.since:
            since = previous.since
        else:
            since = now
        entry = WaitEntry(result.reason, refusals, needs_resources, tasks, since)
        self._entries = self._entries.set(name, entry)

        if requirement is None:
            self._demand.set_need(name, None)
            return
        # `OfferDemand` sends a REVIVE when the key of an instance's need changes. A new launch or a
        # new reason may make declined offers useful, so both are part of the key.
        pod = self._ledger.pods.get(name)
        last_launch = max((task.launched_at for task in pod.tasks), default=0.0) if pod else 0.0
        key = f"{name} {','.join(tasks)} @{last_launch}: {result.reason.text}"
        # The need is urgent if any agent can attach the volumes: the instance may be failing over.
        self._demand.set_need(name, key, urgent=requirement.spec.data_outlives_agent)

    def record_refusals(self, refusals_by_instance: Mapping[str, Refusals]) -> None:
        """Add the refusals from the latest offers to the entries of the waiting instances."""
        # Thousands of instances may have the same two objects as their old and new refusals. Each
        # such pair is merged only once, and cached by the `id` of both. The cache also keeps the
        # old object alive, because Python could otherwise give its `id` to another object.
        cache: dict[tuple[int, int], tuple[Refusals, Refusals]] = {}
        for name, new in refusals_by_instance.items():
            entry = self._entries.get(name)
            if entry is None:
                continue
            old = entry.refusals
            key = (id(old), id(new))
            if key not in cache:
                replaces_all = old.keys() <= new.keys()
                cache[key] = (old, new if replaces_all else {**old, **new})
            _, merged = cache[key]
            self._entries = self._entries.set(name, replace(entry, refusals=merged))

    def end_wait(self, name: str) -> None:
        """Record that the instance no longer waits."""
        if name in self._entries:
            self._entries = self._entries.delete(name)
        self._demand.set_need(name, None)

    def end_all_waits(self) -> None:
        """Record that no instance waits any more."""
        for name in list(self._entries):
            self.end_wait(name)

    def explanations(
        self,
        down: DownDescriptions,
        now: float,
        quotas: QuotaLimits,
        absent: AbsentAgents,
        make_room: Callable[[Refusals], str],
    ) -> Explanations:
        """Return a snapshot of all explanations. `Explanations` describes the arguments."""
        return Explanations(self._entries, down, now, quotas, absent, make_room)

    def starting_since(self) -> Mapping[str, float]:
        """Return a snapshot of `WaitEntry.since` for the instances that are trying to start."""
        return _StartingSince(self._entries)

    def tasks_awaiting_offer(self) -> Mapping[str, Collection[str]]:
        """Return a snapshot of `WaitEntry.tasks` for all waiting instances."""
        return _TasksAwaitingOffer(self._entries)


class AbsentAgents:
    """A snapshot of the agents that make no offers because they are unreachable or gone.

    Mesos reports nothing about such agents. So the snapshot only has the agents on which the
    service has a reservation, and the hosts that have left the cluster since they made offers.
    """

    def __init__(
        self,
        service: ServiceSpec,
        pods: Mapping[str, Pod],
        unreachable: Map[str, float],
        departed: Map[str, float],
    ) -> None:
        self._service = service
        """The definition of the service."""
        self._pods = pods
        """The record of each instance."""
        self._unreachable = unreachable
        """Since when each agent is unreachable, by agent id."""
        self._departed = departed
        """When each host left the cluster, by hostname."""
        self._refusals_by_type: dict[str, dict[str, Refusal | None]] = {}
        """The cached results of `refusals`, by pod type."""

    def describe_departures(self, now: float) -> str:
        """Return a phrase about the agents that have recently left the cluster, or ""."""
        recent = {host: at for host, at in self._departed.items() if now - at < RECENT_SECONDS}
        if not recent:
            return ""
        latest = max(recent, key=lambda host: recent[host])
        others = f", and {len(recent) - 1} more before" if len(recent) > 1 else ""
        return f"agent {latest} left the cluster {duration(now - recent[latest])} ago{others}"

    def is_unplaced(self, name: str) -> bool:
        """Return whether the instance has no reservation, so that any fitting agent would do."""
        pod = self._pods.get(name)
        return pod is None or pod.reservation is None

    def refusals(self, name: str) -> Mapping[str, Refusal | None]:
        """Return the placement rule that keeps the instance off each unreachable host.

        The value is None for a host that the placement rules allow.
        """
        pod_type = type_of(name)
        if self._unreachable and pod_type not in self._refusals_by_type:
            self._refusals_by_type[pod_type] = self._check_placement(pod_type)
        return self._refusals_by_type.get(pod_type, {})

    def _check_placement(self, pod_type: str) -> dict[str, Refusal | None]:
        """Apply the placement rules to the agents' attributes that the reservations have stored."""
        reservations = {}
        for name, pod in self._pods.items():
            is_gone = any(task.state is TaskState.GONE_BY_OPERATOR for task in pod.tasks)
            if pod.reservation is not None and not is_gone:
                reservations[name] = pod.reservation
        # Rules such as `hostname:UNIQUE` depend on where the other instances of the type are.
        peers = PeerLocations(
            {name: at for name, at in reservations.items() if type_of(name) == pod_type}
        )
        # A host counts as reachable if any of its agent ids is: it may be back under a new id.
        reachable_hosts = {
            reservation.hostname
            for reservation in reservations.values()
            if reservation.agent_id not in self._unreachable
        }
        constraints = self._service.pod(pod_type).placement
        refusals = {}
        for reservation in reservations.values():
            host = reservation.hostname
            if host not in reachable_hosts and host not in refusals:
                refusals[host] = first_refusal(constraints, reservation, peers)
        return refusals


class Explanations(Mapping[str, Explanation]):
    """A snapshot of the explanation of each waiting instance, by the name of the instance."""

    def __init__(
        self,
        entries: Map[str, WaitEntry],
        down: DownDescriptions,
        now: float,
        quotas: QuotaLimits,
        absent: AbsentAgents,
        make_room: Callable[[Refusals], str],
    ) -> None:
        self._entries = entries
        """The facts about each waiting instance."""
        self._down = down
        """Describes the instances that others wait for because of `max-unavailable`."""
        self._now = now
        """The time of the snapshot, in seconds since the epoch."""
        self._quotas = quotas
        """Knows whether the quota of the Mesos role keeps offers from an instance."""
        self._absent = absent
        """The agents that make no offers."""
        self._make_room = make_room
        """Returns advice on how to free resources on the agents with these refusals, or ""."""
        self._placement_cache: dict[tuple[int, str], Explanation] = {}
        """The results of `_explain_placement`, by the `id` of the refusals and by pod type. The
        instances of a type usually share their refusals, of which there may be hundreds."""

    def __getitem__(self, name: str) -> Explanation:
        entry = self._entries[name]
        reason = entry.reason.describe(self._down, name, self._now)
        why_quota_blocks = self._quotas.why_blocked(name) if entry.needs_resources else None
        if why_quota_blocks:
            return Explanation(f"{reason}; {why_quota_blocks}", entry.refusals)
        if entry.tasks and self._absent.is_unplaced(name):
            key = (id(entry.refusals), type_of(name))
            if key not in self._placement_cache:
                self._placement_cache[key] = self._explain_placement(name, entry.refusals)
            placement = self._placement_cache[key]
            return Explanation(reason + placement.reason, placement.agents)
        return Explanation(reason, entry.refusals, entry.reason.lacks_only_offer)

    def _explain_placement(self, name: str, offer_refusals: Refusals) -> Explanation:
        """Explain why an instance without a reservation finds no agent.

        The `reason` of the result is only a suffix, which the caller appends to the instance's
        reason. Its `agents` are the refusals of the offers, and those of the unreachable agents.
        """
        refusals = dict(offer_refusals)
        allowed_hosts = []
        for host, refusal in self._absent.refusals(name).items():
            refusals[host] = str(refusal or UNREACHABLE)
            if refusal is None:
                allowed_hosts.append(host)
        if allowed_hosts:
            hosts = ", ".join(sorted(allowed_hosts)[:SHOWN_HOSTS])
            if len(allowed_hosts) > SHOWN_HOSTS:
                hosts += f" and {len(allowed_hosts) - SHOWN_HOSTS} more"
            return Explanation(f"; it could start on {hosts}, which is unreachable", refusals)
        if not refusals:
            return Explanation("", refusals)
        phrases = (
            _summarize_refusals(refusals.values()),
            self._absent.describe_departures(self._now),
            self._make_room(refusals),
        )
        details = "; ".join(phrase for phrase in phrases if phrase)
        return Explanation(f"; no agent fits: {details}", refusals)

    def __iter__(self) -> Iterator[str]:
        return iter(self._entries)

    def __len__(self) -> int:
        return len(self._entries)


def _summarize_refusals(refusals: Iterable[str]) -> str:
    """Return one example of a refusal for each rule, the most frequent rule first.

    Placement constraints, such as `rack:IS:r1`, come after all other rules. An agent that satisfies
    the constraints and only lacks resources is the more useful hint.
    """
    by_rule: dict[str, list[str]] = {}
    for refusal in refusals:
        by_rule.setdefault(rule_of_refusal(refusal), []).append(refusal)

    def sort_key(rule: str) -> tuple[bool, int]:
        is_constraint = ":" in rule
        return is_constraint, -len(by_rule[rule])

    phrases = []
    for rule in sorted(by_rule, key=sort_key)[:SHOWN_RULES]:
        example = by_rule[rule][0]
        count = len(by_rule[rule])
        phrases.append(f"{example} (one of {count} such agents)" if count > 1 else example)
    more = f"; {len(by_rule) - SHOWN_RULES} more" if len(by_rule) > SHOWN_RULES else ""
    return "; ".join(phrases) + more


def describe_down_instances(
    down: Mapping[str, Sequence[str]],
    serves: Mapping[str, bool],
    pods: Mapping[str, Pod],
    silent_agents: Container[str],
) -> DownDescriptions:
    """Describe the first two instances of each pod type that count as down.

    The phrases complete the reason "at most 1 may be down at a time, and ...". Two are needed,
    because one of them may be the waiting instance itself.

    `down` has, by pod type, the names of all instances that count against `max-unavailable`. The
    keys of `serves` are those that have really been down. Its value is True if the instance serves
    again, but not for long enough yet. The other instances count only because of their agent: it is
    in maintenance, or Mesos reports nothing about it (its id is in `silent_agents`).
    """

    def describe(name: str) -> str:
        if name in serves:
            return f"{name} has just been restarted" if serves[name] else f"{name} is"
        reservation = pods[name].reservation
        if reservation is not None and reservation.agent_id in silent_agents:
            return f"Mesos reports nothing about the agent of {name}"
        return f"{name} may be soon, with its agent (`holdfast maintenance show`)"

    descriptions = {}
    for pod_type, names in down.items():
        descriptions[pod_type] = {name: describe(name) for name in names[:2]}
    return descriptions


class WaitReasons(Mapping[str, str]):
    """The one-line reason of each waiting instance, without the refusals of the agents."""

    def __init__(self, explanations: Explanations) -> None:
        self._explanations = explanations

    def __getitem__(self, name: str) -> str:
        return self._explanations[name].reason

    def __iter__(self) -> Iterator[str]:
        return iter(self._explanations)

    def __len__(self) -> int:
        return len(self._explanations)


class _TasksAwaitingOffer(Mapping[str, Collection[str]]):
    """The tasks of each waiting instance that start as soon as an offer fits."""

    def __init__(self, entries: Map[str, WaitEntry]) -> None:
        self._entries = entries

    def __getitem__(self, name: str) -> Collection[str]:
        return self._entries[name].tasks

    def __iter__(self) -> Iterator[str]:
        return iter(self._entries)

    def __len__(self) -> int:
        return len(self._entries)


class _StartingSince(Mapping[str, float]):
    """Since when each instance waits for an offer or to become ready. Others are left out."""

    def __init__(self, entries: Map[str, WaitEntry]) -> None:
        self._entries = entries

    @cached_property
    def _since(self) -> Mapping[str, float]:
        entries = self._entries.items()
        return {name: entry.since for name, entry in entries if entry.since is not None}

    def __getitem__(self, name: str) -> float:
        return self._since[name]

    def __iter__(self) -> Iterator[str]:
        return iter(self._since)

    def __len__(self) -> int:
        return len(self._since)


class LazyPlans(Sequence[Plan]):
    """All plans of a snapshot, the deploy plan first. They are derived when they are first read."""

    def __init__(self, inputs: PlanInputs) -> None:
        self._inputs = inputs

    @cached_property
    def _plans(self) -> tuple[Plan, ...]:
        return all_plans(self._inputs)

    @overload
    def __getitem__(self, index: int) -> Plan: ...
    @overload
    def __getitem__(self, index: slice) -> tuple[Plan, ...]: ...
    def __getitem__(self, index: int | slice) -> Plan | tuple[Plan, ...]:
        return self._plans[index]

    def __len__(self) -> int:
        return len(self._plans)


class ExplanationsWithPlanTurns(Mapping[str, Explanation]):
    """The explanations, including the instances that only wait for their turn in the deploy plan.

    The coordinator has no reason for such an instance, so the message of its plan step is used.
    """

    def __init__(self, explanations: Mapping[str, Explanation], plans: Sequence[Plan]) -> None:
        self._explanations = explanations
        """The explanations of the instances for which the coordinator has a reason."""
        self._plans = plans
        """All plans, the deploy plan first."""

    @cached_property
    def _combined(self) -> Mapping[str, Explanation]:
        combined = {}
        for step in self._plans[0].steps():
            if step.status is PlanStatus.PENDING and step.message:
                combined[step.pod] = Explanation(step.message, {})
        combined.update(self._explanations)
        return combined

    def __getitem__(self, name: str) -> Explanation:
        return self._combined[name]

    def __iter__(self) -> Iterator[str]:
        return iter(self._combined)

    def __len__(self) -> int:
        return len(self._combined)
