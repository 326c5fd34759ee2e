"""API of a framework of many services: each has the routes of a single one below its own path."""

import time
from collections.abc import Callable, Collection, Mapping
from contextvars import ContextVar
from typing import Annotated
from urllib.parse import quote

from fastapi import APIRouter, FastAPI, HTTPException, Query, Request, Response
from starlette.concurrency import run_in_threadpool
from starlette.responses import RedirectResponse
from starlette.types import ASGIApp, Receive, Scope, Send

from holdfast.api import plans, pods, shapes
from holdfast.api.access import Access, caller_role
from holdfast.api.answers import (
    ANSWER_SECONDS,
    BAD_REQUEST,
    NOT_FOUND,
    REFUSED,
    TOO_LARGE,
    UNANSWERED,
    Responses,
    as_json,
    ok,
    said,
)
from holdfast.api.app import new_app, open_app
from holdfast.api.backup_routes import PointInTime
from holdfast.api.credentials import CredentialsFile, Role
from holdfast.api.definition_bodies import SERVICE_BODY, Definitions
from holdfast.api.definition_routes import Compared, add_check
from holdfast.api.endpoint_routes import add_endpoints_of_all, add_names
from holdfast.api.event_routes import add_events
from holdfast.api.exec_routes import add_sessions
from holdfast.api.health import health
from holdfast.api.maintenance import add_maintenance
from holdfast.api.metric_routes import add_metrics
from holdfast.api.names import Unknown
from holdfast.api.orphan_routes import AskMaster, add_orphans, no_master
from holdfast.api.page import SERVICES, add_page
from holdfast.api.parameters import ServiceName
from holdfast.api.plan_routes import SHOWN
from holdfast.api.process_status import Vitals
from holdfast.api.routes import ANYTHING_ELSE, add_artifacts
from holdfast.api.sessions import NO_EXECUTORS, Executors
from holdfast.api.source import FrameworkSource, ServiceOf, answered, ask, caller, together
from holdfast.api.version_routes import add_version
from holdfast.backup.choice import CannotRestore, FindBackups, first_sources
from holdfast.backup.restic import no_backups
from holdfast.core import events as ev
from holdfast.core.framework.config import Framework
from holdfast.core.framework.external_volumes import still_written
from holdfast.core.framework.guard import cannot_be_hosted
from holdfast.core.framework.view import FrameworkView
from holdfast.core.records.pods import NO_SOURCES
from holdfast.discovery.leader_watch import NO_LEADERS, Leaders
from holdfast.mesos.agents import NO_AGENTS, Agents
from holdfast.service.admission.admit import Former, Source, require_admission
from holdfast.service.admission.policy import Policy
from holdfast.service.hosted import Hosted
from holdfast.service.instance_names import service_key
from holdfast.service.model import ServiceSpec
from holdfast.service.problems import Problem
from holdfast.service.redact import looks_secret, shown_pairs, without_url_logins
from holdfast.service.shown_definition import ShownDefinition, shown_definition

FromBackup = Annotated[
    str | None,
    Query(
        alias="from",
        description="A new service begins with this backup: SERVICE/ID of another service, or the"
        " ID alone of its own, if it was lost.",
        examples=["redis/00853ee9"],
    ),
]
SERVICE_PREFIX = "/v1/service/"
"""Services that are listed, at the most, to whoever named none."""

_chosen: ContextVar[str] = ContextVar("chosen")
"""The service that the request under way is about."""


