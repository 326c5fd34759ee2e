"""Instances that started again count as down until they have been ready for `min-ready-secs`."""

from collections.abc import Iterator
from dataclasses import replace

import pytest

from holdfast.api.dcos.plans import plan_body
from holdfast.api.routes.health import health
from holdfast.core import events as ev
from holdfast.core import operator_commands as od
from holdfast.core.records.plan import PlanStatus
from holdfast.mesos.messages import TaskState
from holdfast.service.model import Goal, ReadinessCheckSpec, ServiceSpec, Strategy
from tests.unit.core.test_plan_engine import DATA, build, changed, deployed, plan, task, with_pod
from tests.unit.core.world import World

pytestmark = pytest.mark.slow

VERB = od.CommandVerb
LONG = 16
NODE = task("node", volumes=DATA)


def three(**pod: object) -> ServiceSpec:
    return build(NODE, count=3, min_ready_secs=LONG, **pod)  # type: ignore[arg-type]


def updated(spec: ServiceSpec, world: World, command: str = "new", rounds: int = 4) -> World:
    """The scheduler starts with another command, and the first instance with that."""
    world.start(changed(spec, "node", cmd=command))
    return world.settle(rounds)


def versions(world: World) -> dict[str, str]:
    """What runs of the instances, by the command of their task."""
    found = {}
    for name, pod in sorted(world.core.ledger.pods.items()):
        for one in pod.tasks:
            if one.live:
                found[name] = world.core.ledger.configs[one.config_id].pod(pod.type).tasks[0].cmd
    return found


OLD = {"db-0": "run node", "db-1": "run node", "db-2": "run node"}


def crashing(world: World, name: str, after: int, seconds: int) -> Iterator[int]:
    """Each second of a time in which the instance crashes as often as it ran for so long."""
    ready = 0
    for second in range(seconds):
        world.round()
        pod = world.pod(name)
        ready = ready + 1 if pod.tasks[0].running else 0
        if ready > after:
            world.end(f"{name}-node")
            ready = 0
        yield second


def test_a_first_installation_does_not_wait() -> None:
    world = World(three(), 3).settle(8)
    assert world.status() is PlanStatus.COMPLETE
    assert world.order(VERB.POD_RESTART, "db-0") == 200, "nothing counts as down"


def test_an_updated_instance_is_complete_once_it_stayed_ready() -> None:
    spec = three()
    world = updated(spec, deployed(spec))
    assert versions(world) == OLD | {"db-0": "new"}
    assert world.steps()["db-0:[node]"] is PlanStatus.STARTED
    reason = world.core.view(world.now).explanations["db-0"].reason
    assert reason.startswith("node must stay ready for a while (min-ready-secs) (in ")
    began = world.now
    world.until(lambda: world.steps()["db-0:[node]"] is PlanStatus.COMPLETE)
    assert LONG - 4 <= world.now - began <= LONG
    assert versions(world)["db-2"] == "run node"
    world.until(lambda: world.status() is PlanStatus.COMPLETE)
    assert set(versions(world).values()) == {"new"}


@pytest.mark.parametrize("strategy", list(Strategy))
def test_a_version_that_crashes_after_a_while_takes_down_one(strategy: Strategy) -> None:
    spec = three(strategy=strategy)
    world = World(spec, 3)
    while world.status() is not PlanStatus.COMPLETE:
        world.order(VERB.PLAN_CONTINUE, "deploy", phase="db")
        world.round()
    world.start(changed(spec, "node", cmd="new"))
    for _ in range(3):
        world.order(VERB.PLAN_CONTINUE, "deploy", phase="db")
    world.warnings.clear()
    for _ in crashing(world, "db-0", 4, 300):
        assert versions(world) | {"db-0": ""} == OLD | {"db-0": ""}
    assert world.status() is PlanStatus.DELAYED
    assert world.plan().stopped.startswith("node of db-0 has failed ")
    (warning,) = world.warnings
    assert warning.startswith("node of db-0 has failed once since the update. The update is")
    assert "`holdfast update rollback`" in warning
    view = world.core.view(world.now)
    code, body = health(view)
    assert (code, body["message"]) == (208, world.plan().stopped)
    assert plan_body("db", world.plan())["stopped"] == world.plan().stopped


