"""Sends requests for each operation of the OpenAPI document, and checks the answers against it.

The engine behind the routes answers commands with each of its codes in turn.
"""

from itertools import cycle

import pytest
from fastapi.testclient import TestClient
from hypothesis import HealthCheck, settings

from holdfast.core import operator_commands as od
from holdfast.mesos.inventory import Inventory
from holdfast.mesos.room import Room
from tests.collecting import some
from tests.unit.api.agents import ListedAgents, listed
from tests.unit.api.documents import (
    FRAMEWORK,
    ONE,
    ONE_OF_MANY,
    document_of,
    operations_of,
    validate,
)
from tests.unit.api.many import PATH, ManySource
from tests.unit.api.pictures import Source, answered
from tests.unit.api.serving import multi_app, single_app

ENDLESS = "/v1/events/stream"

KNOWN = {
    "plan": ["deploy", "backup"],
    "phase": ["etcd", "snapshot"],
    "step": ["etcd-0:[member]"],
    "pod": ["etcd-0", "etcd-2"],
    "name": [
        *("etcd-1", "client", "executor.pyz", "VERSION", "etcd.conf", "volume-old"),
        "team__etcd.prod",
    ],
    "key": ["suppressed"],
    "configuration": ["config-1"],
    "task": ["member", "etcd-0-member"],
    "pod_type": ["etcd"],
    "host": ["host-1"],
    "to": ["host-2"],
    "ip": ["10.0.0.1"],
    "id": ["volume-old", "volume-0", "config-1"],
}
"""Names that mean something, by the parameter they are given in."""


def each_code_in_turn():
    of_plans, of_others = cycle((200, 208, 400, 404, 409)), cycle((200, 404, 409))

    def reply(given):
        more = {"drill": "5b1f0c6e8a9d"} if isinstance(given, od.RunDrill) else {}
        codes = of_plans if given.verb.startswith("plan ") else of_others
        return answered(next(codes), **more)(given)

    return reply


def served(kind):
    """Return the engine, the application, and the path below which it serves this kind of API."""
    source, make = Source(), single_app if kind == ONE else multi_app
    app = make(
        source if kind == ONE else ManySource(lambda given: source.reply(given)),
        artifacts={"executor.pyz": b"zip"},
        ask_master=lambda roles: Inventory((), (), frozenset(), (), Room()),
        agents=ListedAgents(listed(1), listed(2)),
        names=["testserver"],
    )
    return source, app, PATH if kind == ONE_OF_MANY else ""


@pytest.mark.parametrize("kind", [ONE, FRAMEWORK, ONE_OF_MANY])
def test_the_answer_to_a_plain_request_is_as_documented(kind):
    source, app, below = served(kind)
    document = document_of(kind)
    with TestClient(app) as client:
        for name, operation in operations_of(document).items():
            method, path = name.split()
            if path == ENDLESS:
                continue
            source.reply = each_code_in_turn()
            url = below + path.format(**required(operation, "path"))
            body = operation.get("requestBody", {}).get("content", {}).get("application/json", {})
            query = required(operation, "query")
            answer = client.request(method, url, params=query, json=body.get("example"))
            assert answer.status_code < 500, name
            responses = {"404": operation["responses"]["default"], **operation["responses"]}
            assert str(answer.status_code) in responses, (name, answer.text)
            content = responses[str(answer.status_code)]["content"]
            media = answer.headers["content-type"].partition(";")[0]
            assert media in [each.partition(";")[0] for each in content], name
            if media == "application/json":
                validate(answer.json(), content[media]["schema"], document, name)


def required(operation, place):
    """Return a value for each required parameter in that place: a known name, if there is one."""
    parameters = operation.get("parameters", ())
    names = [each["name"] for each in parameters if each["in"] == place and each.get("required")]
    return {name: KNOWN.get(name, ["1"])[0] for name in names}


@pytest.mark.slow
@pytest.mark.parametrize(
    "kind", [ONE, FRAMEWORK, pytest.param(ONE_OF_MANY, marks=pytest.mark.long)]
)
def test_the_answers_to_generated_requests_are_as_documented(kind):
    # Its plugin for pytest would prepare all operations in each process that collects tests.
    import schemathesis
    from schemathesis.pytest.lazy import get_all_tests

    source, app, below = served(kind)
    checks = ["not_a_server_error", "status_code_conformance"]
    checks += ["content_type_conformance", "response_schema_conformance"]
    config = schemathesis.Config.from_dict(
        {
            "generation": {"mode": "all", "deterministic": True},
            "checks": {"enabled": False, **{name: {"enabled": True} for name in checks}},
        }
    )
    schema = schemathesis.openapi.from_asgi(f"{below}/openapi.json", app, config=config)
    tests = get_all_tests(
        schema=schema.exclude(path=ENDLESS),
        test_func=hold_to_the_document,
        settings=settings(max_examples=12, suppress_health_check=list(HealthCheck)),
        given_kwargs={},
    )
    for result in some(tests, "operations"):
        _, test = result.ok()
        source.reply = each_code_in_turn()
        test()


def hold_to_the_document(case):
    """Make the request, with every other name one that is there, and hold the answer to it."""
    for place in (case.path_parameters, case.query):
        for parameter, value in (place or {}).items():
            known = KNOWN.get(parameter)
            if known and len(str(value)) % 2:  # the others stay as made up, mostly unknown
                place[parameter] = known[len(str(value)) // 2 % len(known)]
    if case.formatted_path in case.operation.schema.raw_schema["paths"].keys() - {case.path}:
        return  # the name made up is the path of another operation
    response = case.call_and_validate()
    # `default` covers the rest for programs; a made-up path may be that of nothing at all.
    documented = case.operation.definition.raw["responses"]
    assert str(response.status_code) in documented or response.status_code in (404, 405)
