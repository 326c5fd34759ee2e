"""The server on real sockets of this machine."""

import contextlib
import resource
import socket
import threading
import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest
import requests
from structlog.testing import capture_logs

from holdfast.api.auth.origins import network_of
from holdfast.api.server import connections
from holdfast.api.server.server import STOP_SECONDS, AddressError, ApiServer, PortTaken
from holdfast.service.hosted import Hosted
from holdfast.service.model import ServiceSpec
from holdfast.service.problems import ServiceError
from tests.unit.api.pictures import Source
from tests.unit.api.serving import app_of, serving, single_app


@pytest.fixture
def server() -> Iterator[ApiServer]:
    server = ApiServer(app_of(Source()), "127.0.0.1", 0)
    server.start()
    yield server
    server.stop()


def url(server: ApiServer, path: str) -> str:
    return f"http://127.0.0.1:{server.port}{path}"


def test_it_answers_as_soon_as_it_started_on_the_port_it_took(server: ApiServer) -> None:
    assert server.port > 0
    assert requests.get(url(server, "/v1/plans"), timeout=10).json() == [
        "deploy",
        "recovery",
        "backup",
    ]


def test_many_ask_at_once(server: ApiServer) -> None:
    def ask(_: int) -> int:
        return requests.get(url(server, "/v1/pod/status"), timeout=30).status_code

    with ThreadPoolExecutor(16) as pool:
        assert set(pool.map(ask, range(100))) == {200}


def test_a_taken_port_is_named(server: ApiServer) -> None:
    second = ApiServer(app_of(Source()), "127.0.0.1", server.port)
    with pytest.raises(PortTaken) as caught:
        second.start()
    assert f"port {server.port} on 127.0.0.1" in str(caught.value)
    second.stop()


@pytest.mark.parametrize("host", ["192.0.2.1", "no-such-host.invalid"])
def test_an_address_of_another_machine_is_named(host: str) -> None:
    server = ApiServer(app_of(Source()), host, 0)
    with pytest.raises(AddressError, match=f"{host} is not an address of this machine"):
        server.start()


def test_stopping_ends_the_thread_and_frees_the_port() -> None:
    before = set(threading.enumerate())
    server = ApiServer(app_of(Source()), "127.0.0.1", 0)
    server.start()
    requests.get(url(server, "/v1/plans"), timeout=10)
    server.stop()
    left = {each.name for each in set(threading.enumerate()) - before}
    assert left <= {"reader_0"}, "that one belongs to the application, and ends with it"
    with pytest.raises(requests.ConnectionError):
        requests.get(url(server, "/v1/plans"), timeout=10)
    again = ApiServer(app_of(Source()), "127.0.0.1", server.port)
    again.start()
    again.stop()


def test_stopping_does_not_wait_for_a_client_that_says_nothing() -> None:
    server = ApiServer(app_of(Source()), "127.0.0.1", 0)
    server.start()
    with socket.create_connection(("127.0.0.1", server.port)):
        before = time.monotonic()
        server.stop()
        assert time.monotonic() - before < 4 * STOP_SECONDS


def test_it_serves_ipv6_too() -> None:
    server = ApiServer(app_of(Source()), "::1", 0)
    try:
        server.start()
    except AddressError:
        pytest.skip("no IPv6 on this machine")
    try:
        answer = requests.get(f"http://[::1]:{server.port}/v1/plans", timeout=10)
        assert answer.status_code == 200
    finally:
        server.stop()


# -- clients that hold connections ------------------------------------------------------------


ESTABLISHED = "01"
"""As /proc/net/tcp has it."""
HALF = b"GET /v1/plans HTTP/1.1\r\nHost: 127.0.0.1\r\nX: "
HALF_BODY = b"POST /v1/plans/backup/start HTTP/1.1\r\nHost: 127.0.0.1\r\nContent-Length: 9\r\n\r\n{"


@pytest.fixture
def small(monkeypatch: pytest.MonkeyPatch) -> Iterator[ApiServer]:
    """A server with room for 40 connections, 10 of them from one client."""
    monkeypatch.setattr(connections, "MOST_CONNECTIONS", 40)
    yield from _running()


@pytest.fixture
def hasty(monkeypatch: pytest.MonkeyPatch) -> Iterator[ApiServer]:
    """A server that waits half a second for a request."""
    monkeypatch.setattr(connections, "LIMITS", dict.fromkeys(connections.LIMITS, 0.5))
    yield from _running()


def _running() -> Iterator[ApiServer]:
    server = ApiServer(app_of(Source()), "127.0.0.1", 0)
    server.start()
    yield server
    server.stop()