def test_going_back_is_possible_at_once() -> None:
    spec = three()
    world = updated(spec, deployed(spec))
    for _ in crashing(world, "db-0", 4, 60):
        pass
    world.start(spec)
    world.settle(5)
    assert versions(world) == OLD
    assert world.task("db-0", "node").running
    assert not world.plan().stopped
    assert world.steps()["db-0:[node]"] is PlanStatus.STARTED, "it has to stay ready as it was, too"
    world.end("db-0-node")
    world.settle(5)
    assert world.status() is PlanStatus.IN_PROGRESS
    world.until(lambda: world.status() is PlanStatus.COMPLETE, rounds=2 * LONG + 2)


def test_a_crash_in_longer_and_longer_times_stops_the_update_too() -> None:
    """After each failure an instance must stay ready for longer."""
    spec = three()
    world = updated(spec, deployed(spec))
    for _ in crashing(world, "db-0", 20, 400):
        pass
    assert versions(world)["db-2"] == "run node"
    assert world.status() is PlanStatus.DELAYED


def test_an_update_goes_on_by_itself_when_the_failure_was_but_one() -> None:
    spec = three()
    world = updated(spec, deployed(spec))
    world.end("db-0-node")
    world.settle(4)
    assert world.status() is PlanStatus.DELAYED
    world.settle(LONG)
    assert versions(world) == OLD | {"db-0": "new"}, "after a failure it takes twice as long"
    world.until(lambda: world.status() is PlanStatus.COMPLETE)
    assert (
        "the instances that failed after the update are ready again; the update continues"
        in world.decisions
    )


def test_what_failed_while_no_scheduler_listened_is_not_complete() -> None:
    spec = three()
    world = updated(spec, deployed(spec))
    agent, running = world._find("db-0-node")
    running.state = TaskState.FAILED
    del agent.tasks[running.info["task_id"]["value"]]
    world.now += 100.0
    world.start(changed(spec, "node", cmd="new"))
    world.step(ev.Tick(), after=1.0)
    assert world.steps()["db-0:[node]"] is PlanStatus.STARTED
    assert versions(world) == OLD | {"db-0": "new"}
    world._status(agent, running.info["task_id"]["value"], TaskState.FAILED)
    world.settle(5)
    assert versions(world) == OLD | {"db-0": "new"}


def test_a_scheduler_that_restarts_again_and_again_does_not_hold_the_update_up_for_ever() -> None:
    spec = build(NODE, count=3, min_ready_secs=100)
    world = updated(spec, deployed(spec))
    for _ in range(6):
        world.start(changed(spec, "node", cmd="new"))
        world.settle(20)
    assert world.steps()["db-0:[node]"] is PlanStatus.COMPLETE


def test_one_that_is_not_ready_any_more_begins_its_while_anew() -> None:
    check = ReadinessCheckSpec("true", interval=1, delay=0, timeout=1)
    spec = build(replace(NODE, readiness_check=check), count=2, min_ready_secs=LONG)
    world = updated(spec, deployed(spec), rounds=10)
    assert world.task("db-0", "node").ready
    world.ready = False
    agent, running = world._find("db-0-node")
    world._status(agent, running.info["task_id"]["value"], TaskState.RUNNING)
    assert not world.task("db-0", "node").ready
    reason = world.core.view(world.now).explanations["db-0"].reason
    assert reason.startswith(
        "node runs but is not ready: its readiness check has not succeeded yet (for "
    )
    world.settle(LONG)
    assert versions(world)["db-1"] == "run node"
    world.ready = True
    world._status(agent, running.info["task_id"]["value"], TaskState.RUNNING)
    world.settle(LONG - 3)
    assert world.steps()["db-0:[node]"] is PlanStatus.STARTED
    world.until(lambda: world.status() is PlanStatus.COMPLETE)


def test_helpers_and_tasks_that_end_do_not_wait() -> None:
    tasks = task("prepare", Goal.FINISH), NODE, task("helper", essential=False)
    spec = build(*tasks, deploy=(("prepare",), ("node",), ("helper",)), min_ready_secs=LONG)
    world = World(spec, 1)
    world.behaviour["prepare"] = (TaskState.RUNNING, TaskState.FINISHED)
    world.until(lambda: world.status() is PlanStatus.COMPLETE)
    world.start(changed(spec, cmd="new"))
    world.until(lambda: world.steps()["db-0:[prepare]"] is PlanStatus.COMPLETE, rounds=6)
    world.until(lambda: world.steps()["db-0:[node]"] is PlanStatus.COMPLETE, rounds=LONG + 6)
    world.until(lambda: world.steps()["db-0:[helper]"] is PlanStatus.COMPLETE, rounds=4)