class ServicePaths:
    """`/v1/service/NAME/...` as `/v1/...` of the API of a single service; the rest as it is."""

    def __init__(self, app: ASGIApp, one: ASGIApp, source: FrameworkSource) -> None:
        self._app = app
        self._one = one
        self._source = source

    async def __call__(self, scope: Scope, receive: Receive, send: Send) -> None:
        path: str = scope.get("path", "")
        given, slash, rest = path.removeprefix(SERVICE_PREFIX).partition("/")
        if scope["type"] not in ("http", "websocket") or not path.startswith(SERVICE_PREFIX):
            await self._app(scope, receive, send)
            return
        name = known_name(self._source.view, given)
        if name is None:
            unknown = Unknown("service", given, self._source.view.services.keys())
            answer = as_json({"message": unknown.detail}, unknown.status_code)
            await answer(scope, receive, send)
            return
        _chosen.set(name)
        if not slash:  # links of the page are relative to it
            await RedirectResponse(f"{path}/")(scope, receive, send)
            return
        whole = rest == "openapi.json" or rest.startswith(("v1/", "v2/"))
        root = f"{SERVICE_PREFIX}{given}"
        path = f"{root}/{rest}" if whole or not rest else f"{root}/v1/{rest}"
        inner = {**scope, "root_path": root, "path": path, "raw_path": quote(path).encode()}
        await self._one(inner, receive, send)


def create_multi_app(
    source: FrameworkSource,
    artifacts: Mapping[str, bytes],
    framework: Framework,
    answer_seconds: float = ANSWER_SECONDS,
    credentials: CredentialsFile | None = None,
    ask_master: AskMaster = no_master,
    agents: Agents = NO_AGENTS,
    executors: Executors = NO_EXECUTORS,
    vitals: Callable[[], Vitals] = Vitals,
    names: Collection[str] = (),
    find_backups: FindBackups = no_backups,
    leaders: Leaders = NO_LEADERS,
) -> ASGIApp:
    """Return the API over many services. `artifacts` are the files agents fetch, by name.

    `ask_master`, `agents`, `executors`, `vitals`, `credentials`, `names`, `find_backups` and
    `leaders` are those of `create_app`; roles hold for all services.
    """
    app = framework_app(
        *(source, artifacts, framework, answer_seconds, vitals, ask_master, executors),
        *(find_backups, leaders),
    )
    one = open_app(
        ServiceOf(source, _chosen.get),
        {},
        answer_seconds,
        ask_master,
        agents,
        executors,
        vitals,
        _definitions_of(source, framework, _chosen.get),
        SERVICE_PREFIX,
        lambda: source.view.services,
        find_backups,
        leaders=leaders,
    )
    return Access(ServicePaths(app, one, source), source, credentials, names)


def _definitions_of(
    source: FrameworkSource, framework: Framework, only: Callable[[], str] = str
) -> Definitions:
    """Return how the definitions of its services are read, or of the `only` one."""

    def read(hosted: Hosted) -> ServiceSpec:
        spec = hosted.spec(framework.principal, region=framework.region)
        running = source.view.services.get(spec.name)
        former = Former(running.service) if running is not None else None
        policy = Policy(framework.task_users, source.view.allowed_commands)
        require_admission(spec, former, Source.MULTI, policy)
        return spec

    def settings(name: str) -> Mapping[str, str]:
        hosted = source.view.hosted.get(only() or name)
        if hosted is None:
            return {}
        if caller_role.get() is Role.OPERATOR:
            return hosted.environment
        shown = _shown(hosted).environment  # the route itself hides those with names of secrets
        return {
            name: value if looks_secret(name) else shown[name]
            for name, value in hosted.environment.items()
        }

    return Definitions(lambda: framework, read, many=True, settings=settings)


def _shown(hosted: Hosted) -> ShownDefinition:
    """Return what the caller may see. Operators get a svc.yml that they can send again."""
    if caller_role.get() is Role.OPERATOR:
        return ShownDefinition(without_url_logins(hosted.yaml), shown_pairs(hosted.environment))
    return shown_definition(hosted.yaml, hosted.environment)


def _compared(view: FrameworkView, spec: ServiceSpec) -> Compared:
    """Return what a definition that was given to the framework is compared with."""
    cannot = cannot_be_hosted(spec.name, spec, view.services, view.uninstall is not None)
    path = "pods" if cannot and cannot == still_written(spec, view.services) else "name"
    problem = Problem(0, path, cannot) if cannot else None
    return view.services.get(spec.name), f"service/{service_key(spec.name)}", problem


