"""Tasks that end by themselves: when they run again on the data that they have worked on."""

from dataclasses import replace
from typing import Any

import pytest

from holdfast.core import operator_commands as od
from holdfast.core.records.plan import PlanStatus
from holdfast.mesos.messages import TaskState
from holdfast.service.model import Goal, ResourceSetSpec, ServiceSpec, VolumeSpec
from tests.unit.core.test_plan_engine import build, changed, deployed, plan, task, with_pod
from tests.unit.core.world import ENDS, World

pytestmark = pytest.mark.slow

DATA = (VolumeSpec("data", 100),)
STEPS = (("format",), ("node",))


def database(goal: Goal = Goal.FINISH, count: int = 1) -> ServiceSpec:
    """A step that formats the volume, then a server on it."""
    tasks = task("format", goal), task("node")
    return build(*tasks, deploy=STEPS, shared_volumes=DATA, count=count)


def running(spec: ServiceSpec) -> World:
    return deployed(spec, behaviour={"format": ENDS})


FORMAT, NODE = "db-0-format", "db-0-node"


@pytest.mark.parametrize("deploy", [STEPS, ()], ids=["steps", "one step"])
@pytest.mark.parametrize(
    "change",
    [
        lambda s: changed(s, "node", env={"VERSION": "2"}),
        lambda s: changed(s, "node", cpus=0.9),
        lambda s: changed(s, "format", memory_mb=128),
        lambda s: with_pod(s, shared_volumes=(*DATA, VolumeSpec("log", 50))),
        lambda s: with_pod(s, tasks=(*s.pods[0].tasks, task("other"))),
    ],
    ids=["env of another", "cpus of another", "its own memory", "new volume", "new task"],
)
def test_a_change_of_others_does_not_run_it_again(change, deploy) -> None:  # type: ignore[no-untyped-def]
    spec = database()
    if not deploy:
        spec = build(*spec.pods[0].tasks, shared_volumes=DATA)
    world = running(spec)
    world.start(change(spec))
    assert not world.errors
    world.settle(20)
    assert world.status() is world.status("recovery") is PlanStatus.COMPLETE
    assert FORMAT not in world.names_launched()
    assert NODE in world.names_launched()
    assert world.pod("db-0").deployed_config_id == world.core.ledger.target_id


@pytest.mark.parametrize(
    "change",
    [
        lambda s: changed(s, "format", cmd="mkfs"),
        lambda s: changed(s, "format", env={"VERSION": "2"}),
        lambda s: with_pod(s, uris=("http://files/new.tgz",)),
    ],
    ids=["cmd", "env", "uris"],
)
def test_a_change_of_its_own_work_does_and_is_logged(change) -> None:  # type: ignore[no-untyped-def]
    world = running(database())
    world.start(change(database()))
    world.settle(20)
    assert world.names_launched() == [FORMAT, NODE]
    assert "format of db-0 runs again on existing data" in world.decisions
    once = running(database(Goal.ONCE))
    once.start(change(database(Goal.ONCE)))
    once.settle(20)
    assert once.names_launched() == [NODE]


def test_goals_that_change() -> None:
    world = running(database())
    world.start(database(Goal.ONCE))
    world.settle()
    assert world.names_launched() == [NODE], "its work is done"
    world.forget()
    world.start(changed(database(), "node", goal=Goal.ONCE))
    world.behaviour["node"] = ENDS
    world.settle()
    assert world.names_launched() == [NODE], "that it ran for ever is not what it is for now"


def test_removed_from_the_definition_and_back_as_in_a_rollback() -> None:
    spec = database()
    world = running(spec)
    without = build(task("node"), shared_volumes=DATA)
    for definition in (without, spec, without, spec):
        world.start(definition)
        world.settle(16)
        assert world.status() is world.status("recovery") is PlanStatus.COMPLETE
    assert set(world.names_launched()) == {NODE}


def test_removed_from_the_plan_and_back() -> None:
    spec = database()
    world = running(spec)
    phase = spec.deploy.phases[0]
    alone = build(*spec.pods[0].tasks, deploy=(("node",),), shared_volumes=DATA).deploy.phases[0]
    for phases in ((alone,), (phase,)):
        world.start(replace(spec, deploy=replace(spec.deploy, phases=phases)))
        world.settle()
        assert world.status() is PlanStatus.COMPLETE
    assert not world.launched


