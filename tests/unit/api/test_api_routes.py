"""Every route of the API over pictures built by hand: bodies, codes, errors, OpenAPI."""

import threading
import uuid
from concurrent.futures import Future
from dataclasses import replace
from typing import Any

import pytest
from fastapi.testclient import TestClient
from prometheus_client.parser import text_string_to_metric_families
from pydantic import TypeAdapter

from holdfast.api.answers import MessageBody
from holdfast.api.dcos.plans import PlanBody
from holdfast.api.dcos.service_spec import service_spec
from holdfast.api.routes.endpoints import EndpointBody
from holdfast.api.routes.explain import ExplainedBody, ExplanationsBody
from holdfast.api.routes.health import HealthBody
from holdfast.api.routes.pod_bodies import PodsBody, PodState, TaskInfoBody, pod_state
from holdfast.api.routes.pods import CommandBody
from holdfast.api.routes.volume_bodies import VolumeBody
from holdfast.api.routes.volumes import QuarantinedBody
from holdfast.core import effects as ef
from holdfast.core import operator_commands as od
from holdfast.core.instances.replace import REPLACED_BY_OPERATOR, RESTARTED_BY_OPERATOR
from holdfast.core.operator_commands import CommandVerb
from holdfast.core.records.plan import Phase, Plan, PlanStatus, Step
from holdfast.core.records.pods import Pod, Predecessor, Retired
from holdfast.core.view import View
from holdfast.mesos.messages import TaskState
from holdfast.service.encode import with_all_keys
from holdfast.service.extra_model import EndpointSpec
from holdfast.service.model import Goal, NetworkSpec, Strategy
from tests.commands import command_for, reply_with
from tests.unit.api.pictures import (
    NOW,
    SERVICE,
    Source,
    all_well,
    answered,
    backup,
    canary,
    ordered_destroyed,
    plan,
    pod,
    task,
    well,
)
from tests.unit.api.serving import client_of

RECOVERY = Plan("recovery", Strategy.PARALLEL, ())
DONE = (plan("deploy", *[PlanStatus.COMPLETE] * 3), RECOVERY)


@pytest.fixture
def source() -> Source:
    return Source()


@pytest.fixture
def client(source: Source) -> TestClient:
    return client_of(source, raise_server_exceptions=False)


def with_view(view: View, **changes: Any) -> TestClient:
    return client_of(Source(replace(view, **changes)))


def checked(shape: Any, body: Any) -> Any:
    """`body`, once it is known to have exactly the documented shape."""
    assert TypeAdapter(shape).validate_python(body, strict=True) == body
    return body


# -- plans ------------------------------------------------------------------------------------


def test_plans_are_listed_by_name(client: TestClient) -> None:
    assert client.get("/v1/plans").json() == ["deploy", "recovery", "backup"]


def test_a_plan_has_the_shape_of_dcos_commons(client: TestClient) -> None:
    response = client.get("/v1/plans/deploy")
    body = checked(PlanBody, response.json())
    assert response.status_code == 202
    assert (body["status"], body["strategy"], body["errors"]) == ("IN_PROGRESS", "serial", [])
    (phase,) = body["phases"]
    assert (phase["name"], phase["strategy"], phase["status"]) == ("etcd", "serial", "IN_PROGRESS")
    assert [step["name"] for step in phase["steps"]] == [f"etcd-{n}:[member]" for n in range(3)]
    assert [step["status"] for step in phase["steps"]] == ["COMPLETE", "COMPLETE", "PENDING"]
    assert phase["steps"][1]["message"] == "why"


def test_plan_ids_are_uuids_of_the_names_alone(client: TestClient) -> None:
    first = client.get("/v1/plans/deploy").json()
    again = with_view(well(), plans=DONE).get("/v1/plans/deploy").json()
    ids = [first["phases"][0]["id"], *(step["id"] for step in first["phases"][0]["steps"])]
    assert ids == [again["phases"][0]["id"], *(s["id"] for s in again["phases"][0]["steps"])]
    assert len({uuid.UUID(text) for text in ids}) == 4


