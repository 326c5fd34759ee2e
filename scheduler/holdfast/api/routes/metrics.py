"""Routes for metrics. Those for Prometheus have the names of dcos-commons and a prefix."""

from collections import Counter
from collections.abc import Callable, Iterable, Iterator
from time import time
from typing import Annotated

from fastapi import Query, Response
from prometheus_client import CollectorRegistry, ProcessCollector, generate_latest
from prometheus_client.core import Metric
from prometheus_client.registry import Collector

from holdfast import __version__
from holdfast.api.answers import as_json, documented, new_router, ok, ok_text
from holdfast.api.context import Current
from holdfast.api.dcos.codahale import MetricsBody, metrics_body, plan_status
from holdfast.api.routes.pod_bodies import PodState, instance_names, pod_state
from holdfast.api.routes.series import Families
from holdfast.api.routes.snapshots import latest_snapshots
from holdfast.api.routes.storage_bodies import StorageHealth, storage_bodies
from holdfast.api.routes.trigger_bodies import trigger_bodies
from holdfast.api.routes.volume_bodies import VolumeState
from holdfast.api.routes.volume_list import volumes_body
from holdfast.api.server.paging import (
    NUMBER,
)
from holdfast.core.conditions.condition import Condition
from holdfast.core.conditions.scheduler import of_scheduler
from holdfast.core.conditions.summary import ServiceHealth, of_service, service_health
from holdfast.core.conditions.vitals import Vitals
from holdfast.core.disruption.disruption_budget import wanted_by_type
from holdfast.core.drills.checker import drill_figures
from holdfast.core.instances.volumes import volumes_of
from holdfast.core.launch.executor_release import running_releases
from holdfast.core.launch.secrets import certificate_expiry
from holdfast.core.progress.moves import copy_progress
from holdfast.core.records.drills import DrillResult
from holdfast.core.records.failures import FailureKind
from holdfast.core.records.moves import MovePhase
from holdfast.core.recovery.decision import RecoveryChoice
from holdfast.core.tasks.cause import instance_cause
from holdfast.core.view import View
from holdfast.mesos.usage import MEGABYTE
from holdfast_executor.contract.volume_use import VolumeUse

router = new_router("monitoring")


CONTENT_TYPE = "text/plain; version=0.0.4; charset=utf-8"

CERTIFICATE = "certificate_expiry_timestamp_seconds"
CONDITION = "condition_since_timestamp_seconds"

_FAILURES = "task_failures."

MostSeries = Annotated[
    int | None,
    NUMBER,
    Query(description="For each service, only the worst so many of what has series by instance."),
]


class Metrics:
    """All metrics of one scheduler with one or many services, read for each request."""

    def __init__(
        self,
        views: Callable[[], Iterable[View]],
        vitals: Callable[[], Vitals] = Vitals,
        limit: int | None = None,
    ) -> None:
        """`views` returns a view of each service, `vitals` the status of the process. `limit` is
        for the series that grow with the number of instances."""
        self._registry = CollectorRegistry()
        self._registry.register(_Collector(views, vitals, limit))
        ProcessCollector(registry=self._registry)

    def text(self) -> bytes:
        return generate_latest(self._registry)


class _Collector(Collector):
    def __init__(
        self, views: Callable[[], Iterable[View]], vitals: Callable[[], Vitals], limit: int | None
    ) -> None:
        self._limit = limit
        self._views = views
        self._vitals = vitals

    def collect(self) -> Iterable[Metric]:
        families = Families(self._limit)
        vitals, views = self._vitals(), list(self._views())
        _add_process(families, vitals)
        shared = list(of_scheduler(views, all(view.connected for view in views), vitals))
        families.service = ""
        _add_conditions(families, shared)
        for view in views:
            families.service = view.service.name
            _add_conditions(families, own := of_service(view, vitals))
            now_is = service_health([*shared, *own])
            for each in ServiceHealth:
                text = "1 for the verdict on the service"
                families.gauge("verdict", text, each is now_is, verdict=each.value)
            _add_service(families, view, time())
        return families.all()


