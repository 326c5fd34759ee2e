"""The routes that only a framework of many services has."""

import time
from typing import Annotated, TypedDict

from fastapi import HTTPException, Query, Request, Response
from starlette.concurrency import run_in_threadpool

from holdfast.api.answers import Example, Unknown, as_json, commanded, documented, new_router, ok
from holdfast.api.auth.access import caller, may_read
from holdfast.api.context import Context, Current, answered
from holdfast.api.dcos import plans
from holdfast.api.routes import pod_bodies
from holdfast.api.routes.conditions import ConditionsBody, conditions_body, of_request
from holdfast.api.routes.definition_bodies import SERVICE_BODY, definition_in
from holdfast.api.routes.definition_images import Pull, with_checked_images
from holdfast.api.routes.endpoints import UNDECIDED, Format, all_with_ports, in_form
from holdfast.api.routes.health import HealthBody, health
from holdfast.api.routes.known_settings import shown_to_caller
from holdfast.api.routes.plans import SHOWN
from holdfast.api.routes.pod_bodies import FailuresBody
from holdfast.api.routes.restore import PointInTime
from holdfast.api.routes.tool_folders import require_tool_folders
from holdfast.api.routes.uninstall import UninstallBody, uninstall_body
from holdfast.api.server.parameters import Flag, in_path
from holdfast.core import operator_commands as cmd
from holdfast.core.backups.choice import choose_for_new_service, source_service_of
from holdfast.core.conditions.summary import of_service
from holdfast.core.conditions.vitals import Vitals
from holdfast.core.errors import CannotRestore
from holdfast.core.framework.view import FrameworkView
from holdfast.core.records.pods import NO_SOURCES
from holdfast.service.instance_names import service_key
from holdfast.service.policy.model import NO_POLICY

router = new_router()

SERVICE_PREFIX = "/v1/service/"


class HostedBody(TypedDict):
    """A service of a framework with many services. `path` is the path of its own API."""

    service: Annotated[str, Example("/team/web")]
    uninstall: Annotated[bool, Example(False)]
    state: Annotated[str, Example("running")]
    verdict: Annotated[str, Example("healthy")]
    message: Annotated[str, Example("nothing is left to do")]
    held: Annotated[bool, Example(False)]
    path: Annotated[str, Example("/v1/service/team__web/")]


class HostedInFullBody(HostedBody):
    """The service with its definition; `files` has the names of its templates."""

    yaml: Annotated[str, Example("name: /team/web\npods: ...")]
    environment: Annotated[dict[str, str], Example({"NODE_COUNT": "3"})]
    files: Annotated[list[str], Example(["web.conf.mustache"])]


class FrameworkHealthBody(ConditionsBody):
    """The conditions are those of the scheduler and of all services."""

    connected: Annotated[bool, Example(True)]
    services: list[HealthBody]


ServiceName = Annotated[
    str, in_path("A service; write `__` or dots for slashes in its name.", "team__web")
]
FromBackup = Annotated[
    str | None,
    Query(
        alias="from",
        description="A new service begins with this backup: SERVICE/ID of another service, or the"
        " ID alone of its own, if it was lost.",
        examples=["redis/00853ee9"],
    ),
]
Adopt = Annotated[
    Flag, Query(description="true: a new service starts nothing, and waits for an adoption.")
]


@router.get("/multi", tags=["services"], responses={200: ok(list[HostedBody])})
async def list_services(context: Current) -> Response:
    """Every service of the framework."""
    view = context.source.view
    vitals = context.vitals()
    return await context.computed(
        lambda: as_json([_summary(view, n, vitals) for n in view.services])
    )


