"""No running instance stops for an image that could not be checked, and there are ways on."""

from dataclasses import replace

import pytest

from holdfast.core import events as ev
from holdfast.core import operator_commands as od
from holdfast.core.instances.unchecked_images import types_with_proven_image
from holdfast.core.plans import waiters
from holdfast.core.records.plan import PlanStatus
from holdfast.core.records.policy import PolicyInForce
from holdfast.service.hosted import Hosted
from holdfast.service.image_pins import UNCHECKED, kept_pins
from holdfast.service.policy.images import ImageRules
from holdfast.service.policy.model import SitePolicy
from tests.unit.core.placement.test_features import ABLE
from tests.unit.core.updates.test_update import Service
from tests.unit.images.test_pins import APP, B, deployed, running, start, with_image
from tests.unit.rebuild.watched import SVC_YML, read


def settle(world):
    """Let the scheduler work, and answer its questions about the agents."""
    for _ in range(8):
        world.settle(rounds=5)
        world.step(*(ev.AgentInspected(f"agent-{a.number}", ABLE) for a in world.agents.values()))


def update(world, tag, pin, **keys):
    spec = world.core.ledger.service
    spec = replace(spec, pods=(replace(spec.pods[0], image=f"{APP}:{tag}", pin=pin, **keys),))
    world.forget()
    world.step(od.DefineService("order", Hosted(spec.name, "", {}, {}), spec))
    settle(world)


def images(world):
    launches = (world.launch_of(info["name"]) for info in running(world))
    return {each.container["mesos"]["image"]["docker"]["name"] for each in launches}


@pytest.fixture
def waiting(tmp_path, monkeypatch):
    """Return a service that has started with an unchecked image, and is updated to another one."""
    monkeypatch.setattr(waiters, "MOST_POLLED", 0)  # as in a large service
    spec = read(tmp_path, SVC_YML)
    world = deployed(replace(spec, pods=(replace(spec.pods[0], image=f"{APP}:1", pin=UNCHECKED),)))
    update(world, "2", UNCHECKED)
    assert (world.killed, images(world)) == ([], {f"{APP}:1"})
    assert world.status() is not PlanStatus.COMPLETE
    return world


def test_a_check_lets_the_update_go_on(waiting):
    ledger = waiting.core.ledger
    assert (
        kept_pins(ledger.service, [ledger.service], types_with_proven_image(ledger, ledger.service))
        == {}
    )
    update(waiting, "2", B)
    assert (waiting.status(), images(waiting)) == (PlanStatus.COMPLETE, {f"{APP}@{B.digest}"})


def test_an_exemption_lets_the_update_go_on(waiting):
    policy = SitePolicy(images=ImageRules(exempt=(f"{APP}:*",)))
    waiting.step(ev.PolicyRead(PolicyInForce(policy)))
    settle(waiting)
    assert (waiting.status(), images(waiting)) == (PlanStatus.COMPLETE, {f"{APP}:2"})


def test_the_others_follow_an_instance_that_was_forced_to_try_the_image(waiting):
    for verb in (od.CommandVerb.POD_RESTART, od.CommandVerb.POD_REPLACE):
        assert waiting.order(verb, "db-1") == 409
    assert waiting.order(od.CommandVerb.POD_RESTART, "db-1") == 409
    assert "could not check the image" in waiting.answer
    assert waiting.order(od.CommandVerb.POD_RESTART, "db-1", force=True) == 200
    settle(waiting)
    assert (waiting.status(), images(waiting)) == (PlanStatus.COMPLETE, {f"{APP}:2"})


def test_a_new_scheduler_also_waits_and_a_failed_task_returns_with_its_image(waiting):
    waiting.start(waiting.core.ledger.service)
    settle(waiting)
    waiting.end("db-0-server")
    settle(waiting)
    assert "db-0-server" in waiting.running()
    assert images(waiting) == {f"{APP}:1"}


def test_an_unchecked_image_that_runs_holds_up_no_other_change(waiting):
    update(waiting, "1", UNCHECKED, share_pid_namespace=True)
    assert waiting.killed
    assert waiting.status() is PlanStatus.COMPLETE
    ledger = waiting.core.ledger
    assert types_with_proven_image(ledger, ledger.service) == {"db"}


def test_a_start_with_a_changed_file_pins_an_image_that_never_ran():
    service = Service().lead(start(with_image(), UNCHECKED)).lead(start(with_image(2), B))
    assert service.runs == with_image(2, pin=B)
