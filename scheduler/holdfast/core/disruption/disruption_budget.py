"""Disruption budget: at most `max-unavailable` instances of a type may be down at a time."""

from collections.abc import Callable, Collection, Iterable, Mapping, Sequence
from dataclasses import dataclass

from immutables import Map
from sortedcontainers import SortedSet

from holdfast.core.instances.activity import activities
from holdfast.core.instances.activity_table import KEEPING_DOWN
from holdfast.core.instances.availability import is_down, is_recent
from holdfast.core.records.ledger import Ledger
from holdfast.service.instance_names import type_and_index, type_of
from holdfast.service.model import ServiceSpec

MOST_NAMED = 20
"""So many instances that are down for one reason are named in a message."""

Down = Callable[[str], Mapping[str, bool]]
"""The wanted instances of a pod type that count as down, each with whether it serves all the same:
one that has started again counts until it was ready for `min-ready-secs`."""


@dataclass(frozen=True, slots=True)
class BudgetExceeded:
    """Why the instances `taken` must stay: with `down` there would be more than `most` down.

    `recent` are those of `down` that have only just started again, `unready` those that run but
    fail their readiness check, `overdue` those whose executor has missed its report.
    """

    pod_type: str
    most: int
    taken: tuple[str, ...]
    down: tuple[str, ...]
    recent: tuple[str, ...] = ()
    unready: tuple[str, ...] = ()
    overdue: tuple[str, ...] = ()

    def __str__(self) -> str:
        return f"{self.obstacle}, and {', '.join(self.taken)} would go down"

    @property
    def obstacle(self) -> str:
        """The rule, and who is down."""
        rule = f"at most {self.most} of {self.pod_type} may be down at a time (max-unavailable)"
        if not self.down:
            return rule
        running = {*self.recent, *self.unready, *self.overdue}
        down = [name for name in self.down if name not in running]
        told = []
        if down:
            verb = "is" if len(down) == 1 else "are"
            told.append(f"{_some(down)} {verb} already down or stopping")
        if self.recent:
            verb = "has" if len(self.recent) == 1 else "have"
            told.append(
                f"{_some(self.recent)} {verb} not been ready for long enough since the restart"
                " (min-ready-secs)"
            )
        if self.unready:
            verb = "is" if len(self.unready) == 1 else "are"
            told.append(f"{_some(self.unready)} {verb} no longer ready (readiness-check)")
        if self.overdue:
            told.append(f"{_some(self.overdue)} may be down (no report from the agent)")
        return f"{rule}; {', '.join(told)}"


def _some(names: Sequence[str]) -> str:
    more = f" and {len(names) - MOST_NAMED} more" if len(names) > MOST_NAMED else ""
    return ", ".join(names[:MOST_NAMED]) + more


