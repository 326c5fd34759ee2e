"""The limits and answers of real receivers, played by servers on this machine."""

import json
import socket
import ssl
import subprocess
import sys
import threading
from dataclasses import replace
from unittest.mock import patch
from urllib.parse import unquote
from xml.etree import ElementTree

import pytest
import requests
from aiosmtpd.controller import Controller
from apprise import Apprise
from apprise.plugins.discord import NotifyDiscord
from apprise.plugins.slack import NotifySlack
from apprise.plugins.telegram import NotifyTelegram
from apprise.url import URLBase
from click.testing import CliRunner

from holdfast.http_session import Answer, within
from holdfast.notify.failures import Busy, Gone, NotSent, Refused, of_answer
from holdfast.notify.lengths import CUT
from holdfast.notify.mail import mail_doubts
from holdfast.notify.message import Kind
from holdfast_cli.main import main
from tests.unit.notify.test_markup import DISCORD, SLACK, TELEGRAM, sent
from tests.unit.notify.test_targets import FIRING, RESOLVED, TOKEN, target
from tests.web_server import answering


@pytest.fixture
def server(monkeypatch):
    with answering() as server:
        monkeypatch.setattr(NotifyDiscord, "notify_url", server.url)
        monkeypatch.setattr(NotifyTelegram, "notify_url", f"{server.url}/bot")
        monkeypatch.setattr(URLBase, "throttle", lambda *_, **__: None)
        yield server


@pytest.fixture(params=["webhook", "opsgenie", "json", "discord", "telegram"])
def send(request, server, tmp_path):
    routes = {
        "webhook": {"webhook": server.url},
        "opsgenie": {"opsgenie": TOKEN, "opsgenie-url": server.url},
        "json": {"apprise": server.url.replace("http:", "json:")},
        "discord": {"apprise": DISCORD},
        "telegram": {"apprise": TELEGRAM},
    }
    return target(tmp_path, **routes[request.param])


def test_each_status_means_the_same_on_every_route(server, send):
    """Standard Webhooks, "Delivery success and failure": 3xx fails; heed `Retry-After`."""
    server.headers, server.pages = {"Retry-After": "20", "Location": "/login"}, {"/login": b""}
    kinds = {429: Busy, 503: Busy, 400: Refused, 413: Refused}
    for server.status in (302, 307, 400, 401, 413, 429, 500, 503):
        server.asked.clear()
        with pytest.raises((NotSent, Refused), match=f"HTTP {server.status}") as raised:
            send(FIRING)
        assert raised.type is kinds.get(server.status, NotSent)
        assert raised.value.pause == (0 if raised.type is Refused else 20)
        assert len(server.asked) == 1


def test_a_receiver_has_30_seconds_and_may_answer_at_length(server, send):
    """Standard Webhooks, "Request timeouts": 15 to 30 s. Apprise's url.py has 4 s."""
    server.body, adapter = b" " * 100_000, requests.adapters.HTTPAdapter
    with patch.object(adapter, "send", autospec=True, side_effect=adapter.send) as asked:
        send(FIRING)
    assert asked.call_args.kwargs["timeout"][1] == 30


def test_an_exchange_that_never_ends_is_given_up():
    ends = threading.Event()
    with pytest.raises(requests.ReadTimeout):
        within(0.01, ends.wait)
    ends.set()


@pytest.mark.parametrize(
    ("header", "body", "seconds"),
    [
        ("1.5", b"", 1.5),
        ("Sun, 06 Nov 1994 08:51:00 GMT", b"", 60),
        ("Sunday, 06-Nov-94 08:51:00 GMT", b"", 60),
        ("Sun Nov  6 08:51:00 1994", b"", 60),
        ("Sun, 06 Nov 1994 08:00:00 GMT", b"", 0),
        ("9" * 20, b"", 3600),
        *((odd, b"", 0) for odd in ("-1", "nan", "soon", "")),
        ("", b'{"ok":false,"parameters":{"retry_after":35}}', 35),
    ],
)
def test_the_forms_of_a_pause(header, body, seconds):
    """RFC 9110, 10.2.3: a date or seconds. Telegram's Bot API has `retry_after`."""
    headers = {"Retry-After": header, "Date": "Sun, 06 Nov 1994 08:50:00 GMT"}
    assert of_answer("http://a/", Answer(429, headers, body), "").pause == seconds


