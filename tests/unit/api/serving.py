"""The API under test: over real connections, or called within the process."""

from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

from fastapi.testclient import TestClient
from starlette.types import ASGIApp

from holdfast.api.app import create_app
from holdfast.api.context import Context, no_master
from holdfast.api.server.server import ApiServer
from holdfast.core.framework.view import FrameworkView
from holdfast.discovery.leader_watch import NO_LEADERS
from tests.unit.api.many import FRAMEWORK


class FrameworkOfOne:
    """A framework whose only service is that of `source`."""

    def __init__(self, source):
        self._source = source

    @property
    def view(self):
        view = self._source.view
        return FrameworkView(
            view.framework_id, view.connected, {FRAMEWORK.name: view}, {}, frozenset()
        )

    def events_of(self, service):
        return self._source.events

    def __getattr__(self, name):
        return getattr(self._source, name)


def single_app(source, credentials=None, names=(), **context):
    """Return the API of a scheduler whose only service is that of `source`."""
    return create_app(Context(FrameworkOfOne(source), FRAMEWORK, **context), credentials, names)


def multi_app(source, credentials=None, names=(), **context):
    """Return the API of a scheduler with `--multi`."""
    return create_app(Context(source, FRAMEWORK, many=True, **context), credentials, names)


def app_of(
    source, credentials=None, ask_master=no_master, names=("testserver",), leaders=NO_LEADERS
):
    """Return the API over `source`, with an artifact and a short wait for commands."""
    return single_app(
        source,
        credentials,
        names,
        artifacts={"executor.pyz": b"zip\x00app"},
        answer_seconds=0.2,
        ask_master=ask_master,
        leaders=leaders,
    )


def client_of(
    source, credentials=None, ask_master=no_master, raise_server_exceptions=True, leaders=NO_LEADERS
):
    """Return a client of the API over `source`, which calls it within this process."""
    app = app_of(source, credentials, ask_master, leaders=leaders)
    return TestClient(app, raise_server_exceptions=raise_server_exceptions)


@contextmanager
def serving(
    app: ASGIApp, host: str = "127.0.0.1", port: int = 0, tls: tuple[Path, Path] | None = None
) -> Iterator[str]:
    """The URL of a server with this application, on a free port unless one is given."""
    server = ApiServer(app, host, port, tls)
    server.start()
    shown = "localhost" if tls else host
    try:
        yield f"{'https' if tls else 'http'}://{shown}:{server.port}"
    finally:
        server.stop()