class DownInstances:
    """The wanted instances that do not serve, or not for long enough, as they were last noted."""

    def __init__(self, ledger: Ledger) -> None:
        self._ledger = ledger
        self._unnoted = ledger.changes.follow()
        self.serviced: frozenset[str] = frozenset()
        """The ids of the agents that are being serviced."""
        self.by_type: dict[str, SortedSet[str]] = {}
        """Includes the instances on those agents."""
        self.names: Map[str, bool] = Map()
        """Whether each serves all the same; never changed once handed out."""
        self.since: Map[str, float] = Map()
        """When each of `names` was first noted, or else when it was no longer held on purpose."""
        self._held: set[str] = set()

    def note(self, name: str, now: float) -> None:
        """Bring the entries of the instance up to date with its record."""
        self._unnoted.pop(name, None)
        pod = self._ledger.pods.get(name) if self._ledger.rank(name) is not None else None
        fails = pod is not None and is_down(self._ledger, pod)
        down = fails or (pod is not None and is_recent(pod))
        held = pod.reservation if pod is not None else None
        if (names := self.by_type.get(type_of(name))) is None:
            names = self.by_type[type_of(name)] = SortedSet()
        serviced = held is not None and held.agent_id in self.serviced
        if down or serviced:
            names.add(name)
        else:
            names.discard(name)
        by_mesos = down and (serviced or (pod is not None and pod.drained))
        is_held = by_mesos or (down and bool(activities(self._ledger, name, KEEPING_DOWN)))
        released = name in self._held and not is_held
        (self._held.add if is_held else self._held.discard)(name)
        if down:
            stopped_anew = self.names.get(name) is True and pod is not None and pod.stopping
            if name not in self.since or stopped_anew or released:
                self.since = self.since.set(name, now)
            self.names = self.names.set(name, not fails)
        elif name in self.names:
            self.names, self.since = self.names.delete(name), self.since.delete(name)

    def fails(self, name: str) -> bool:
        """Return whether the instance does not serve."""
        return self.names.get(name) is False

    def going(self) -> list[str]:
        """Return the instances on the agents that are being serviced."""
        return [n for agent in sorted(self.serviced) for n in self._ledger.index.on_agent(agent)]

    @property
    def unnoted(self) -> int:
        """How many instances have changed since they were noted."""
        return len(self._unnoted)

    def current(self, pod_type: str) -> dict[str, bool]:
        """Return `names` for one type, including changes that are not noted yet."""
        ledger, found = self._ledger, {}
        for name in {*self.names, *self._unnoted}:
            pod = ledger.pods.get(name)
            if pod is not None and pod.type == pod_type and ledger.rank(name) is not None:
                fails = is_down(ledger, pod)
                if fails or is_recent(pod):
                    found[name] = not fails
        return found


def exceeds(limit: int, down: Collection[str], taken: Iterable[str]) -> bool:
    """Return whether `down` and `taken` are more than `limit`; one in both counts once."""
    return len(down) + sum(name not in down for name in taken) > limit


def too_many(
    service: ServiceSpec,
    down_of: Down,
    taken: Iterable[str],
    besides: Iterable[str] = (),
    unready: Collection[str] = (),
    overdue: Collection[str] = (),
) -> BudgetExceeded | None:
    """Return whether the budget forbids to take these instances down together; None when it does
    not.

    `besides` are to be down at that time for another reason. What does not serve costs nothing,
    nor does what nobody asks for any more.

    The `unready` run, but no longer pass their readiness check. They count as down only against
    instances that still pass it. So a check that all fail after a while holds nothing up, and an
    instance that needs a restart can get one. In the same way the `overdue`, of which nobody knows
    whether they serve, count only against instances that are known to serve.
    """
    also, doubtful, unheard = (wanted(service, each) for each in (besides, unready, overdue))
    for pod_type, names in wanted(service, taken).items():
        spec = service.pod(pod_type)
        unavailable = down_of(pod_type)
        fresh = [name for name in names if unavailable.get(name, True)]
        besides_it = set(also.get(pod_type, ()))
        failing, silent = set(doubtful.get(pod_type, ())), set(unheard.get(pod_type, ()))
        known = {*unavailable, *besides_it}
        silent = set() if (silent | failing).issuperset(fresh) else silent - failing - known
        failing = set() if failing.issuperset(fresh) else failing - known
        down = sorted({*known, *failing, *silent} - set(fresh))
        if fresh and exceeds(spec.max_unavailable, down, fresh):
            recent = {n for n in down if unavailable.get(n) and n not in besides_it}
            why = (tuple(n for n in down if n in each) for each in (recent, failing, silent))
            return BudgetExceeded(pod_type, spec.max_unavailable, tuple(fresh), tuple(down), *why)
    return None


def wanted(service: ServiceSpec, names: Iterable[str]) -> dict[str, list[str]]:
    """Those of the instances that the service asks for, by pod type, in its order."""
    by_type: dict[str, list[str]] = {}
    for name in names:
        by_type.setdefault(type_of(name), []).append(name)
    result = {}
    for spec in service.pods:
        of_type = by_type.get(spec.type, ())
        kept = sorted(
            (name for name in of_type if type_and_index(name)[1] < spec.count), key=type_and_index
        )
        if kept:
            result[spec.type] = kept
    return result
