"""The OpenAPI document: every route is told of in full, with an example of each answer."""

import pytest
from fastapi.testclient import TestClient

from tests.collecting import some
from tests.unit.api.documents import (
    FRAMEWORK,
    ONE,
    ONE_OF_MANY,
    document_of,
    operations_of,
    validate,
)
from tests.unit.api.many import PATH, ManySource
from tests.unit.api.serving import multi_app


@pytest.fixture(params=[ONE, FRAMEWORK])
def document(request):
    return document_of(request.param)


@pytest.fixture
def operations(document):
    return some(operations_of(document).items(), "operations")


def of_service():
    return operations_of(document_of(ONE))


def codes(name: str) -> set[str]:
    return set(of_service()[name]["responses"])


@pytest.mark.slow
def test_it_is_openapi_3_1(document):
    assert document["openapi"].startswith("3.1.")


def test_a_route_has_a_summary_a_description_and_a_group(operations):
    for name, operation in operations:
        assert operation["summary"], name
        assert operation["description"].endswith((".", "`")), name
        assert len(operation["tags"]) == 1, name
        assert operation["operationId"], name


def test_every_answer_has_a_description(operations):
    for name, operation in operations:
        assert any(code.startswith("2") for code in operation["responses"]), name
        assert all(response["description"] for response in operation["responses"].values()), name


def test_every_body_of_a_request_or_an_answer_has_a_valid_example(operations, document):
    for name, operation in operations:
        bodies = [body for code, body in operation["responses"].items() if code != "default"]
        bodies += [operation["requestBody"]] if "requestBody" in operation else []
        for kind, content in (pair for body in bodies for pair in body["content"].items()):
            assert "example" in content, (name, kind)
            if kind == "application/json":
                validate(content["example"], content["schema"], document, name)


def test_every_error_has_one_shape(operations):
    for name, operation in operations:
        assert {"500", "default"} <= set(operation["responses"]), name
        for code, response in operation["responses"].items():
            if (code.startswith(("4", "5")) or code == "default") and code != "417":
                if (name, code) in {("GET /v1/health", "500"), ("GET /v1/health", "503")}:
                    continue  # its states are told by codes
                schema = response["content"]["application/json"]["schema"]
                assert schema == {"$ref": "#/components/schemas/MessageBody"}, (name, code)


def test_parameters_are_described(operations):
    for name, operation in operations:
        assert "422" not in operation["responses"], name
        for each in operation.get("parameters", []):
            assert each.get("description"), (name, each["name"])
            assert each["in"] != "path" or each["schema"].get("examples"), (name, each["name"])


def test_the_role_is_told(operations):
    for name, operation in operations:
        reads = name.startswith("GET ") and not name.endswith("/logs")
        open_to_all = name in ("GET /v1/health", "GET /v1/artifacts/{name}")
        role = "none" if open_to_all else "read-only" if reads else "operator"
        assert (operation["x-role"], bool(operation["security"])) == (role, not open_to_all), name


def test_one_of_many_services_tells_where_its_own_paths_are() -> None:
    document = document_of(ONE_OF_MANY)
    assert document["servers"] == [{"url": PATH}]
    of_it = operations_of(document)
    assert of_it.keys() == of_service().keys()
    assert of_it["GET /v1/health"]["x-role"] == "read-only"
    client = TestClient(multi_app(ManySource(), names=["testserver"]))
    assert client.get(f"{PATH}/v1/health").status_code == 202


def test_operation_ids_are_unique() -> None:
    ids = [operation["operationId"] for operation in of_service().values()]
    assert len(set(ids)) == len(ids)


def test_the_paths_of_a_framework_are_there() -> None:
    assert operations_of(document_of(FRAMEWORK)).keys() >= {
        "GET /v1/multi",
        "GET /v1/multi/{name}",
        "POST /v1/multi/{name}",
        "DELETE /v1/multi/{name}",
        "GET /v1/state/frameworkId",
        "GET /v1/orphans",
        "POST /v1/orphans/apply",
    }


@pytest.mark.parametrize("action", ["start", "stop", "continue", "interrupt", "restart"])
def test_orders_for_plans_tell_all_their_codes(action: str) -> None:
    known = codes(f"POST /v1/plans/{{plan}}/{action}")
    assert {"200", "208", "400", "404", "409", "503"} <= known


def test_a_plan_tells_its_state_by_code() -> None:
    assert {"200", "202", "404", "417"} <= codes("GET /v1/plans/{plan}")


def test_the_paths_of_dcos_commons_are_there() -> None:
    """dcos-commons 0.57, the classes under sdk/scheduler http/endpoints."""
    assert of_service().keys() >= {
        "GET /v1/artifacts/template/{configuration}/{pod}/{task}/{name}",
        "GET /v1/configurations",
        "GET /v1/configurations/target",
        "GET /v1/configurations/targetId",
        "GET /v1/configurations/{id}",
        "GET /v1/debug/plans",
        "GET /v1/debug/reservations",
        "GET /v1/debug/taskStatuses",
        "GET /v1/debug/threads",
        "GET /v1/endpoints",
        "GET /v1/endpoints/{name}",
        "GET /v1/health",
        "GET /v1/metrics",
        "GET /v1/metrics/prometheus",
        "GET /v1/plan",
        "GET /v1/plans",
        "GET /v1/plans/{plan}",
        "GET /v1/pod",
        "GET /v1/pod/status",
        "GET /v1/pod/{name}/info",
        "GET /v1/pod/{name}/status",
        "GET /v1/state/files",
        "GET /v1/state/files/{name}",
        "GET /v1/state/frameworkId",
        "GET /v1/state/properties",
        "GET /v1/state/properties/{key}",
        "GET /v1/state/zone/tasks",
        "GET /v1/state/zone/tasks/{task}",
        "GET /v1/state/zone/{pod_type}/{ip}",
        "GET /v2/debug/offers",
        "POST /v1/plan/continue",
        "POST /v1/plan/forceComplete",
        "POST /v1/plan/interrupt",
        "POST /v1/plan/restart",
        "POST /v1/plans/{plan}/continue",
        "POST /v1/plans/{plan}/forceComplete",
        "POST /v1/plans/{plan}/interrupt",
        "POST /v1/plans/{plan}/restart",
        "POST /v1/plans/{plan}/start",
        "POST /v1/plans/{plan}/stop",
        "POST /v1/pod/{name}/replace",
        "POST /v1/pod/{name}/restart",
        "PUT /v1/state/files/{name}",
        "PUT /v1/state/refresh",
    }


def test_the_paths_of_old_are_marked() -> None:
    old = {name for name, operation in of_service().items() if operation.get("deprecated")}
    assert old == {name for name in of_service() if name.split()[1].startswith("/v1/plan/")} | {
        "GET /v1/plan"
    }