def test_a_plan_that_begins_anew_leaves_it_alone_unless_its_step_is_named() -> None:
    world = running(database(Goal.ONCE, count=2))
    for parts in ({}, {"phase": "db"}):
        assert world.order(od.CommandVerb.PLAN_RESTART, "deploy", **parts) == 200
        assert "format finished before and will not run again" in world.answer
        world.settle(24)
        assert world.names_launched() == [NODE, "db-1-node"]
        assert world.status() is PlanStatus.COMPLETE
        world.forget()
    named = {"phase": "db", "step": "db-1:[format]"}
    assert world.order(od.CommandVerb.PLAN_RESTART, "deploy", **named) == 200
    world.settle(24)
    assert world.names_launched() == ["db-1-format"]


def test_restart_keeps_its_work_and_replace_gives_it_up() -> None:
    world = running(database(count=1))
    assert world.order(od.CommandVerb.POD_RESTART, "db-0", force=True) == 200
    world.settle()
    assert world.names_launched() == [NODE]
    world.forget()
    assert world.order(od.CommandVerb.POD_REPLACE, "db-0", force=True) == 200
    world.settle(20)
    assert sorted(set(world.names_launched())) == [FORMAT, NODE], "the new volume is empty"


def sharing(goal: Goal) -> ServiceSpec:
    """As `database`, where both tasks have the same resource set: one may run at a time."""
    shared: dict[str, Any] = {"cpus": 0, "memory_mb": 0, "resource_set": "main"}
    return build(
        *(task("format", goal, **shared), task("node", **shared)),
        deploy=STEPS,
        resource_sets=(ResourceSetSpec("main", 0.5, memory_mb=64, volumes=DATA),),
    )


@pytest.mark.parametrize("goal", [Goal.ONCE, Goal.FINISH])
@pytest.mark.parametrize("marked_gone", [False, True])
def test_a_replaced_instance_is_made_anew_in_the_steps_of_its_deployment(
    goal: Goal, marked_gone: bool
) -> None:
    world = deployed(sharing(goal), agents=2, behaviour={"format": ENDS})
    if marked_gone:
        world.end(NODE, TaskState.GONE_BY_OPERATOR)
    else:
        assert world.order(od.CommandVerb.POD_REPLACE, "db-0") == 200
    assert list(world.steps("recovery")) == ["db-0:[format]", "db-0:[node]"]
    world.settle(20)
    assert world.names_launched() == [FORMAT, NODE]
    assert world.status() is world.status("recovery") is PlanStatus.COMPLETE
    assert world.task("db-0", "node").failure_count == 0


def test_what_replace_leaves_out_stays_so_when_others_change() -> None:
    spec = database()
    spec = replace(spec, plans=(plan("replace", "node"),))
    world = running(spec)
    world.order(od.CommandVerb.POD_REPLACE, "db-0", force=True)
    world.settle(20)
    world.start(changed(spec, "node", env={"VERSION": "2"}))
    world.settle()
    assert world.status() is PlanStatus.COMPLETE
    assert set(world.names_launched()) == {NODE}


def test_an_update_waits_for_one_that_is_at_work() -> None:
    spec = build(*database().pods[0].tasks, shared_volumes=DATA)
    world = World(spec)
    world.settle()
    assert world.running() == {FORMAT, NODE}
    world.start(changed(spec, "node", cpus=0.9))
    world.settle()
    assert not world.killed
    reason = world.core.view(world.now).explanations["db-0"].reason
    assert "format is preparing data and must finish first" in reason
    world.end(FORMAT, TaskState.FINISHED)
    world.settle()
    assert world.killed == [NODE]
    assert world.names_launched() == [FORMAT, NODE, NODE]
    assert world.status() is PlanStatus.COMPLETE


def test_a_paused_one_that_ends_has_done_nothing() -> None:
    world = World(database())
    world.behaviour["format"] = ENDS
    assert world.order(od.CommandVerb.POD_PAUSE, "db-0", tasks=("format",)) == 200
    world.settle()
    assert NODE not in world.names_launched(), "nothing is formatted yet"
    assert world.order(od.CommandVerb.POD_RESUME, "db-0", tasks=("format",)) == 200
    world.settle(30)
    assert world.status() is PlanStatus.COMPLETE
    assert world.environment(NODE)
