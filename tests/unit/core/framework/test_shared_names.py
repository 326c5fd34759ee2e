"""No name for load balancers or in DNS leads the clients of one endpoint to another."""

from unittest.mock import patch

import pytest
from fastapi.testclient import TestClient

from holdfast.api.routes.health import health
from holdfast.core import effects as ef
from holdfast.core import operator_commands as od
from holdfast.core.framework import guard
from holdfast.discovery.leader_watch import NO_LEADERS
from holdfast.discovery.names import names_of
from holdfast.service.admission.admit import Former, Source, admit
from tests.unit.api.many import ManySource
from tests.unit.api.serving import multi_app
from tests.unit.core.framework.test_guard import refusal
from tests.unit.core.framework.test_scheduler import MultiWorld
from tests.unit.service.test_expansion import hosted, spec, text


def service(name, *endpoints, advertised=(), vip=None):
    ports = {"p": {"port": 0}} | {each: {"port": 0, "advertise": True} for each in advertised}
    if vip:
        ports["v"] = {"port": 0, "advertise": True, "vip": {"prefix": vip, "port": 80}}
    own = {"endpoints": {each: {"pod": "a", "port": "p"} for each in endpoints}}
    return text(1, {"ports": ports}, name=name, **(own if endpoints else {}))


def stored(*definitions):
    """A scheduler that starts with these services, which nothing has checked."""
    world = MultiWorld()
    with patch.object(guard, "derived_names", lambda _: set()):
        for each in map(hosted, definitions):
            world.step(od.DefineService("h", each, each.spec("ours")))
            world.until(lambda name=each.name: world.well(name))
    world.start()
    return world


def views(world):
    return world.multi.view(world.now).services


def backends(world):
    app = multi_app(ManySource(view=world.multi.view(world.now)), names=["testserver"])
    told = TestClient(app).get("/v1/endpoints?format=traefik").json()["tcp"]["services"]
    return {name: len(each["loadBalancer"]["servers"]) for name, each in told.items()}


def addresses(world):
    found = names_of(views(world).values(), NO_LEADERS).addresses
    return {name.partition(".autoip")[0]: len(ips) for name, ips in found.items()}


@pytest.mark.parametrize("before", [(), (service("shop-db"),)])
@pytest.mark.parametrize(
    "new", [service("shop-db", "main"), service("shop-db", advertised=["main"])]
)
def test_a_new_clash_between_services_is_refused_with_both_names(new, before):
    said = refusal(new, service("shop", "db-main"), *before)
    assert "shop-db and the existing service shop would share the name shop-db-main" in said


@pytest.mark.parametrize(
    ("new", "both"),
    [
        (service("x", "a.b", "a-b"), "endpoint 'a-b' and endpoint 'a.b'"),
        (service("x", "Web", advertised=["web"]), "endpoint 'Web' and port 'web'"),
        (service("x", "a-0-t"), "endpoint 'a-0-t' and task 'a.t'"),
    ],
)
def test_a_clash_in_one_service_is_refused_unless_it_is_stored(new, both):
    new, old = spec(new), spec(service("x"))
    for former, source in ((None, Source.MULTI), (Former(old), Source.FILE)):
        (problem,) = admit(new, former, source)
        assert both in problem.message
    assert admit(new, None, Source.FILE) == ()
    assert admit(new, Former(new), Source.UPDATE) == ()


def test_a_stored_clash_serves_neither_and_is_an_alarm_until_an_update_ends_it():
    world = stored(service("shop", "db-main", "web"), service("shop-db", "main"))
    assert backends(world) == {"shop-db-main": 0, "shop-web": 1}
    for view in views(world).values():
        code, body = health(view)
        assert code == 207
        assert "'db-main' of shop and endpoint 'main' of shop-db share" in body["message"]
    renamed = hosted(service("shop-db", "first"))
    world.step(od.DefineService("h", renamed, renamed.spec("ours")))
    world.until(lambda: world.well("shop-db"))
    assert backends(world) == {"shop-db-main": 1, "shop-web": 1, "shop-db-first": 1}
    assert health(views(world)["shop"])[0] == 200


def test_a_clash_is_logged_once():
    world, clashing = MultiWorld(), hosted(service("x", "a.b", "a-b"))
    effects = [*world.step(od.DefineService("h", clashing, clashing.spec("ours"))), *world.step()]
    assert len([e for e in effects if isinstance(e, ef.Log) and "share" in e.text]) == 1


def test_a_stored_clash_in_dns_has_no_address():
    world = stored(service("team/db", "web", "own"), service("teamdb", "Web"))
    told = {name: count for name, count in addresses(world).items() if count}
    assert told.keys() - {"api.teamdb"} == {"own.teamdb"}
    world = stored(service("x", "a.b", "a-b"))
    assert (addresses(world).get("a-b.x", 0), addresses(world)["a-0-t.x"]) == (0, 1)
    assert backends(world) == {"x-a.b": 1, "x-a-b": 1}


def test_a_stored_clash_of_virtual_addresses_is_found():
    world = stored(service("a.b", vip="x"), service("b", vip="x.a"))
    assert list(views(world)["b"].name_clashes) == ["x.a.b.l4lb.thisdcos.directory"]