def test_a_webhook_that_is_gone_has_a_remedy(server, tmp_path):
    server.status = 410
    with pytest.raises(Gone, match="restart the scheduler"):
        target(tmp_path, webhook=server.url)(FIRING)


@pytest.mark.parametrize(("status", "option"), [(308, ""), (302, "?redirect=yes")])
def test_apprise_follows_a_redirect_that_is_harmless_or_allowed(server, tmp_path, status, option):
    server.status, server.headers, server.pages = status, {"Location": "/a/"}, {"/a/": b""}
    target(tmp_path, apprise=f"{server.url.replace('http:', 'json:')}/a{option}")(FIRING)
    assert [each.path for each in server.asked] == ["/a", "/a/"]


def test_apprise_follows_no_redirect_to_another_origin(server, tmp_path):
    with answering() as other:
        server.status, server.headers = 308, {"Location": f"{other.url}/token"}
        with pytest.raises(NotSent, match="308"):
            target(tmp_path, apprise=f"{server.url.replace('http:', 'json:')}/token")(FIRING)
        assert not other.asked


@pytest.mark.parametrize("signs", ["lost ", "容量💾", "<a>&_*"])
@pytest.mark.parametrize(
    ("url", "text_of", "most"),
    [
        (f"pagerduty://{'k' * 32}@{TOKEN}", lambda body: body["payload"]["summary"], 1024),
        (TELEGRAM, lambda body: body["text"], 4096),
        (f"{TELEGRAM}?format=markdown", lambda body: body["text"].replace("\\", ""), 4096),
        (DISCORD, lambda body: body["content"].replace("\\[", "["), 2000),
        (f"{SLACK}?blocks=yes", lambda b: b["attachments"][0]["blocks"][1]["text"]["text"], 3000),
        ("wecombot://key", lambda body: body["text"]["content"], 2048),
    ],
)
def test_a_long_text_fits_in_bytes_and_keeps_its_remedy(tmp_path, url, text_of, most, signs):
    """The limits are `body_maxlen` of Apprise's plugins; wecombot.py says that they are bytes."""
    text = text_of(sent(tmp_path, url, replace(FIRING, text=f"{signs * 2000}\nType this")))
    assert most // 4 < len(text.encode()) <= most
    assert CUT in text
    assert text.endswith("Type this")
    if url == TELEGRAM:
        assert [each.tag for each in ElementTree.fromstring(f"<p>{text}</p>")] == ["b"]


def test_a_retry_skips_recipients_who_have_the_message(server, tmp_path):
    send = target(tmp_path, apprise=f"{TELEGRAM}/200")
    server.judge = lambda asked: 200 if json.loads(asked.body)["chat_id"] == 100 else None
    for server.status, kind in ((500, NotSent), (403, Refused)):
        with pytest.raises(kind):
            send(FIRING)
    assert [json.loads(each.body)["chat_id"] for each in server.asked] == [100, 200, 200]


def test_an_archived_channel_of_slack_does_not_keep_a_message(server, tmp_path, monkeypatch):
    """Slack's chat.postMessage answers 200, with `ok` and `error` in the body."""
    monkeypatch.setattr(NotifySlack, "api_url", f"{server.url}/{{}}")

    def judge(asked):
        archived = "#old" in asked.body.decode()
        answer = {"ok": False, "error": "is_archived"} if archived else {"ok": True}
        server.body = json.dumps({**answer, "channel": "C1"}).encode()

    server.judge = judge
    with pytest.raises(Refused, match="is_archived") as raised:
        target(tmp_path, apprise="slack://xoxb-1234-1234-abc124/%23old/%23ops")(FIRING)
    assert not raised.value.doubtful


def test_a_part_of_a_split_message_is_no_delivery(server, tmp_path):
    send = target(tmp_path, apprise=f"{DISCORD}?overflow=split")
    server.judge = lambda asked: 400 if b"wrong" in asked.body else 200
    with pytest.raises(Refused) as raised:
        send(replace(FIRING, text=f"{'a ' * 1500}wrong"))
    assert raised.value.doubtful
    send(replace(FIRING, text="short"))
    assert b"short" in server.asked[-1].body


