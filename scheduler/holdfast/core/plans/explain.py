"""Explains why pod instances wait. The text is made when somebody reads it."""

from collections.abc import Callable, Collection, Container, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from functools import cached_property
from typing import overload

from immutables import Map

from holdfast.core.instances.data_loss import duration
from holdfast.core.instances.requirement import Reason, WorkResult
from holdfast.core.offers.quotas import QuotaLimits
from holdfast.core.offers.revive import Demand
from holdfast.core.placement.constraints import Refusal, first_refusal, rule_of
from holdfast.core.plans.derive import PlanInputs, all_plans
from holdfast.core.records.index import Peers
from holdfast.core.records.ledger import Ledger
from holdfast.core.records.plan import Plan, Status
from holdfast.core.records.pods import Pod
from holdfast.mesos.messages import TaskState
from holdfast.service.instance_names import type_of
from holdfast.service.model import ServiceSpec

UNREACHABLE = Refusal("agent", "it is unreachable")

RECENT_SECONDS = 24 * 3600.0
"""For so long an agent that has left the cluster may be the one that is missed."""


@dataclass(frozen=True, slots=True)
class Explanation:
    """Why a pod instance is not running yet: what it waits for, and each agent's first refusal."""

    reason: str
    agents: Mapping[str, str]


class AbsentAgents:
    """The agents out of reach at one moment; safe from any thread.

    Mesos tells nothing of them, so only those are known that the service has something on, and the
    hosts that have `left` the cluster since they made offers.
    """

    def __init__(
        self,
        service: ServiceSpec,
        pods: Mapping[str, Pod],
        away: Map[str, float],
        left: Map[str, float],
    ) -> None:
        self._service = service
        self._pods = pods
        self._away = away
        self._left = left
        self._by_type: dict[str, dict[str, Refusal | None]] = {}

    def departures(self, now: float) -> str:
        """Return which agents have left the cluster of late; "" if none has."""
        since = {host: at for host, at in self._left.items() if now - at < RECENT_SECONDS}
        if not since:
            return ""
        last = max(since, key=lambda host: since[host])
        others = f", and {len(since) - 1} more before" if len(since) > 1 else ""
        return f"agent {last} left the cluster {duration(now - since[last])} ago{others}"

    def has_no_place(self, name: str) -> bool:
        """Return whether the instance may start on any agent that fits."""
        pod = self._pods.get(name)
        return pod is None or pod.reservation is None

    def refusals(self, name: str) -> Mapping[str, Refusal | None]:
        """By hostname, the rule that keeps the instance off each of them; None if none does."""
        pod_type = type_of(name)
        if self._away and pod_type not in self._by_type:
            self._by_type[pod_type] = self._refusals(pod_type)
        return self._by_type.get(pod_type, {})

    def _refusals(self, pod_type: str) -> dict[str, Refusal | None]:
        places = {
            name: pod.reservation
            for name, pod in self._pods.items()
            if pod.reservation is not None
            and all(task.state is not TaskState.GONE_BY_OPERATOR for task in pod.tasks)
        }
        peers = Peers({name: at for name, at in places.items() if type_of(name) == pod_type})
        # An agent may be back under another id.
        there = {place.hostname for place in places.values() if place.agent_id not in self._away}
        constraints = self._service.pod(pod_type).placement
        found = {}
        for place in places.values():
            if place.hostname not in there and place.hostname not in found:
                found[place.hostname] = first_refusal(constraints, place, peers)
        return found


SHOWN_HOSTS = 10
SHOWN_RULES = 3
"""How many of the rules that agents fail are told where there is one line for an instance."""


@dataclass(frozen=True, slots=True)
class Waiting:
    """Why an instance waits, and the first refusal of each agent by hostname.

    `tasks` are those that start once an offer fits. `since` is when it began to wait for that, or
    to get ready; None if others come first.
    """

    reason: Reason
    agents: Mapping[str, str]
    for_resources: bool = False
    tasks: tuple[str, ...] = ()
    since: float | None = None