def connect(server: ApiServer, sent: bytes, address: str = "127.0.0.1") -> socket.socket:
    client = socket.create_connection(("127.0.0.1", server.port), 10, (address, 0))
    client.sendall(sent)
    return client


def is_closed(client: socket.socket) -> bool:
    client.setblocking(False)
    try:
        return client.recv(1) == b""
    except BlockingIOError:
        return False
    except ConnectionError:
        return True


@pytest.mark.parametrize("sent", [b"", HALF, HALF_BODY])
def test_half_sent_requests_end(hasty: ApiServer, sent: bytes) -> None:
    """Also when the client goes on sending, a little at a time."""
    with capture_logs() as logged, connect(hasty, sent) as client:
        begin = time.monotonic()
        while not is_closed(client):
            assert time.monotonic() < begin + 10
            with contextlib.suppress(ConnectionError):
                client.send(b"x" if sent == HALF else b"")
            time.sleep(0.05)
        assert time.monotonic() > begin + 0.3
    assert [line["log_level"] for line in logged] == ["warning"]


def test_a_connection_is_kept_for_the_next_request(hasty: ApiServer) -> None:
    with requests.Session() as session:
        begin = time.monotonic()
        while time.monotonic() < begin + 1.0:
            assert session.get(url(hasty, "/v1/plans"), timeout=10).status_code == 200
            time.sleep(0.2)


def test_half_sent_requests_keep_nobody_out(small: ApiServer) -> None:
    with capture_logs() as logged, contextlib.ExitStack() as held:
        clients = []
        for number in range(100):
            address = f"127.0.0.{number % 5 + 1}"
            clients.append(held.enter_context(connect(small, HALF, address)))
            if number % 10 == 9:
                answer = requests.get(url(small, "/v1/plans"), timeout=5)
                assert answer.status_code == 200
        held.enter_context(connect(small, HALF))  # all before have been accepted
        assert sum(not is_closed(client) for client in clients) <= 40
        assert sum(not is_closed(client) for client in clients[::5]) <= 10
    assert len(logged) == 1


def test_the_limit_of_open_files_is_raised_and_half_of_it_left_to_others() -> None:
    before = resource.getrlimit(resource.RLIMIT_NOFILE)
    hard = before[1]
    try:
        resource.setrlimit(resource.RLIMIT_NOFILE, (256, hard))
        assert connections.most_connections() <= resource.getrlimit(resource.RLIMIT_NOFILE)[0] // 2
        assert resource.getrlimit(resource.RLIMIT_NOFILE)[0] == min(hard, connections.OPEN_FILES)
    finally:
        resource.setrlimit(resource.RLIMIT_NOFILE, before)


def test_an_ipv6_client_has_a_whole_network() -> None:
    assert network_of("fd00::1") == network_of("fd00::ffff:1%eth0")
    assert network_of("fd00:0:0:1::1") != network_of("fd00::1")
    assert network_of("10.0.0.5") == "10.0.0.5"


def test_an_answer_that_nobody_reads_ends(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(connections, "READ_SECONDS", 1.0)
    server = ApiServer(single_app(Source(), artifacts={"large": bytes(500_000)}), "127.0.0.1", 0)
    server.start()
    with socket.socket() as client:
        client.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 4096)
        client.connect(("127.0.0.1", server.port))
        client.sendall(b"GET /v1/artifacts/large HTTP/1.1\r\nHost: 127.0.0.1\r\n\r\n")
        ours = f":{server.port:04X} 0100007F:{client.getsockname()[1]:04X} {ESTABLISHED}"
        assert ours in Path("/proc/net/tcp").read_text()
        deadline = time.monotonic() + 4  # before that of the next request
        while ours in Path("/proc/net/tcp").read_text():
            assert time.monotonic() < deadline
            time.sleep(0.05)
    server.stop()


# -- what requests bring ----------------------------------------------------------------------


def test_others_are_answered_while_a_definition_is_read() -> None:
    begun, go_on = threading.Event(), threading.Event()

    def read(_definition: Hosted) -> ServiceSpec:
        begun.set()
        assert go_on.wait(20)
        raise ServiceError("svc.yml", [])

    app = single_app(Source(), read=read)
    with serving(app) as base, ThreadPoolExecutor(1) as pool:
        path = f"{base}/v1/configurations/target"
        update = pool.submit(requests.put, path, data=b"name: etcd", timeout=30)
        assert begun.wait(20)
        try:
            assert requests.get(f"{base}/v1/plans", timeout=5).status_code == 200
            assert not update.done()
        finally:
            go_on.set()
        assert update.result().status_code == 400