@pytest.mark.parametrize(
    ("shown", "code"),
    [
        (plan("deploy", PlanStatus.COMPLETE), 200),
        (plan("deploy", PlanStatus.DELAYED), 202),
        (plan("deploy", PlanStatus.COMPLETE, errors=("user: cannot change",)), 417),
    ],
)
def test_the_code_of_a_plan_tells_its_state(shown: Plan, code: int) -> None:
    response = with_view(well(), plans=(shown,)).get("/v1/plans/deploy")
    assert response.status_code == code
    assert response.json()["errors"] == list(shown.errors)


def test_an_unknown_plan_is_named_with_the_nearest(client: TestClient) -> None:
    response = client.get("/v1/plans/deplyo")
    assert response.status_code == 404
    assert response.json() == {"message": "There is no plan 'deplyo'. Did you mean 'deploy'?"}


# -- pods -------------------------------------------------------------------------------------


def test_pods_are_listed_wanted_first_then_those_left_over() -> None:
    left = Pod(type="etcd", index=11)
    client = with_view(well(), pods={"etcd-11": left, **well().pods})
    assert client.get("/v1/pod?all=true").json() == ["etcd-0", "etcd-1", "etcd-2", "etcd-11"]
    assert client.get("/v1/pod").json() == ["etcd-0", "etcd-1"]  # the others were never launched
    assert client.get("/v1/pod?all=yes").status_code == 400


def test_instances_are_told_in_full(client: TestClient) -> None:
    body = checked(PodsBody, client.get("/v1/instances").json())
    assert body["service"] == "/team/etcd.prod"
    (group,) = body["pods"]
    assert group["name"] == "etcd"
    first, _, third = group["instances"]
    assert first == {
        "name": "etcd-0",
        "tasks": [
            {
                "name": "etcd-0-member",
                "id": "etcd__etcd-member__1",
                "status": "RUNNING",
                "ready": True,
                "message": "",
            }
        ],
        "state": "running",
        "agent": "host-1",
        "addresses": ["10.0.0.1:1025", "10.0.0.1:2379", "10.0.0.1:2380"],
        "zone": "zone-1",
        "reason": None,
        "cause": None,
        "volumes": [{"id": "volume-0", "path": "data", "size": 512}],
        "steady_at": NOW + 15,
    }
    assert third["tasks"] == [{"name": "etcd-2-member", "id": ""}]  # never launched: no status
    assert (third["state"], third["agent"]) == ("unplaced", None)
    assert third["reason"] == "it waits until an offer fits"


def test_instances_are_sent_only_if_they_changed(client: TestClient, source: Source) -> None:
    seen = client.get("/v1/instances").headers["etag"]
    again = client.get("/v1/instances", headers={"if-none-match": seen})
    assert (again.status_code, again.content) == (304, b"")
    source.view = all_well()
    changed = client.get("/v1/instances", headers={"if-none-match": seen})
    assert changed.status_code == 200
    assert changed.headers["etag"] != seen


def test_one_instance_is_told_as_in_the_list(client: TestClient) -> None:
    listed = client.get("/v1/instances").json()["pods"][0]["instances"]
    assert [client.get(f"/v1/instances/etcd-{n}").json() for n in range(3)] == listed
    listed = client.get("/v1/pod/status").json()["pods"][0]["instances"]
    assert [client.get(f"/v1/pod/etcd-{n}/status").json() for n in range(2)] == listed


def test_what_is_being_replaced_is_told_as_it_was() -> None:
    former = Retired("retired-2", pod(1, task(TaskState.KILLED)), REPLACED_BY_OPERATOR, NOW)
    anew = Pod(
        "etcd", 1, predecessor=Predecessor("10.0.0.2", "host-2"), deployed_config_id="config-1"
    )
    view = replace(
        well(),
        pods={**well().pods, "etcd-1": anew},
        retired={**well().retired, "retired-2": former},
    )
    client = client_of(Source(view))
    assert client.get("/v1/pod").json() == ["etcd-0", "etcd-1"]
    (told,) = client.get("/v1/pod/etcd-1/status").json()["tasks"]
    assert (told["id"], told["status"]) == ("etcd__etcd-member__1", "KILLED")
    started = replace(anew, tasks=(task(TaskState.STAGING, id="new"),))
    client = client_of(Source(replace(view, pods={**view.pods, "etcd-1": started})))
    (told,) = client.get("/v1/pod/etcd-1/status").json()["tasks"]
    assert (told["id"], told["status"]) == ("new", "STAGING")


