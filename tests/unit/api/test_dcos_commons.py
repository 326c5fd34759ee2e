"""What clients made for dcos-commons are answered: status codes and keys, to the letter.

The table follows its resources (sdk/scheduler, http/queries) and its integration tests.
"""

import json
import uuid
from dataclasses import replace
from typing import Any

import pytest
from fastapi.testclient import TestClient

from holdfast.core.launch.inputs import LaunchSettings
from holdfast.core.launch.paused import SLEEP
from holdfast.core.operator_commands import CommandVerb
from holdfast.core.records.overrides import PlanOverrides
from holdfast.core.view import View
from holdfast.mesos.messages import TaskState
from holdfast.service.model import (
    Constraint,
    DiscoverySpec,
    Operator,
    ReadinessCheckSpec,
    SecretSpec,
)
from holdfast.service.redact import NOT_SHOWN
from tests.unit.api.pictures import MEMBER, SERVICE, Source, answered, pod, task, well
from tests.unit.api.serving import client_of

MESSAGE = {"message"}
POD = {"name": str, "tasks": [{"id", "name", "status"}]}
ORDERED = {"pod", "tasks"}
SERVICE_KEYS = {
    *("name", "role", "principal", "user", "goal", "region", "web-url", "zookeeper"),
    *("replacement-failure-policy", "pod-specs"),
}
PLAN = {"phases", "errors", "strategy", "status"}

ANSWERS: list[tuple[str, str, int, Any]] = [
    ("GET", "pod", 200, [str]),
    ("GET", "pod/status", 200, {"service": str, "pods": [{"name": str, "instances": [POD]}]}),
    ("GET", "pod/etcd-0/status", 200, POD),
    ("GET", "pod/etcd-0/info", 200, [{"info", "status"}]),
    ("GET", "pod/etcd-2/status", 404, MESSAGE),  # it was never launched
    ("GET", "pod/etcd-2/info", 404, MESSAGE),
    ("GET", "pod/nobody-0/status", 404, MESSAGE),
    ("POST", "pod/etcd-0/restart", 200, ORDERED),
    ("POST", "pod/etcd-0/replace", 200, ORDERED),
    ("POST", "pod/etcd-0/pause", 200, ORDERED),
    ("POST", "pod/etcd-0/resume", 200, ORDERED),
    ("POST", "pod/nobody-0/restart", 404, MESSAGE),
    ("POST", "pod/nobody-0/pause", 404, MESSAGE),
    ("GET", "plans", 200, [str]),
    ("GET", "plans/none", 404, MESSAGE),
    ("POST", "plans/deploy/start", 200, MESSAGE),
    ("POST", "plans/deploy/stop", 200, MESSAGE),
    ("POST", "plans/deploy/interrupt", 200, MESSAGE),
    ("POST", "plans/deploy/continue?phase=etcd", 200, MESSAGE),
    ("POST", "plans/deploy/continue?phase=none", 404, MESSAGE),
    ("POST", "plans/deploy/forceComplete?step=etcd-0:[member]", 400, MESSAGE),
    ("GET", "state/frameworkId", 200, [str]),
    ("GET", "state/properties", 200, [str]),
    ("GET", "state/properties/none", 404, MESSAGE),
    ("GET", "configurations", 200, [str]),
    ("GET", "configurations/targetId", 200, [str]),
    ("GET", "configurations/target", 200, SERVICE_KEYS),
    ("GET", "configurations/config-1", 200, SERVICE_KEYS),
    ("GET", "configurations/none", 400, MESSAGE),  # it is no UUID
    ("GET", f"configurations/{uuid.UUID(int=0)}", 404, MESSAGE),
    ("GET", "endpoints", 200, [str]),
    ("GET", "endpoints/client", 200, {"address", "dns"}),
    ("GET", "endpoints/none", 404, MESSAGE),
]


def shape(body: Any, like: Any) -> Any:
    """The keys of an answer, as deep as they are told."""
    if isinstance(like, list):
        return [shape(body[0], like[0])] if isinstance(body, list) and body else body
    if isinstance(like, set):
        return set(body) if isinstance(body, dict) else body
    if isinstance(like, dict):
        return {key: shape(value, like.get(key)) for key, value in body.items()}
    return type(body)


@pytest.mark.parametrize(("method", "path", "status", "keys"), ANSWERS)
def test_an_answer_has_that_status_and_those_keys(
    method: str, path: str, status: int, keys: Any
) -> None:
    answer = client_of(Source()).request(method, f"/v1/{path}")
    assert answer.status_code == status, answer.text
    assert shape(answer.json(), keys) == keys