def _add_process(families: Families, vitals: Vitals) -> None:
    families.gauge("build_info", "1, with the version of the scheduler", 1, version=__version__)
    text = "1 while connected to the ZooKeeper of the records"
    families.gauge("store_connected", text, vitals.zookeeper_lost_since is None)
    if vitals.api_certificate_ends is not None:
        text = "When the certificate of the API expires, in seconds since the epoch"
        families.gauge(
            "api_certificate_expiry_timestamp_seconds", text, vitals.api_certificate_ends
        )
    for route, waiting in vitals.pending_notifications.items():
        text = "Notifications that wait to be sent, by route"
        families.gauge("notifications_waiting", text, waiting, route=route)


def _add_conditions(families: Families, found: Iterable[Condition]) -> None:
    """Texts can contain output of tasks, so they are no labels."""
    began: dict[tuple[str, str], dict[str, float]] = {}
    for each in found:
        alike, subject = (
            began.setdefault((each.code.value, str(each.severity)), {}),
            str(each.subject),
        )
        alike[subject] = min(each.since, alike.get(subject, each.since))
    for (code, severity), alike in began.items():
        text = "When a condition began, in seconds since the epoch; absent once it is over"
        for subject in families.worst(f"{severity} {code}", alike, alike.__getitem__):
            families.gauge(
                CONDITION, text, alike[subject], code=code, level=severity, subject=subject
            )


def _add_service(families: Families, view: View, now: float) -> None:
    gauge, by_state = families.gauge, families.by_state
    for name, value in sorted(view.counters.items()):
        if name.startswith(_FAILURES):
            text = "Failures of tasks by cause since the scheduler started"
            families.counter("task_failures", text, value, cause=name.removeprefix(_FAILURES))
        else:
            families.counter(name, f"{name} since the scheduler started", value)
    gauge("connected", "1 while subscribed to a master", view.connected)
    gauge("uninstalling", "1 while it is being uninstalled", view.uninstalling is not None)
    gauge("is_suppressed", "1 while offers are suppressed", view.suppressed)
    text = "-1 error, 0 complete, 1 waiting, 2 in progress"
    for plan in view.plans:
        gauge(f"plan_status.{plan.name}", text, plan_status(plan))
        gauge("plan", text, plan_status(plan), plan=plan.name)
    pods = Counter(pod_state(view, name).value for name in instance_names(view))
    by_state("pods", "Pod instances by state", list(PodState), pods)
    versions = Counter(release.version for release in running_releases(view.pods).values())
    for version in sorted({__version__, *versions}):
        gauge("executors", "Running executors by version", versions[version], version=version)
    causes = Counter(
        cause.failed.kind
        for instance in view.pods.values()
        if (cause := instance_cause(instance)) is not None and not cause.over
    )
    unready = {name for name in view.maintenance.unready if name not in view.maintenance.down}
    causes[FailureKind.NOT_READY] += len(unready)
    for kind in FailureKind:
        gauge("pods_failing", "Pod instances that do not serve, by cause", causes[kind], cause=kind)
    down = wanted_by_type(
        view.service, {*view.maintenance.down, *unready, *view.maintenance.overdue_reports}
    )
    for pod in view.service.pods:
        text = "Pod instances of a type that count as unavailable"
        gauge("pods_down", text, len(down.get(pod.type, ())), pod=pod.type)
        text = "Maximum unavailable pod instances of a type (max-unavailable)"
        gauge("pods_down_most", text, pod.max_unavailable, pod=pod.type)
    text = "Pod instances without a place, or not ready, for more than two minutes"
    gauge("pods_stalled", text, len(view.stalled_instances()))
    volumes = Counter(volume["state"] for volume in volumes_body(view, now))
    by_state("volumes", "Volumes by state", list(VolumeState), volumes)
    _add_triggers(gauge, view)
    _add_volumes(families, view)
    _add_storages(gauge, view)
    _add_snapshots(families, view)
    _add_moves(families, view)
    _add_drills(gauge, view)
    verdicts = Counter(each.choice.value for each in view.recovery_decisions.values())
    by_state(
        "failed", "Failed pod instances by the decision about them", list(RecoveryChoice), verdicts
    )
    text = "1 while automatic replacement is stopped because too much was lost at once"
    gauge("disaster", text, view.disaster is not None)
    text = "When the certificate of a task expires, in seconds since the epoch"
    certificates = families.worst("certificates", _certificates(view), lambda each: each[0])
    for expires, name, task in certificates:
        gauge(CERTIFICATE, text, expires, pod_instance=name, task=task)
    text = "When the last good backup of an instance began, in seconds since the epoch"
    for backup, record in view.backup_records.items():
        for name, made in families.worst(
            backup, record.last_existing_by_instance.items(), lambda each: each[1]
        ):
            gauge("backup_timestamp_seconds", text, made, plan=backup, pod_instance=name)
    late = sum(each.plan in view.service.backups for each in view.unreliable_backups)
    gauge("backups_late", "Backups that are overdue", late)
    text = "Instances whose last restore of a backup on trial failed"
    gauge("backup_trials_failed", text, len(view.unreliable_backups) - late)
    if view.signer is not None:
        text = "When the authority of task certificates expires, in seconds since the epoch"
        gauge("certificate_authority_expiry_timestamp_seconds", text, view.signer.trusted_until)
    for endpoint, role in view.endpoint_roles.items():
        text = "Instances that say they lead, but do not get the clients of the endpoint"
        gauge("leader_claims_withheld", text, len(role.withheld), endpoint=endpoint)
    text = "Commands that wait for the permission to run on the scheduler's machine"
    gauge("commands_waiting", text, len(view.commands_awaiting_permission()))
    text = "Resources reserved for the service that no record explains"
    gauge("quarantined", text, len(view.quarantined))