def test_a_pod_left_over_after_its_type_went_is_still_shown() -> None:
    old = replace(pod(0), type="proxy")
    client = with_view(well(), pods={"proxy-0": old})
    assert client.get("/v1/pod/proxy-0/status").json()["tasks"][0]["name"] == "proxy-0-member"


def test_pod_info_shows_launch_and_status(client: TestClient) -> None:
    (body,) = checked(list[TaskInfoBody], client.get("/v1/pod/etcd-0/info").json())
    assert body["info"]["name"] == "etcd-0-member"
    assert body["info"]["slaveId"] == {"value": "agent-1"}
    assert {"key": "target_configuration", "value": "config-1"} in body["info"]["labels"]["labels"]
    ports = body["info"]["discovery"]["ports"]["ports"]
    assert ("client", 2379) in [(port["name"], port["number"]) for port in ports]
    assert body["info"]["command"]["value"] == "run"
    assert body["status"]["state"] == "TASK_RUNNING"
    assert body["info"]["taskId"] == body["status"]["taskId"]
    never = client.get("/v1/pod/etcd-2/info")
    assert never.status_code == 404
    assert "was never launched" in never.json()["message"]


@pytest.mark.parametrize(
    ("shown", "state"),
    [
        (None, PodState.UNPLACED),
        (Pod("etcd", 0), PodState.UNPLACED),
        (pod(0), PodState.RUNNING),
        (pod(0, task(ready=False)), PodState.STARTING),
        (pod(0, task(TaskState.STAGING)), PodState.STARTING),
        (pod(0, task(stop_cause=RESTARTED_BY_OPERATOR)), PodState.STOPPING),
        (pod(0, task(TaskState.FAILED)), PodState.DOWN),
        (pod(0, task(TaskState.FAILED, stop_cause=RESTARTED_BY_OPERATOR)), PodState.DOWN),
        (
            pod(0, task(TaskState.UNREACHABLE, stop_cause=RESTARTED_BY_OPERATOR)),
            PodState.UNREACHABLE,
        ),
        (pod(0, task(TaskState.FINISHED)), PodState.DOWN),
    ],
)
def test_the_state_of_a_pod_is_one_word(shown: Pod | None, state: PodState) -> None:
    view = replace(well(), pods={"etcd-0": shown} if shown else {})
    assert pod_state(view, "etcd-0") is state


ENDED, CRASHED = (task(state, name="init") for state in (TaskState.FINISHED, TaskState.FAILED))


@pytest.mark.parametrize(
    ("shown", "state"),
    [
        (pod(0, ENDED, task()), PodState.RUNNING),
        (pod(0, CRASHED, task()), PodState.RUNNING),
        (pod(0, task(TaskState.STAGING, name="init"), task()), PodState.RUNNING),
        (pod(0, ENDED, task(TaskState.FINISHED)), PodState.DOWN),
        (pod(0, ENDED), PodState.RUNNING),
        (pod(0, ENDED, deployed_config_id=None), PodState.DOWN),
        (pod(0, ENDED, predecessor=Predecessor("10.0.0.9", "host-9")), PodState.DOWN),
        (pod(0, task(name="init"), deployed_config_id=None), PodState.STARTING),
    ],
)
def test_an_instance_is_what_its_server_is(shown: Pod, state: PodState) -> None:
    """Whatever became of a task that ends by itself, once there is a server."""
    init = replace(SERVICE.pods[0].tasks[0], name="init", goal=Goal.ONCE)
    tasks = (init, *SERVICE.pods[0].tasks)
    service = replace(SERVICE, pods=(replace(SERVICE.pods[0], tasks=tasks),))
    view = replace(well(), pods={"etcd-0": shown}, service=service, configs={"config-1": service})
    assert pod_state(view, "etcd-0") is state


