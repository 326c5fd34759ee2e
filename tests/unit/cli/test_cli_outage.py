"""Commands that run for long outlive every error of the other side, and say so."""

import json
import socket
import threading
from contextlib import suppress
from types import SimpleNamespace

import pytest
import requests
from dnslib import DNSRecord

from holdfast import http_session
from holdfast_cli.admin import dns
from holdfast_cli.client.connection import Connection
from holdfast_cli.display import watch
from holdfast_cli.errors import Unreachable
from holdfast_cli.observe import events, status, top
from tests.unit.cli.test_cli_dns import BODY, DOMAIN, data
from tests.web_server import answering

MESSAGE = b'{"message": "No."}'
ERRORS = [
    *((code, MESSAGE) for code in (400, 401, 403, 429, 500, 503)),
    *((code, b"<html>\xff") for code in (200, 302, 401, 403, 404, 502)),
    *((200, body) for body in (b"", b'{"a', b"{}", b"[]", b"null", b'{"status": "ok"}')),
    (200, b"[" * 100_000),
]
USAGE = b'{"pods": []}'
EVENT = {"id": 7, "at": 0, "kind": "decision", "what": None, "text": "at last"}


@pytest.fixture
def other():
    with answering() as server:
        yield server


def between_requests(monkeypatch, steps):
    """Take a step in place of each pause, and press Ctrl-C after the last."""

    def sleep(_seconds):
        if next(steps, "end") == "end":
            raise KeyboardInterrupt

    for module in (status, top, watch):
        monkeypatch.setattr(module, "sleep", sleep)
    monkeypatch.setattr(events, "time", SimpleNamespace(sleep=sleep))


def test_dns_keeps_its_names(other, capsys):
    names, question = dns.Names([Connection(other.url)], 2), f"db-0-node.{DOMAIN}"
    for error in (*ERRORS, (404, MESSAGE)):
        for other.status, other.body in ((200, json.dumps(BODY).encode()), error, error):
            names.refresh()
        reply = names.respond(DNSRecord.question(question).pack(), False)
        assert data(DNSRecord.parse(reply)) == ["10.0.0.1"]
        assert capsys.readouterr().err.count("The last names remain") == 1


@pytest.mark.parametrize(
    ("command", "fails", "works"),
    [
        ("top --watch", "Retrying", "answers again"),
        ("status --watch", "is not known since", "etcd-0"),
        ("plan show deploy --watch --json", "Retrying", "answers again"),
        ("events --follow", "Reconnecting", "at last"),
    ],
)
def test_watchers_go_on(run, url, other, monkeypatch, command, fails, works):
    good = {
        "top": USAGE,
        "status": requests.get(f"{url}/v1/status", timeout=10).content,
        "plan": json.dumps({**watch.NOT_KNOWN, "status": "IN_PROGRESS"}).encode(),
        "events": f"data: {json.dumps(EVENT)}\n\n".encode(),
    }[command.split()[0]]
    stream = {"Content-Type": "text/event-stream"}
    other.body, other.headers = good, stream
    other.pages = {"/v1/events?limit=20": b'{"events": []}'}
    answers = [*((*each, {}) for each in ERRORS), (200, b"data: {\n\n", stream)]

    def steps():
        for answer in answers:
            for other.status, other.body, other.headers in (answer, answer, (200, good, stream)):
                yield

    between_requests(monkeypatch, steps())
    done = run(*command.split(), at=other.url)
    _, *after_each = done.output.split(fails)
    assert len(after_each) == len(answers), done.exception
    assert all(works in each for each in after_each)


@pytest.mark.parametrize("command", ["dns", "status --watch", "plan show a --watch", "events -f"])
def test_a_token_that_is_wrong_from_the_start_ends_it(run, other, command):
    other.status, other.body = 401, MESSAGE
    assert run(*command.split(), at=other.url).exit_code == 7


def test_the_token_can_be_replaced_meanwhile(run, other, monkeypatch, tmp_path):
    file, other.body = tmp_path / "token", USAGE
    file.write_text("old\n")

    def steps():
        yield file.unlink()
        yield file.touch()
        yield file.write_text("\ufeffnew\r\n")

    between_requests(monkeypatch, steps())
    done = run(f"--token-file={file}", "top", "--watch", at=other.url)
    assert [each.headers["Authorization"] for each in other.asked] == ["Bearer old", "Bearer new"]
    assert done.stderr.count(f"Write a valid token into {file}") == 2


def test_an_answer_that_trickles_is_given_up(monkeypatch):
    monkeypatch.setattr(http_session, "CONNECT_SECONDS", 0.2)
    over = threading.Event()

    def trickle():
        with listener.accept()[0] as connection, suppress(ConnectionError):
            connection.sendall(b"HTTP/1.1 200 OK\r\n\r\n")
            while not over.wait(0.01):
                connection.sendall(b" ")

    with socket.create_server(("127.0.0.1", 0)) as listener:
        threading.Thread(target=trickle, daemon=True).start()
        api = Connection(f"http://127.0.0.1:{listener.getsockname()[1]}")
        api.read_seconds = 0.2
        with pytest.raises(Unreachable):
            api.get("names")
        over.set()
