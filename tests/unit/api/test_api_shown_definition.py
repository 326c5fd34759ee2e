"""Readers get no values whose names look like secrets, however svc.yml spells them."""

import json
from dataclasses import replace

import pytest
from fastapi.testclient import TestClient

from holdfast.api.auth.credentials import digest_of
from holdfast.api.auth.credentials_file import CredentialsFile
from holdfast.service.hosted import Hosted
from holdfast.service.redact import NOT_SHOWN
from holdfast.service.shown_definition import shown_definition
from tests.unit.api.documents import ONE_OF_MANY, document_of
from tests.unit.api.many import PATH, ManySource
from tests.unit.api.pictures import SERVICE
from tests.unit.api.serving import multi_app


@pytest.mark.parametrize(
    "text",
    [
        "env: {DB_PASSWORD: MARK, PORT: 1}",
        '{"env": {"DB_PASSWORD": "MARK", "PORT": "1"}}',
        'env:\n  "DB_PASS\\x57ORD": "MA\\\n    RK"\n  PORT: 1',
        "env:\n  DB_PASSWORD: |\n    MARK\n    MARK\n  PORT: 1",
        "env:\n  DB_PASSWORD:\n    first\n    MARK\n  PORT: 1",
        "env:\n  ? DB_PASSWORD\n  : !!str MARK\n  PORT: 1",
        "env:\n  A: &a MARK\n  DB_PASSWORD: *a\n  PORT: 1",
        "a: &a {API_KEY: MARK}\nenv: {<<: *a, PORT: 1}",
        "env:\n{{#ON}}\n  TOKEN: MARK\n{{/ON}}\n{{^ON}}\n  TOKEN: MARK\n{{/ON}}\n  PORT: {{ON}}",
        "env:\n  TOKEN: {{PLAIN}}\n  PORT: 1",
        "env:\n  TOKEN: 'a{{{PLAIN}}}'\n  PORT: 1",
        "labels: a:b,token:MARK\nPORT: 1",
        "driver-options: password=MARK\nPORT: 1",
        "uris: [https://user:MARK@host/file]\nPORT: 1",
    ],
)
def test_only_the_secret_is_hidden(text):
    variables = {"ON": "true", "PLAIN": "MARK" if "PLAIN" in text else "other"}
    shown = shown_definition(text, variables)
    assert "RK" not in repr(shown)
    assert "PORT" in shown.yaml
    assert shown.environment["ON"] == "true"


@pytest.mark.parametrize(
    ("text", "variables"),
    [
        ("env: { {{NAME}}: MARK}", {"NAME": "TOKEN"}),
        ("env: {{{ALL}}}", {"ALL": "{TOKEN: MARK}"}),
        ("env: {{#A}}{TOKEN: MARK}{{/A}}{{^A}}{}{{/A}}", {"A": "true"}),
    ],
)
def test_nothing_is_shown_if_secrets_cannot_be_told_from_the_rest(text, variables):
    shown = shown_definition(text, variables)
    assert {shown.yaml, *shown.environment.values()} == {NOT_SHOWN}


def test_readers_get_no_secret_and_operators_their_text(tmp_path):
    text = "env:\n  DB_PASSWORD: MARK\n  TOKEN: {{PLAIN}}\n"
    source = ManySource()
    hosted = Hosted(SERVICE.name, text, {"PLAIN": "MARK"}, {})
    source.view = replace(source.view, hosted={SERVICE.name: hosted})
    tokens = {role: {"sha256": digest_of(role), "role": role} for role in ("operator", "read-only")}
    (tmp_path / "credentials").write_text(json.dumps({"tokens": tokens}))
    credentials = CredentialsFile(tmp_path / "credentials")
    client = TestClient(multi_app(source, credentials=credentials))

    def get(path, role):
        return client.get(path, headers={"authorization": f"Bearer {role}"})

    whole = PATH.replace("service", "multi")
    assert get(whole, "operator").json()["yaml"] == text
    plain = document_of(ONE_OF_MANY)["paths"]
    paths = [whole, *(PATH + path for path in plain if "{" not in path and "stream" not in path)]
    secret = hosted.environment["PLAIN"]  # the stacks of threads have these lines
    assert len([path for path in paths if secret in get(path, "operator").text]) == 3
    assert not [path for path in paths if secret in get(path, "read-only").text]