@pytest.mark.parametrize(
    "path", ["pod/etdc-1/status", "instances/etdc-1", "pod/etdc-1/info", "explain/etdc-1"]
)
def test_an_unknown_pod_is_named_with_the_nearest(client: TestClient, path: str) -> None:
    response = client.get(f"/v1/{path}")
    assert response.status_code == 404
    assert "no pod instance 'etdc-1'" in response.json()["message"]
    assert "Did you mean 'etcd-1'?" in response.json()["message"]


def test_what_resembles_nothing_is_answered_with_all_there_is(client: TestClient) -> None:
    message = client.get("/v1/pod/zzz/status").json()["message"]
    assert message.endswith("There are: etcd-0, etcd-1, etcd-2.")


# -- commands ---------------------------------------------------------------------------------


@pytest.mark.parametrize(
    ("action", "verb"), [("restart", CommandVerb.POD_RESTART), ("replace", CommandVerb.POD_REPLACE)]
)
def test_an_order_goes_to_the_engine_and_its_words_come_back(
    client: TestClient, source: Source, action: str, verb: CommandVerb
) -> None:
    response = client.post(f"/v1/pod/etcd-0/{action}?message=true")
    assert response.status_code == 200
    assert checked(CommandBody, response.json()) == {
        "pod": "etcd-0",
        "tasks": ["etcd-0-member"],
        "message": f"{verb} etcd-0",
    }
    assert source.commands == [command_for(verb, "etcd-0")]
    told = client.post(f"/v1/pod/etcd-0/{action}").json()
    assert told == {"pod": "etcd-0", "tasks": ["etcd-0-member"]}


def test_a_refusal_keeps_its_code_and_words(client: TestClient, source: Source) -> None:
    source.reply = answered(409)
    response = client.post("/v1/pod/etcd-2/restart")
    assert (response.status_code, response.json()) == (409, {"message": "pod restart etcd-2"})


def test_an_order_for_an_unknown_pod_never_reaches_the_engine(
    client: TestClient, source: Source
) -> None:
    assert client.post("/v1/pod/etcd-9/replace").status_code == 404
    assert source.commands == []


def test_an_engine_that_does_not_answer_is_a_503_and_may_answer_later(
    client: TestClient, source: Source
) -> None:
    source.reply = lambda given: Future()
    response = client.post("/v1/pod/etcd-0/restart")
    assert response.status_code == 503
    assert "has not answered within 0.2 s" in response.json()["message"]
    source.futures[0].set_result(reply_with(200, {}))  # would raise, had the API cancelled it


def test_an_answer_from_another_thread_is_waited_for(client: TestClient, source: Source) -> None:
    future: Future[ef.Reply] = Future()
    source.reply = lambda given: future
    timer = threading.Timer(0.05, future.set_result, [reply_with(200, {"message": "late"})])
    timer.start()
    assert client.post("/v1/pod/etcd-0/restart?message=true").json()["message"] == "late"
    timer.join()


def test_an_engine_that_stops_is_a_503(client: TestClient, source: Source) -> None:
    future: Future[ef.Reply] = Future()
    future.cancel()
    source.reply = lambda given: future
    response = client.post("/v1/pod/etcd-0/restart")
    assert response.status_code == 503
    assert "Nothing was changed" in response.json()["message"]


# -- explain ----------------------------------------------------------------------------------


def test_explanations_name_the_first_failing_rule_of_each_agent(client: TestClient) -> None:
    body = checked(ExplanationsBody, client.get("/v1/explain").json())
    assert body["pods"] == [
        {
            "name": "etcd-2",
            "reason": "it waits until an offer fits",
            "cause": None,
            "agents": {
                "host-1": "hostname: UNIQUE, taken by etcd-0",
                "host-4": "cpus: needs 0.5",
            },
        }
    ]
    assert client.get("/v1/explain/etcd-2").json().items() >= body["pods"][0].items()


