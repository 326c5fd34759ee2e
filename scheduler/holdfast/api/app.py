"""Creates the HTTP API as an ASGI application. A single service is a framework of one."""

from collections.abc import Collection, Iterable, Mapping
from dataclasses import replace
from typing import Any
from urllib.parse import quote

import structlog
from fastapi import APIRouter, FastAPI, Request, Response
from fastapi.exceptions import RequestValidationError
from starlette.exceptions import HTTPException
from starlette.requests import ClientDisconnect
from starlette.responses import RedirectResponse
from starlette.routing import BaseRoute, Match
from starlette.types import Receive, Scope, Send

from holdfast import __version__
from holdfast.api import page
from holdfast.api.answers import Unknown, UnknownInstance, as_json
from holdfast.api.auth.access import Access
from holdfast.api.auth.credentials_file import CredentialsFile
from holdfast.api.context import Context, Unanswered, context_of
from holdfast.api.masking.middleware import ReaderMask
from holdfast.api.routes import (
    adoption,
    agents,
    artifacts,
    backup_list,
    backup_runs,
    backups,
    certificates,
    compliance,
    conditions,
    configurations,
    connect,
    debug,
    definitions,
    drills,
    endpoints,
    evacuations,
    events,
    exec,
    explain,
    health,
    logs,
    maintenance,
    metrics,
    moves,
    orphans,
    plans,
    pods,
    rebalance,
    recover,
    repositories,
    restore,
    revisions,
    services,
    settings,
    snapshots,
    state,
    status,
    switchovers,
    uninstall,
    usage,
    version,
    volumes,
    work,
)
from holdfast.api.routes.earlier_releases import detailed_statuses
from holdfast.api.routes.pod_statuses import full_statuses, launched_statuses
from holdfast.api.routes.services import SERVICE_PREFIX
from holdfast.api.server.bodies import BodyLimit
from holdfast.api.server.openapi import DocumentedApi
from holdfast.api.server.parameters import Invalid
from holdfast.discovery.leader_watch import Undecided
from holdfast.printable import printable

MESSAGE_LENGTH = 10_000
"""An answer to a definition lists all that is wrong with it."""

OF_BOTH = (
    conditions.router,
    compliance.router,
    maintenance.router,
    evacuations.router,
    moves.shared,
    agents.router,
    orphans.router,
    repositories.router,
    endpoints.shared,
    definitions.shared,
    events.router,
    metrics.router,
    version.router,
    artifacts.shared,
    exec.shared,
)
"""The routes that a service has, and that a framework of many has for all services together."""

OF_SERVICE = (
    page.router,
    plans.router,
    work.router,
    pods.router,
    moves.router,
    rebalance.router,
    explain.router,
    logs.router,
    usage.router,
    exec.router,
    connect.router,
    recover.router,
    certificates.router,
    snapshots.router,  # before the volumes, which take any id
    volumes.router,
    backup_list.router,
    backup_runs.router,
    restore.router,
    backups.router,
    uninstall.router,
    endpoints.router,
    switchovers.router,
    drills.router,
    adoption.router,
    state.router,
    *OF_BOTH,
    definitions.router,
    settings.router,
    revisions.router,  # before the configurations, which take any id
    configurations.router,
    debug.router,
    debug.v2,
    health.router,
    status.router,
    artifacts.router,
    endpoints.own,  # last, because it takes any name
)
OF_FRAMEWORK = (page.router, services.router, status.of_framework, *OF_BOTH)

_OF_MANY = (["v1", "multi"], ["v1", "service"])

log = structlog.get_logger("holdfast.api")


def create_app(
    context: Context, credentials: CredentialsFile | None = None, names: Collection[str] = ()
) -> FastAPI:
    """Return the API. Every error is JSON, `{"message": ...}`.

    Without `credentials` everybody may do everything who asks for this machine or one of `names`.
    Roles hold for all services.
    """
    if context.many:
        app = _with_routes("many services", OF_FRAMEWORK)
        service = _with_routes("one service", OF_SERVICE, below=SERVICE_PREFIX)
        app.routes.insert(0, _ServicePaths(service.router, context))
    else:
        app = _with_routes("one service", OF_SERVICE)
        context = replace(context, service=context.framework.name)
    app.state.context = context
    app.state.launched_statuses = launched_statuses()
    app.state.detailed_statuses = detailed_statuses()
    app.state.full_statuses = full_statuses()
    app.state.names = {}
    app.add_middleware(BodyLimit)
    app.add_middleware(ReaderMask, context=context)
    app.add_middleware(Access, source=context, credentials=credentials, names=names)
    app.add_exception_handler(HTTPException, _http_error)
    app.add_exception_handler(RequestValidationError, _invalid_parameter)
    app.add_exception_handler(Unanswered, _unavailable)
    app.add_exception_handler(Undecided, _unavailable)
    app.add_exception_handler(ClientDisconnect, _gone)
    app.add_exception_handler(Exception, _unexpected)
    return app


