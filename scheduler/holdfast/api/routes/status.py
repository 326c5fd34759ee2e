"""The route for everything that an operator wants to see first."""

from collections import Counter
from collections.abc import Iterator, Mapping
from typing import Annotated, NotRequired, TypedDict

from fastapi import Query, Response

from holdfast.api.answers import Example, documented, example_of, new_router, ok
from holdfast.api.context import Context, Current
from holdfast.api.routes.conditions import (
    ConditionsBody,
    Found,
    conditions_body,
    of_request,
    of_the_scheduler,
    troubled,
)
from holdfast.api.routes.connect import client_names
from holdfast.api.routes.drill_bodies import DrillStatusBody, drill_status
from holdfast.api.routes.endpoints import OwnAnswer
from holdfast.api.routes.hosts import Targets, ask_for_machines, move_targets
from holdfast.api.routes.pod_bodies import PodState, instance_names, pod_state, state_in_words
from holdfast.api.routes.revisions import recipe_of
from holdfast.api.routes.services import path_of
from holdfast.api.routes.storage_bodies import StorageBody, storage_bodies
from holdfast.api.routes.trigger_bodies import TriggersBody, trigger_bodies
from holdfast.api.routes.volume_bodies import used_as_of
from holdfast.api.routes.work import WorkBody, work_in_progress
from holdfast.api.server.paging import (
    NUMBER,
    Match,
    Offset,
    Page,
    Paged,
    counted,
)
from holdfast.core.backups.unreliable import last_backup_time
from holdfast.core.conditions.availability import AvailabilityState, service_availability
from holdfast.core.conditions.checks import is_known_to_be_ready
from holdfast.core.conditions.condition import Condition
from holdfast.core.conditions.summary import ServiceHealth, of_service
from holdfast.core.instances.volumes import volumes_of
from holdfast.core.moves.zone_majority import pod_types_at_risk, zone_warnings
from holdfast.core.plans.derive import DEPLOY
from holdfast.core.progress.replicated import is_fenced
from holdfast.core.records.replicated import ReplicatedVolume
from holdfast.core.records.reservations import Volume
from holdfast.core.view import View
from holdfast.discovery import instances as endpoints
from holdfast.discovery.leader_watch import Leaders, Undecided
from holdfast.service.instance_names import type_of
from holdfast.service.schedule import next_time

router = new_router("monitoring")
of_framework = new_router("monitoring")

MOST_ADDRESSES = 20


class PodCountBody(TypedDict):
    """svc.yml asks for `count` instances of the pod type, and `ready` of them serve."""

    type: Annotated[str, Example("hello")]
    count: Annotated[int, Example(3)]
    ready: Annotated[int, Example(2)]


class VolumeUseBody(TypedDict):
    """`used_mb` is null if it is not known. If it is outdated, `used_as_of` is when it was
    measured, in seconds since the epoch; else null. `storage` is the class of a replicated one, and
    `filled` the part of its file system, from 0 to 1, that is not free."""

    id: Annotated[str, Example("c05f6a936fe14d3c")]
    path: Annotated[str, Example("data")]
    size_mb: Annotated[float, Example(512.0)]
    used_mb: Annotated[float | None, Example(470.0)]
    used_as_of: Annotated[float | None, Example(1800000000.0)]
    storage: NotRequired[str]
    filled: NotRequired[float]


class InstanceStatusBody(TypedDict):
    """`role` is `leader`, `follower`, or `disputed` if it says that it leads and gets no clients.
    It is null if no endpoint has a `role` for the pod, or the instance does not answer. `leads`
    are the endpoints whose clients it gets.
    """

    name: Annotated[str, Example("hello-0")]
    state: Annotated[str, Example("running")]
    ready: Annotated[bool, Example(True)]
    role: Annotated[str | None, Example("leader")]
    leads: Annotated[list[str], Example(["primary"])]
    agent: Annotated[str | None, Example("10.0.0.7")]
    zone: Annotated[str | None, Example("a")]
    volumes: list[VolumeUseBody]