class Explanations(Mapping[str, Explanation]):
    """The explanation of every instance that waits, in words as of one moment."""

    def __init__(
        self,
        waiting: Map[str, Waiting],
        down: Mapping[str, Mapping[str, str]],
        now: float,
        quotas: QuotaLimits,
        absent: AbsentAgents,
        make_room: Callable[[Mapping[str, str]], str],
    ) -> None:
        self._quotas = quotas
        self._make_room = make_room
        self._waiting = waiting
        self._down = down
        self._absent = absent
        self._now = now
        self._no_agent: dict[tuple[int, str], Explanation] = {}

    def __getitem__(self, name: str) -> Explanation:
        waiting = self._waiting[name]
        reason, agents = waiting.reason.words(self._down, name, self._now), waiting.agents
        quota = self._quotas.hold_up(name) if waiting.for_resources else None
        if quota:
            return Explanation(f"{reason}; {quota}", agents)
        if waiting.tasks and self._absent.has_no_place(name):
            # Instances of a type share the refusals of agents, often hundreds.
            shared = id(agents), type_of(name)
            if shared not in self._no_agent:
                self._no_agent[shared] = self._why_no_agent(name, agents)
            why = self._no_agent[shared]
            return Explanation(reason + why.reason, why.agents)
        return Explanation(reason, agents)

    def _why_no_agent(self, name: str, agents: Mapping[str, str]) -> Explanation:
        """What to add to the reason of an instance that may start on any agent that fits."""
        absent = self._absent.refusals(name)
        agents = {**agents, **{host: str(rule or UNREACHABLE) for host, rule in absent.items()}}
        could = sorted(host for host, rule in absent.items() if rule is None)
        if could:
            more = f" and {len(could) - SHOWN_HOSTS} more" if could[SHOWN_HOSTS:] else ""
            hosts = ", ".join(could[:SHOWN_HOSTS]) + more
            return Explanation(f"; it could start on {hosts}, which is unreachable", agents)
        if not agents:
            return Explanation("", agents)
        reasons = (
            _most_common(agents.values()),
            self._absent.departures(self._now),
            self._make_room(agents),
        )
        return Explanation(f"; no agent fits: {'; '.join(filter(None, reasons))}", agents)

    def __iter__(self) -> Iterator[str]:
        return iter(self._waiting)

    def __len__(self) -> int:
        return len(self._waiting)


def _most_common(refusals: Iterable[str]) -> str:
    """Return the refusals that agents have in common, one for each rule.

    Those come first that have all the constraints fulfilled, such as `rack:IS:r1`.
    """
    by_rule: dict[str, list[str]] = {}
    for refusal in refusals:
        by_rule.setdefault(rule_of(refusal), []).append(refusal)
    found = sorted(by_rule.items(), key=lambda each: (":" in each[0], -len(each[1])))
    told = [
        f"{same[0]} (one of {len(same)} such agents)" if len(same) > 1 else same[0]
        for _, same in found
    ]
    more = f"; {len(told) - SHOWN_RULES} more" if len(told) > SHOWN_RULES else ""
    return "; ".join(told[:SHOWN_RULES]) + more


def first_down(
    down: Mapping[str, Sequence[str]],
    serves: Mapping[str, bool],
    pods: Mapping[str, Pod],
    silent: Container[str],
) -> dict[str, dict[str, str]]:
    """By pod type the first two instances that count as down, each with the words that say so: one
    of them may be the instance that waits.

    `serves` tells of those that are, and not only may be soon, whether they serve all the same;
    `silent` are the agents that Mesos reports nothing about.
    """

    def how(name: str) -> str:
        if name in serves:
            return f"{name} has just been restarted" if serves[name] else f"{name} is"
        held = pods[name].reservation
        if held is not None and held.agent_id in silent:
            return f"Mesos reports nothing about the agent of {name}"
        return f"{name} may be soon, with its agent (`holdfast maintenance show`)"

    return {pod_type: {name: how(name) for name in names[:2]} for pod_type, names in down.items()}


class Reasons(Mapping[str, str]):
    """The same without the agents."""

    def __init__(self, explanations: Explanations) -> None:
        self._explanations = explanations

    def __getitem__(self, name: str) -> str:
        return self._explanations[name].reason

    def __iter__(self) -> Iterator[str]:
        return iter(self._explanations)

    def __len__(self) -> int:
        return len(self._explanations)


class Sought(Mapping[str, Collection[str]]):
    """The tasks of every instance that start once an offer fits."""

    def __init__(self, waiting: Map[str, Waiting]) -> None:
        self._waiting = waiting

    def __getitem__(self, name: str) -> Collection[str]:
        return self._waiting[name].tasks

    def __iter__(self) -> Iterator[str]:
        return iter(self._waiting)

    def __len__(self) -> int:
        return len(self._waiting)


class Starting(Mapping[str, float]):
    """The instances that have no place yet or are not ready, each since when."""

    def __init__(self, waiting: Map[str, Waiting]) -> None:
        self._waiting = waiting

    @cached_property
    def _since(self) -> Mapping[str, float]:
        return {name: each.since for name, each in self._waiting.items() if each.since is not None}

    def __getitem__(self, name: str) -> float:
        return self._since[name]

    def __iter__(self) -> Iterator[str]:
        return iter(self._since)

    def __len__(self) -> int:
        return len(self._since)