def test_a_pod_that_runs_needs_no_explanation(client: TestClient) -> None:
    body = checked(ExplainedBody, client.get("/v1/explain/etcd-0").json())
    assert body.pop("name") == "etcd-0"
    assert not any(body.values())


# -- volumes ----------------------------------------------------------------------------------


def test_every_volume_is_listed_with_its_state(client: TestClient) -> None:
    body = checked(list[VolumeBody], client.get("/v1/volumes").json())
    assert {volume["id"]: volume["state"] for volume in body} == {
        "volume-0": "in-use",
        "volume-1": "in-use",
        "volume-old": "retired",
        "volume-lost": "quarantined",
    }
    old = next(volume for volume in body if volume["id"] == "volume-old")
    assert (old["pod"], old["agent"], old["path"]) == ("etcd-1", "host-7", "data")
    assert (old["size"], old["reason"]) == (512, "replaced by the operator")
    assert old["since"] == NOW - 100
    assert old["age"] > 0
    lost = next(volume for volume in body if volume["id"] == "volume-lost")
    assert (lost["pod"], lost["agent"], lost["path"]) == ("etcd-8", "host-9", None)


@pytest.mark.parametrize("volume_id", ["volume-old", "volume-lost"])
def test_a_volume_ordered_destroyed_says_so(volume_id: str) -> None:
    client = client_of(Source(ordered_destroyed(well(), volume_id)))
    (marked,) = [v for v in client.get("/v1/volumes").json() if v["id"] == volume_id]
    assert (marked["state"], marked["since"]) == ("to-be-destroyed", NOW - 10)


def test_one_volume_is_the_one_of_the_list(client: TestClient) -> None:
    body = checked(VolumeBody, client.get("/v1/volumes/volume-old").json())
    (listed,) = [v for v in client.get("/v1/volumes").json() if v["id"] == "volume-old"]
    assert body | {"age": 0} == listed | {"age": 0}
    message = client.get("/v1/volumes/volume-olt").json()["message"]
    assert message == "There is no volume 'volume-olt'. Did you mean 'volume-old'?"


def test_quarantine_lists_what_is_no_volume_too(client: TestClient) -> None:
    body = checked(list[QuarantinedBody], client.get("/v1/quarantine").json())
    assert [(item["id"], item["kind"]) for item in body] == [
        ("volume-lost", "volume"),
        ("r/cpus@agent-9", "cpus"),
    ]


def test_destroying_a_volume_is_an_order_to_the_engine(client: TestClient, source: Source) -> None:
    response = client.delete("/v1/volumes/volume-old")
    assert response.status_code == 200
    assert response.json() == {"message": "volumes destroy volume-old"}
    assert source.commands == [od.DestroyVolume("volume-old")]


@pytest.mark.parametrize("name", ["volume-olt", "r/cpus@agent-9", "r%2Fcpus%40agent-9"])
def test_only_a_known_volume_can_be_destroyed(
    client: TestClient, source: Source, name: str
) -> None:
    response = client.delete(f"/v1/volumes/{name}")
    assert response.status_code == 404
    assert "There is no volume" in response.json()["message"]
    assert source.commands == []


def test_a_volume_in_use_is_refused_by_the_engine(client: TestClient, source: Source) -> None:
    source.reply = answered(409)
    assert client.delete("/v1/volumes/volume-0").status_code == 409


# -- endpoints --------------------------------------------------------------------------------


def test_endpoints_are_the_advertised_ports(client: TestClient) -> None:
    assert client.get("/v1/endpoints").json() == ["client", "peer"]


def test_an_endpoint_has_the_shape_of_dcos_commons(client: TestClient) -> None:
    assert checked(EndpointBody, client.get("/v1/endpoints/client").json()) == {
        "address": ["10.0.0.1:2379", "10.0.0.2:2379"],
        "dns": [
            "etcd-0-member.teametcd-prod.autoip.dcos.thisdcos.directory:2379",
            "etcd-1-member.teametcd-prod.autoip.dcos.thisdcos.directory:2379",
        ],
    }


