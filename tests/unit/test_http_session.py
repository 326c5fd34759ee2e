"""Who is asked through a proxy, whose certificates are accepted, and how long answers may take."""

import threading
import time
from collections.abc import Iterator
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from typing import Any

import pytest

from holdfast.core.effects import AskDisruption, InspectAgent
from holdfast.engine.agent_inspector import inspect
from holdfast.engine.disruption_url import check_by_url
from holdfast.http_session import BadAnswer, ask, is_loopback, open_session, proxies_for, trusted
from holdfast.mesos.access import Access
from holdfast.service.disruption_model import DisruptionCheck
from holdfast_cli.client.connection import Connection
from holdfast_cli.errors import Unreachable


class Proxy(ThreadingHTTPServer):
    """Notes which URLs it is asked for, and answers 502; drips the body when it is slow."""

    daemon_threads = True
    slow = False

    def __init__(self) -> None:
        super().__init__(("127.0.0.1", 0), Handler)
        self.asked: list[str] = []
        self.url = f"http://127.0.0.1:{self.server_address[1]}"
        threading.Thread(target=self.serve_forever, daemon=True).start()


class Handler(BaseHTTPRequestHandler):
    server: Proxy

    def do_GET(self) -> None:
        self.server.asked.append(self.path)
        self.send_response(502)
        length = 6000 if self.server.slow else 30  # that outlasts the timeout of a test
        self.send_header("Content-Length", str(length))
        self.end_headers()
        for _ in range(length):
            time.sleep(0.1 if self.server.slow else 0)
            try:
                self.wfile.write(b"x")
            except OSError:
                return  # the other side has had enough

    do_POST = do_GET

    def log_message(self, format: str, *args: Any) -> None:
        pass


@pytest.fixture
def proxy(monkeypatch: pytest.MonkeyPatch) -> Iterator[Proxy]:
    """The proxy that the environment names, but for `inside.example`."""
    server = Proxy()
    for name in ("http_proxy", "https_proxy", "HTTP_PROXY", "HTTPS_PROXY"):
        monkeypatch.setenv(name, server.url)
    for name in ("no_proxy", "NO_PROXY"):
        monkeypatch.setenv(name, "inside.example")
    yield server
    server.shutdown()
    server.server_close()


def test_nothing_inside_the_cluster_is_asked_through_a_proxy(proxy: Proxy) -> None:
    url = "http://node-0.invalid:1"
    check = check_by_url(AskDisruption("q", "db", DisruptionCheck(url), {"pod": "db-0"}, {}))
    assert "cannot be resolved" in check.reason
    assert "cannot be resolved" in inspect(Access(), InspectAgent("a1", url)).reason
    assert not proxy.asked


def test_the_command_line_goes_through_the_proxy_unless_told_otherwise(proxy: Proxy) -> None:
    for url in ("http://scheduler.invalid:8080", "http://inside.example:1", "http://127.9.9.9:1"):
        with pytest.raises(Unreachable):
            Connection(url).get("plans")
    assert proxy.asked == ["http://scheduler.invalid:8080/v1/plans"]
    assert proxies_for("https://inside.example") == {}


@pytest.mark.parametrize("host", ["127.0.0.1", "127.3.2.1", "::1", "localhost"])
def test_this_machine(host: str) -> None:
    assert is_loopback(host)
    assert not is_loopback("10.0.0.1")


def test_an_answer_that_drips_in_is_given_up(proxy: Proxy) -> None:
    proxy.slow = True
    with open_session() as session, pytest.raises(BadAnswer, match=r"more than 0\.3 s"):
        ask(session, "GET", proxy.url, 0.3)


def test_whom_the_machine_trusts(monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> None:
    for name in ("REQUESTS_CA_BUNDLE", "CURL_CA_BUNDLE"):
        monkeypatch.delenv(name, raising=False)
    own = tmp_path / "authorities.pem"
    own.touch()
    monkeypatch.setenv("SSL_CERT_FILE", str(own))
    assert trusted() == str(own)
    monkeypatch.setenv("SSL_CERT_FILE", str(tmp_path / "none.pem"))
    assert trusted() is True
    monkeypatch.setenv("REQUESTS_CA_BUNDLE", str(own))
    assert open_session().verify == str(own)
    assert open_session(False).verify is False