_NOBODY: Mapping[str, str] = {}


class Waits:
    """Remembers why instances wait, and tells whom offers are wanted for."""

    def __init__(self, ledger: Ledger, demand: Demand) -> None:
        self._ledger = ledger
        self._demand = demand
        self._waiting: Map[str, Waiting] = Map()

    def note(self, name: str, outcome: WorkResult, now: float) -> None:
        """Remember why the instance waits, and whether for an offer: each need has a key."""
        if outcome.reason is None:
            self.goes_on(name)
            return
        before = self._waiting.get(name)
        agents = before.agents if before else _NOBODY
        for_resources = outcome.wanted is not None or outcome.reason.needs_room
        tasks = outcome.wanted.tasks if outcome.wanted else ()
        since = outcome.reason.since
        if tasks:
            since = before.since if before and before.tasks == tasks and before.since else now
        waiting = Waiting(outcome.reason, agents, for_resources, tasks, since)
        self._waiting = self._waiting.set(name, waiting)
        need = None
        if outcome.wanted is not None:
            record = self._ledger.pods.get(name)
            attempt = max((t.launched for t in record.tasks), default=0.0) if record else 0.0
            need = f"{name} {','.join(tasks)} @{attempt}: {outcome.reason.text}"
        attaches = outcome.wanted is not None and outcome.wanted.spec.data_outlives_agent
        self._demand.need(name, need, urgent=attaches)

    def refused(self, refusals: Mapping[str, Mapping[str, str]]) -> None:
        """Take in, by instance, the first refusal of each of these agents by hostname.

        Instances that were refused the same share what is kept of it.
        """
        shared: dict[tuple[int, int], tuple[Mapping[str, str], Mapping[str, str]]] = {}
        for name, new in refusals.items():
            known = self._waiting.get(name)
            if known is None:
                continue
            key = id(known.agents), id(new)
            if key not in shared:
                replaced = known.agents.keys() <= new.keys()
                merged = new if replaced else {**known.agents, **new}
                shared[key] = known.agents, merged  # both are kept, and so are their ids
            self._waiting = self._waiting.set(name, replace(known, agents=shared[key][1]))

    def goes_on(self, name: str) -> None:
        """The instance does not wait any more."""
        if name in self._waiting:
            self._waiting = self._waiting.delete(name)
        self._demand.need(name, None)

    def nobody_waits(self) -> None:
        """All that instances waited for is void."""
        for name in list(self._waiting):
            self.goes_on(name)

    def explanations(
        self,
        down: Mapping[str, Mapping[str, str]],
        now: float,
        quotas: QuotaLimits,
        absent: AbsentAgents,
        make_room: Callable[[Mapping[str, str]], str],
    ) -> Explanations:
        """In words as of now; `down` says by pod type how the first ones are down.

        `make_room` returns advice for the refusals of agents.
        """
        return Explanations(self._waiting, down, now, quotas, absent, make_room)

    def starting(self) -> "Starting":
        """Return who tries to start, and since when; never changed once handed out."""
        return Starting(self._waiting)

    def sought(self) -> Sought:
        """Return what is to start; never changed once handed out."""
        return Sought(self._waiting)


class LazyPlans(Sequence[Plan]):
    """The plans of a situation, derived when they are first read; safe from any thread."""

    def __init__(self, situation: PlanInputs) -> None:
        self._situation = situation

    @cached_property
    def _plans(self) -> tuple[Plan, ...]:
        return all_plans(self._situation)

    @overload
    def __getitem__(self, index: int) -> Plan: ...
    @overload
    def __getitem__(self, index: slice) -> tuple[Plan, ...]: ...
    def __getitem__(self, index: int | slice) -> Plan | tuple[Plan, ...]:
        return self._plans[index]

    def __len__(self) -> int:
        return len(self._plans)


class InTurn(Mapping[str, Explanation]):
    """The explanations of those that wait, and of those whose turn in the plan comes after them."""

    def __init__(self, waiting: Mapping[str, Explanation], plans: Sequence[Plan]) -> None:
        self._waiting = waiting
        self._plans = plans

    @cached_property
    def _all(self) -> Mapping[str, Explanation]:
        steps = (step for step in self._plans[0].steps() if step.status is Status.PENDING)
        later = {step.pod: Explanation(step.message, {}) for step in steps if step.message}
        return {**later, **self._waiting}

    def __getitem__(self, name: str) -> Explanation:
        return self._all[name]

    def __iter__(self) -> Iterator[str]:
        return iter(self._all)

    def __len__(self) -> int:
        return len(self._all)
