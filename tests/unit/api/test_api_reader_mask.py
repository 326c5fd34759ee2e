"""A reader gets no secret from any route. The routes are found in the application itself."""

import base64
import itertools
import json
import re
import threading
from dataclasses import replace
from urllib.parse import quote

import pytest
from fastapi import Response
from fastapi.responses import StreamingResponse
from fastapi.testclient import TestClient

from holdfast.api import app as application
from holdfast.api.answers import as_json, as_text, new_router
from holdfast.api.auth.credentials import digest_of
from holdfast.api.auth.credentials_file import CredentialsFile
from holdfast.api.context import Context, Current
from holdfast.api.masking.bodies import masked_strings, masked_text
from holdfast.api.masking.known_secrets import KnownSecrets
from holdfast.core import effects as ef
from holdfast.core import events as ev
from holdfast.core.framework.config import framework_of
from holdfast.core.records.scheduler_starts import SchedulerStart
from holdfast.engine.timer import Timer
from holdfast.mesos.messages import TaskState, TaskStatus
from holdfast.service import redact
from holdfast.service.changed_values import changed_values
from holdfast.service.encode import with_all_keys
from holdfast.service.load import loads
from holdfast.service.recipe import Recipe
from holdfast.service.redact import NOT_SHOWN
from holdfast.service.settings.present import present_settings
from tests.unit.cli.test_cli_settings import MANY, OURS, Schedulers
from tests.unit.core.world import Agent

SVC_YML = """\
settings:
  DB_PASSWORD: {}
  ADMIN_PASSWORD: {default: MARK-default}
  HARMLESS: {description: A password under another name}
name: db
pods:
  db:
    count: 1
    uris: ['https://ann:MARK-login-<n>@files.example/a.tgz?sig=MARK-signature-<n>']
    tasks:
      server:
        goal: RUNNING
        cmd: |
          serve -a {{{DB_PASSWORD}}} -b {{DB_PASSWORD}} -c {{{ADMIN_PASSWORD}}} -d {{{HARMLESS}}}
          serve --password MARK-option-<n> token=MARK-pair-<n> MARK-variable-<n>
        cpus: 1
        memory: 32
        ports: {sql: {port: 0, advertise: true}}
        labels: 'owner:{{{ADMIN_PASSWORD}}}'
        env:
          API_TOKEN: MARK-variable-<n>
          OTHER_PASSWORD: '{{{HARMLESS}}}'
          AUTH: '{{{DB_PASSWORD}}}'
          LOGIN: 'admin:{{{HARMLESS}}}'
          SETTINGS: 'timeout=300 "user shop=on >MARK-acl-<n> ~*"'
        readiness-check: {cmd: 'ping -p{{{DB_PASSWORD}}}', interval: 1, delay: 0, timeout: 1}
        configs: {main: {template: main.conf, dest: main.conf}}
endpoints:
  client.json: {template: client.json}
"""
TEMPLATE = """\
port 5432
password=MARK-setting-<n>
requirepass MARK-entry-<n>
<password>MARK-element-<n></password>
login admin MARK-variable-<n>
-----BEGIN PRIVATE KEY-----
MARKkey<n>
-----END PRIVATE KEY-----
"""
FOR_CLIENTS = (
    '{"use_password": true, "port": "5432", "token.url": "https://a", "a": "MARK-default"}'
)
MARKED = re.compile(r"MARK[^\s\"]*")
READER, OPERATOR = ({"authorization": f"Bearer {role}"} for role in ("read-only", "operator"))


def revision(number, **variables):
    """Return the text, the variables and the files of a revision with secrets of its own."""
    variables = {"DB_PASSWORD": f"MARK&db{number}", "HARMLESS": f"MARK-other{number}", **variables}
    text, template = (each.replace("<n>", str(number)) for each in (SVC_YML, TEMPLATE))
    return text, variables, {"main.conf": template, "client.json": FOR_CLIENTS}