@pytest.fixture
def inbox(request):
    class Inbox:
        code = 250

        async def handle_RCPT(self, _server, _session, envelope, to, _options):
            if to.startswith("gone"):
                return f"550 <{to}>: User unknown"
            envelope.rcpt_tos.append(to)
            return "250 OK"

        async def handle_DATA(self, *_):
            return f"{self.code} not taken"

    inbox = Inbox()
    with socket.create_server(("127.0.0.1", 0)) as free:
        port = free.getsockname()[1]
    inbox.url = f"mailto://127.0.0.1:{port}?from=a@b.example&to=c@b.example"
    controller = Controller(inbox, "127.0.0.1", port, **getattr(request, "param", {}))
    controller.start()
    yield inbox
    controller.stop()


def test_the_code_of_a_mail_server_decides_on_a_retry(inbox, tmp_path):
    """RFC 5321, 4.2.1: 4yz is transient and 5yz permanent. RFC 4954, 6: 530 asks for a login."""
    send = target(tmp_path, apprise=inbox.url)
    for inbox.code, kind in ((451, NotSent), (530, NotSent), (552, Refused)):
        with pytest.raises(kind, match=f"{inbox.code}.*not taken") as raised:
            send(replace(FIRING, title="two\nlines"))
        assert raised.value.by_text == (kind is Refused)
    assert raised.value.doubtful  # Gmail reports its daily quota with such a code


@pytest.mark.parametrize("more", [",", "&cc="])
def test_a_refused_mailbox_is_named_and_the_others_get_no_second_mail(inbox, more, tmp_path):
    """Apprise's `sendmail` in plugins/email fails for a refused copy, though the mail went out."""
    words = r"only some recipients: the mail server refuses gone@b.example \(550 User unknown\)"
    with pytest.raises(Refused, match=words) as raised:
        target(tmp_path, apprise=f"{inbox.url}{more}gone@b.example")(FIRING)
    assert (raised.value.doubtful, raised.value.by_text) == (False, False)


@pytest.mark.parametrize("gets_worse", [True, False])
def test_opsgenie_shows_that_an_operator_must_act(server, tmp_path, gets_worse):
    """Creating an open alias changes nothing: see `UpdateAlerts` in Alertmanager's opsgenie.go.
    Jira's "Integration events" API can only create, acknowledge, close and add a note."""
    alerts = {}

    def judge(asked):
        if "/close?" in asked.path:
            return 202 if alerts.pop(asked.path.split("/")[1], None) else 404
        body = json.loads(asked.body)
        alerts.setdefault(body["alias"], body["message"])
        return 422 if len(body["message"]) > 130 or len(body["description"]) > 15_000 else 202

    server.judge = judge
    send = target(tmp_path, opsgenie=TOKEN, **{"opsgenie-url": f"{server.url}/"})
    if gets_worse:
        send(replace(FIRING, kind=Kind.FAILURE, title="down " * 40, text="<a>" * 5000))
    for _ in range(2):  # as after a failover
        send(replace(FIRING, id="later" if gets_worse else FIRING.key, title="needs an operator"))
        assert list(alerts.values()) == ["needs an operator"]
    send(RESOLVED)
    assert alerts == {}


def notify(command, folder, **route):
    target(folder, **route)
    return CliRunner().invoke(main, ["notify", command, str(folder / "notify.yml")])


def test_the_end_of_opsgenie_is_announced(tmp_path):
    """Atlassian's notice, as quoted in opsgenie/opsgenie-go-sdk-v2 issue 156."""
    assert "5 April 2027" in notify("check", tmp_path, opsgenie=TOKEN).stderr
    assert not notify("check", tmp_path, opsgenie=TOKEN, **{"opsgenie-url": "http://a"}).stderr


def test_the_test_finds_a_receiver_that_refuses_long_messages(server, tmp_path):
    server.judge = lambda asked: 413 if len(asked.body) > 10_000 else 200
    done = notify("test", tmp_path, webhook=server.url)
    assert (done.exit_code, "only without their details" in done.stdout) == (1, True)
    assert json.loads(server.asked[-1].body)["data"]["status"] == "resolved"


def test_the_test_keeps_a_pause_and_says_what_stays_open(server, tmp_path):
    statuses = [429, 200, 429, 429]
    server.judge, server.headers = lambda _: statuses.pop(0), {"Retry-After": "0.01"}
    assert "opened, but not resolved" in notify("test", tmp_path, webhook=server.url).stdout
    assert statuses == []


