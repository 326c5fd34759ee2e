"""Previews a drill: what it would hit now, and which obstacles forbid it.

A *drill* causes a fault on purpose, such as killing a task. Meanwhile the service's *probe*, a test
client, writes to the service. The API shows a preview in the list of drills and for a dry run. The
schedule and `DrillRunner` use the same preview to decide whether a drill starts.

A preview only reads *views*, the immutable snapshots of the services. It changes nothing, and sends
no request. It needs the views of all services, because only one drill runs at a time in the
framework, and because the loss of a machine hits every service on that machine.
"""

from collections.abc import Iterator, Mapping
from dataclasses import dataclass, replace

from holdfast.core.drills import kinds, safety_rules
from holdfast.core.drills.description import describe_drill
from holdfast.core.drills.obstacle import DrillObstacle, ObstacleKind
from holdfast.core.drills.targets import DrillTargets, NoTarget, choose_targets, running_executor
from holdfast.core.errors import Conflict, Invalid, NotFound
from holdfast.core.operator_commands import RunDrill
from holdfast.core.records.drills import DrillExecutor
from holdfast.core.view import View
from holdfast.inputs.spelling import did_you_mean
from holdfast.inputs.units import SECONDS
from holdfast.service.drills.scenarios import longest
from holdfast.service.instance_names import type_of
from holdfast.service.model import DrillSpec, DrillsSpec, Fault, Hits


@dataclass(frozen=True, slots=True)
class DrillPreview:
    """The preview of a drill: what would happen if the drill started now."""

    spec: DrillSpec
    """The drill's definition, with the target and duration that the operator has asked for."""
    description: str
    """What the drill would do, such as "kill the tasks of db-0"."""
    targets: tuple[DrillExecutor, ...] = ()
    """The executors of the pod instances that the drill would hit."""
    hosts: tuple[str, ...] = ()
    """The hosts of these instances."""
    zone: str = ""
    """The zone that the drill would take down, or "" if it hits no zone."""
    seconds: int = 0
    """The longest duration of the fault. 0 for a fault that is over immediately, or that is an
    operation which the scheduler completes."""
    only_copy: bool = False
    """Whether clients are not served during the fault, because no other instance can stand in."""
    expects_failure: bool = True
    """Whether the scheduler must notice the fault, and notify an operator."""
    obstacles: tuple[DrillObstacle, ...] = ()
    """The reasons why the drill must not run, with the most decisive first."""
    warnings: tuple[str, ...] = ()
    """Warnings for the operator. They do not forbid the drill."""


def preview_drill(
    views: Mapping[str, View],
    service_name: str,
    command: RunDrill,
    busy_services: safety_rules.BusyServiceCache | None = None,
) -> DrillPreview:
    """Return the preview of the drill that `command` asks for. `views` are by service name.

    Several calls with the same views can share the cache `busy_services`. Raises Conflict if drills
    are off, NotFound for an unknown drill or instance, and Invalid for a bad duration.
    """
    view = views[service_name]
    drills = view.service.drills
    if drills is None:
        raise Conflict(
            f"drills are off for {service_name}. Give its svc.yml a section `drills`; a ready-made"
            " service has the setting DRILLS"
        )
    spec = _requested_spec(view, drills, command)

    targets = DrillTargets()
    obstacles = []
    if reason := safety_rules.why_fault_impossible(view, spec):
        obstacles.append(DrillObstacle(ObstacleKind.IMPOSSIBLE, reason))
    else:
        try:
            targets = choose_targets(view, spec)
        except NoTarget as error:
            kind = ObstacleKind.NOT_NOW if error.is_temporary else ObstacleKind.IMPOSSIBLE
            obstacles.append(DrillObstacle(kind, str(error)))
        # The command and svc.yml can name instances that the drill may hit even if no other
        # instance can stand in for them.
        confirmed_names = {*command.only_copy, *drills.only_copy}
        busy_services = busy_services or safety_rules.BusyServiceCache(views)
        obstacles += _obstacles(views, service_name, spec, targets, confirmed_names, busy_services)
    obstacles.sort(key=lambda obstacle: list(ObstacleKind).index(obstacle.kind))

    outage_texts = []
    if spec.fault is not Fault.CRASH_AGENT:  # Tasks keep serving while their agent process is down.
        target_names = [executor.instance for executor in targets.executors]
        outage_texts = [outage.text for outage in safety_rules.outages_without(view, target_names)]
    return DrillPreview(
        spec,
        describe_drill(spec, targets),
        targets.executors,
        targets.hosts,
        targets.zone,
        kinds.duration_seconds(spec),
        only_copy=bool(outage_texts),
        expects_failure=kinds.expects_failure(spec),
        obstacles=tuple(obstacles),
        warnings=tuple(_warnings(view, drills, spec, outage_texts)),
    )


