"""HTTP and TCP checks against servers of the test."""

import socket
import socketserver
import ssl
import subprocess
import threading
from contextlib import ExitStack, suppress
from itertools import chain, repeat

import pytest

from holdfast_executor.check_runner import CheckRunner
from holdfast_executor.checks import CommandCheck
from holdfast_executor.contract.launch import TaskLaunch
from holdfast_executor.contract.port_check import PortCheck
from holdfast_executor.port_check import PortCheckRun
from holdfast_executor.reactor import Reactor

OWN, OTHER = "127.0.0.7", "127.0.0.8"


def answer(status, head="", body=""):
    return [f"HTTP/1.1 {status} X\r\n{head}Content-Length: {len(body)}\r\n\r\n{body}"]


@pytest.fixture
def serve():
    """Start a server with the parts of its answers by path, on a port that nobody else uses."""

    def start(pages, host=OWN, tls=None):
        def handle(connection, *_):
            with suppress(OSError), tls.wrap_socket(connection, True) if tls else connection as own:
                for path in own.recv(9999).decode().split()[1:2]:
                    for part in pages[path]:
                        own.sendall(part.encode())
                    own.recv(1)

        with socket.socket() as free:
            free.bind(("", 0))
            port = free.getsockname()[1]
        server = stack.enter_context(socketserver.TCPServer((host, port), handle))
        threading.Thread(target=server.serve_forever, args=(0.01,), daemon=True).start()
        stack.callback(server.shutdown)
        return port

    with ExitStack() as stack:
        yield start


def result(port, scheme="http", path="/", statuses=(), timeout=30):
    reactor, found = Reactor(), []

    def done(*outcome):
        found.append(outcome)
        reactor.stop()

    run = PortCheckRun(reactor, PortCheck("health", scheme, port, path, statuses), OWN)
    times = CommandCheck("", (), {}, 0, 99, timeout)
    CheckRunner(reactor, times, run, done, pytest.fail, lambda _: 99, pytest.fail)
    reactor.run()
    (outcome,) = found
    return outcome


@pytest.mark.parametrize("scheme", ["tcp", "http"])
@pytest.mark.parametrize("host", [OWN, "127.0.0.1"])
def test_a_server_on_one_address_is_found(serve, monkeypatch, host, scheme):
    monkeypatch.setenv("http_proxy", f"http://{OTHER}:{serve({}, OTHER)}")
    code, text = result(serve({"/": answer(200)}, host), scheme)
    assert (code, f"{scheme}://{host}:" in text) == (0, True)


@pytest.mark.parametrize(
    ("page", "statuses", "code", "words"),
    [
        (answer(399), (), 0, "status 399"),
        (answer(400), (), 1, "status 400"),
        (answer(401), ((200, 200), (401, 403)), 0, "status 401"),
        (answer(204), ((200, 200),), 1, "status 204"),
        (["HTTP/1.1 204 X\r\n\r\n"], (), 0, "status 204"),
        (["HTTP/1.1 103 X\r\n\r\n", *answer(200)], (), 0, "status 200"),
        (answer(302, "Location: sick?a=1\r\n"), (), 1, "/sick: status 503: no quorum"),
        (answer(302, "Location: sick?a=1\r\n"), ((200, 399),), 0, "status 302"),
        (answer(302, "Location: /\r\n"), (), 1, "more than 10 redirects"),
        (answer(302, "Location: http://[\r\n"), (), 0, "status 302"),
        (["-ERR what\r\n\r\n"], (), 1, "not an HTTP response: '-ERR what'"),
        (chain(["HTTP/1.0 500 X\r\n\r\n"], repeat("x " * 999)), (), 1, "... (cut)"),
        (repeat("HTTP/1.1 100 X\r\n\r\n" * 99), (), 1, "too much data"),
    ],
)
def test_answers(serve, page, statuses, code, words):
    port = serve({"/": page, "/sick?a=1": answer(503, body="no\n\x1b[1mquorum")})
    found, text = result(port, statuses=statuses)
    assert (found, text[-len(words) :]) == (code, words)


def test_a_redirect_to_another_host_is_not_followed(serve):
    other = serve({"/": answer(500)}, OTHER)
    port = serve({"/": answer(307, f"Location: http://{OTHER}:{other}/\r\n")})
    assert result(port) == (0, f"http://{OWN}:{port}/: status 307")


def test_a_silent_server_times_out(serve):
    port = serve({"/": []})
    code, text = result(port, timeout=0.05)
    assert code is None
    assert text.startswith(f"no result within 0.05 s: http://{OWN}:{port}/: no ")


def test_a_closed_port_is_named(serve):
    port = serve({}, OTHER)
    code, text = result(port, "tcp", "")
    assert code == 1
    assert text.startswith(f"tcp://{OWN}:{port}: Connection refused; the instance listens at ")


def test_https_accepts_any_certificate(serve, tmp_path):
    make = "openssl req -x509 -newkey ed25519 -nodes -subj /CN=other -keyout key -out crt"
    subprocess.run(make.split(), cwd=tmp_path, check=True, capture_output=True)
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(tmp_path / "crt", tmp_path / "key")
    port = serve({"/": answer(200)}, tls=context)
    assert (result(port, "https")[0], result(port, "http")[0]) == (0, 1)


def test_a_failing_health_check_ends_the_task_and_says_why(agent, executor, serve):
    port = serve({"/": answer(503, body="no quorum")}, "127.0.0.1")
    checks = (PortCheck("health", "http", port, "/", ((200, 200),)),)
    launch = TaskLaunch("sleep 71", {}, port_checks=checks)
    assert (launch.requires, TaskLaunch.decode(launch.encode())) == ({"port-checks"}, launch)
    times = {"delay_seconds": 0, "interval_seconds": 0.01, "grace_period_seconds": 0}
    executor.launch(launch, health_check={"type": "COMMAND", "command": {"value": ""}, **times})
    why = f"3 times in a row: http://127.0.0.1:{port}/: status 503: no quorum"
    assert why in agent.status("TASK_KILLED")["message"]