@pytest.mark.parametrize(("key", "scheme"), [("webhook", "https"), ("apprise", "jsons")])
def test_the_authorities_of_the_machine_are_trusted(key, scheme, tmp_path, monkeypatch):
    pem, context = tmp_path / "pem", ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    make = "req -x509 -newkey ed25519 -nodes -subj /CN=a -addext subjectAltName=IP:127.0.0.1"
    pem.write_bytes(subprocess.check_output(["openssl", *make.split(), "-keyout", "-"]))
    context.load_cert_chain(pem)
    for name in ("REQUESTS_CA_BUNDLE", "CURL_CA_BUNDLE"):
        monkeypatch.delenv(name, raising=False)
    with answering(context) as server:
        send = target(tmp_path, **{key: f"{scheme}://127.0.0.1:{server.url.rpartition(':')[2]}"})
        with pytest.raises(NotSent, match=r"fails in TLS: .* set SSL_CERT_FILE"):
            send(FIRING)
        monkeypatch.setenv("SSL_CERT_FILE", str(pem))
        send(FIRING)
        assert len(server.asked) == 1


@pytest.mark.parametrize(
    ("more", "remedy"),
    [
        ("mode=ssl", "mode=starttls"),
        ("mode=starttls", "no TLS"),
        ("user=a&pass=b", "only with TLS"),
    ],
)
def test_the_wrong_kind_of_connection_to_a_mail_server_has_its_remedy(
    inbox, more, remedy, tmp_path
):
    with pytest.raises(NotSent, match=remedy):
        target(tmp_path, apprise=f"{inbox.url}&{more}")(FIRING)


def test_a_mail_server_that_waits_for_tls(tmp_path):
    with socket.create_server(("127.0.0.1", 0)) as silent:
        url = f"mailtos://127.0.0.1:{silent.getsockname()[1]}?from=a@b.example&cto=0.2"
        with pytest.raises(NotSent, match="add mode=ssl"):
            target(tmp_path, apprise=url)(FIRING)


def test_a_chat_as_a_webhook_is_doubted_without_sending(tmp_path):
    done = notify("check", tmp_path, webhook="https://hooks.slack.com/services/a/b/c")
    assert "use `apprise`" in done.stderr


@pytest.mark.slow
def test_a_verbose_test_shows_no_path(server, tmp_path):
    target(tmp_path, webhook=f"{server.url}/{TOKEN}")
    command = [sys.executable, "-m", "holdfast_cli.main", "-v", "notify", "test", "notify.yml"]
    done = subprocess.run(command, cwd=tmp_path, capture_output=True, text=True, check=True)
    assert ("127.0.0.1" in done.stderr, TOKEN in done.stderr) == (True, False)


@pytest.mark.parametrize("inbox", [{"auth_require_tls": False}], indirect=True)
def test_a_password_that_mail_cannot_send_is_named_but_not_shown(inbox, tmp_path):
    """`SMTP.auth` in Python's smtplib encodes the login as ASCII."""
    target(tmp_path, apprise=inbox.url.replace("//", "//ops:%C3%84pfel@") + "&smtp=127.0.0.1")
    done = CliRunner().invoke(main, ["notify", "test", str(tmp_path / "notify.yml")])
    assert (done.exit_code, done.output.count("not ASCII"), "pfel" in done.output) == (1, 2, False)


@pytest.mark.parametrize("name", ["o'brien", "o%27brien", "jörg", "a+b"])
def test_a_mailbox_that_apprise_misreads_gets_a_warning(name, tmp_path):
    url = f"mailto://127.0.0.1?from=a@b.example&to={name}@b.example"
    target(tmp_path, apprise=url)
    done = CliRunner().invoke(main, ["notify", "check", str(tmp_path / "notify.yml")])
    is_read = (False, f"{unquote(name)}@b.example") in Apprise.instantiate(url).targets
    assert ("astray" in done.output) != is_read


@pytest.mark.parametrize("body", ['{"errcode":40035}', '{"code":19002}', '{"ok": false}'])
def test_an_error_in_the_body_of_a_success_is_no_delivery(server, body, tmp_path):
    send = target(tmp_path, webhook=server.url)
    server.body = b'{"errcode":0,"code":200,"echo":{"ok":false}}'
    send(FIRING)
    server.body = body.encode()
    with pytest.raises(NotSent, match=body[1:-1]):
        send(FIRING)


@pytest.mark.parametrize("between", [",", "%20", ";", "&", "&to="])
def test_a_recipient_that_apprise_drops_gets_a_warning(between):
    url = f"mailto://127.0.0.1?from=a@b.example&to=c@b.example{between}d@b.example"
    assert len(Apprise.instantiate(url).targets) + len(list(mail_doubts(url))) == 2