def test_a_dead_task_is_no_endpoint() -> None:
    pods = {"etcd-0": pod(0, task(TaskState.FAILED)), "etcd-1": pod(1, task(TaskState.UNREACHABLE))}
    body = with_view(well(), pods=pods).get("/v1/endpoints/peer").json()
    assert body["address"] == ["10.0.0.2:2380"]


def test_an_endpoint_on_a_network_of_its_own_has_the_address_of_the_container() -> None:
    view = well()
    overlay = replace(view.service.pods[0], networks=(NetworkSpec("dcos"),))
    service = replace(view.service, pods=(overlay, *view.service.pods[1:]))
    here = replace(task(TaskState.RUNNING), ip="9.0.0.7")
    pods = {"etcd-0": pod(0, here), "etcd-1": pod(1, task(TaskState.STAGING))}
    body = with_view(view, service=service, pods=pods).get("/v1/endpoints/peer").json()
    assert body["address"] == ["9.0.0.7:2380"]


@pytest.mark.parametrize("name", ["debug", "clients"])
def test_an_unknown_or_unadvertised_port_is_no_endpoint(client: TestClient, name: str) -> None:
    response = client.get(f"/v1/endpoints/{name}")
    assert response.status_code == 404
    assert f"no endpoint '{name}'" in response.json()["message"]


OWN = replace(
    SERVICE,
    endpoints=(
        EndpointSpec("seeds", pod="etcd", count=2),
        EndpointSpec("all", pod="etcd", port="peer"),
        EndpointSpec(
            "site.conf",
            template="t",
            content="{{#ETCD_0_IP}}first={{ETCD_0_IP}}:{{ETCD_0_PORT_PEER}} {{/ETCD_0_IP}}"
            "third={{ETCD_2_IP}} of {{ETCD_COUNT}}: {{ETCD_IPS}} in {{ETCD_1_ZONE}}",
        ),
    ),
)


def test_a_service_may_have_endpoints_of_its_own() -> None:
    client = with_view(well(), service=OWN)
    assert client.get("/v1/endpoints").json() == ["all", "client", "peer", "seeds", "site.conf"]
    domain = "teametcd-prod.autoip.dcos.thisdcos.directory"
    assert checked(EndpointBody, client.get("/v1/endpoints/seeds").json()) == {
        "address": ["10.0.0.1", "10.0.0.2"],
        "dns": [f"etcd-{n}-member.{domain}" for n in (0, 1)],
    }
    ports = client.get("/v1/endpoints/all").json()["address"]
    assert ports == ["10.0.0.1:2380", "10.0.0.2:2380"], "the third has no place yet"
    assert client.get("/v1/seeds").json() == {"seeds": ["10.0.0.1", "10.0.0.2"]}


def test_seeds_are_told_while_they_do_not_run() -> None:
    pods = {"etcd-0": pod(0, task(TaskState.FAILED))}
    client = with_view(well(), service=OWN, pods=pods)
    assert client.get("/v1/seeds").json() == {"seeds": ["10.0.0.1"]}


def test_an_endpoint_may_be_a_text() -> None:
    client = with_view(well(), service=OWN)
    text = "first=10.0.0.1:2380 third= of 3: 10.0.0.1,10.0.0.2 in zone-2"
    for path in ("endpoints/site.conf", "site.conf"):
        response = client.get(f"/v1/{path}")
        assert response.text == text
        assert response.headers["content-type"].startswith("text/plain")
    accepted = {"accept": "application/json"}
    assert client.get("/v1/endpoints/site.conf", headers=accepted).json() == text


def test_a_text_can_use_the_variables_that_all_tasks_have() -> None:
    site = EndpointSpec("site", template="t", content="{{SIZE}} {{ONE}}")
    first, *others = SERVICE.pods[0].tasks
    tasks = [replace(first, env={"SIZE": "5", "ONE": "1"})]
    tasks += [replace(task, env={"SIZE": "5"}) for task in (*others, replace(first, name="other"))]
    pods = (replace(SERVICE.pods[0], tasks=tuple(tasks)),)
    client = with_view(well(), service=replace(SERVICE, pods=pods, endpoints=(site,)))
    assert client.get("/v1/endpoints/site").text == "5 "


