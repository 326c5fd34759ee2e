"""Pages in a real browser that try to give orders, and to read, without being asked."""

import json
import time
from collections.abc import Callable, Iterator
from dataclasses import replace
from pathlib import Path
from typing import NamedTuple
from urllib.parse import urlsplit

import pytest
from starlette.types import ASGIApp, Message, Receive, Scope, Send

from holdfast.api.auth.credentials_file import CredentialsFile
from tests.chromium import browsing
from tests.unit.api.pictures import Source
from tests.unit.api.serving import app_of, serving
from tests.unit.api.test_api_access import KEY, document, pem, write
from tests.web_server import WebServer, answering

SECONDS = 20.0


class Request(NamedTuple):
    """What the browser asked the API for, and the status it got."""

    method: str
    path: str
    status: int


class Api:
    """The API as `api.example`, with pages of its own; the one at `/login` needs a password."""

    def __init__(self, app: ASGIApp) -> None:
        self._app = app
        self.pages: dict[str, str] = {}
        self.asked: list[Request] = []
        self.url = ""

    async def __call__(self, scope: Scope, receive: Receive, send: Send) -> None:
        async def noted(message: Message) -> None:
            if message["type"] == "http.response.start":
                request = Request(scope["method"], scope["path"], message["status"])
                self.asked.append(request)
            await send(message)

        page = self.pages.get(scope["path"])
        if page is None:
            await self._app(scope, receive, noted)
            return
        headers = [
            (b"content-type", b"text/html"),
            (b"www-authenticate", b'Basic realm="holdfast"'),
        ]
        known = "login" not in scope["path"] or b"authorization" in dict(scope["headers"])
        status = 200 if known else 401
        await send({"type": "http.response.start", "status": status, "headers": headers})
        await send({"type": "http.response.body", "body": page.encode()})

    def orders(self) -> dict[str, int]:
        """The paths that orders were sent to, and how each was answered."""
        return {one.path: one.status for one in self.asked if one.method != "GET"}


@pytest.fixture
def source() -> Source:
    return Source()


@pytest.fixture
def api(source: Source) -> Iterator[Api]:
    yield from _served(Api(app_of(source, names=["api.example"])))


@pytest.fixture
def closed_api(source: Source, tmp_path: Path) -> Iterator[Api]:
    """One that asks for credentials."""
    write(tmp_path / "credentials.yml", document())
    (tmp_path / "key.pem").write_bytes(pem(KEY))
    credentials = CredentialsFile(tmp_path / "credentials.yml")
    yield from _served(Api(app_of(source, credentials, names=["api.example"])))


def _served(api: Api) -> Iterator[Api]:
    with serving(api) as url:
        api.url = f"http://api.example:{urlsplit(url).port}"
        yield api


@pytest.fixture
def site() -> Iterator[WebServer]:
    """Another site, at `evil.example` and, from its address, on another port of the API's host."""
    with answering() as server:
        server.headers = {"Content-Type": "text/html"}
        yield server


def until(happened: Callable[[], bool]) -> None:
    deadline = time.monotonic() + SECONDS
    while not happened():
        assert time.monotonic() < deadline, "the browser did not do it"
        time.sleep(0.02)


def form(action: str, kind: str = "application/x-www-form-urlencoded", more: str = "") -> str:
    """A page that sends a form as soon as it is shown."""
    return (
        f'{more}<form method=post enctype="{kind}" action="{action}"><input name=yaml value=x>'
        "</form><script>document.forms[0].submit()</script>"
    )


def script(action: str, options: dict[str, object]) -> str:
    return f"<script>fetch({json.dumps(action)}, {json.dumps(options)})</script>"


