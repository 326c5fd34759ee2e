"""A task that has started again counts as down until its health check has passed."""

from dataclasses import replace

import pytest

from holdfast.core import events as ev
from holdfast.core import operator_commands as od
from holdfast.core.conditions.checks import is_known_to_be_ready, of_checks
from holdfast.core.conditions.instances import of_instances
from holdfast.core.records.plan import PlanStatus
from holdfast.core.tasks.cause import HEALTH_CHECK_UPDATED
from holdfast.mesos.messages import TaskState, TaskStatus
from holdfast.service.model import HealthCheckSpec
from holdfast_executor.contract.report import HEALTH, CheckState
from tests.unit.core.tasks.test_readiness import LONG, NODE, OLD, versions
from tests.unit.core.test_plan_engine import build, changed
from tests.unit.core.world import World

CHECK = HealthCheckSpec(
    "alive", interval=2, grace_period=60, max_consecutive_failures=3, delay=100, timeout=5
)


def three(least=LONG):
    return build(replace(NODE, health_check=CHECK), count=3, min_ready_secs=least)


class Checked(World):
    """While `silent` is set, the health checks of new tasks have no result."""

    def __init__(self, spec, silent=False):
        self.silent = silent
        super().__init__(spec, 3)
        self.until(lambda: self.status() is PlanStatus.COMPLETE, rounds=8)
        self.silent = True

    def _launch(self, agent, info):
        if self.silent:
            self.healthy[info["task_id"]["value"]] = None
        super()._launch(agent, info)

    def result(self, name, healthy):
        id_ = self.task(name, "node").id
        self.healthy[id_] = healthy
        status = TaskStatus(id_, TaskState.RUNNING, reason=HEALTH_CHECK_UPDATED, healthy=healthy)
        self.step(ev.StatusReceived(status))

    def told(self):
        found = of_checks(self.core.view(self.now))
        return [f"{each.severity} {each.code} {each.subject}" for each in found]


def updated(least=LONG):
    world, new = Checked(three(least)), changed(three(least), "node", cmd="new")
    world.start(new)
    return world.settle(60), new


@pytest.mark.parametrize("least", [0, LONG])
@pytest.mark.parametrize("takes_over", [False, True])
def test_an_update_waits_for_the_health_check(least, takes_over):
    world, new = updated(least)
    if takes_over:
        world.start(new)
        world.settle(40)
    assert versions(world) == OLD | {"db-0": "new"}
    assert world.steps()["db-0:[node]"] is PlanStatus.STARTED
    view = world.core.view(world.now)
    assert view.explanations["db-0"].reason.startswith("node waits for its health check to pass")
    (found,) = of_instances(view)
    assert found.text == "db-0 runs again, and waits for its health check to pass"
    assert world.told() == ["info checks-unreported db-0"]
    world.result("db-0", True)
    passed = world.now
    assert world.told() == []
    world.until(lambda: world.steps()["db-0:[node]"] is PlanStatus.COMPLETE)
    assert least <= world.now - passed <= least + 2


def test_a_scheduler_that_takes_over_learns_that_the_check_has_passed():
    world, new = updated()
    world.healthy.clear()
    world.silent = False
    world.start(new)
    world.until(lambda: world.status() is PlanStatus.COMPLETE)
    assert world.told() == []


def test_a_check_that_passes_once_and_then_fails_is_not_enough():
    world, _ = updated()
    world.result("db-0", True)
    world.settle(3)
    world.result("db-0", False)
    assert versions(world.settle(60)) == OLD | {"db-0": "new"}


def test_a_kill_by_the_check_stops_the_update_and_one_can_go_back():
    world, _ = updated()
    world.end("db-0-node", TaskState.KILLED)
    world.settle(90)
    assert versions(world) == OLD | {"db-0": "new"}
    assert [each.code for each in of_instances(world.core.view(world.now))] == ["update-failing"]
    world.start(three())
    assert versions(world.settle(5)) == OLD


def test_a_restart_counts_as_down_until_the_check_has_passed():
    world = Checked(three())
    assert world.order(od.CommandVerb.POD_RESTART, "db-0") == 200
    world.settle(60)
    assert world.order(od.CommandVerb.POD_RESTART, "db-1") == 409
    world.result("db-0", True)
    world.settle(LONG + 2)
    assert world.order(od.CommandVerb.POD_RESTART, "db-1") == 200


def test_an_instance_is_not_shown_as_ready_before_its_check_has_passed():
    world = Checked(three(), silent=True)
    world.result("db-0", True)
    view = world.core.view(world.now)
    assert [is_known_to_be_ready(view, name) for name in ("db-0", "db-1")] == [True, False]


def test_a_first_installation_does_not_wait_but_is_not_healthy():
    world = Checked(three(), silent=True)
    world.result("db-0", True)
    world.result("db-1", True)
    assert world.settle(15, after=10).told() == ["info checks-unreported db-2"]
    assert world.settle(2, after=10).told() == ["warning health-check-failing db-2"]
    world.result("db-2", True)
    assert world.told() == []


def test_a_new_scheduler_takes_no_running_instance_for_down():
    world = Checked(three(), silent=True)
    world.forget()
    world.start(three())
    world.settle(3)
    assert (world.killed, dict(world.core.view(world.now).maintenance.down)) == ([], {})


def test_an_update_mends_instances_that_are_all_killed_by_their_check():
    world = Checked(three(), silent=True)

    def kill_the_old():
        for name, version in versions(world).items():
            if version != "new":
                world.end(f"{name}-node", TaskState.KILLED)
        world.settle(60)

    kill_the_old()
    world.silent = False
    world.start(changed(three(), "node", cmd="new"))
    for _ in range(3):
        kill_the_old()
    assert world.status() is PlanStatus.COMPLETE


@pytest.mark.parametrize("name", ["db-0", "db-1"], ids=["never passed", "passed before"])
def test_a_refused_check_is_reported_at_once_as_one_without_result(name):
    world, _ = updated()
    world.settle(150)
    id_ = world.task(name, "node").id

    def told(state):
        world.step(ev.ChecksReported({id_: {HEALTH: state}}))
        found = of_checks(world.core.view(world.now))
        return [f"{c.severity} {c.code} {c.text}" for c in found if c.text.startswith(name)]

    text = f"warning checks-unreported {name}: a check of node has no result: add a flag"
    assert told(CheckState(refusal="add a flag")) == [text]
    assert versions(world) == OLD | {"db-0": "new"}
    world.result(name, True)
    assert told(CheckState()) == []
