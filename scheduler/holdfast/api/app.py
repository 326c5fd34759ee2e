"""Creates the HTTP API as an ASGI application."""

from collections.abc import Callable, Collection, Mapping, Sequence
from typing import Any

import structlog
from fastapi import FastAPI, Request, Response
from starlette.exceptions import HTTPException
from starlette.requests import ClientDisconnect

from holdfast import __version__
from holdfast.api.access import Access
from holdfast.api.answers import ANSWER_SECONDS, as_json
from holdfast.api.bodies import BodyLimit
from holdfast.api.credentials import CredentialsFile
from holdfast.api.definition_bodies import Definitions, Read
from holdfast.api.openapi import DocumentedApi
from holdfast.api.orphan_routes import AskMaster, no_master
from holdfast.api.page import SERVICE, add_page
from holdfast.api.process_status import Vitals
from holdfast.api.routes import api_router
from holdfast.api.sessions import NO_EXECUTORS, Executors
from holdfast.api.source import ServiceSource, Unanswered, Views
from holdfast.backup.choice import FindBackups
from holdfast.backup.restic import no_backups
from holdfast.core.framework.config import framework_of
from holdfast.discovery.leader_watch import NO_LEADERS, Leaders, Undecided
from holdfast.mesos.agents import NO_AGENTS, Agents
from holdfast.printable import printable
from holdfast.service.hosted import Hosted

MESSAGE_LENGTH = 10_000
"""An answer to a definition lists all that is wrong with it."""

log = structlog.get_logger("holdfast.api")


def create_app(
    source: ServiceSource,
    artifacts: Mapping[str, bytes],
    answer_seconds: float = ANSWER_SECONDS,
    credentials: CredentialsFile | None = None,
    *,
    ask_master: AskMaster = no_master,
    agents: Agents = NO_AGENTS,
    executors: Executors = NO_EXECUTORS,
    vitals: Callable[[], Vitals] = Vitals,
    read: Read = Hosted.read,
    names: Collection[str] = (),
    find_backups: FindBackups = no_backups,
    leaders: Leaders = NO_LEADERS,
    settings: Mapping[str, str] | None = None,
) -> FastAPI:
    """Return the API over a running service. `artifacts` are the files agents fetch, by name.

    Every error is JSON, `{"message": ...}`. `answer_seconds` is how long a command waits for the
    engine; `ask_master` asks the leading master what it has, `agents` what tasks wrote and use.
    `vitals` tells how the process is, `read` reads definitions that operators give, `find_backups`
    asks the repositories, `leaders` tells which instances lead. Without `credentials` everybody may
    do everything who asks for this machine or one of `names`. For `settings` see `definitions_of`.
    """
    definitions = definitions_of(source, read, settings)
    app = open_app(
        *(source, artifacts, answer_seconds, ask_master, agents, executors, vitals, definitions),
        find_backups=find_backups,
        leaders=leaders,
    )
    app.add_middleware(Access, source=source, credentials=credentials, names=names)
    return app


def definitions_of(
    source: ServiceSource, read: Read = Hosted.read, settings: Mapping[str, str] | None = None
) -> Definitions:
    """Return how the definitions of a single service are read that operators give.

    `settings` are those that the scheduler's ready-made definition was read with. They count while
    that definition waits: the update that the scheduler advises must not reset them.
    """

    def waiting(_name: str) -> Mapping[str, str]:
        return settings if settings and source.view.held else {}

    return Definitions(
        lambda: framework_of(source.view.service), read, many=False, settings=waiting
    )


def open_app(
    source: ServiceSource,
    artifacts: Mapping[str, bytes],
    answer_seconds: float,
    ask_master: AskMaster,
    agents: Agents,
    executors: Executors,
    vitals: Callable[[], Vitals],
    definitions: Definitions,
    below: str = "",
    services: Views = dict,
    find_backups: FindBackups = no_backups,
    leaders: Leaders = NO_LEADERS,
) -> FastAPI:
    """Return the same for whoever has found out who asks, and has set `caller`.

    `below` is the path under which it is served, `services` are all that share its framework.
    """
    app = new_app("The API of a Holdfast scheduler: one service on Apache Mesos.", below)
    add_page(app, SERVICE)
    app.include_router(
        api_router(
            source,
            artifacts,
            answer_seconds,
            ask_master=ask_master,
            agents=agents,
            executors=executors,
            vitals=vitals,
            services=services,
            definitions=definitions,
            find_backups=find_backups,
            leaders=leaders,
        )
    )
    return app


def new_app(
    description: str, below: str = "", hosted: Callable[[str], Sequence[str]] | None = None
) -> FastAPI:
    """An application without routes, with what each of ours has around them.

    `hosted` returns the names in paths of the services of a framework of many, first the one that a
    path is about: the framework has no more paths of a single service than those that concern all.
    """
    app = DocumentedApi(
        below,
        title="Holdfast",
        version=__version__,
        description=description,
        docs_url=None,  # these pages load their scripts from elsewhere
        redoc_url=None,
    )

    async def http_error(request: Request, error: Exception) -> Response:
        assert isinstance(error, HTTPException)
        text, more = error.detail, {}
        if error.status_code == 404 and text == "Not Found":
            document = f"{request.scope.get('root_path', '')}/openapi.json"
            text = f"There is nothing at {request.url.path}; {document} lists all paths."
            if hosted is not None:
                text = (
                    f"{text} This scheduler runs many services, each with its own address:"
                    " /v1/service/NAME."
                )
                more = {"services": hosted(request.url.path)}
        elif error.status_code == 405:
            text = f"{request.url.path} does not support {request.method}."
        return _message(text, error.status_code, error.headers, more)

    app.add_middleware(BodyLimit)
    app.add_exception_handler(HTTPException, http_error)
    app.add_exception_handler(Unanswered, _unavailable)
    app.add_exception_handler(Undecided, _unavailable)
    app.add_exception_handler(ClientDisconnect, _gone)
    app.add_exception_handler(Exception, _unexpected)
    return app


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