@router.get("/multi/{name}", tags=["services"], responses=documented(ok(HostedInFullBody), 404))
async def show_service(context: Current, name: ServiceName) -> Response:
    """One service, with its svc.yml and what that is rendered with.

    The role `read-only` gets no values whose names look like secrets.
    """
    view = context.source.view
    hosted = view.hosted[known_name(view, name)]
    definition = await run_in_threadpool(shown_to_caller, hosted)
    return as_json(
        {
            **_summary(view, hosted.name, context.vitals()),
            "yaml": definition.yaml,
            "environment": definition.environment,
            "files": sorted(hosted.files),
        }
    )


@router.post(
    "/multi/{name}",
    tags=["services"],
    responses=commanded(
        "Stored; it will happen", "/team/web is added; its plan deploy shows more", 400, 413
    ),
    openapi_extra=SERVICE_BODY,
)
async def host_service(
    context: Current,
    name: ServiceName,
    request: Request,
    from_backup: FromBackup = None,
    point_in_time: PointInTime = None,
    pull: Pull = False,
    adopt: Adopt = False,
) -> Response:
    """Add a service, or give it a changed svc.yml.

    The body is JSON with `yaml`, `environment` and `files`; a form with the field `yaml`; or
    the YAML itself.
    """
    hosted, spec, settings, *_ = await definition_in(context, request, name, adopt)
    spec, _ = await with_checked_images(context, spec, pull)
    await require_tool_folders(context, spec)
    sources, notes = NO_SOURCES, ""
    if from_backup and adopt:
        raise HTTPException(400, "Give either `from` or `adopt`. Nothing was changed.")
    if from_backup:
        try:
            found = await run_in_threadpool(
                context.find_backups, spec, source_service_of(spec, from_backup)
            )
            view, moment = context.source.view, point_in_time or ""
            policy = view.admission_policy.site or NO_POLICY
            begins = choose_for_new_service(
                spec, from_backup, moment, found, time.time(), policy, view.data_classes
            )
            sources, notes = begins.sources, ". ".join(begins.warnings)
        except CannotRestore as error:
            raise HTTPException(409, f"{error}. Nothing was changed.") from None
    by = caller.get()
    future = context.source.order(
        lambda id_: cmd.DefineService(
            id_, hosted, spec, by, sources=sources, settings=settings, adopts=adopt
        )
    )
    answer = await answered(future, f"service add {spec.name}", context.answer_seconds)
    if notes and answer.status == 200:
        answer.body["message"] = f"{answer.body['message'].rstrip('.')}. {notes}."
    return as_json(answer.body, answer.status)


@router.delete(
    "/multi/{name}",
    tags=["services"],
    responses=commanded(
        "Stored; it will happen, and cannot be undone", "/team/web is being uninstalled", 404
    ),
)
async def remove_service(context: Current, name: ServiceName) -> Response:
    """Uninstall a service: its tasks, its reservations and its volumes, for good."""
    known = known_name(context.source.view, name)
    answer = await context.ask(cmd.UninstallService(known), known)
    return as_json({"message": answer.body["message"]}, answer.status)


@router.get(
    "/multi/{name}/uninstall", tags=["services"], responses=documented(ok(UninstallBody), 404)
)
async def show_removal(context: Current, name: ServiceName) -> Response:
    """Show the progress of a service's uninstall, and what remains on machines.

    Also after the service has gone, until the scheduler stops.
    """
    view = context.source.view
    gone = {each: record for each, record in view.removed.items() if each not in view.services}
    for each, record in gone.items():
        if service_key(each) == name:
            return as_json(uninstall_body(each, record))
    known = known_name(view, name)
    return as_json(uninstall_body(known, view.services[known].uninstalling))


@router.get("/plans/deploy", tags=["plans"], responses=SHOWN)
async def show_uninstall(context: Current) -> Response:
    """While the framework is uninstalled with all of its services, how far that is."""
    plan = context.source.view.uninstall
    if plan is None:
        raise HTTPException(404)  # services have their own plans
    return as_json(plans.plan_body(context.framework.name, plan), plans.plan_code(plan))


