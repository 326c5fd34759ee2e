"""Pausing and resuming over HTTP, and how it is shown."""

from dataclasses import replace

import pytest
from fastapi.testclient import TestClient

from holdfast.core import operator_commands as od
from holdfast.core.operator_commands import CommandVerb
from holdfast.core.view import View
from holdfast.mesos.messages import TaskState
from tests.commands import command_for
from tests.unit.api.pictures import Source, answered, pod, task, well
from tests.unit.api.serving import client_of


def client(source: Source) -> TestClient:
    return client_of(source)


def paused(launched: bool, wanted: bool = True) -> View:
    view = well()
    held = task(paused=launched, ready=not launched)
    return replace(
        view,
        pods={**view.pods, "etcd-0": pod(0, held)},
        paused={"etcd-0": frozenset({"member"})} if wanted else {},
    )


@pytest.mark.parametrize("verb", [CommandVerb.POD_PAUSE, CommandVerb.POD_RESUME])
@pytest.mark.parametrize("body", ["", "[]", '["member"]', '["etcd-0-member"]'])
def test_the_answer_names_pod_and_tasks(verb: CommandVerb, body: str) -> None:
    source = Source()
    path = f"/v1/pod/etcd-0/{verb.removeprefix('pod ')}"
    answer = client(source).post(path, content=body)
    assert answer.status_code == 200
    assert answer.json() == {"pod": "etcd-0", "tasks": ["etcd-0-member"]}
    names = body.strip('[]"')
    assert source.commands == [command_for(verb, "etcd-0", (names,) if names else ())]


def test_an_operator_may_insist_on_a_pause() -> None:
    source = Source()
    answer = client(source).post("/v1/pod/etcd-0/pause?force=true", content='["member"]')
    assert answer.status_code == 200
    assert answer.json()["tasks"] == ["etcd-0-member"]
    assert source.commands == [od.PausePod("etcd-0", ("member",), force=True)]
    assert client(source).post("/v1/pod/etcd-0/pause?force=yes").status_code == 400
    assert len(source.commands) == 1


@pytest.mark.parametrize("body", ["{}", '"member"', "[5]", "not json", '["--force"]'])
def test_a_body_that_is_no_list_of_names_is_refused(body: str) -> None:
    source = Source()
    answer = client(source).post("/v1/pod/etcd-0/pause", content=body)
    assert answer.status_code == 400
    assert source.commands == []


def test_unknown_pods_and_refusals() -> None:
    source = Source(reply=answered(409))
    assert client(source).post("/v1/pod/nobody-7/pause").status_code == 404
    assert client(source).post("/v1/pod/etcd-0/pause").status_code == 409


@pytest.mark.parametrize(
    ("launched", "wanted", "status", "step"),
    [
        (False, True, "PAUSING", "PAUSING"),
        (True, True, "PAUSED", "PAUSED"),
        (True, False, "RESUMING", "COMPLETE"),
        (False, False, "RUNNING", "COMPLETE"),
    ],
)
def test_tasks_and_steps_are_shown_as_paused(
    launched: bool, wanted: bool, status: str, step: str
) -> None:
    source = Source(paused(launched, wanted))
    (shown,) = client(source).get("/v1/pod/etcd-0/status").json()["tasks"]
    assert shown["status"] == status
    plan = client(source).get("/v1/plans/deploy").json()
    assert plan["phases"][0]["steps"][0]["status"] == step
    (told,) = client(source).get("/v1/instances/etcd-0").json()["tasks"]
    assert (told["status"], told["ready"]) == (status, not launched)


def test_what_is_stopping_is_still_pausing() -> None:
    view = paused(launched=True)
    view = replace(view, pods={**view.pods, "etcd-0": pod(0, task(TaskState.STAGING, paused=True))})
    (shown,) = client(Source(view)).get("/v1/pod/etcd-0/status").json()["tasks"]
    assert shown["status"] == "PAUSING"
