"""Instances that cannot start are told of: by health, metrics and notifications."""

from dataclasses import replace

from holdfast.api.routes.health import health
from holdfast.core.conditions.instances import ALL_OFFERS_SEEN_SECONDS
from holdfast.core.framework.view import FrameworkView
from holdfast.core.view import STALLED_SECONDS
from holdfast.notify.alerts import Level
from holdfast.notify.subjects import Subject
from holdfast.service.model import Constraint, Operator, ReadinessCheckSpec
from tests.unit.core.test_plan_engine import build, task
from tests.unit.core.world import World
from tests.unit.notify.told import alerts, reason


def framework(world: World) -> FrameworkView:
    view = world.core.view(world.now)
    return FrameworkView("framework", True, {view.service.name: view}, {}, frozenset())


def test_one_that_no_agent_fits() -> None:
    nowhere = (Constraint("rack", Operator.IS, "r9"),)
    world = World(build(task("node"), count=2, placement=nowhere))
    world.settle(3)
    assert health(world.core.view(world.now))[0] == 202
    subject = Subject("db", "db-0")
    assert subject not in alerts(framework(world)), "not all agents have made an offer yet"
    world.round(after=ALL_OFFERS_SEEN_SECONDS)
    assert health(world.core.view(world.now))[0] == 202
    failing = [each for each, level in alerts(framework(world)).items() if level >= Level.FAILURE]
    assert failing == [subject], "the next one has to wait for it"
    assert "no agent fits: rack:IS:r9" in reason(framework(world), subject)
    world.round(after=STALLED_SECONDS - ALL_OFFERS_SEEN_SECONDS)
    code, body = health(world.core.view(world.now))
    assert (code, body["status"]) == (208, "delayed")
    assert body["message"].startswith("db-0 has not started for 2 min: ")
    assert "no agent fits: rack:IS:r9" in body["message"]


def test_one_that_does_not_get_ready() -> None:
    node = replace(task("node"), readiness_check=ReadinessCheckSpec("check", 1, 0, 1))
    world = World(build(node))
    world.ready = False
    world.settle(4)
    assert health(world.core.view(world.now))[0] == 202
    world.round(after=STALLED_SECONDS)
    code, body = health(world.core.view(world.now))
    assert code == 208
    assert "node runs but is not ready" in body["message"]
    world.ready = True
    agent, running = world._find("db-0-node")
    world._status(agent, running.info["task_id"]["value"], running.state)
    world.settle(2)
    assert health(world.core.view(world.now))[0] == 200
