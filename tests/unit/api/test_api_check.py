"""What an order for a definition would do, as `holdfast plan preview` asks it."""

from dataclasses import replace
from typing import Any

import pytest
from fastapi.testclient import TestClient
from starlette.types import ASGIApp

from holdfast.core.operator_commands import DefineService
from holdfast.service.hosted import Hosted
from holdfast.service.model import ServiceSpec
from tests.unit.api.many import PATH, YAML, ManySource
from tests.unit.api.pictures import SERVICE, Source, pod, well
from tests.unit.api.serving import multi_app, single_app

TASK = "{goal: RUNNING, cmd: run, cpus: 1, memory: 32, env: {DB_PASSWORD: '%s'}}"
ONE = "name: web\nscheduler: {zookeeper: '{{{FRAMEWORK_ZOOKEEPER}}}', user: '{{FRAMEWORK_USER}}'}\n"


def text(password: str = "x", pod: str = "count: 1") -> str:
    return f"{ONE}pods: {{node: {{{pod}, tasks: {{server: {TASK % password}}}}}}}"


def read(yaml: str) -> ServiceSpec:
    variables = {"FRAMEWORK_ZOOKEEPER": "zk:2181", "FRAMEWORK_USER": "nobody"}
    return Hosted("web", yaml, variables, {}).read()


@pytest.fixture
def source() -> Source:
    service = read(text())
    placed = {"node-0": pod(0, type="node")}
    configs = {"config-1": service}
    return Source(replace(well(), service=service, configs=configs, pods=placed, retired={}))


def check(source: Source | ManySource, yaml: str) -> Any:
    app: ASGIApp = (
        single_app(source, names=["testserver"])
        if isinstance(source, Source)
        else multi_app(source, names=["testserver"])
    )
    with TestClient(app) as client:
        answer = client.post("/v1/configurations/check", content=yaml)
    assert answer.status_code == 200, answer.text
    return answer.json()


def test_the_same_definition_changes_nothing(source: Source) -> None:
    body = check(source, text())
    assert body["accepted"]
    assert body["former"] == source.view.target_id
    assert [pod["action"] for pod in body["pods"]] == ["nothing"]
    assert source.defined == []


def test_a_key_that_the_master_is_too_old_for_is_refused(source: Source) -> None:
    view = replace(source.view, master_version=(1, 8, 1))
    body = check(Source(view), text(pod="count: 1, shm-size: 16"))
    assert not body["accepted"]
    (problem,) = body["problems"]
    assert problem["path"] == "pods.node.shm-size"
    assert problem["message"].startswith("needs Mesos 1.9 or later, but the master has 1.8.1")


def test_such_a_key_that_the_service_has_already_is_warned_of(source: Source) -> None:
    (pod,) = source.view.service.pods
    service = replace(source.view.service, pods=(replace(pod, shm_size_mb=16),))
    view = replace(source.view, master_version=(1, 8, 1), service=service)
    body = check(Source(view), text(pod="count: 2, shm-size: 16"))
    assert body["accepted"], body
    assert "an instance that you add will not start" in str(body["warnings"])


def test_secrets_are_compared_though_they_are_not_shown(source: Source) -> None:
    body = check(source, text("another"))
    assert [pod["action"] for pod in body["pods"]] == ["restart"]
    assert "another" not in str(body)


def test_what_an_order_may_not_have_the_scheduler_run_is_refused(source: Source) -> None:
    body = check(source, text(pod="count: 1, disruption-check: {command: rm -r x}"))
    (problem,) = body["problems"]
    assert not body["accepted"]
    assert problem["path"] == "pods.node.disruption-check.command"


def test_a_definition_that_cannot_be_used_is_told_with_its_lines(source: Source) -> None:
    body = check(source, text(pod="count: many"))
    assert [(each["line"], each["path"]) for each in body["problems"]] == [(3, "pods.node.count")]


def test_a_new_service_of_a_framework_starts() -> None:
    source = ManySource()
    body = check(source, text())
    assert (body["accepted"], body["former"]) == (True, "")
    assert [(pod["name"], pod["action"]) for pod in body["pods"]] == [("node-0", "start")]
    assert source.given == []


def test_a_new_service_is_judged_as_if_it_were_added() -> None:
    hidden = text(pod="count: 1, secrets: {s: {secret: ../other/key, env-key: A}}")
    (problem,) = check(ManySource(), hidden)["problems"]
    assert "secrets of other services" in problem["message"]
    same = text().replace("name: web", "name: team.etcd.prod")
    (problem,) = check(ManySource(), same)["problems"]
    assert "would share roles or task ids" in problem["message"]


def test_what_the_scheduler_knows_is_told(source: Source) -> None:
    with TestClient(multi_app(ManySource(), names=["testserver"])) as client:
        of_many = client.get("/v1/configurations/variables").json()
        assert of_many == {
            "FRAMEWORK_ZOOKEEPER": "zk:2181",
            "FRAMEWORK_PRINCIPAL": "ours",
            "FRAMEWORK_USER": "root",
        }
        assert client.post("/v1/multi/web", content=YAML).status_code == 200
    with TestClient(single_app(source, names=["testserver"])) as client:
        assert client.get("/v1/configurations/variables").json()["FRAMEWORK_NAME"] == "web"


def test_settings_that_are_not_given_stay_as_they_are() -> None:
    source = ManySource()
    body = {"yaml": YAML.replace("web", SERVICE.name), "environment": {"NODE_COUNT": "5"}}
    with TestClient(multi_app(source, names=["testserver"])) as client:
        assert client.get(f"{PATH}/configurations/variables").json()["DB_PASSWORD"] is None
        for merge in (False, True):
            answer = client.put(f"{PATH}/configurations/target", json={**body, "merge": merge})
            assert answer.is_success, answer.text
    orders = [order for order in source.given if isinstance(order, DefineService)]
    fresh, merged = (order.hosted.environment for order in orders)
    assert ("DB_PASSWORD" in fresh, merged["DB_PASSWORD"]) == (False, "x")
    assert fresh["NODE_COUNT"] == merged["NODE_COUNT"] == "5"
