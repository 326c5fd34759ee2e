"""`shutdown-delay`: clients are led elsewhere before an instance is stopped."""

from dataclasses import replace

from holdfast.core import effects as ef
from holdfast.core import operator_commands as od
from holdfast.core.operator_commands import CommandVerb
from holdfast.service.model import ServiceSpec
from tests.unit.core.test_plan_engine import build, deployed, task
from tests.unit.core.world import World


def service(delay: int) -> ServiceSpec:
    spec = build(task("node"))
    return replace(spec, pods=(replace(spec.pods[0], shutdown_delay=delay),))


def kills(world: World, after: float) -> int:
    return sum(isinstance(effect, ef.Kill) for effect in world.step(after=after))


def test_an_instance_is_stopped_only_after_its_clients_had_time_to_leave() -> None:
    world = deployed(service(5))
    assert world.order(CommandVerb.POD_RESTART, "db-0") == 200
    assert world.pod("db-0").stopping, "so endpoints do not have it any more"
    assert [kills(world, seconds) for seconds in (1, 3, 1)] == [0, 0, 1]


def test_a_replaced_instance_is_not_killed_earlier() -> None:
    world = deployed(service(5))
    assert world.order(CommandVerb.POD_REPLACE, "db-0") == 200
    assert [kills(world, seconds) for seconds in (4, 1)] == [0, 1]


def test_without_a_delay_it_is_stopped_at_once() -> None:
    effects = deployed(service(0)).step(od.RestartPod("db-0", id="c"))
    assert any(isinstance(effect, ef.Kill) for effect in effects)
