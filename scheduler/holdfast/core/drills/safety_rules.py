"""The safety rules that forbid a drill.

A *drill* causes a fault on purpose, such as killing a task. It must not turn into a real outage or
a loss of data. So a drill needs a healthy and idle service, stays within `max-unavailable`, and
hits the only copy of some data only with an operator's confirmation. If the fault takes a machine
down, the rules also protect the other services on that machine.

The rules only read *views*, the immutable snapshots of the services. The preview of a drill applies
them before the start, and `why_no_longer_safe` applies them again just before the fault. After that
the *gate*, whose permission every deliberate stop of a pod instance needs, makes the final
decision.

A *condition* is a problem, or work under way, that the scheduler shows to operators.

A rule that forbids the drill yields an *obstacle*, of one of four kinds. IMPOSSIBLE refuses the
drill, and NOT_NOW refuses it for the moment. ONLY_COPY asks for a confirmation. UNSAFE makes the
drill fail without causing its fault.
"""

from collections.abc import Collection, Iterator, Mapping, Sequence
from itertools import chain

from holdfast.core.disruption.disruption_budget import (
    BudgetExceeded,
    find_budget_excess,
    wanted_by_type,
)
from holdfast.core.disruption.outage import Outage, ServingInstances
from holdfast.core.drills import kinds
from holdfast.core.drills.obstacle import DrillObstacle, ObstacleKind
from holdfast.core.drills.open_conditions import open_conditions
from holdfast.core.drills.targets import (
    DrillTargets,
    pods_in_zone,
    pods_on_hosts,
    running_executor,
)
from holdfast.core.instances.activity import why_blocked
from holdfast.core.instances.activity_table import Activity
from holdfast.core.instances.copies import count_serving_copies, why_may_be_only_copy
from holdfast.core.launch.executor_release import describe_missing_features, release_of
from holdfast.core.records.drills import DrillRun
from holdfast.core.records.pods import Pod
from holdfast.core.view import View
from holdfast.service.admission.commands import drill_commands
from holdfast.service.admission.policy import needs_permission
from holdfast.service.model import DrillSpec, Fault, Hits, backup_task
from holdfast_executor.contract.features import DRILLS

# -- Is the fault possible at all? --------------------------------------------------------------


def why_fault_impossible(view: View, spec: DrillSpec) -> str | None:
    """Return why this service or cluster cannot have the drill's fault, or None if it can."""
    site = view.drill_site  # Facts about the scheduler's process and its cluster.
    fault = spec.fault
    pod_spec = view.service.pod(spec.pod)

    # The playground is Holdfast's local test cluster. It maps each fault that it knows to "", or to
    # the reason why it cannot cause that fault.
    if fault in kinds.BY_PLAYGROUND:
        if site.playground is None:
            return (
                "only a playground can cause this fault. A `command` drill can use your own tools"
            )
        if reason := site.playground.get(fault, "this playground cannot cause it"):
            return reason
    # A drill's shell commands run on the scheduler's machine, so its policy must allow them.
    for key, shell_command in drill_commands(spec).items():
        if not view.admission_policy.allows(shell_command):
            return f"its `{key}` {needs_permission(shell_command)}"
    if fault in (Fault.FAIL_OVER_SCHEDULER, Fault.LOSE_ZOOKEEPER) and not site.has_successor:
        return (
            "no scheduler would take over. Start a standby, or give this one --supervised if"
            " something restarts it"
        )
    if fault is Fault.FAIL_OVER_VOLUME and not pod_spec.data_outlives_agent:
        return f"{spec.pod} has no replicated volume"
    if fault is Fault.LOSE_DISK and not pod_spec.may_lose_data_with_agent:
        return f"{spec.pod} has no data on the disks of its agents"
    if fault is Fault.FILL_VOLUME and not pod_spec.all_volumes:
        return f"{spec.pod} has no volume"
    if fault is Fault.RESTORE_BACKUP and backup_to_restore(view, spec) is None:
        if not view.service.backups:
            return "svc.yml has no `backups`"
        return "no backup was made yet. Type `holdfast backup now`"
    return None


def backup_to_restore(view: View, spec: DrillSpec) -> str | None:
    """Return the name of a section of `backups` in svc.yml that has a backup, or None.

    A section of the drill's pod type is preferred.
    """
    pods_with_backup = view.service.backups.values()  # Pairs of a pod's spec and a backup's spec.
    for _, backup in sorted(pods_with_backup, key=lambda pair: pair[0].type != spec.pod):
        record = view.backup_records.get(backup_task(backup.name))
        if record and record.last_existing_by_instance:
            return backup.name
    return None


def old_executor_obstacles(view: View, names: Collection[str]) -> Iterator[DrillObstacle]:
    """Yield an obstacle for the first of these instances whose executor is too old for drills."""
    for name in names:
        pod = view.pods[name]
        if release_of(pod.executor).lacks([DRILLS]):
            yield DrillObstacle(ObstacleKind.IMPOSSIBLE, describe_missing_features(pod, [DRILLS]))
            return


# -- Is the service healthy and idle? -----------------------------------------------------------