def _certificates(view: View) -> Iterator[tuple[float, str, str]]:
    """Yield when the certificate of each live task expires, with its instance and its name."""
    for name, instance in view.pods.items():
        for task in instance.tasks:
            expires = certificate_expiry(view.configs, instance.type, task)
            if expires is not None and task.live:
                yield expires, name, task.name


def _add_moves(families: Families, view: View) -> None:
    phases = Counter(move.phase.value for move in view.moves.values())
    families.by_state("moves", "The last moves of instances by phase", list(MovePhase), phases)
    families.gauge(
        "evacuations", "Hosts that are closed and emptied by moves", len(view.evacuations)
    )
    for name, move in families.worst(
        "moves", view.moves.items(), lambda each: not each[1].wants_target
    ):
        numbers = copy_progress(view, move)
        for metric, text, value in (
            ("move_done_bytes", "What the present pass of a move has copied", numbers.done),
            ("move_total_bytes", "What the present pass of a move has to copy", numbers.total),
            ("move_pause_seconds", "The measured pause of a move that is done", move.paused),
        ):
            if value is not None:
                families.gauge(metric, text, value, pod_instance=name)


def _add_drills(gauge: Callable[..., None], view: View) -> None:
    """Add the last run of each drill that has a verdict."""
    judged = {
        run.name: run
        for run in view.drill_runs
        if run.result in (DrillResult.PASSED, DrillResult.FAILED)
    }
    for name, run in judged.items():
        known = drill_figures(run)
        for metric, text, value in (
            ("passed", "1 if the last run of a drill passed, 0 if it failed", not run.failures),
            ("timestamp_seconds", "When the last run of a drill ended", run.ended_at),
            ("lost_writes", "Acknowledged writes that a drill has lost", known.lost),
            ("gap_seconds", "The longest pause of writes in a drill", known.longest_gap),
            (
                "recovery_seconds",
                "The time from the fault of a drill until all was well",
                known.seconds_until_recovered,
            ),
        ):
            if value is not None:
                gauge(f"drill_{metric}", text, value, drill=name)


