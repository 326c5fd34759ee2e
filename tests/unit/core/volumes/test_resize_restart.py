"""The restart for a resize meets one for `after-replace`, and tasks that end by themselves."""

from dataclasses import replace

import pytest

from holdfast.core.operator_commands import CommandVerb
from holdfast.core.records.causes import Cause, CauseCode
from holdfast.core.records.plan import PlanStatus
from holdfast.mesos.messages import TaskState
from holdfast.service.model import AfterReplaceSpec, Goal
from tests.unit.core.test_plan_engine import DATA, build, deployed, plan, task

SPEC = build(
    task("node", volumes=DATA),
    task("repair", Goal.FINISH),
    count=3,
    deploy=(("node",),),
    plans=(plan("repair", "repair"),),
    after_replace=(AfterReplaceSpec("db"),),
)


def grow(world, name, size):
    assert world.order(CommandVerb.VOLUMES_GROW, name, size=size) == 200


@pytest.mark.parametrize("grows_first", [False, True])
def test_a_growth_without_room_does_not_hold_up_an_owed_restart(grows_first):
    world = deployed(SPEC, agents=4)
    if grows_first:
        grow(world, "db-2", 50_000)
    world.order(CommandVerb.POD_REPLACE, "db-0")
    world.until(lambda: "db-1-node" in world.killed)
    if not grows_first:
        grow(world, "db-2", 50_000)
    assert world.settle(40).killed.count("db-2-node") == 1
    assert "db-2-node" in world.running()
    assert "cannot grow yet" in world.core.view(world.now).explanations["db-2"].reason
    grow(world, "db-2", 100)
    assert world.settle().status("recovery") is PlanStatus.COMPLETE


def test_one_restart_serves_both_if_there_is_room():
    world = deployed(SPEC, agents=4)
    world.order(CommandVerb.POD_REPLACE, "db-0")
    world.until(lambda: "db-1-node" in world.killed)
    grow(world, "db-2", 250)
    assert world.settle(40).killed.count("db-2-node") == 1
    assert world.volumes("db-2")[0].size_mb == 250


def test_a_growth_that_an_earlier_release_has_stored_finishes():
    world = deployed(SPEC)
    world.order(CommandVerb.PLAN_INTERRUPT, "recovery")
    grow(world, "db-0", 250)
    stored = Cause(CauseCode.VOLUME_GROWS, "its volume data grows to 250 MB", "data")
    world.core.ledger.put_pod(replace(world.pod("db-0"), pending_restart=stored))
    world.settle(2).start(SPEC)
    world.order(CommandVerb.PLAN_CONTINUE, "recovery")
    assert world.settle(40).volumes("db-0")[0].size_mb == 250


@pytest.mark.parametrize("owes_restart", [False, True])
def test_a_volume_grows_after_the_one_off_task_that_keeps_it_in_use(owes_restart):
    world = deployed(SPEC, agents=4)
    world.order(CommandVerb.PLAN_START, "repair")
    world.until(lambda: "db-0-repair" in world.running())
    grow(world, "db-0", 250)
    if owes_restart:
        assert world.order(CommandVerb.POD_REPLACE, "db-2") == 200
    early = world.settle(40).killed.count("db-0-node")
    world.end("db-0-repair", TaskState.FINISHED)
    assert world.settle(40).volumes("db-0")[0].size_mb == 250
    assert early == int(owes_restart)