def busy_service_obstacles(view: View) -> Iterator[DrillObstacle]:
    """Yield one obstacle if the service has a condition, reconciles, or runs an operation."""
    name = view.service.name
    if conditions := open_conditions(view):
        worst = conditions[0]
        more = f" (and {len(conditions) - 1} more)" if len(conditions) > 1 else ""
        text = f"{name} has the condition {worst.code}{more}: {worst.text}"
        yield DrillObstacle(ObstacleKind.NOT_NOW, text)
    elif view.mesos_link.reconciling or view.mesos_link.awaits_task_list:
        yield DrillObstacle(ObstacleKind.NOT_NOW, f"Mesos has not reported all tasks of {name} yet")
    elif reason := why_operation_blocks(view, Activity.DRILL):
        yield DrillObstacle(ObstacleKind.NOT_NOW, reason)


class BusyServiceCache:
    """A cache of `busy_service_obstacles`, which is costly because it reads every instance."""

    def __init__(self, views: Mapping[str, View]) -> None:
        self._views = views
        """The snapshots for which the cache is valid, by service name."""
        self._obstacles: dict[str, tuple[DrillObstacle, ...]] = {}
        """The results so far, by service name."""

    def obstacles_of(self, service_name: str) -> tuple[DrillObstacle, ...]:
        if service_name not in self._obstacles:
            view = self._views[service_name]
            self._obstacles[service_name] = tuple(busy_service_obstacles(view))
        return self._obstacles[service_name]


def why_operation_blocks(view: View, drill_stage: Activity) -> str | None:
    """Return which operation on an instance, such as a replacement, makes the drill wait, or None.

    `drill_stage` is DRILL for the start of a drill, and DRILL_END for its end. The conditions are
    not enough for this: an operation may show in no condition while all instances serve.
    """
    for name in sorted(view.pods):
        if reason := why_blocked(view, drill_stage, name, subject=name):
            return reason
    return None


# -- Can the service do without the targets? ----------------------------------------------------


def availability_obstacles(
    view: View, spec: DrillSpec, targets: DrillTargets, confirmed_names: Collection[str]
) -> Iterator[DrillObstacle]:
    """Yield one obstacle if the service needs the targets even while all other instances serve.

    The operator has allowed the drill to hit the instances in `confirmed_names` even if no other
    instance can stand in for them.

    The first of these findings counts:

    1. One host or zone has more instances than the service can do without.
    2. The targets alone exceed `max-unavailable`.
    3. The drill would replace the only copy of some data by empty volumes.
    4. No other instance can stand in for a target, and the operator has not confirmed that.
    """
    names = [executor.instance for executor in targets.executors]
    exceeded_budget = _exceeded_budget(view, names)

    # The loss of one host or zone must not hurt. If it does because several instances of one pod
    # type share the host or zone, the drill has found a mistake in the placement.
    hits_one_location = kinds.scope_of(spec) in (Hits.HOST, Hits.ZONE) and spec.count == 1
    names_by_type = wanted_by_type(view.service, names)
    hits_several_of_a_type = any(len(of_type) > 1 for of_type in names_by_type.values())
    if hits_one_location and hits_several_of_a_type:
        harm = exceeded_budget or _why_clients_unserved(view, names)
        if harm:
            location = f"zone {targets.zone}" if targets.zone else ", ".join(targets.hosts)
            yield DrillObstacle(ObstacleKind.UNSAFE, f"{location} has {', '.join(names)}: {harm}")
            return

    if exceeded_budget:
        yield DrillObstacle(ObstacleKind.IMPOSSIBLE, str(exceeded_budget))
        return

    # LOSE_DISK replaces its targets by instances with empty volumes. No confirmation allows that
    # for the only copy of the data.
    if spec.fault is Fault.LOSE_DISK:
        data_at_risk = only_copies(view, names, data_only=True)
        if data_at_risk:
            name, reason = next(iter(data_at_risk.items()))
            text = f"no drill takes the only copy of {name} away: {reason}"
            yield DrillObstacle(_kind_of_missing_copies(view, data_at_risk), text)
            return

    reasons = only_copies(view, names)
    unconfirmed = [name for name in reasons if name not in confirmed_names]
    if unconfirmed:
        first = unconfirmed[0]
        options = " ".join(f"--confirm {name}" for name in unconfirmed)
        text = (
            f"{first} may be the only copy: {reasons[first]}. To hit it all the same, add {options}"
        )
        yield DrillObstacle(ObstacleKind.ONLY_COPY, text)


def _exceeded_budget(view: View, names: Sequence[str]) -> BudgetExceeded | None:
    """Return how these instances alone would exceed `max-unavailable`, or None if they fit."""
    # The function in the second argument says that no other instance of any pod type is down.
    return find_budget_excess(view.service, lambda _pod_type: {}, names)


def outages_without(view: View, names: Sequence[str]) -> list[Outage]:
    """Return the outages that clients see if these instances are down and all others serve."""
    # The empty arguments say that no instance is down or in doubt.
    all_serving = ServingInstances(view.service, view.pods, {}, (), {})
    return [outage for outage in all_serving.outages_without(names) if outage.service_down]


