"""A check that fails in a running task is a condition, and holds back stops of other instances."""

import pytest

from holdfast.core import events as ev
from holdfast.core.conditions.checks import is_known_to_be_ready, of_checks
from holdfast.core.operator_commands import CommandVerb
from holdfast.core.records.plan import PlanStatus
from holdfast.core.tasks.cause import READINESS_CHECK_UPDATED
from holdfast.mesos.messages import TaskState, TaskStatus
from holdfast_executor.contract.report import HEALTH, READINESS, CheckState
from tests.older_executors import executors_of
from tests.unit.core.world import World
from tests.unit.service.definitions import model

YAML = """\
name: db
pods:
  db:
    count: {count}
    min-ready-secs: 0
    max-unavailable: {most}
    tasks:
      server:
        goal: RUNNING
        cmd: {cmd}
        cpus: 0.1
        memory: 32
        readiness-check: {{cmd: ready, interval: 1, timeout: 5}}
      side:
        goal: RUNNING
        essential: false
        cmd: watch
        cpus: 0.1
        memory: 32
        readiness-check: {{cmd: ready, interval: 1, timeout: 5}}
        health-check: {{cmd: alive, interval: 5, timeout: 5, grace-period: 0,
                       max-consecutive-failures: 99, delay: 0}}
"""
WHY = "exit code 1: does not replicate"


def service(cmd="serve", count=2, most=1):
    return model(YAML.format(cmd=cmd, count=count, most=most))


class Checks(World):
    def __init__(self, **parts):
        super().__init__(service(**parts), agents=2)
        self.until(lambda: self.status() is PlanStatus.COMPLETE)
        self.forget()

    def fail(self, *tasks, kind=READINESS):
        self.executors.failing = {(task, kind): WHY for task in tasks}
        self.executors.all_soon(self.now)
        self.step(after=1)

    def result(self, code, after=0.0, **fields):
        """The status of db-1 tells a result of its readiness check."""
        fields = {
            "uuid": "u",
            "source": "SOURCE_EXECUTOR",
            "reason": READINESS_CHECK_UPDATED,
            **fields,
        }
        id_, message = self.task("db-1", "server").id, WHY if code and fields["uuid"] else ""
        status = TaskStatus(
            id_, TaskState.RUNNING, has_check=True, check_exit_code=code, message=message, **fields
        )
        self.step(ev.StatusReceived(status))
        self.step(after=after)
        return self.told()

    def conditions(self):
        return list(of_checks(self.core.view(self.now)))

    def told(self):
        return [f"{each.severity} {each.code} {each.subject}" for each in self.conditions()]

    def are_ready(self):
        return [is_known_to_be_ready(self.core.view(self.now), name) for name in ("db-0", "db-1")]


def test_a_failing_readiness_check_is_a_condition_and_restarts_nothing():
    world = Checks()
    assert (world.told(), world.are_ready()) == ([], [True, True])
    world.fail("db-1-server")
    began = world.now - 20
    world.settle(30, after=30)
    assert world.told() == ["warning readiness-lost db-1"]
    (found,) = world.conditions()
    assert (found.since, found.text.endswith(WHY)) == (began, True)
    assert world.are_ready() == [True, False]
    assert (world.killed, world.launched, world.status()) == ([], [], PlanStatus.COMPLETE)
    world.fail()
    assert (world.told(), world.are_ready()) == ([], [True, True])


@pytest.mark.parametrize(
    ("kind", "code"), [(READINESS, "readiness-lost"), (HEALTH, "health-check-failing")]
)
def test_a_check_of_a_task_that_is_not_essential_holds_nothing_back(kind, code):
    world = Checks()
    world.fail("db-1-side", kind=kind)
    assert (world.told(), world.are_ready()) == ([f"warning {code} db-1"], [True, True])
    assert world.order(CommandVerb.POD_RESTART, "db-0") == 200


def test_the_primary_is_not_stopped_while_its_standby_is_not_ready():
    world = Checks()
    world.fail("db-1-server")
    assert world.order(CommandVerb.POD_RESTART, "db-0") == 409
    assert "db-1 is no longer ready (readiness-check), and db-0 would go down" in world.answer
    assert world.order(CommandVerb.POD_REPLACE, "db-0") == 409
    world.start(service("changed"))
    world.settle(20)
    assert world.killed == []
    assert "db-1 is no longer ready" in world.plan().phases[0].steps[0].message
    world.fail()
    world.until(lambda: world.status() is PlanStatus.COMPLETE)


def test_the_instance_that_is_not_ready_may_restart_and_force_stops_any():
    world = Checks()
    world.fail("db-1-server")
    assert world.order(CommandVerb.POD_RESTART, "db-1") == 200
    world = Checks()
    world.fail("db-1-server")
    assert world.order(CommandVerb.POD_RESTART, "db-0", force=True) == 200