class Scheduler(Schedulers):
    """A core behind the API, with an instance that has failed with a secret in its message."""

    offers_timer = Timer()

    def __init__(self, many, folder):
        super().__init__()
        self.many, self.below = many, "/v1/service/db" if many else ""
        text, variables, files = revision(1)
        spec = loads(text, source="svc.yml", read_template=files.get, environment=variables)
        self.framework = MANY if many else framework_of(spec)
        tokens = {
            each: {"sha256": digest_of(each), "role": each} for each in ("operator", "read-only")
        }
        (folder / "credentials").write_text(json.dumps({"tokens": tokens}))
        self.credentials = CredentialsFile(folder / "credentials")
        self.new_api()
        settings = present_settings(text, variables, variables)
        start = SchedulerStart(OURS, spec, settings=settings, yaml=text, variables=variables)
        self.start = None if many else replace(start, since=self.now)
        self.begin(self.framework, self.start)
        if many:
            self.define(1)
        asked = [each for each in self.effects if isinstance(each, ef.Reconcile)]
        for id_, _ in (task for question in asked for task in question.tasks):
            self.step(ev.StatusReceived(TaskStatus(id_, TaskState.GONE)))
        role = self.view.services["db"].service.role
        for id_ in ("first", "second"):
            offer = Agent(1).offer(id_, 8.0)
            self.step(ev.OffersReceived((replace(offer, role=role),)))
        task = self.view.services["db"].pods["db-0"].tasks[0]
        message = "exit code 1: MARK&db1 is wrong"
        self.step(ev.StatusReceived(TaskStatus(task.id, TaskState.FAILED, message=message)))

    def new_api(self):
        context = Context(self, self.framework, many=self.many)
        self.client = TestClient(
            application.create_app(context, self.credentials), raise_server_exceptions=False
        )

    def define(self, number, **variables):
        text, variables, files = revision(number, **variables)
        body = {"yaml": text, "environment": variables, "files": files}
        if self.many:
            answer = self.client.post("/v1/multi/db", json=body, headers=OPERATOR)
        else:
            answer = self.client.put("/v1/configurations/target", json=body, headers=OPERATOR)
        assert answer.is_success, answer.text

    def paths(self):
        """Yield the path of each GET route, with all combinations of names that exist."""
        view = self.view.services["db"]
        ids = sorted({*view.configs, view.target_id})
        names = {"configuration": ids, "id": ids, "plan": ["deploy"], "pod": ["db", "db-0"]}
        names |= {
            "task": ["server", "db-0-server"],
            "name": ["db", "db-0", "main", "sql", "client.json"],
        }
        groups = [(self.below, application.OF_SERVICE)]
        groups += [("", application.OF_FRAMEWORK)] if self.many else []
        for below, routers in groups:
            for route in (route for router in routers for route in router.routes):
                if "GET" in getattr(route, "methods", ()) and not route.path.endswith("/stream"):
                    keys = list(route.param_convertors)
                    for values in itertools.product(*(names.get(key, ["db-0"]) for key in keys)):
                        yield below + route.path_format.format(
                            **dict(zip(keys, values, strict=True))
                        )
        yield f"{self.below}/v1/definitions/diff?old=1&new=2"

    def get(self, path, role=READER):
        return self.client.get(self.below + path, headers=role)

    def leaks(self, role):
        """Return the secrets that each route shows, by path."""
        answers = {path: self.client.get(path, headers=role) for path in self.paths()}
        assert sum(answer.is_success for answer in answers.values()) > 40
        found = {path: set(MARKED.findall(answer.text)) for path, answer in answers.items()}
        return {path: marks for path, marks in found.items() if marks and "/threads" not in path}


@pytest.fixture(params=["single", "many"])
def db(request, tmp_path):
    return Scheduler(request.param == "many", tmp_path)


def test_no_route_shows_a_secret_of_any_revision(db):
    db.define(2)
    db.begin(db.framework, db.start)
    db.new_api()  # a scheduler that has never seen the first revision at work
    assert db.leaks(READER) == {}
    assert len(db.leaks(OPERATOR)) >= 4, "the secrets are where the routes find them"


def test_a_template_keeps_its_other_lines_and_operators_get_it_whole(db):
    path = f"/v1/artifacts/template/{db.view.services['db'].target_id}/db/server/main"
    assert db.get(path).text.startswith(f"port 5432\npassword={NOT_SHOWN}\n")
    assert db.get(path, OPERATOR).text == revision(1)[2]["main.conf"]


@pytest.mark.parametrize("kind", ["json", "text", "bytes", "stream"])
def test_a_new_route_is_masked_without_knowing_of_it(monkeypatch, tmp_path, kind):
    router = new_router("new")

    @router.get("/new/route")
    async def show(context: Current) -> Response:
        definition = with_all_keys(context.view.service)
        task = context.view.service.pods[0].tasks[0]
        text, whole = f"{task.cmd}{task.configs[0].content}", json.dumps(definition, indent=1)
        pieces = (whole[start : start + 7].encode() for start in range(0, len(whole), 7))
        return {
            "json": as_json(definition),
            "text": as_text(text),
            "bytes": Response(text, media_type="application/octet-stream"),
            "stream": StreamingResponse(pieces, media_type="application/json"),
        }[kind]

    monkeypatch.setattr(application, "OF_SERVICE", (router, *application.OF_SERVICE))
    db = Scheduler(False, tmp_path)
    assert "MARK" in db.get("/v1/new/route", OPERATOR).text
    shown = db.get("/v1/new/route")
    assert "port 5432" in shown.text
    assert MARKED.findall(shown.text) == []
    assert int(shown.headers.get("content-length", len(shown.content))) == len(shown.content)