def test_one_that_fails_holds_up_the_rest_of_an_update_whatever_may_be_down() -> None:
    spec = build(NODE, count=5, min_ready_secs=LONG, max_unavailable=2, strategy=Strategy.PARALLEL)
    world = updated(spec, deployed(spec))
    assert sorted(versions(world).values()) == ["new"] * 2 + ["run node"] * 3
    for _ in crashing(world, "db-0", 4, 120):
        pass
    assert sorted(versions(world).values())[-3:] == ["run node"] * 3
    assert world.task("db-1", "node").available
    reason = world.core.view(world.now).explanations["db-2"].reason
    assert reason.startswith("the update is paused: node of db-0 has failed ")
    world.order(VERB.PLAN_FORCE_COMPLETE, "deploy", phase="db", step="db-0:[node]")
    for _ in crashing(world, "db-0", 4, 120):
        pass
    assert list(versions(world).values()).count("run node") == 0, "an operator let it go on"


def test_restarts_by_order_follow_each_other_when_each_has_stayed_ready() -> None:
    world = deployed(three())
    assert world.order(VERB.POD_RESTART, "db-0") == 200
    world.settle(5)
    assert world.task("db-0", "node").running
    assert world.status("recovery") is PlanStatus.STARTED
    assert world.order(VERB.POD_RESTART, "db-1") == 409
    assert "db-0 has not been ready for long enough" in world.answer
    assert world.order(VERB.POD_RESTART, "db-0") == 200, "it is the one that counts as down"
    world.settle(LONG + 6)
    assert world.status("recovery") is PlanStatus.COMPLETE
    assert world.order(VERB.POD_RESTART, "db-1") == 200
    world.settle(4)
    assert world.order(VERB.POD_RESTART, "db-2", force=True) == 200


def test_two_that_started_again_are_not_taken_down_together() -> None:
    """They count as down, and yet they serve."""
    spec = three(strategy=Strategy.PARALLEL)
    world = deployed(spec)
    for name in ("db-0", "db-1", "db-2"):
        world.end(f"{name}-node")
    world.settle(5)
    assert len(world.running()) == 3
    world.start(changed(spec, "node", cmd="new"))
    least = 3
    while world.status() is not PlanStatus.COMPLETE:
        world.round()
        least = min(least, sum(pod.tasks[0].running for pod in world.core.ledger.pods.values()))
    assert least == 2


def test_a_deploy_plan_that_begins_anew_waits_as_an_update_does() -> None:
    world = deployed(three())
    assert world.order(VERB.PLAN_RESTART, "deploy") == 200
    world.settle(5)
    world.forget()
    for _ in crashing(world, "db-0", 4, 60):
        pass
    assert {name for name, _ in world.launched} == {"db-0-node"}


def test_other_values_hold_at_once_and_restart_nothing() -> None:
    spec = three()
    world = updated(spec, deployed(spec))
    world.forget()
    world.start(with_pod(changed(spec, "node", cmd="new"), min_ready_secs=0))
    world.settle(2)
    assert world.steps()["db-0:[node]"] is PlanStatus.COMPLETE
    assert "db-0-node" not in world.killed


def test_a_plan_of_ones_own_that_restarts_instances_waits_for_each() -> None:
    spec = three(plans=(plan("again", "node"),))
    world = deployed(spec)
    for _ in range(2):  # what runs already is enough for the first run
        world.order(VERB.PLAN_START, "again")
        world.settle(5)
    assert len(world.launched) == 1
    world.settle(LONG + 4)
    assert len(world.launched) == 2


def test_one_that_is_still_being_started_says_what_for() -> None:
    spec = with_pod(build(NODE, count=1), uris=("http://me:pw@files/db.tgz",))
    world = World(spec)
    world.behaviour = {"node": ()}  # its agent is still at it
    world.settle(3)
    reason = world.core.view(world.now).explanations["db-0"].reason
    assert reason.startswith("node is being started: its agent fetches http://(not shown)@files/")
    world.behaviour = {}
    agent, running = world._find("db-0-node")
    world._status(agent, running.info["task_id"]["value"], TaskState.RUNNING)
    assert "db-0" not in world.core.view(world.now).explanations