def test_an_update_goes_on_one_by_one_if_the_check_passes_only_once():
    world = Checks(count=3)
    world.fail("db-0-server", "db-1-server", "db-2-server")
    world.start(service("changed", count=3))
    for _ in range(300):
        world.round()
        assert len(world.core.view(world.now).maintenance.down) <= 1
        if world.status() is PlanStatus.COMPLETE:
            break
    assert (world.status(), len(world.killed)) == (PlanStatus.COMPLETE, 6)


def test_an_update_uses_what_is_left_of_max_unavailable():
    world = Checks(count=4, most=2)
    world.fail("db-3-server")
    assert world.order(CommandVerb.POD_RESTART, "db-1") == 200
    world.start(service("changed", count=4, most=2))
    world.until(lambda: world.status() is PlanStatus.COMPLETE)


def test_a_new_scheduler_learns_it_from_mesos_before_the_first_report():
    world = Checks()
    world.executors.silent |= {"db-0", "db-1"}
    world.start(service())
    assert world.told() == []
    assert world.result(1, uuid=None, source="SOURCE_MASTER") == ["warning readiness-lost db-1"]
    assert world.order(CommandVerb.POD_RESTART, "db-0") == 409
    assert world.conditions()[0].text.endswith("The next report tells why, and since when")
    fails = {READINESS: CheckState(failing_for=900.0, output=WHY)}
    world.step(ev.ChecksReported({world.task("db-1", "server").id: fails}))
    (found,) = world.conditions()
    assert found.text.endswith(WHY)
    assert found.since == pytest.approx(world.now - 900.0)


def test_executors_of_earlier_releases_tell_it_in_status_updates():
    with executors_of("0.2.0"):
        world = Checks()
    assert world.result(1, after=5) == []
    assert world.result(0, after=600) == []
    assert world.result(1, after=21) == ["warning readiness-lost db-1"]
    (found,) = world.conditions()
    assert found.text.endswith(WHY)
    assert world.result(0, after=2) == world.result(1, after=60) == ["warning readiness-lost db-1"]
    assert world.conditions() == [found]
    assert world.result(0, after=11) == []


def fall_silent(world, *names):
    world.executors.silent |= set(names)
    world.settle(16, after=5)


def test_an_instance_that_misses_its_report_counts_as_down_until_the_next():
    world = Checks()
    fall_silent(world, "db-1")
    assert world.are_ready() == [True, False]
    assert world.order(CommandVerb.POD_RESTART, "db-0") == 409
    assert "db-1 may be down (no report from the agent), and db-0 would go down" in world.answer
    world.executors.silent.clear()
    world.step(after=60)
    assert world.are_ready() == [True, True]
    assert world.order(CommandVerb.POD_RESTART, "db-0") == 200


@pytest.mark.parametrize("names", [["db-0"], ["db-0", "db-1"]])
def test_an_instance_that_does_not_report_may_restart(names):
    world = Checks()
    fall_silent(world, *names)
    assert world.order(CommandVerb.POD_RESTART, "db-0") == 200


def test_a_lost_report_does_not_give_up_the_last_instance_that_may_serve():
    world = Checks()
    world.fail("db-1-server")
    fall_silent(world, "db-0")
    assert world.order(CommandVerb.POD_RESTART, "db-0") == 409
    assert world.order(CommandVerb.POD_RESTART, "db-1") == 200


def test_executors_of_earlier_releases_owe_no_report():
    with executors_of("0.2.0"):
        world = Checks()
    fall_silent(world, "db-1")
    assert world.are_ready() == [True, True]


def test_checks_without_a_result_are_a_condition():
    world = Checks()
    world.executors.silent.add("db-1")
    world.settle(4, after=60)
    assert world.told() == []
    world.settle(2, after=60)
    assert world.told() == ["warning checks-unreported db-1"]
    hangs = {READINESS: CheckState(ago=400.0, due=-330.0)}
    world.step(ev.ChecksReported({world.task("db-0", "server").id: hangs}))
    assert sorted(world.told()) == [f"warning checks-unreported db-{n}" for n in (0, 1)]
    world.executors.silent.clear()
    world.step(after=60)
    assert world.told() == []


def test_the_evidence_of_a_task_ends_with_it():
    world = Checks()
    world.fail("db-1-server")
    id_ = world.task("db-1", "server").id
    world.end("db-1-server")
    evidence = world.core.view(world.now).evidence
    assert (id_ in evidence.check_reports, id_ in evidence.failing_checks, world.told()) == (
        False,
        False,
        [],
    )