class BackupStatusBody(TypedDict):
    """Times are in seconds since the epoch, or null. `last_backup` is when the oldest of the last
    good backups of the instances began; null while one has none. `last_test_restore` is the oldest,
    too, or the one that failed. `next_backup` is null without a schedule, or if that is suspended.
    `coverage` says which instances have a backup: `all`, `some`, `none` yet, or `lost` if there
    were backups and none is left. `has_verify` says whether svc.yml gives it a `verify`.
    `restored` says what restores have brought back since the last backup.
    """

    name: Annotated[str, Example("nightly")]
    pod: Annotated[str, Example("hello")]
    plan: Annotated[str, Example("backup-nightly")]
    repository: Annotated[str, Example("archive")]
    schedule: Annotated[str, Example("0 3 * * *")]
    last_backup: Annotated[float | None, Example(1800000000.0)]
    coverage: Annotated[str, Example("all")]
    next_backup: Annotated[float | None, Example(1800086400.0)]
    last_test_restore: Annotated[float | None, Example(1800000600.0)]
    test_restore_passed: Annotated[bool | None, Example(True)]
    has_verify: Annotated[bool, Example(True)]
    restored: Annotated[list[str], Example(["hello-0 was restored. It has 1000 rows"])]


class EndpointStatusBody(TypedDict):
    """`addresses` are the first 20 that clients should use now, of `count`. `ready` of them
    belong to an instance that is ready: clients keep an unreachable one if there is no other."""

    name: Annotated[str, Example("primary")]
    addresses: Annotated[list[str], Example(["10.0.0.7:5432"])]
    count: Annotated[int, Example(1)]
    ready: Annotated[int, Example(1)]


class AvailabilityBody(TypedDict):
    """Whether clients are served. `state` is `serving`, `degraded`, `starting`, `impaired`,
    `unknown` or `outage`. In the first two, `next_failure` is `tolerated`, `unknown`,
    `may-stop-writes`, `loses-quorum`, `stops-writes` or `stops-service`; else null. With
    `assumes_replicas`, both hold only for data that has spare replicas. `warnings` name the zones
    that have a majority, if moves can change that. They do not change the verdict."""

    state: Annotated[str, Example("degraded")]
    next_failure: Annotated[str | None, Example("stops-writes")]
    assumes_replicas: Annotated[bool, Example(False)]
    text: Annotated[str, Example("Degraded: serving with 2 of 3; one more failure stops writes")]
    warnings: Annotated[list[str], Example([])]


class ServiceSummaryBody(ConditionsBody):
    """`at` is when all this was so, by the scheduler's clock. `leaders` has the instance that gets
    the clients of each endpoint with a `role`. `without_backups` are the pod types that have
    volumes and no `backups`. From the start of an uninstall these, `pods`, `leaders` and `backups`
    are empty. `availability` is null then, and for a service without servers."""

    service: Annotated[str, Example("hello-world")]
    availability: Annotated[AvailabilityBody | None, Example(example_of(AvailabilityBody))]
    at: Annotated[float, Example(1800001000.0)]
    pods: list[PodCountBody]
    leaders: Annotated[dict[str, str | None], Example({"primary": "hello-0"})]
    backups: list[BackupStatusBody]
    without_backups: Annotated[list[str], Example(["cache"])]


class StoragesBody(TypedDict):
    storages: NotRequired[list[StorageBody]]


class TriggeredBody(TypedDict):
    triggers: NotRequired[list[TriggersBody]]


class DrilledBody(TypedDict):
    drills: NotRequired[DrillStatusBody]


class BackupSettingBody(TypedDict):
    """Present if pods are `without_backups`, and this setting takes a repository for them."""

    backup_setting: NotRequired[Annotated[str, Example("BACKUP_REPOSITORY")]]


class StatusBody(ServiceSummaryBody, BackupSettingBody, StoragesBody, TriggeredBody, DrilledBody):
    """`left_out` is the number of instances that are not listed, and `states` counts all by their
    state in `/v1/instances`. `clients` are the names for `holdfast connect`. `storages` is present
    if the service has replicated volumes, `triggers` if it has plans that start by themselves,
    `drills` if it has drills or runs of them."""

    instances: list[InstanceStatusBody]
    left_out: Annotated[int, Example(0)]
    states: Annotated[dict[str, int], Example({"running": 2, "starting": 1})]
    work: list[WorkBody]
    endpoints: list[EndpointStatusBody]
    clients: Annotated[list[str], Example(["psql"])]