def test_a_plan_has_the_keys_of_its_phases_and_steps() -> None:
    answer = client_of(Source()).get("/v1/plans/deploy")
    body = answer.json()
    assert answer.status_code == 202
    assert body.keys() >= PLAN
    assert body["phases"][0].keys() >= {"id", "name", "steps", "strategy", "status"}
    assert body["phases"][0]["steps"][0].keys() == {"id", "name", "status", "message"}


def test_nothing_to_do_is_a_208() -> None:
    client = client_of(Source(reply=answered(208)))
    answer = client.post("/v1/plans/deploy/continue")
    assert (answer.status_code, set(answer.json())) == (208, MESSAGE)


def test_pods_are_sorted_as_text_and_their_instances_by_index() -> None:
    pods = {f"etcd-{index}": pod(index) for index in (10, 2, 0)}
    client = client_of(Source(replace(well(), pods=pods)))
    assert client.get("/v1/pod").json() == ["etcd-0", "etcd-10", "etcd-2"]
    (group,) = client.get("/v1/pod/status").json()["pods"]
    assert [one["name"] for one in group["instances"]] == ["etcd-0", "etcd-2", "etcd-10"]


# -- what Mesos was told ------------------------------------------------------------------------


def launched(view: View | None = None, **member: Any) -> View:
    """A service with one member like that, which runs."""
    spec = replace(SERVICE.pods[0], tasks=(replace(MEMBER, **member),))
    service = replace(SERVICE, pods=(spec,))
    settings = LaunchSettings("http://holdfast/executor", "10.0.0.9", 8080, "0" * 64)
    return replace(
        view or well(), service=service, configs={"config-1": service}, launch_settings=settings
    )


def info(view: View, name: str = "etcd-0") -> dict[str, Any]:
    (task_of_it,) = client_of(Source(view)).get(f"/v1/pod/{name}/info").json()
    told: dict[str, Any] = task_of_it["info"]
    return told


def variables(told: dict[str, Any]) -> dict[str, str]:
    listed = told["command"]["environment"]["variables"]
    return {each["name"]: each["value"] for each in listed}


def test_the_command_is_told_with_its_variables_but_not_what_looks_secret() -> None:
    told = info(launched(env={"SIZE": "3", "DB_PASSWORD": "hunter2"}))
    assert told["command"]["value"] == "run"
    assert told["command"]["user"] == "root"
    known = variables(told)
    assert known["SIZE"] == "3"
    assert known["DB_PASSWORD"] == NOT_SHOWN
    assert (known["REGION"], known["ZONE"]) == ("here", "zone-1")
    assert known["SCHEDULER_API_HOSTNAME"] == "10.0.0.9"


def test_what_an_operator_gave_a_plan_is_not_told() -> None:
    orders = PlanOverrides("backup", run=2, parameters={"FOLDER": "hunter2"})
    view = launched()
    pods = {
        "etcd-0": pod(0, task(plan_run="backup/2")),
        "etcd-1": pod(1, task(plan_run="backup/1")),
    }
    view = replace(view, pods=pods, plan_overrides={"backup": orders})
    assert variables(info(view))["FOLDER"] == NOT_SHOWN
    assert "FOLDER" not in variables(info(view, "etcd-1"))


def test_a_paused_task_says_so_and_is_never_ready() -> None:
    check = ReadinessCheckSpec("ready", 5, 0, 5)
    view = launched(readiness_check=check)
    assert info(view)["check"]["command"]["command"]["value"] == "ready"
    view = replace(view, pods={"etcd-0": pod(0, task(paused=True))})
    told = info(view)
    assert "This task is PAUSED" in SLEEP
    assert told["command"]["value"] == SLEEP
    assert told["check"]["command"]["command"]["value"] == "exit 1"


def test_the_status_is_told_as_mesos_sent_it() -> None:
    sent = {
        "source": "SOURCE_EXECUTOR",
        "container_status": {"container_id": {"value": "c-1"}, "network_infos": []},
    }
    view = replace(launched(), pods={"etcd-0": pod(0, task(last_status=json.dumps(sent)))})
    client = client_of(Source(view))
    (told,) = client.get("/v1/pod/etcd-0/info").json()
    assert told["status"]["containerStatus"]["containerId"] == {"value": "c-1"}
    assert told["status"]["executorId"] == {"value": "executor-0"}
    assert told["status"]["slaveId"] == told["info"]["slaveId"] == {"value": "agent-1"}
    assert told["status"]["taskId"] == told["info"]["taskId"]
    shown = client.get("/v1/state/properties/etcd-0-member:task-status").json()
    assert shown == told["status"]