def _requested_spec(view: View, drills: DrillsSpec, command: RunDrill) -> DrillSpec:
    """Return the drill's definition, with the instance and the duration from the command."""
    drill_name = command.target
    spec = drills.scenario(drill_name)
    if spec is None:
        hint = did_you_mean(drill_name, [scenario.name for scenario in drills.scenarios])
        raise NotFound(f"there is no drill {drill_name!r}{hint}; `holdfast drill list` has all")
    _require_known_instances(view, command)

    if command.instance and kinds.scope_of(spec) is not Hits.NOTHING:
        pod_type = type_of(command.instance)
        if pod_type != spec.pod:
            # The task and the volume in the definition belong to another pod type.
            spec = replace(spec, pod=pod_type, task="", volume="")
        spec = replace(spec, target=command.instance)

    # Each kind of fault has a longest duration. `command.seconds` is 0 if the command sets none.
    limit_text = longest(spec.fault)
    limit_seconds = SECONDS.convert(limit_text) or 0
    if not 0 <= command.seconds <= limit_seconds:
        raise Invalid(f"the drill {spec.name} may last for {limit_text} at most. Nothing was done")
    if command.seconds and kinds.has_duration(spec):
        spec = replace(spec, seconds=command.seconds)
    return spec


def _require_known_instances(view: View, command: RunDrill) -> None:
    """Raise NotFound if the command names a pod instance that the service does not define."""
    defined_names = {f"{pod.type}-{index}" for pod, index in view.service.instances()}
    requested_names = set(command.only_copy)
    if command.instance:
        requested_names.add(command.instance)
    if unknown_names := sorted(requested_names - defined_names):
        raise NotFound(f"{view.service.name} has no instance {unknown_names[0]!r}")


def _obstacles(
    views: Mapping[str, View],
    service_name: str,
    spec: DrillSpec,
    targets: DrillTargets,
    confirmed_names: set[str],
    busy_services: safety_rules.BusyServiceCache,
) -> Iterator[DrillObstacle]:
    """Yield the obstacles to a fault that is possible in principle.

    The operator has allowed the drill to hit the instances in `confirmed_names` even if no other
    instance can stand in for them.
    """
    view = views[service_name]
    for name, other_view in views.items():
        running_drill = other_view.running_drill
        if running_drill is not None:
            text = f"the drill {running_drill.name} of {name} is under way, and one runs at a time"
            yield DrillObstacle(ObstacleKind.NOT_NOW, text)
    yield from _executor_obstacles(view, spec, targets)
    if view.uninstalling is not None:
        yield DrillObstacle(ObstacleKind.IMPOSSIBLE, f"{service_name} is being uninstalled")
    if spec.fault is Fault.WATCH:
        # WATCH causes no fault, so it may also run while the service has problems.
        return

    for name, other_view in views.items():
        for run in other_view.drill_runs:
            # An earlier drill has failed to undo its fault, and no operator has dismissed that.
            if run.awaits_undo_by_hand:
                text = (
                    f"the fault of the drill {run.name} of {name} is not undone (drill-not-undone)"
                )
                yield DrillObstacle(ObstacleKind.NOT_NOW, text)
    yield from safety_rules.availability_obstacles(view, spec, targets, confirmed_names)
    yield from busy_services.obstacles_of(service_name)
    yield from safety_rules.obstacles_in_other_services(
        views, service_name, spec, targets, busy_services
    )
    # `drill_site` has facts about the scheduler's process, such as its own open problems.
    scheduler_problems = view.drill_site.troubles
    if scheduler_problems:
        text = f"the scheduler has the condition {scheduler_problems[0]}"
        yield DrillObstacle(ObstacleKind.NOT_NOW, text)


def _executor_obstacles(
    view: View, spec: DrillSpec, targets: DrillTargets
) -> Iterator[DrillObstacle]:
    """Yield an obstacle if no executor can run the probe, or if a needed executor is too old."""
    assert view.service.drills is not None
    probe = view.service.drills.probe
    probe_instances = [
        name
        for name, pod in view.pods.items()
        if pod.type == probe.pod and running_executor(view, pod, probe.task)
    ]
    if not probe_instances:
        text = f"the probe needs an instance of {probe.pod} that runs"
        yield DrillObstacle(ObstacleKind.NOT_NOW, text)

    needed_instances = set(probe_instances)
    if spec.fault in kinds.BY_EXECUTOR:
        needed_instances.update(executor.instance for executor in targets.executors)
    yield from safety_rules.old_executor_obstacles(view, sorted(needed_instances))


def _warnings(
    view: View, drills: DrillsSpec, spec: DrillSpec, outage_texts: list[str]
) -> Iterator[str]:
    """Yield the facts that an operator should know before starting the drill."""
    if outage_texts:
        yield f"Clients are not served meanwhile: {outage_texts[0]}."
    # A route is a receiver of notifications, which the scheduler's option `--notify` sets up.
    services_with_notify_route = view.drill_site.told
    needs_notification = kinds.expects_failure(spec) and drills.notification
    if needs_notification and view.service.name not in services_with_notify_route:
        yield (
            "It will fail, because no route of the scheduler's --notify gets the failures of this"
            " service. If you are alerted in another way, set `notification: optional`."
        )
    if spec.fault is Fault.LOSE_ZOOKEEPER:
        yield "No notification can leave without ZooKeeper: use the alert HoldfastNoScheduler."