def framework_app(
    source: FrameworkSource,
    artifacts: Mapping[str, bytes],
    framework: Framework,
    answer_seconds: float,
    vitals: Callable[[], Vitals],
    ask_master: AskMaster = no_master,
    executors: Executors = NO_EXECUTORS,
    find_backups: FindBackups = no_backups,
    leaders: Leaders = NO_LEADERS,
) -> FastAPI:
    """Return what is the framework's own, for whoever has found out who asks."""
    app = new_app(
        "The API of a Holdfast scheduler: many services on Apache Mesos.",
        hosted=lambda path: _hosted(source.view, path),
    )
    add_page(app, SERVICES)
    router = APIRouter(prefix="/v1", responses=ANYTHING_ELSE, default_response_class=Response)
    _add_services(router, source, framework, answer_seconds, find_backups)
    _add_uninstall(router, source, framework)
    services = together(source)
    add_maintenance(router, services, answer_seconds)
    add_orphans(
        *(router, services, ask_master, answer_seconds),
        framework_id=lambda: source.view.framework_id,
    )
    add_metrics(router, services, vitals)
    add_version(router, services.views)
    add_endpoints_of_all(router, services.views, leaders)
    add_names(router, services.views, leaders)
    _add_state(router, source)
    add_events(router, source)
    add_artifacts(router, artifacts)
    add_sessions(router, executors)
    app.include_router(router)
    return app


def _hosted(view: FrameworkView, path: str) -> list[str]:
    """Return the services as they are named in paths, first the one whose instance is in `path`."""
    parts = set(path.split("/"))
    has_it = {
        service_key(name): not parts.isdisjoint(pods.instance_names(service))
        for name, service in view.services.items()
    }
    return sorted(has_it, key=lambda key: (not has_it[key], key))


def _add_services(
    router: APIRouter,
    source: FrameworkSource,
    framework: Framework,
    answer_seconds: float,
    find_backups: FindBackups,
) -> None:
    definitions = _definitions_of(source, framework)
    add_check(router, definitions, lambda spec: _compared(source.view, spec))

    @router.get("/multi", tags=["services"], responses={200: ok(list[shapes.HostedBody])})
    async def list_services() -> Response:
        """Every service of the framework."""
        view = source.view
        return as_json([_summary(view, name) for name in view.services])

    shown: Responses = {200: ok(shapes.HostedInFullBody), 404: NOT_FOUND}

    @router.get("/multi/{name}", tags=["services"], responses=shown)
    async def show_service(name: ServiceName) -> Response:
        """One service, with its svc.yml and what that is rendered with.

        The role `read-only` gets no values whose names look like secrets.
        """
        view = source.view
        hosted = view.hosted[_known(view, name)]
        definition = await run_in_threadpool(_shown, hosted)
        return as_json(
            {
                **_summary(view, hosted.name),
                "yaml": definition.yaml,
                "environment": definition.environment,
                "files": sorted(hosted.files),
            }
        )

    added: Responses = {
        200: said("Stored; it will happen", "/team/web is added; its plan deploy shows more"),
        400: BAD_REQUEST,
        409: REFUSED,
        413: TOO_LARGE,
        503: UNANSWERED,
    }

    @router.post("/multi/{name}", tags=["services"], responses=added, openapi_extra=SERVICE_BODY)
    async def host_service(
        name: ServiceName,
        request: Request,
        from_backup: FromBackup = None,
        point_in_time: PointInTime = None,
    ) -> Response:
        """Add a service, or give it a changed svc.yml.

        The body is JSON with `yaml`, `environment` and `files`; a form with the field `yaml`; or
        the YAML itself.
        """
        hosted, spec = await definitions.given(request, name)
        sources = NO_SOURCES
        if from_backup:
            chosen = (spec, from_backup, point_in_time or "", find_backups, time.time())
            try:
                sources = await run_in_threadpool(first_sources, *chosen)
            except CannotRestore as error:
                raise HTTPException(409, f"{error}. Nothing was changed.") from None
        by = caller.get()
        future = source.order(lambda id_: ev.DefineService(id_, hosted, spec, by, sources=sources))
        answer = await answered(future, f"service add {spec.name}", answer_seconds)
        return as_json(answer.body, answer.status)

    removed: Responses = {
        200: said("Stored; it will happen, and cannot be undone", "/team/web is being uninstalled"),
        404: NOT_FOUND,
        409: REFUSED,
        503: UNANSWERED,
    }

    @router.delete("/multi/{name}", tags=["services"], responses=removed)
    async def remove_service(name: ServiceName) -> Response:
        """Uninstall a service: its tasks, its reservations and its volumes, for good."""
        known = _known(source.view, name)
        answer = await ask(
            ServiceOf(source, lambda: known), ev.UninstallService(known), answer_seconds
        )
        return as_json({"message": answer.body["message"]}, answer.status)


