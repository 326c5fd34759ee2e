"""Quotas of roles that hold instances up: when the master is asked, and what is told."""

from dataclasses import replace

import pytest

from holdfast.core import events as ev
from holdfast.core.effects import AskQuotas
from holdfast.core.offers.quotas import FIRST_REQUEST_SECONDS, REFRESH_SECONDS, QuotaLimits
from holdfast.core.placement.owner import DEFAULT_EXECUTOR_SHARE
from holdfast.engine.quotas import parse_quotas
from holdfast.mesos.messages import Quota
from tests.unit.core.made_up_offers import service
from tests.unit.core.world import World


def asks(world: World, after: float = 0.0) -> bool:
    return any(isinstance(effect, AskQuotas) for effect in world.step(ev.Tick(), after=after))


def told(world: World, **limits: tuple[float, float]) -> str:
    """What is said of the instance once the master has told what is allowed, and what is in use."""
    allowed = {name: pair[0] for name, pair in limits.items()}
    used = {name: pair[1] for name, pair in limits.items()}
    role = world.core.ledger.service.role
    world.step(ev.QuotasReceived({role: Quota(allowed, used)}))
    return world.core.view(world.now).explanations["db-0"].reason


def test_the_master_is_asked_while_an_instance_waits() -> None:
    world = World(service(1))
    assert not asks(world)
    assert asks(world, FIRST_REQUEST_SECONDS)
    assert not asks(world, REFRESH_SECONDS / 2)
    assert asks(world, REFRESH_SECONDS)
    world.settle()
    assert world.running() == {"db-0-node"}
    assert not asks(world, REFRESH_SECONDS * 2)


@pytest.mark.parametrize(
    ("limits", "words"),
    [
        ({"cpus": (1.0, 0.6)}, "1 cpus allowed, 0.6 in use, 0.6 more needed"),
        ({"mem": (100.0, 0.0)}, "100 MB of memory allowed, 0 in use, 160 more needed"),
        ({"disk": (10.0, 5.0)}, "10 MB of disk allowed, 5 in use, 100 more needed"),
        ({"cpus": (1.2, 0.6), "gpus": (0.0, 0.0)}, None),
    ],
)
def test_a_quota_without_room_is_told_with_its_numbers(
    limits: dict[str, tuple[float, float]], words: str | None
) -> None:
    world = World(service(1))
    asks(world)
    reason = told(world, **limits)
    if words is None:
        assert reason == "it waits until an offer fits"
    else:
        quota = f"the quota of role db-role is used up: {words}"
        assert reason == f"it waits until an offer fits; {quota}"
        (step,) = world.plan().steps()
        assert quota in step.message


def test_no_quota_holds_up_what_agents_reserve() -> None:
    spec = service(1)
    full = {spec.role: Quota({"cpus": 0.5}, {"cpus": 0.5})}
    limits = QuotaLimits(full, spec, {}, DEFAULT_EXECUTOR_SHARE)
    assert limits.why_blocked("db-0")
    reserved = replace(spec, pods=(replace(spec.pods[0], pre_reserved_role="eng"),))
    assert replace(limits, service=reserved).why_blocked("db-0") is None


def test_an_instance_that_has_its_resources_needs_nothing_of_a_quota() -> None:
    world = World(service(1)).settle()
    world.free_cpus = 0.0
    world.end("db-0-node")
    asks(world)
    assert "quota" not in told(world, cpus=(0.6, 0.6))


def test_what_a_running_instance_needs_more_to_grow_is_told() -> None:
    spec = service(1)
    world = World(spec).settle()
    (task,) = spec.pods[0].tasks
    grown = replace(spec.pods[0], tasks=(replace(task, cpus=task.cpus + 1),))
    world.free_cpus = 0.0
    world.start(replace(spec, pods=(grown,)))
    world.settle()
    asks(world)
    assert "1 cpus allowed, 0.6 in use, 1 more needed" in told(world, cpus=(1.0, 0.6))


def test_quotas_are_read_from_what_the_master_tells() -> None:
    limited = {"role": "dev", "guarantee": {}, "limit": {"cpus": 0.5}, "consumed": {"cpus": 0.2}}
    free = {"role": "*", "guarantee": {}, "limit": {}, "consumed": {"cpus": 3, "ports": "[1-2]"}}
    body = {
        "roles": [{"name": "dev", "quota": limited}, {"name": "*", "quota": free}, {"name": "a"}]
    }
    assert parse_quotas(body) == {"dev": Quota({"cpus": 0.5}, {"cpus": 0.2})}