def test_an_error_does_not_confirm_a_guessed_password(db):
    assert "MARK-default" in db.get("/v1/plans/MARK-default").text


def test_a_password_that_is_a_public_name_is_not_masked_by_its_value(db):
    db.define(2, DB_PASSWORD="server")
    assert "server" not in KnownSecrets().forms(db.view, "db")
    assert "db-0-server" in db.get("/v1/pod/db-0/status").text


def test_keys_and_numbers_stay_what_they_are():
    body = b'{"123456": 123456, "password": ["a 123456"]}\nup{pod="123456"} 123456\n'
    shown = masked_strings(body, {"123456", "password"}).decode()
    assert shown == body.decode().replace("a 123456", f"a {NOT_SHOWN}").replace(
        'pod="123456"', f'pod="{NOT_SHOWN}"'
    )


def test_the_encodings_of_a_secret_are_masked(db):
    forms = KnownSecrets().forms(db.view, "db")
    for spelled in (quote("MARK&db1"), "MARK&amp;db1", base64.b64encode(b"MARK&db1").decode()[:11]):
        assert masked_text(f"use {spelled}".encode(), forms) == f"use {NOT_SHOWN}".encode()


def test_a_configuration_for_clients_keeps_its_addresses_and_paths():
    body = b"proxy_pass http://db;\nssl-key /etc/db.key\nserver db-0 10.0.0.1:5432 check\n"
    body += b"<name>dfs.block.access.token.enable</name>\n<value>true</value>\n"
    assert masked_text(body, ()) == body


def test_health_and_metrics_wait_for_no_other_work(db):
    context, released = db.client.app.state.context, threading.Event()
    for thread in (context.reader, context.comparer):
        thread.submit(released.wait, 60)
    try:
        for path in ("/v1/health", "/v1/metrics", "/v1/metrics/prometheus"):
            assert db.client.get(path, headers=READER).status_code < 500
        assert context.reader.submit(int).done() is False, "the answers came before its release"
    finally:
        released.set()


@pytest.mark.parametrize(
    "text",
    [
        "<users><default><password>MARK</password></default></users>",
        "<name>javax.jdo.option.ConnectionPassword</name>\n  <value>MARK</value>",
        'required username="admin" password="MARK" user_alice="MARK";',
        '[{rabbit, [{default_pass, <<"MARK">>}]}].',
        "CREATE USER a WITH PASSWORD 'MARK';\nCREATE USER b IDENTIFIED BY 'MARK';",
        "user alice on >MARK ~* +@all\nsentinel auth-pass mymaster MARK",
        "wsrep_sst_auth=sst:MARK",
    ],
)
def test_a_password_in_a_file_is_masked_in_any_syntax_and_in_its_diff(text):
    assert masked_text(text.encode(), ()).decode() == text.replace("sst:", "").replace(
        "MARK", NOT_SHOWN
    )
    old, variables, _ = revision(1)

    def recipe(content):
        spec = loads(old, source="svc.yml", read_template=lambda _: content, environment=variables)
        return Recipe(spec)

    changes = changed_values(recipe(f"{text}\n"), recipe(text.replace("MARK", "MARK2") + "\n"))
    assert NOT_SHOWN in str(changes)
    assert "MARK" not in str(changes)


@pytest.mark.parametrize("word", ["password", "service", "holdfast", "running"])
def test_a_password_that_is_a_word_changes_only_the_lines_that_use_it(db, word, monkeypatch):
    monkeypatch.setattr(redact, "rendered", redact.SecretVariables())
    redact.rendered.add({"DB_PASSWORD": word})  # as the engine does
    db.define(2, HARMLESS=word)
    assert f"-d {word}" not in db.get("/v1/definitions/target").text
    assert db.leaks(READER) == {}
    assert NOT_SHOWN not in db.get("/v1/metrics/prometheus").text
    assert db.get("/v1/plans/deploy").text.count(word) == db.get(
        "/v1/plans/deploy", OPERATOR
    ).text.count(word)


@pytest.mark.parametrize("password", ["xkqzvbtrmwpl", "Sunshine"])
def test_a_password_of_letters_alone_is_masked_like_any_other(db, password):
    db.define(2, DB_PASSWORD=password, HARMLESS=password)
    assert password not in db.get("/v1/definitions/target").text


def test_the_text_of_an_endpoint_loses_only_known_secrets(db):
    for path in ("/v1/endpoints/client.json", "/v1/client.json"):
        assert db.get(path).text == FOR_CLIENTS.replace("MARK-default", NOT_SHOWN)
