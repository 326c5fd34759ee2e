"""An endpoint that a service defines keeps its path `/v1/NAME` when a release adds a route."""

import re
from dataclasses import replace
from pathlib import Path

import pytest
from fastapi.testclient import TestClient

from holdfast.api import app, page
from holdfast.service.extra_model import EndpointSpec
from holdfast.service.settings.present import PresentSettings
from tests.surface.facts import frozen
from tests.unit.api.agents import ListedAgents
from tests.unit.api.many import ManySource
from tests.unit.api.pictures import SERVICE, Source, framework, well
from tests.unit.api.serving import multi_app, single_app

RELEASED = "\n".join(frozen()["0.4.0"])
OLD = set(re.findall(r"^route single GET /v1/([\w-]+) ", RELEASED, re.MULTILINE))
OLD.add("login")  # 0.4.0 has it, but not in its OpenAPI document
ROUTES = [route for router in app.OF_SERVICE for route in router.routes]
SHORT = [route for route in ROUTES if re.fullmatch(r"/v1/[A-Za-z0-9][\w.-]*", route.path)]
NEW = sorted({route.path[4:] for route in SHORT if "GET" in getattr(route, "methods", ())} - OLD)


def with_endpoints(*names):
    endpoints = tuple(EndpointSpec(name, "etcd") for name in names)
    service = replace(SERVICE, endpoints=endpoints)
    return replace(well(), service=service, present_settings=PresentSettings((), {}))


def test_the_new_routes_are_found():
    assert {"agents", "conditions", "status", "work"} <= set(NEW)
    assert "health" not in NEW


@pytest.mark.parametrize("name", NEW)
@pytest.mark.parametrize("many", [False, True])
def test_an_endpoint_keeps_its_path_and_builtin_gets_the_new_route(name, many):
    def get(view, query=""):
        given = {"names": ["testserver"], "agents": ListedAgents()}
        of_all = replace(framework(view), hosted=ManySource().view.hosted)
        api = multi_app(ManySource(view=of_all), **given) if many else None
        http = TestClient(api or single_app(Source(view), **given))
        below = "service/team__etcd.prod/" if many else ""
        return http.get(f"/v1/{below}{name}{query}").json()

    own = {name: ["10.0.0.1", "10.0.0.2"]}
    assert get(with_endpoints(name)) == own, "the route must return its OwnAnswer"
    built_in = get(with_endpoints(name), "?builtin=true")
    assert built_in != own
    assert built_in.keys() == get(with_endpoints("other")).keys() != {"message"}


def test_the_page_asks_for_the_built_in_answers():
    scripts = "".join(each.read_text() for each in Path(page.__file__).parent.glob("files/*.js"))
    asked = re.findall(rf"(?:ask|occasional)\([\"`]({'|'.join(NEW)})(\?.*?)?[\"`]", scripts)
    assert asked
    assert [name for name, query in asked if "builtin=true" not in query] == []
