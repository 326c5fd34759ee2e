"""A framework refuses a service that would share a name with another, or stall the others."""

from unittest.mock import patch

import pytest

from holdfast.core import operator_commands as od
from holdfast.core.framework import guard
from holdfast.core.framework.guard import why_definition_refused
from holdfast.core.records.load import open_ledger
from tests.unit.core.framework.test_scheduler import MultiWorld
from tests.unit.service.test_expansion import backups, hosted, spec, text

PHASES = {"phases": {"p": {"pod": "a"}}}


def refusal(new, *stored):
    services = {each.name: open_ledger({}, each) for each in map(spec, stored)}
    return why_definition_refused(
        spec(new).name, spec(new), services, framework_is_uninstalling=False
    )


def with_vip(name, prefix):
    return text(1, {"ports": {"p": {"port": 0, "vip": {"prefix": prefix, "port": 80}}}}, name=name)


def with_volume(name, pod):
    volume = {"type": "DOCKER", "container-path": "data", "driver-name": "rexray"}
    yaml = text(1, pod={"external-volumes": {"v": volume}}, name=name)
    return yaml.replace('"a": {', f'"{pod}": {{')


@pytest.mark.parametrize(
    ("old", "new", "shared"),
    [
        (text(1, name="team/db"), text(1, name="teamdb"), "the DNS domain teamdb."),
        (text(1, name="a/bc"), text(1, name="ab/c"), "the DNS domain abc."),
        (text(1, name="a.b"), text(1, name="a-b"), "the DNS domain a-b."),
        (text(1, name="db"), text(1, name="DB"), "the DNS domain db."),
        (with_vip("a.b", "x"), with_vip("b", "x.a"), "the DNS name x.a.b."),
        (with_volume("a", "b_c"), with_volume("a_b", "c"), "the external volume a_b_c_0"),
        (
            text(1, name="a.b"),
            text(1, name="a", plans={"deploy": PHASES, "b.deploy": PHASES}),
            "the metric plan_status.a.b.deploy",
        ),
    ],
)
def test_a_shared_name_is_refused_with_both_services(old, new, shared):
    both = f"{spec(new).name} and the existing service {spec(old).name}"
    assert refusal(new, old).startswith(f"{both} would share {shared}")


def test_similar_names_that_share_nothing_are_accepted():
    assert refusal(with_vip("a-b", "x"), with_vip("a_b", "x"), with_vip("ab", "x")) is None


def test_an_update_cannot_take_a_name_of_another_service():
    assert "x.a.b." in refusal(with_vip("b", "x.a"), with_vip("a.b", "x"), with_vip("b", "x"))


def test_stored_services_that_share_a_domain_open_and_can_be_updated():
    with patch.object(guard, "derived_names", lambda _: set()):
        world = MultiWorld("team/db", "teamdb")
    world.start()
    assert set(world.multi.view(world.now).services) == {"team/db", "teamdb"}
    assert world.host("teamdb", "more") == 200
    assert world.host("TeamDB") == 409


def test_a_service_beyond_the_limits_is_refused_before_anything_is_built():
    world, large = MultiWorld(), hosted(backups(190))
    assert world._answered(world.step(od.DefineService("h", large, large.spec("ours")))) == 409
    assert "x is too large: backups.n19: makes 1910000 tasks" in world.answer
    assert not world.multi.view(world.now).services
