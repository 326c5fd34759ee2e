"""The disruption budget: at most `max-unavailable` instances of a pod type may be down at a time.

`DownInstances` keeps track of the instances that count as down. `find_budget_excess` decides
whether further instances may stop. `gate.py`, which permits deliberate stops, uses both.

An instance counts as down while it does not serve. After a restart, it also counts as down until it
has been ready for `min-ready-secs`, because a new version may crash some seconds after its start.
Only *wanted* instances count, which are those that svc.yml still asks for.

The mappings of down instances in this module have a bool for each name, which says whether the
instance *serves*. It is True only during that wait after a restart. An instance that is missing
from such a mapping is healthy, so `down.get(name, True)` means "serves".

The *ledger* has the records of the service in memory.
"""

from collections.abc import Callable, Collection, Container, Iterable, Mapping, Sequence
from dataclasses import dataclass

from immutables import Map
from sortedcontainers import SortedSet

from holdfast.core.instances.activity import activities
from holdfast.core.instances.activity_table import KEEPING_DOWN
from holdfast.core.instances.availability import is_down, is_recently_restarted
from holdfast.core.records.ledger import Ledger
from holdfast.core.records.pods import Pod
from holdfast.service.instance_names import type_and_index, type_of
from holdfast.service.model import PodSpec, ServiceSpec

MAX_NAMED = 20
"""A message names at most this many instances that are down for the same reason."""

DownOfType = Callable[[str], Mapping[str, bool]]
"""Returns the wanted instances of a pod type that count as down. The value is False if the instance
does not serve, and True if it serves but has not been ready for `min-ready-secs` yet."""


@dataclass(frozen=True, slots=True)
class BudgetExceeded:
    """The explanation why some instances must not stop. `str()` gives the message."""

    pod_type: str
    """The pod type whose budget would be exceeded."""
    max_unavailable: int
    """The `max-unavailable` of that type."""
    stopping: tuple[str, ...]
    """The serving instances that would stop."""
    down: tuple[str, ...]
    """The other instances that count as down. The next three fields are subsets of this field."""
    recent: tuple[str, ...] = ()
    """The instances that have restarted, and have not been ready for long enough."""
    unready: tuple[str, ...] = ()
    """The instances that run, but fail their readiness check."""
    overdue: tuple[str, ...] = ()
    """The instances whose executor has missed its regular report."""

    def __str__(self) -> str:
        return f"{self.obstacle}, and {', '.join(self.stopping)} would go down"

    @property
    def obstacle(self) -> str:
        """The first part of the message: the limit, and the instances that count as down."""
        rule = (
            f"at most {self.max_unavailable} of {self.pod_type} may be down at a time"
            " (max-unavailable)"
        )
        if not self.down:
            return rule
        running = {*self.recent, *self.unready, *self.overdue}
        not_running = [name for name in self.down if name not in running]
        clauses = []
        if not_running:
            verb = "is" if len(not_running) == 1 else "are"
            clauses.append(f"{_list_names(not_running)} {verb} already down or stopping")
        if self.recent:
            verb = "has" if len(self.recent) == 1 else "have"
            clauses.append(
                f"{_list_names(self.recent)} {verb} not been ready for long enough since the"
                " restart (min-ready-secs)"
            )
        if self.unready:
            verb = "is" if len(self.unready) == 1 else "are"
            clauses.append(f"{_list_names(self.unready)} {verb} no longer ready (readiness-check)")
        if self.overdue:
            clauses.append(f"{_list_names(self.overdue)} may be down (no report from the agent)")
        return f"{rule}; {', '.join(clauses)}"


def _list_names(names: Sequence[str]) -> str:
    more = f" and {len(names) - MAX_NAMED} more" if len(names) > MAX_NAMED else ""
    return ", ".join(names[:MAX_NAMED]) + more