def _why_clients_unserved(view: View, names: Sequence[str]) -> str | None:
    """Return why the service is down without these instances, or None if it still serves."""
    outages = outages_without(view, names)
    return outages[0].text if outages else None


def only_copies(view: View, names: Sequence[str], data_only: bool = False) -> dict[str, str]:
    """Return the instances among `names` for which the others cannot stand in, with the reason.

    The others cannot stand in if too few of them have a copy of the data, or if clients would not
    be served. With `data_only`, only the copies count.
    """
    reasons: dict[str, str] = {}
    for pod_type, names_of_type in wanted_by_type(view.service, names).items():
        pod_spec = view.service.pod(pod_type)
        reason = None
        if pod_spec.may_lose_data_with_agent:
            other_copies = count_serving_copies(pod_spec, view.pods, names_of_type)
            reason = why_may_be_only_copy(pod_spec, other_copies)
        if not data_only:
            reason = _why_clients_unserved(view, names_of_type) or reason
        if reason:
            reasons.update(dict.fromkeys(names_of_type, reason))
    return reasons


def _kind_of_missing_copies(view: View, names: Collection[str]) -> ObstacleKind:
    """Return NOT_NOW if enough copies exist once all other instances serve, else IMPOSSIBLE."""
    for pod_type, names_of_type in wanted_by_type(view.service, names).items():
        pod_spec = view.service.pod(pod_type)
        most_other_copies = pod_spec.count - len(names_of_type)
        if why_may_be_only_copy(pod_spec, most_other_copies):
            return ObstacleKind.IMPOSSIBLE
    return ObstacleKind.NOT_NOW


# -- Does the fault harm other services? --------------------------------------------------------


def bystanders(
    views: Mapping[str, View], service_name: str, spec: DrillSpec, hosts: Sequence[str], zone: str
) -> dict[str, list[str]]:
    """Return the instances of other services that go down with the hosts or zone, by service."""
    if not kinds.hits_other_services(spec):
        return {}
    instances_by_service = {}
    for name, view in views.items():
        instances = [pod.name for pod in _pods_at(view, hosts, zone) if pod.has_live_tasks]
        if instances and name != service_name:
            instances_by_service[name] = instances
    return instances_by_service


def _pods_at(view: View, hosts: Sequence[str], zone: str) -> list[Pod]:
    """Return the instances in the zone, or on the hosts if `zone` is ""."""
    return pods_in_zone(view, zone) if zone else pods_on_hosts(view, hosts)


def obstacles_in_other_services(
    views: Mapping[str, View],
    service_name: str,
    spec: DrillSpec,
    targets: DrillTargets,
    busy_services: BusyServiceCache,
) -> Iterator[DrillObstacle]:
    """Yield the obstacles in the other services that the fault would affect."""
    instances_by_service = bystanders(views, service_name, spec, targets.hosts, targets.zone)
    for name, instances in instances_by_service.items():
        view = views[name]
        exceeded_budget = _exceeded_budget(view, instances)
        irreplaceable = only_copies(view, instances)
        consequence = f"it would take {', '.join(instances)} of the service {name} down, too: "
        if exceeded_budget:
            yield DrillObstacle(ObstacleKind.IMPOSSIBLE, f"{consequence}{exceeded_budget}")
        elif irreplaceable:
            first_reason = next(iter(irreplaceable.values()))
            kind = _kind_of_missing_copies(view, irreplaceable)
            yield DrillObstacle(kind, f"{consequence}{first_reason}")

    # The loss of the scheduler, the master or ZooKeeper affects all services.
    affected_services = views if spec.fault in kinds.FRAMEWORK_FAULTS else instances_by_service
    for name in affected_services:
        if name != service_name:
            yield from busy_services.obstacles_of(name)


# -- The second check, just before the fault ----------------------------------------------------


def why_no_longer_safe(views: Mapping[str, View], service_name: str, run: DrillRun) -> str | None:
    """Return which change since the drill's start forbids its fault, or None if nothing does."""
    view = views[service_name]
    targets = DrillTargets(executors=run.targets, hosts=run.hosts, zone=run.zone)
    obstacles = chain(
        busy_service_obstacles(view),
        obstacles_in_other_services(
            views, service_name, run.spec, targets, BusyServiceCache(views)
        ),
    )
    first_obstacle = next(obstacles, None)
    if first_obstacle is not None:
        return first_obstacle.text

    # These are the problems of the scheduler's own process, such as notifications that fail.
    scheduler_problems = view.drill_site.troubles
    if scheduler_problems:
        return f"the scheduler has the condition {scheduler_problems[0]}"

    # An instance that has started on the host or in the zone meanwhile would be hit unplanned.
    if kinds.scope_of(run.spec) in (Hits.HOST, Hits.ZONE):
        for pod in _pods_at(view, run.hosts, run.zone):
            if pod.name not in run.instances and running_executor(view, pod):
                return f"{pod.name} has come to {run.zone or ', '.join(run.hosts)}, too"
    return why_fault_impossible(view, run.spec)