def test_a_text_that_becomes_too_long_is_not_made() -> None:
    long = EndpointSpec("long", template="t", content=("{{ETCD_IPS}}" + " " * 25) * 100_000)
    answer = with_view(well(), service=replace(SERVICE, endpoints=(long,))).get("/v1/long")
    assert answer.status_code == 404
    assert "has more than 4194304 characters" in answer.json()["message"]


def test_endpoints_of_its_own_do_not_hide_the_api() -> None:
    hidden = replace(SERVICE, endpoints=(EndpointSpec("plans", pod="etcd"),))
    client = with_view(well(), service=hidden)
    assert "deploy" in client.get("/v1/plans").json()
    assert client.get("/v1/endpoints/plans").json()["address"] == ["10.0.0.1", "10.0.0.2"]


# -- state, configuration, artifacts ----------------------------------------------------------


def test_ids_are_lists_of_one_as_in_dcos_commons(client: TestClient) -> None:
    assert client.get("/v1/state/frameworkId").json() == ["framework-1"]
    assert client.get("/v1/configurations/targetId").json() == ["config-1"]


def test_there_is_no_framework_id_before_the_first_subscription() -> None:
    response = with_view(well(), framework_id=None).get("/v1/state/frameworkId")
    assert response.status_code == 404
    assert "never subscribed" in response.json()["message"]


def test_a_configuration_is_shown_by_its_id(client: TestClient) -> None:
    assert client.get("/v1/configurations").json() == ["config-1"]
    assert client.get("/v1/definitions/config-1").json() == with_all_keys(SERVICE)
    assert client.get("/v1/configurations/config-1").json() == service_spec(SERVICE)
    assert client.get("/v1/configurations/config-2").status_code == 400  # it is no UUID
    response = client.get(f"/v1/configurations/{uuid.uuid4()}")
    assert response.status_code == 404
    assert "There are: config-1." in response.json()["message"]


def test_the_target_is_the_whole_service(client: TestClient) -> None:
    assert client.get("/v1/definitions/target").json() == with_all_keys(SERVICE)
    assert client.get("/v1/configurations/target").json() == service_spec(SERVICE)


def test_an_artifact_is_served_for_ever(client: TestClient) -> None:
    response = client.get("/v1/artifacts/executor.pyz")
    assert response.content == b"zip\x00app"
    assert "immutable" in response.headers["cache-control"]
    head = client.head("/v1/artifacts/executor.pyz")
    assert (head.status_code, head.headers["content-length"]) == (200, "7")
    assert client.get("/v1/artifacts/executor.py").status_code == 404


# -- monitoring -------------------------------------------------------------------------------


@pytest.mark.parametrize(
    ("changes", "code", "status"),
    [
        ({"plans": DONE}, 200, "running"),
        ({}, 202, "deploying"),
        ({"plans": (DONE[0], plan("recovery", PlanStatus.STARTED))}, 203, "recovering"),
        ({"plans": (*DONE, plan("decommission", PlanStatus.IN_PROGRESS))}, 203, "decommissioning"),
        ({"plans": (canary(), RECOVERY)}, 207, "waiting"),
        ({"plans": (canary(0), RECOVERY)}, 202, "deploying"),
        ({"plans": (*DONE, backup())}, 200, "running"),
        ({"plans": (*DONE, backup(PlanStatus.STARTED, interrupted=False))}, 200, "running"),
        ({"plans": (*DONE, backup(PlanStatus.DELAYED, interrupted=False))}, 208, "delayed"),
        ({"plans": (plan("deploy", PlanStatus.DELAYED), RECOVERY)}, 208, "delayed"),
        ({"plans": (DONE[0], plan("recovery", PlanStatus.DELAYED))}, 208, "delayed"),
        ({"connected": False}, 503, "disconnected"),
        ({"plans": (plan("deploy", errors=("pods.etcd.count: fewer",)),)}, 500, "error"),
    ],
)
def test_health_is_told_by_the_code(changes: dict[str, Any], code: int, status: str) -> None:
    response = with_view(well(), **changes).get("/v1/health")
    body = checked(HealthBody, response.json())
    assert (response.status_code, body["status"]) == (code, status)
    assert body["plans"]["deploy"]