class HostedSummaryBody(ServiceSummaryBody):
    """`path` and `held` are as in `/v1/multi`."""

    path: Annotated[str, Example("/v1/service/hello-world/")]
    held: Annotated[bool, Example(False)]


class FrameworkStatusBody(ConditionsBody):
    """The verdict is on all services, and `verdicts` counts them by theirs. The conditions are
    those of the scheduler alone. `left_out` is the number of services that are not listed."""

    framework: Annotated[str, Example("data")]
    at: Annotated[float, Example(1800001000.0)]
    services: list[HostedSummaryBody]
    verdicts: Annotated[dict[str, int], Example({"attention": 1})]
    left_out: Annotated[int, Example(0)]


MostServices = Annotated[
    int | None, NUMBER, Query(description="List only so many services, the worst first.")
]

_WORST_FIRST = (
    *(ServiceHealth.CRITICAL, ServiceHealth.FAILING, ServiceHealth.ATTENTION),
    *(ServiceHealth.CHANGING, ServiceHealth.HEALTHY, ServiceHealth.UNINSTALLED),
)


def status_body(context: Context, page: Page, agents: Targets) -> tuple[StatusBody, int]:
    """Return the status of the service of the request, and how many instances pass the filters."""
    view, found = context.view, of_request(context)
    states, stays = _states(view), view.uninstalling is None
    ranked = list(states) if page.is_whole else _ranked(view, found, states, page)
    shown = set(page.of(ranked))
    storages = storage_bodies(view) if stays else []
    more: StoragesBody = {"storages": storages} if storages else {}
    triggers = list(trigger_bodies(view).values())
    plans: TriggeredBody = {"triggers": triggers} if triggers else {}
    has_drills = stays and (view.service.drills or view.drill_runs)
    drills: DrilledBody = {"drills": drill_status(view)} if has_drills else {}
    summary = _summary(view, found, states, agents)
    setting: BackupSettingBody = {}
    if summary["without_backups"] and "#BACKUP_REPOSITORY" in (recipe_of(view).yaml or ""):
        setting["backup_setting"] = "BACKUP_REPOSITORY"
    body: StatusBody = {
        **summary,
        **setting,
        "instances": [_instance(view, name, states[name]) for name in states if name in shown],
        "left_out": len(states) - len(shown),
        "states": Counter(state.value for state in states.values()),
        "work": work_in_progress(view),
        "endpoints": list(_endpoints(view, context.leaders)) if stays else [],
        "clients": client_names(view) if stays else [],
        **more,
        **plans,
        **drills,
    }
    return body, len(ranked)


def _ranked(view: View, found: Found, states: Mapping[str, PodState], page: Page) -> list[str]:
    """Return the instances that pass the filters, the most important first."""

    def is_admitted(name: str) -> bool:
        pod, state = view.pods.get(name), states[name]
        held = pod.reservation if pod else None
        place = (held.hostname, held.zone) if held else ()
        words = (state_in_words(view, name, state), _role(view, name, state)) if page.match else ()
        return page.admits([name], *words, *place)

    leaders = (role.leader for role in view.endpoint_roles.values() if role.leader)
    idle = (name for name, state in states.items() if state is not PodState.RUNNING)
    order = dict.fromkeys([*troubled(each for _, each in found), *leaders, *idle, *states])
    return [name for name in order if name in states and (not page.filters or is_admitted(name))]


