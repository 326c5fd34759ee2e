"""What `/v1/health` shows to callers without credentials."""

import json
from dataclasses import replace

import pytest
from fastapi.testclient import TestClient

from holdfast.api.auth.credentials import digest_of
from holdfast.api.auth.credentials_file import CredentialsFile
from holdfast.core.records.plan import PlanStatus
from tests.unit.api.many import ManySource
from tests.unit.api.pictures import Source, framework, plan, well
from tests.unit.api.serving import client_of, multi_app

PRIVATE = "a line of a task"
VIEWS = {
    "error": replace(well(), plans=(plan("deploy", PlanStatus.ERROR, errors=(PRIVATE,)),)),
    "disaster": replace(well(), disaster=PRIVATE),
    "note": replace(well(), operator_notes=(PRIVATE,)),
}
READER = {"authorization": "Bearer reader"}


def credentials(folder, **more):
    tokens = {"r": {"sha256": digest_of("reader"), "role": "read-only"}}
    (folder / "api.json").write_text(json.dumps({"tokens": tokens, **more}))
    return CredentialsFile(folder / "api.json")


def client(view, many, known):
    if not many:
        return client_of(Source(view), known)
    source = ManySource(view=framework(view))
    return TestClient(multi_app(source, known, names=["testserver"]))


def without_words(body):
    body = {**body, "conditions": type(body["conditions"]), "counts": type(body["counts"])}
    if "services" in body:
        return {**body, "services": [without_words(each) for each in body["services"]]}
    return {**body, "message": type(body["message"]), "notes": type(body["notes"])}


@pytest.mark.parametrize("many", [False, True])
@pytest.mark.parametrize("view", VIEWS.values(), ids=VIEWS)
def test_without_valid_credentials_there_is_the_status_and_no_cause(view, many, tmp_path):
    api = client(view, many, credentials(tmp_path))
    whole = api.get("/v1/health", headers=READER)
    assert PRIVATE in whole.text
    for headers in ({}, {"authorization": "Bearer wrong"}, {"authorization": "Basic !"}):
        answer = api.get("/v1/health", headers=headers)
        assert PRIVATE not in answer.text
        assert answer.status_code == whole.status_code
        assert without_words(answer.json()) == without_words(whole.json())


@pytest.mark.parametrize("many", [False, True])
def test_where_everybody_may_read_everybody_gets_the_cause(many, tmp_path):
    for known in (None, credentials(tmp_path, anonymous="read-only")):
        assert PRIVATE in client(VIEWS["disaster"], many, known).get("/v1/health").text