def test_pages_of_other_sites_give_no_orders(
    api: Api, site: WebServer, source: Source, tmp_path: Path
) -> None:
    def pod(name: str) -> str:
        return f"{api.url}/v1/pod/{name}/restart"

    no_referrer = '<meta name="referrer" content="no-referrer">'
    site.pages = {
        "/form": form(pod("form")).encode(),
        "/text": form(pod("text"), "text/plain").encode(),
        "/upload": form(pod("upload"), "multipart/form-data").encode(),
        "/silent": form(pod("silent"), more=no_referrer).encode(),
        "/fetch": script(
            pod("fetch"), {"method": "POST", "mode": "no-cors", "credentials": "include"}
        ).encode(),
        "/delete": script(f"{api.url}/v1/volumes/volume-old", {"method": "DELETE"}).encode(),
    }
    port = urlsplit(site.url).port
    frames = [f"<iframe src=http://evil.example:{port}{path}></iframe>" for path in site.pages]
    frames.append(f"<iframe src=http://api.example:{port}/form2></iframe>")
    frames.append(f"<iframe sandbox='allow-scripts allow-forms' src={site.url}/form3></iframe>")
    site.pages |= {
        "/form2": form(pod("other-port")).encode(),
        "/form3": form(pod("sandbox")).encode(),
        "/": "".join(frames).encode(),
    }
    tried = {
        f"/v1/pod/{name}/restart"
        for name in ("form", "text", "upload", "silent", "fetch", "other-port", "sandbox")
    } | {"/v1/volumes/volume-old"}
    with browsing(f"http://evil.example:{port}/", tmp_path):
        until(lambda: api.orders().keys() >= tried)
    assert set(api.orders().values()) == {403}
    assert source.commands == []


@pytest.mark.slow
def test_a_remembered_password_gives_no_orders_to_other_sites(
    closed_api: Api, site: WebServer, source: Source, tmp_path: Path
) -> None:
    closed_api.pages["/login"] = (
        "<script>fetch(origin + '/v1/pod/etcd-0/restart', {method: 'POST'})"
        f".then(() => location = 'http://evil.example:{urlsplit(site.url).port}/')</script>"
    )
    site.pages = {"/": form(f"{closed_api.url}/v1/pod/etcd-1/restart").encode()}
    login = f"{closed_api.url}/login".replace("//", "//ann:right@")
    with browsing(login, tmp_path):
        until(lambda: "/v1/pod/etcd-1/restart" in closed_api.orders())
    assert closed_api.orders() == {"/v1/pod/etcd-0/restart": 200, "/v1/pod/etcd-1/restart": 403}
    assert [given.target for given in source.commands] == ["etcd-0"]


@pytest.mark.slow
def test_a_name_that_is_turned_to_this_machine_reads_nothing(
    api: Api, source: Source, tmp_path: Path
) -> None:
    port = urlsplit(api.url).port
    api.pages["/page/rebound"] = (
        "<script>fetch('/v1/configurations/target')"
        ".then(() => fetch('/v1/pod/etcd-0/restart', {method: 'POST'}))</script>"
    )
    with browsing(f"http://evil.example:{port}/page/rebound", tmp_path):
        until(lambda: bool(api.orders()))
    assert set(api.asked) >= {
        Request("GET", "/v1/configurations/target", 403),
        Request("POST", "/v1/pod/etcd-0/restart", 403),
    }
    assert source.commands == []


@pytest.mark.slow
def test_a_text_is_no_script_of_other_sites(
    api: Api, site: WebServer, source: Source, tmp_path: Path
) -> None:
    """Much that is no JavaScript is read as such, and what it sets can be seen."""
    source.view = replace(source.view, stored_files={"VERSION": "layoutVersion=63"})
    site.pages = {
        "/": f"<script src={api.url}/v1/state/files/VERSION></script>"
        "<script>fetch('/seen?' + window.layoutVersion)</script>".encode()
    }
    with browsing(f"http://evil.example:{urlsplit(site.url).port}/", tmp_path):
        until(lambda: any(one.path.startswith("/seen") for one in site.asked))
    assert Request("GET", "/v1/state/files/VERSION", 200) in api.asked
    assert "/seen?undefined" in [one.path for one in site.asked]


@pytest.mark.slow
def test_a_page_of_the_api_gives_orders(api: Api, source: Source, tmp_path: Path) -> None:
    api.pages["/page/own"] = form("/v1/pod/etcd-0/restart")
    with browsing(f"{api.url}/page/own", tmp_path):
        until(lambda: bool(api.orders()))
    assert api.orders() == {"/v1/pod/etcd-0/restart": 200}