def framework_status_body(
    context: Context, page: Page, agents: Targets
) -> tuple[FrameworkStatusBody, int]:
    """Return the status of a framework of many services, and how many of them pass the filters."""
    name, whole, vitals = context.framework.name, context.source.view, context.vitals()
    views = whole.services
    found = of_request(context, {each: of_service(views[each], vitals) for each in views})
    by_service: dict[str, list[tuple[str, Condition]]] = {each: [] for each in views}
    for service, each in found:
        for concerned in [service] if service else views:
            by_service[concerned].append((service, each))
    verdicts = {each: conditions_body(each, by_service[each], most=0)["verdict"] for each in views}
    ranked = [each for each in views if page.admits((), each, verdicts[each])]
    if not page.is_whole:
        ranked.sort(key=lambda each: _WORST_FIRST.index(verdicts[each]))
    services: list[HostedSummaryBody] = [
        {
            **_summary(views[each], by_service[each], _states(views[each]), agents),
            "path": path_of(each),
            "held": each in whole.waiting_to_deploy,
        }
        for each in page.of(ranked)
    ]
    of_all = conditions_body(name, found, most=0)
    body: FrameworkStatusBody = {
        "framework": name,
        "at": max((view.taken_at for view in views.values()), default=vitals.now or 0.0),
        **conditions_body(name, of_the_scheduler(context)),
        "verdict": of_all["verdict"],
        "summary": of_all["summary"],
        "services": services,
        "verdicts": Counter(sorted(verdicts.values(), key=_WORST_FIRST.index)),
        "left_out": len(views) - len(services),
    }
    return body, len(ranked)


def _states(view: View) -> dict[str, PodState]:
    """During an uninstall, only the instances that still have an agent count."""
    states = {name: pod_state(view, name) for name in instance_names(view)}
    if view.uninstalling is None:
        return states
    return {name: state for name, state in states.items() if state is not PodState.UNPLACED}


def _availability(view: View, found: Found, agents: Targets) -> AvailabilityBody | None:
    if (result := service_availability(view, [each for _, each in found])) is None:
        return None
    return {
        "state": result.state.value,
        "next_failure": result.next_failure,
        "assumes_replicas": result.assumes_replicas,
        "text": str(result),
        "warnings": list(zone_warnings(view, *agents))
        if result.state is AvailabilityState.SERVING
        else [],
    }


async def _agents_for_moves(context: Context) -> Targets:
    """Return the active agents, if a zone has a majority. A slow master must not delay the status,
    and a page that polls must not load the master."""
    if not any(view.connected and any(pod_types_at_risk(view)) for view in context.views.values()):
        return move_targets(())
    machines, _ = await ask_for_machines(context, timeout=1.0, max_age=30.0)
    return move_targets(machines or ())


def _summary(
    view: View, found: Found, states: Mapping[str, PodState], agents: Targets
) -> ServiceSummaryBody:
    def ready(pod_type: str, count: int) -> int:
        names = (f"{pod_type}-{index}" for index in range(count))
        return sum(_is_ready(view, name, states[name]) for name in names)

    with_role = (spec.name for spec in view.service.endpoints if spec.role is not None)
    verdict = conditions_body(view.service.name, found)
    if view.uninstalling is not None:
        return {
            "service": view.service.name,
            "availability": None,
            "at": view.taken_at,
            **verdict,
            "pods": [],
            "leaders": {},
            "backups": [],
            "without_backups": [],
        }
    backed_up = {pod.type for pod, _ in view.service.backups.values()}
    return {
        "service": view.service.name,
        "availability": _availability(view, found, agents),
        "at": view.taken_at,
        **verdict,
        "pods": [
            {"type": spec.type, "count": spec.count, "ready": ready(spec.type, spec.count)}
            for spec in view.service.pods
        ],
        "leaders": {
            n: view.endpoint_roles[n].leader if n in view.endpoint_roles else None
            for n in with_role
        },
        "backups": [_backup(view, plan) for plan in view.service.backups],
        "without_backups": [
            spec.type
            for spec in view.service.pods
            if spec.count
            and (spec.volume_paths or spec.external_volumes)
            and spec.type not in backed_up
        ],
    }


def _is_ready(view: View, name: str, state: PodState) -> bool:
    runs = state is PodState.RUNNING and not is_fenced(view, view.pods[name])
    return runs and is_known_to_be_ready(view, name)


def _instance(view: View, name: str, state: PodState) -> InstanceStatusBody:
    pod = view.pods.get(name)
    held = pod.reservation if pod else None
    return {
        "name": name,
        "state": state_in_words(view, name, state),
        "ready": _is_ready(view, name, state),
        "role": _role(view, name, state),
        "leads": [
            endpoint for endpoint, role in view.endpoint_roles.items() if role.leader == name
        ],
        "agent": held.hostname if held else None,
        "zone": held.zone if held else None,
        "volumes": [_volume(view, name, each) for each in volumes_of(view, pod)] if pod else [],
    }