def _with_routes(subject: str, routers: Iterable[APIRouter], below: str = "") -> FastAPI:
    """Return the routes with their OpenAPI document; they are served `below` a path."""
    app = DocumentedApi(
        below,
        title="Holdfast",
        version=__version__,
        description=f"The API of a Holdfast scheduler: {subject} on Apache Mesos.",
        docs_url=None,  # these pages load their scripts from elsewhere
        redoc_url=None,
    )
    app.mount("/v1/page", page.FILES)
    # `include_router` would build each route again for each application.
    app.routes.extend(route for router in routers for route in router.routes)
    return app


class _ServicePaths(BaseRoute):
    """Serves `/v1/service/NAME/...` with the routes `/v1/...` of a service."""

    def __init__(self, routes: APIRouter, context: Context) -> None:
        self._routes = routes
        self._context = replace(context, artifacts={}, streams=set())

    def matches(self, scope: Scope) -> tuple[Match, Scope]:
        return Match.FULL if f"{scope['path']}/".startswith(SERVICE_PREFIX) else Match.NONE, {}

    async def handle(self, scope: Scope, receive: Receive, send: Send) -> None:
        if not scope["path"].startswith(SERVICE_PREFIX):
            raise HTTPException(404)  # the router would redirect to the path with a slash
        given, slash, rest = scope["path"].removeprefix(SERVICE_PREFIX).partition("/")
        try:
            name = services.known_name(self._context.source.view, given)
        except Unknown as unknown:
            await as_json({"message": unknown.detail}, unknown.status_code)(scope, receive, send)
            return
        if not slash:  # links of the page are relative to it
            await RedirectResponse(f"{scope['path']}/")(scope, receive, send)
            return
        whole = rest == "openapi.json" or rest.startswith(("v1/", "v2/"))
        root = f"{SERVICE_PREFIX}{given}"
        path = f"{root}/{rest}" if whole or not rest else f"{root}/v1/{rest}"
        scope.update(root_path=root, path=path, raw_path=quote(path).encode())
        scope["context"] = replace(self._context, service=name)
        await self._routes(scope, receive, send)


async def _http_error(request: Request, error: Exception) -> Response:
    assert isinstance(error, HTTPException)
    text, more = error.detail, {}
    if error.status_code == 404 and text == "Not Found":
        document = f"{request.scope.get('root_path', '')}/openapi.json"
        text = f"There is nothing at {request.url.path}; {document} lists all paths."
        context = await context_of(request)
        if context.service is None:
            text += (
                " This scheduler runs many services, each with its own address: /v1/service/NAME."
            )
            more = {"services": services.suggested(context.source.view, request.url.path)}
        elif not context.many and request.url.path.split("/")[1:3] in _OF_MANY:
            text = (
                f"This scheduler runs the one service {context.service}, and was not started with"
                " --multi: it has no list of services, and none can be added. To change its"
                " service, type `holdfast update start`. Another one needs its own scheduler."
            )
    elif isinstance(error, UnknownInstance):
        context = await context_of(request)
        others = services.having(context.source.view, error.name)
        if others and context.service not in others:
            options = " or ".join(f"`-s {name.strip('/')}`" for name in others)
            text = f"{error.name} is an instance of another service. Add {options}."
    elif error.status_code == 405:
        text = f"{request.url.path} does not support {request.method}."
    return _message(text, error.status_code, error.headers, more)


async def _invalid_parameter(_request: Request, error: Exception) -> Response:
    """Answer 400 with the message of the first parameter's validator."""
    assert isinstance(error, RequestValidationError)
    first = error.errors()[0]
    cause = first.get("ctx", {}).get("error")
    text = (
        cause.about(first["loc"][1])
        if isinstance(cause, Invalid)
        else f"{first['loc'][1]}: {first['msg']}."
    )
    return _message(text, 400)


def _message(
    text: str,
    code: int,
    headers: Mapping[str, str] | None = None,
    more: Mapping[str, Any] | None = None,
) -> Response:
    message = printable(text, MESSAGE_LENGTH, keep="\n")
    answer = as_json({"message": message, **(more or {})}, code)
    answer.headers.update(headers or {})
    return answer


async def _unavailable(_request: Request, error: Exception) -> Response:
    return _message(str(error), 503)


async def _gone(_request: Request, _error: Exception) -> Response:
    """Answer a client that has left before it had sent its request: nobody reads this."""
    return Response(status_code=400)


async def _unexpected(request: Request, error: Exception) -> Response:
    log.error("a request failed", path=request.url.path, error=repr(error))
    return _message(
        f"The scheduler could not answer because of an internal error ({type(error).__name__})."
        " If the request was a command, check whether it was carried out. Tasks keep running."
        " The scheduler's log has the details.",
        500,
    )