class DownInstances:
    """A cache of the wanted instances that count as down.

    The plans call `update` for each instance whose record has changed. Until they have done so, the
    attributes may lag behind the records; `current_of_type` never lags.
    """

    def __init__(self, ledger: Ledger) -> None:
        self._ledger = ledger
        self._pending = ledger.changes.follow()
        """The names of the instances that have changed since `update`. The ledger adds to it."""
        self.serviced: frozenset[str] = frozenset()
        """The ids of the agents that are down for maintenance, or about to be. The plans set it."""
        self.by_type: dict[str, SortedSet[str]] = {}
        """By pod type, the instances that count as down, and those on the `serviced` agents."""
        self.names: Map[str, bool] = Map()
        """The instances that count as down. The value is True if the instance serves, but has not
        been ready for long enough. The map is immutable, so a snapshot can keep it."""
        self.since: Map[str, float] = Map()
        """For the same instances, when each was first found down. The time starts again when an
        instance is stopped once more, or is no longer kept down on purpose."""
        self._down_on_purpose: set[str] = set()
        """The instances that maintenance, a pause, a backup or a move keeps down."""

    def update(self, name: str, now: float) -> None:
        """Bring the entries of the instance up to date with its record."""
        self._pending.pop(name, None)
        is_wanted = self._ledger.position_if_wanted(name) is not None
        pod = self._ledger.pods.get(name) if is_wanted else None
        is_not_serving = pod is not None and is_down(self._ledger, pod)
        counts_as_down = is_not_serving or (pod is not None and is_recently_restarted(pod))
        reservation = pod.reservation if pod is not None else None
        is_serviced = reservation is not None and reservation.agent_id in self.serviced

        pod_type = type_of(name)
        names_of_type = self.by_type.get(pod_type)
        if names_of_type is None:
            names_of_type = self.by_type[pod_type] = SortedSet()
        if counts_as_down or is_serviced:
            names_of_type.add(name)
        else:
            names_of_type.discard(name)

        if pod is not None and counts_as_down:
            self._record_down(name, pod, is_not_serving, is_serviced, now)
            return
        self._down_on_purpose.discard(name)
        if name in self.names:
            self.names = self.names.delete(name)
            self.since = self.since.delete(name)

    def _record_down(
        self, name: str, pod: Pod, is_not_serving: bool, is_serviced: bool, now: float
    ) -> None:
        """Record an instance that counts as down, and since when it does.

        The time starts again in two cases: a planned absence is over, or the instance was serving
        after a restart and is stopped once more.
        """
        # KEEPING_DOWN are the operations that keep an instance down, such as a pause or a backup.
        is_on_purpose = (
            is_serviced or pod.drained or bool(activities(self._ledger, name, KEEPING_DOWN))
        )
        is_released = name in self._down_on_purpose and not is_on_purpose
        if is_on_purpose:
            self._down_on_purpose.add(name)
        else:
            self._down_on_purpose.discard(name)

        was_serving = self.names.get(name) is True
        is_stopped_again = was_serving and pod.stopping
        if name not in self.since or is_stopped_again or is_released:
            self.since = self.since.set(name, now)
        self.names = self.names.set(name, not is_not_serving)

    def is_not_serving(self, name: str) -> bool:
        """Return whether the instance is known not to serve, so that its stop costs nothing."""
        return self.names.get(name) is False

    def on_serviced_agents(self) -> list[str]:
        """Return the instances on the agents that are down for maintenance, or about to be."""
        names: list[str] = []
        for agent_id in sorted(self.serviced):
            names += self._ledger.index.instances_on_agent(agent_id)
        return names

    @property
    def pending_count(self) -> int:
        """The number of instances that have changed since their last `update`."""
        return len(self._pending)

    def current_of_type(self, pod_type: str) -> dict[str, bool]:
        """Return the entries of `names` for one pod type, as they follow from the records now."""
        ledger = self._ledger
        serves_by_name = {}
        for name in {*self.names, *self._pending}:
            pod = ledger.pods.get(name)
            if pod is None or pod.type != pod_type or ledger.position_if_wanted(name) is None:
                continue
            if is_down(ledger, pod):
                serves_by_name[name] = False
            elif is_recently_restarted(pod):
                serves_by_name[name] = True
        return serves_by_name