def _add_uninstall(router: APIRouter, source: FrameworkSource, framework: Framework) -> None:
    @router.get("/plans/deploy", tags=["plans"], responses=SHOWN)
    async def show_uninstall() -> Response:
        """While the framework is uninstalled with all of its services, how far that is."""
        plan = source.view.uninstall
        if plan is None:
            raise HTTPException(404)  # services have their own plans
        return as_json(plans.plan_body(framework.name, plan), plans.plan_code(plan))


def _add_state(router: APIRouter, source: FrameworkSource) -> None:
    @router.get("/failures", tags=["pods"], responses={200: ok(list[shapes.FailuresBody])})
    async def show_failures() -> Response:
        """Of each service, what becomes of its failed pod instances, and whether there is a
        disaster."""
        return as_json([pods.failures_body(view) for view in source.view.services.values()])

    codes = {
        200: "Nothing is left to do",
        202: "A plan of a service is under way or waits",
        417: "A plan of a service has errors",
        503: "Not subscribed to a master",
    }

    @router.get(
        "/health",
        tags=["monitoring"],
        responses={code: ok(shapes.FrameworkHealthBody, text) for code, text in codes.items()},
    )
    async def show_health() -> Response:
        """417 when a plan of any service has errors, 202 while any is under way, else 200.

        While the framework is uninstalled, the code of its plan.
        """
        bodies = [health(view) for view in source.view.services.values()]
        code = 200
        ending = source.view.uninstall
        if any(code >= 500 and body["status"] == "error" for code, body in bodies):
            code = 417
        elif ending is not None:
            code = plans.plan_code(ending)
        elif not source.view.connected:
            code = 503
        elif any(each != 200 for each, _ in bodies):
            code = 202
        services = [body for _, body in bodies]
        return as_json({"connected": source.view.connected, "services": services}, code)

    ids = ok(list[str], example=["5d8b3a1e-0000"])

    @router.get("/state/frameworkId", tags=["state"], responses={200: ids})
    async def show_framework_id() -> Response:
        """The framework id as a list of one, as of a single service; empty before there is one."""
        id_ = source.view.framework_id
        return as_json([] if id_ is None else [id_])


def _summary(view: FrameworkView, name: str) -> shapes.HostedBody:
    of_it = view.services[name]
    _, body = health(of_it)
    return {
        "service": name,
        "uninstall": of_it.uninstalling is not None,
        "state": body["status"],
        "message": body["message"],
        "held": name in view.held,
        "path": f"{SERVICE_PREFIX}{service_key(name)}/",
    }


def known_name(view: FrameworkView, given: str) -> str | None:
    """Return the service that a path names: slashes of its name are `__` or dots there."""
    for name in view.services:
        bare = name.strip("/")
        if given in (name, bare, service_key(name), bare.replace("/", ".")):
            return name
    return None


def _known(view: FrameworkView, given: str) -> str:
    name = known_name(view, given)
    if name is None:
        raise Unknown("service", given, view.services.keys())
    return name