def _add_triggers(gauge: Callable[..., None], view: View) -> None:
    """Add the plans that start by themselves."""
    for plan, each in trigger_bodies(view).items():
        gauge(
            "plan_suspended",
            "1 while a plan does not start by itself",
            each["suspended"],
            plan=plan,
        )
        for metric, text, value in (
            ("plan_complete", "When the last complete run of a plan began", each["last_complete"]),
            ("plan_next_run", "The next time of the schedule of a plan", each["next_run"]),
        ):
            if value is not None:
                text = f"{text}, in seconds since the epoch"
                gauge(f"{metric}_timestamp_seconds", text, value, plan=plan)


def _add_volumes(families: Families, view: View) -> None:
    """Add the use of volumes in use, as last measured."""
    measured = (
        (name, pod.reservation.hostname, volume, use)
        for name, pod in (view.pods.items() if view.volume_use else ())
        if pod.reservation
        for volume in volumes_of(view, pod)
        if (use := view.volume_use.get(volume.id)) is not None
    )
    fullest = families.worst("volumes", measured, lambda each: _room(each[2].size_mb, each[3]))
    for name, host, volume, use in fullest:
        where = {"pod_instance": name, "path": volume.path, "agent": host}
        for metric, text, megabytes in (
            ("volume_size_bytes", "Size of a volume", volume.size_mb),
            ("volume_used_bytes", "Use of a volume", use.used),
            ("volume_disk_size_bytes", "Size of the file system of a volume", use.disk),
            ("volume_disk_free_bytes", "What is free on the file system", use.free),
        ):
            families.gauge(metric, text, megabytes * MEGABYTE, **where)


def _room(size_mb: float, use: VolumeUse) -> float:
    """Return the free share of a volume or of its file system, whichever is less."""
    return min(1 - use.used / (size_mb or 1), use.free / use.disk if use.disk else 1.0)


def _add_storages(gauge: Callable[..., None], view: View) -> None:
    """Add the storage classes. One that does not answer has no numbers, only its health."""
    for each in storage_bodies(view):
        name, free = each["name"], each["free_mb"]
        for health in StorageHealth:
            text = "1 for the health of a storage class"
            gauge("storage_health", text, health == each["health"], storage=name, health=health)
        for metric, text, value in (
            ("storage_copies", "Copies that the worst part of a pool has", each["copies"]),
            ("storage_copies_wanted", "Copies that a pool should have", each["copies_wanted"]),
            ("storage_used_ratio", "The used share of a pool; at 1 writes stop", each["used"]),
            ("storage_free_bytes", "What is free in a pool", free and free * MEGABYTE),
        ):
            if value is not None:
                gauge(metric, text, value, storage=name)


def _add_snapshots(families: Families, view: View) -> None:
    text = "When the latest snapshot of a volume in use was taken, in seconds since the epoch"
    for latest, volume in families.worst("snapshots", latest_snapshots(view), lambda each: each[0]):
        where = {"pod_instance": volume.pod, "path": volume.path}
        families.gauge("snapshot_timestamp_seconds", text, latest, **where)


@router.get("/metrics", responses={200: ok(MetricsBody)})
async def show_metrics(context: Current) -> Response:
    """Counters, gauges and timers in Codahale's JSON, under the names of dcos-commons."""
    known = context.views, context.subject.connected, context.source.offers_timer
    return as_json(await context.computed(lambda: metrics_body(*known, time()), context.monitor))


@router.get(
    "/metrics/prometheus",
    responses=documented(
        ok_text("Prometheus text format", 'holdfast_connected{service="hello-world"} 1.0'), 400
    ),
)
async def show_prometheus_metrics(context: Current, limit: MostSeries = None) -> Response:
    """Counters and gauges for Prometheus, each of a service with the label `service`."""
    metrics = Metrics(context.views.values, context.vitals, limit)
    return Response(await context.computed(metrics.text, context.monitor), media_type=CONTENT_TYPE)