def samples(client: TestClient) -> dict[tuple[str, str], float]:
    text = client.get("/v1/metrics/prometheus").text
    return {
        (sample.name, sample.labels.get("state", "")): sample.value
        for family in text_string_to_metric_families(text)
        for sample in family.samples
    }


def test_metrics_are_prometheus_text(client: TestClient) -> None:
    found = samples(client)
    assert found["holdfast_offers_received_total", ""] == 7
    assert found["holdfast_task_status_task_running_total", ""] == 2
    assert found["holdfast_connected", ""] == 1
    assert found["holdfast_is_suppressed", ""] == 0
    assert found["holdfast_plan_status_deploy", ""] == 2
    assert found["holdfast_plan_status_recovery", ""] == 0
    assert found["holdfast_pods", "running"] == 2
    assert found["holdfast_pods", "unplaced"] == 1
    assert found["holdfast_pods", "down"] == 0
    assert found["holdfast_volumes", "quarantined"] == 1
    assert found["holdfast_quarantined", ""] == 2
    assert found["process_resident_memory_bytes", ""] > 1e6
    kind = client.get("/v1/metrics/prometheus").headers["content-type"]
    assert kind.startswith("text/plain; version=0.0.4")


@pytest.mark.parametrize(
    ("shown", "value"),
    [
        (plan("deploy", errors=("why",)), -1),
        (plan("deploy", PlanStatus.DELAYED), 1),
        (plan("deploy", PlanStatus.PENDING), 1),
        (plan("deploy", PlanStatus.STARTING), 2),
    ],
)
def test_plan_status_is_a_number(shown: Plan, value: int) -> None:
    found = samples(with_view(well(), plans=(shown,)))
    assert found["holdfast_plan_status_deploy", ""] == value


def test_metrics_follow_the_view(client: TestClient, source: Source) -> None:
    source.view = replace(source.view, counters={"offers.received": 8}, connected=False)
    found = samples(client)
    assert (found["holdfast_offers_received_total", ""], found["holdfast_connected", ""]) == (8, 0)


# -- what goes wrong, and the description of it all -------------------------------------------


@pytest.mark.parametrize(
    ("method", "path", "code"),
    [
        ("GET", "/v1/nothing", 404),
        ("DELETE", "/v1/plans", 405),
        ("PUT", "/v1/pod/etcd-0/restart", 405),
    ],
)
def test_every_error_is_json_with_a_message(
    client: TestClient, method: str, path: str, code: int
) -> None:
    response = client.request(method, path)
    assert response.status_code == code
    assert path in checked(MessageBody, response.json())["message"]


def test_a_fault_of_our_own_is_json_with_a_message_too(client: TestClient, source: Source) -> None:
    def broken(given: od.Command) -> Future[ef.Reply]:
        raise RuntimeError("the queue is gone")

    source.reply = broken
    response = client.post("/v1/pod/etcd-0/restart")
    assert response.status_code == 500
    message = checked(MessageBody, response.json())["message"]
    assert "RuntimeError" in message
    assert "the queue is gone" not in message  # who knows what else it says


def test_names_with_strange_characters_are_no_trouble() -> None:
    odd = Plan("my plan.ä", Strategy.SERIAL, (Phase("p", Strategy.SERIAL, (STEP,)),))
    client = with_view(well(), plans=(odd,))
    assert client.get("/v1/plans/my%20plan.%C3%A4").status_code == 202
    assert ("holdfast_plan_status_my_plan__", "") in samples(client)


STEP = Step("s", "etcd-0", ("member",), PlanStatus.PENDING)