def exceeds_limit(limit: int, down: Collection[str], stopping: Iterable[str]) -> bool:
    """Return whether `down` and `stopping` together have more than `limit` different names."""
    return len(down) + sum(name not in down for name in stopping) > limit


def find_budget_excess(
    service: ServiceSpec,
    down_of_type: DownOfType,
    stopping: Iterable[str],
    also_down: Iterable[str] = (),
    unready: Collection[str] = (),
    overdue: Collection[str] = (),
    *,
    serving_surplus: Container[str] = (),
) -> BudgetExceeded | None:
    """Return why the instances `stopping` must not stop together; None if the budget allows it.

    Stopping an instance is free if the instance does not serve, or is no longer wanted. But the
    instances `serving_surplus` count although they are not wanted: until a scale-in has removed
    them, a quorum may need them. The instances `also_down` will be down at the same time for
    another reason.

    The `unready` instances run, but no longer pass their readiness check. They count as down only
    if an instance that still passes its check is about to stop. So a check that all instances fail
    after a while blocks nothing, and an instance that needs a restart can get one.

    The `overdue` instances have a silent executor, so it is unknown whether they serve. They count
    as down only if an instance that is known to serve is about to stop.
    """
    also_down_by_type = wanted_by_type(service, also_down)
    unready_by_type = wanted_by_type(service, unready)
    overdue_by_type = wanted_by_type(service, overdue)
    for pod_type, names in wanted_by_type(service, stopping, serving_surplus).items():
        excess = _excess_of_type(
            service.pod(pod_type),
            names,
            down=down_of_type(pod_type),
            also_down=set(also_down_by_type.get(pod_type, ())),
            unready=set(unready_by_type.get(pod_type, ())),
            overdue=set(overdue_by_type.get(pod_type, ())),
        )
        if excess is not None:
            return excess
    return None


def _excess_of_type(
    spec: PodSpec,
    stopping: Sequence[str],
    down: Mapping[str, bool],
    also_down: set[str],
    unready: set[str],
    overdue: set[str],
) -> BudgetExceeded | None:
    """Apply the rules of `find_budget_excess` to the instances of one pod type."""
    serving_to_stop = [name for name in stopping if down.get(name, True)]
    if not serving_to_stop:
        return None

    # Unready instances count only if one that is not unready stops. Overdue instances count only if
    # one stops that is neither unready nor overdue.
    surely_down = {*down, *also_down}
    counted_unready: set[str] = set()
    if not unready.issuperset(serving_to_stop):
        counted_unready = unready - surely_down
    counted_overdue: set[str] = set()
    if not (unready | overdue).issuperset(serving_to_stop):
        counted_overdue = overdue - unready - surely_down

    others_down = sorted({*surely_down, *counted_unready, *counted_overdue} - set(serving_to_stop))
    if not exceeds_limit(spec.max_unavailable, others_down, serving_to_stop):
        return None
    return BudgetExceeded(
        spec.type,
        spec.max_unavailable,
        tuple(serving_to_stop),
        tuple(others_down),
        recent=tuple(name for name in others_down if down.get(name) and name not in also_down),
        unready=tuple(name for name in others_down if name in counted_unready),
        overdue=tuple(name for name in others_down if name in counted_overdue),
    )


def wanted_by_type(
    service: ServiceSpec, names: Iterable[str], also: Container[str] = ()
) -> dict[str, list[str]]:
    """Return the instances out of `names` that svc.yml asks for or `also` has, by pod type.

    The types are in the order of svc.yml, and the instances are sorted by their index.
    """
    names_by_type: dict[str, list[str]] = {}
    for name in names:
        names_by_type.setdefault(type_of(name), []).append(name)
    grouped = {}
    for spec in service.pods:
        wanted_names = []
        for name in names_by_type.get(spec.type, ()):
            _, index = type_and_index(name)
            if index < spec.count or name in also:
                wanted_names.append(name)
        if wanted_names:
            grouped[spec.type] = sorted(wanted_names, key=type_and_index)
    return grouped