def test_a_task_that_was_never_launched_has_no_id_and_no_status() -> None:
    view = launched()
    spec = replace(view.service.pods[0], tasks=(MEMBER, replace(MEMBER, name="backup")))
    service = replace(view.service, pods=(spec,))
    client = client_of(Source(replace(view, service=service, configs={"config-1": service})))
    never, runs = client.get("/v1/pod/etcd-0/info").json()
    assert (never["info"]["taskId"], never["status"]) == ({"value": ""}, None)
    assert never["info"]["executor"] == runs["info"]["executor"]
    never, _ = client.get("/v1/pod/etcd-0/status").json()["tasks"]
    assert never == {"id": "", "name": "etcd-0-backup"}
    tasks = client.post("/v1/pod/etcd-0/restart").json()["tasks"]
    assert tasks == ["etcd-0-backup", "etcd-0-member"]


def test_one_name_for_all_who_look_for_a_task() -> None:
    view = launched(discovery=DiscoverySpec("db"))
    assert info(view)["discovery"]["name"] == "db-0"
    client = client_of(Source(view))
    host = client.get("/v1/endpoints/client").json()["dns"][0]
    assert host == "db-0.teametcd-prod.autoip.dcos.thisdcos.directory:2379"
    later = replace(view.service, pods=(replace(SERVICE.pods[0], tasks=(MEMBER,)),))
    client = client_of(Source(replace(view, service=later, target_id="config-2")))
    assert client.get("/v1/endpoints/client").json()["dns"][0] == host  # until it is launched anew


# -- configurations -----------------------------------------------------------------------------


def target(view: View) -> dict[str, Any]:
    body: dict[str, Any] = client_of(Source(view)).get("/v1/configurations/target").json()
    return body


def test_a_service_has_the_keys_of_dcos_commons_down_to_its_resources() -> None:
    secrets = (SecretSpec("pw", "db/password", env_key="PW"),)
    view = launched()
    spec = replace(view.service.pods[0], secrets=secrets)
    (told,) = target(replace(view, service=replace(view.service, pods=(spec,))))["pod-specs"]
    assert (told["type"], told["count"], told["placement-rule"]) == ("etcd", 3, None)
    assert told["secrets"] == [{"secret": "db/password", "env-key": "PW", "file": None}]
    (member,) = told["task-specs"]
    assert member["command-spec"] == {"value": "run", "environment": {}}
    resources = member["resource-set"]["resource-specifications"]
    assert [(each["@type"], each["name"]) for each in resources] == [
        ("DefaultResourceSpec", "cpus"),
        ("DefaultResourceSpec", "mem"),
        *[("PortSpec", "ports")] * 3,
    ]
    (volume,) = member["resource-set"]["volume-specifications"]
    assert (volume["container-path"], volume["value"]["scalar"]) == ("data", {"value": 512})
    assert volume["role"] == "team__etcd.prod-role"


@pytest.mark.parametrize(
    ("constraint", "rule"),
    [
        (Constraint("hostname", Operator.UNIQUE), {"@type": "MaxPerHostnameRule", "max": 1}),
        (Constraint("@zone", Operator.GROUP_BY, "3"), {"zone-count": 3}),
        (
            Constraint("rack", Operator.IS, "a"),
            {"matcher": {"@type": "ExactMatcher", "string": "rack:a"}},
        ),
        (Constraint("@region", Operator.UNLIKE, "x.*"), {"@type": "NotRule"}),
        (Constraint("rack", Operator.MAX_PER, "2"), {"@type": "AndRule"}),
        (Constraint("hostname", Operator.IS_NOT, "h"), {"@type": "HostnameRule"}),
    ],
)
def test_placement_is_told_as_rules(constraint: Constraint, rule: dict[str, Any]) -> None:
    view = launched()
    spec = replace(view.service.pods[0], placement=(constraint,))
    (told,) = target(replace(view, service=replace(view.service, pods=(spec,))))["pod-specs"]
    assert told["placement-rule"].items() >= rule.items()


# -- orders -------------------------------------------------------------------------------------


def test_words_are_told_to_who_asks_for_them() -> None:
    client: TestClient = client_of(Source())
    answer = client.post("/v1/pod/etcd-0/pause?message=true").json()
    assert answer == {
        "pod": "etcd-0",
        "tasks": ["etcd-0-member"],
        "message": f"{CommandVerb.POD_PAUSE} etcd-0",
    }
    assert client.post("/v1/pod/etcd-0/pause?message=perhaps").status_code == 400


def test_a_state_is_told_without_its_prefix() -> None:
    view = replace(well(), pods={"etcd-0": pod(0, task(TaskState.UNREACHABLE))})
    (told,) = client_of(Source(view)).get("/v1/pod/etcd-0/status").json()["tasks"]
    assert told["status"] == "UNREACHABLE"