@router.get("/failures", tags=["pods"], responses={200: ok(list[FailuresBody])})
async def show_failures(context: Current) -> Response:
    """Of each service, what becomes of its failed pod instances, and whether there is a
    disaster."""
    return as_json([pod_bodies.failures_body(view) for view in context.views.values()])


_STATUSES = {
    200: "Nothing is left to do",
    202: "A plan of a service is under way or waits",
    417: "A plan of a service has errors",
    503: "Not subscribed to a master",
}


@router.get(
    "/health",
    tags=["monitoring"],
    responses={code: ok(FrameworkHealthBody, text) for code, text in _STATUSES.items()},
)
async def show_health(context: Current) -> Response:
    """417 when a plan of any service has errors, 202 while any is under way, else 200.

    While the framework is uninstalled, the code of its plan.
    """
    return await context.computed(lambda: _health(context), context.monitor)


def _health(context: Context) -> Response:
    vitals, views = context.vitals(), context.views.values()
    own = {view.service.name: of_service(view, vitals) for view in views}
    bodies = [health(view, vitals, own[view.service.name]) for view in views]
    code = 200
    ending = context.source.view.uninstall
    if any(code >= 500 and body["status"] == "error" for code, body in bodies):
        code = 417
    elif ending is not None:
        code = plans.plan_code(ending)
    elif not context.source.view.connected:
        code = 503
    elif any(each != 200 for each, _ in bodies):
        code = 202
    services = [body for _, body in bodies]
    listed = conditions_body(context.framework.name, of_request(context, own))
    if not may_read.get():
        listed["conditions"], listed["counts"] = [], {}
    connected = context.source.view.connected
    return as_json({"connected": connected, **listed, "services": services}, code)


@router.get(
    "/state/frameworkId", tags=["state"], responses={200: ok(list[str], example=["5d8b3a1e-0000"])}
)
async def show_framework_id(context: Current) -> Response:
    """The framework id as a list of one, as of a single service; empty before there is one."""
    id_ = context.source.view.framework_id
    return as_json([] if id_ is None else [id_])


@router.get(
    "/endpoints",
    tags=["endpoints"],
    responses=documented(ok(dict[str, object], example={"http": {}, "tcp": {}}), 400)
    | {503: UNDECIDED},
)
async def show_all_endpoints(context: Current, format: Format = None) -> Response:
    """Show the addresses of all endpoints that have a port, of all services."""
    if format is None:
        raise HTTPException(404)
    return in_form(
        format, all_with_ports(context.views.values(), format), context.leaders, of_all=True
    )


def having(view: FrameworkView, instance: str) -> list[str]:
    """Return the names of the services that have this pod instance."""
    services = view.services.items()
    return sorted(name for name, its in services if instance in pod_bodies.instance_names(its))


def suggested(view: FrameworkView, path: str) -> list[str]:
    """Return the services as they are named in paths, first the one whose instance is in `path`."""
    parts = set(path.split("/"))
    has_it = {
        service_key(name): not parts.isdisjoint(pod_bodies.instance_names(service))
        for name, service in view.services.items()
    }
    return sorted(has_it, key=lambda key: (not has_it[key], key))


def _summary(view: FrameworkView, name: str, vitals: Vitals) -> HostedBody:
    of_it = view.services[name]
    _, body = health(of_it, vitals)
    return {
        "service": name,
        "uninstall": of_it.uninstalling is not None,
        "state": body["status"],
        "verdict": body["verdict"],
        "message": body["message"],
        "held": name in view.waiting_to_deploy,
        "path": path_of(name),
    }


def path_of(name: str) -> str:
    """Return the path of the API of one of many services."""
    return f"{SERVICE_PREFIX}{service_key(name)}/"


def known_name(view: FrameworkView, given: str) -> str:
    """Return the service that a path names, with `__` or dots for slashes. Raises Unknown."""
    for name in view.services:
        bare = name.strip("/")
        if given in (name, bare, service_key(name), bare.replace("/", ".")):
            return name
    raise Unknown("service", given, view.services)