def _role(view: View, name: str, state: PodState) -> str | None:
    specs = (spec for spec in view.service.endpoints if spec.pod == type_of(name))
    roles = [view.endpoint_roles[spec.name] for spec in specs if spec.name in view.endpoint_roles]
    if any(name in role.withheld for role in roles):
        return "disputed"
    if any(role.leader == name for role in roles):
        return "leader"
    answers = state is PodState.RUNNING and any(name not in role.silent for role in roles)
    return "follower" if answers else None


def _volume(view: View, name: str, volume: Volume | ReplicatedVolume) -> VolumeUseBody:
    use = view.volume_use.get(volume.id)
    body: VolumeUseBody = {
        "id": volume.id,
        "path": volume.path,
        "size_mb": volume.size_mb,
        "used_mb": None if use is None else use.used,
        "used_as_of": used_as_of(view, name, volume.id),
    }
    if isinstance(volume, ReplicatedVolume):
        body["storage"] = volume.storage
        if use is not None and use.disk:  # the log of XFS takes a part of the size
            body["filled"] = max(use.used / volume.size_mb, 1 - use.free / use.disk)
    return body


def _backup(view: View, plan: str) -> BackupStatusBody:
    pod, backup = view.service.backups[plan]
    record, log = view.backup_records.get(plan), view.backup_runs.get(plan)
    names = [f"{pod.type}-{index}" for index in range(pod.count)]
    owners = [""] if backup.member else names
    made = [last_backup_time(backup, record, name) for name in owners] if record else []
    had_one = record is not None and any(backup.member or name in names for name in record.made)
    trials = [record.trials[name] for name in names if name in record.trials] if record else []
    trials.sort(key=lambda each: each.at)
    trials = trials[-1:] if backup.member else trials
    trial = next((each for each in trials if each.fault is not None), trials[0] if trials else None)
    deploy = (
        view.plan_overrides.get(DEPLOY) if view.deployed_config_id is None else None
    )  # backups begin after it
    is_paused = (log and log.suspended) or (deploy and deploy.interrupted)
    is_scheduled = backup.schedule and not is_paused
    last = min(made, default=0.0)
    results = filter(None, map(view.restore_results.get, names))
    return {
        "name": backup.name,
        "pod": pod.type,
        "plan": plan,
        "repository": backup.repository,
        "schedule": backup.schedule,
        "last_backup": last or None,
        "coverage": ("all" if all(made) else "some")
        if any(made)
        else "lost"
        if had_one
        else "none",
        "next_backup": next_time(backup.schedule, view.taken_at) if is_scheduled else None,
        "last_test_restore": trial.at if trial else None,
        "test_restore_passed": trial.fault is None if trial else None,
        "has_verify": bool(backup.verify or backup.verify_every),
        "restored": [each.text for each in results if each.task == plan and each.at > last],
    }


def _endpoints(view: View, leaders: Leaders) -> Iterator[EndpointStatusBody]:
    for name in endpoints.names_with_ports(view):
        try:
            found = [each for each in endpoints.serving(view, name, leaders) if each.address]
        except Undecided:  # which is a condition
            found = []
        yield {
            "name": name,
            "addresses": [str(each.address) for each in found[:MOST_ADDRESSES]],
            "count": len(found),
            "ready": sum(
                each.ready and is_known_to_be_ready(view, each.instance) for each in found
            ),
        }


@router.get("/status", responses=documented(ok(StatusBody), 400))
async def show_status(context: Current, own: OwnAnswer, page: Paged) -> Response:
    """Show the verdict with its conditions, the instances, backups, work in progress, and how to
    connect."""
    if own is not None:
        return own
    agents = await _agents_for_moves(context)
    return await context.computed(lambda: counted(*status_body(context, page, agents)))


@of_framework.get("/status", responses=documented(ok(FrameworkStatusBody), 400))
async def show_framework_status(
    context: Current, services: MostServices = None, offset: Offset = 0, match: Match = ""
) -> Response:
    """Show the verdict on all services, and a summary of each."""
    page = Page(services, offset, match)
    agents = await _agents_for_moves(context)
    return await context.computed(lambda: counted(*framework_status_body(context, page, agents)))
