"""`snapshot: stop`: the repository is checked first, and the server comes back by the deadline."""

import pytest

from holdfast.agent.backup.rules.failure_codes import FailureCode
from holdfast.agent.backup.rules.work import Mode
from holdfast.core import operator_commands as od
from holdfast.core.records.backup_runs import ResultCode
from holdfast.core.records.plan import PlanStatus
from tests.unit.core.backups.tasks import (
    DAY,
    PLAN,
    VERIFY,
    deployed,
    fail,
    failures,
    notes,
    result,
    service,
    started,
    succeed,
    task,
)
from tests.unit.service.definitions import model

SERVER = "db-0-server"
ALONE = service("timeout: 10m", count=1, method="snapshot: stop")


def stopped(svc_yml=ALONE):
    world = deployed(svc_yml)
    world.order(od.CommandVerb.PLAN_START, PLAN)
    assert succeed(world, 0).mode is Mode.CHECK_BACKUP
    assert started(world, 0).mode is Mode.BACK_UP
    assert SERVER not in world.running()
    return world


def test_an_instance_is_stopped_for_its_backup_and_no_other_meanwhile():
    world = stopped(service(method="snapshot: stop"))
    before = world.volumes("db-0")
    assert world.settle(10, after=300.0).running() == {task(0), "db-1-server"}
    succeed(world, 0), succeed(world, 1), succeed(world, 1)
    world.settle(5)
    assert world.killed == [SERVER, "db-1-server"]
    assert world.volumes("db-0") == before
    assert world.status("recovery") is world.status(PLAN) is PlanStatus.COMPLETE


def test_only_the_backup_of_a_stopped_instance_writes_its_config_files():
    """Its sandbox is a new one. A trial runs next to the server, which may have changed them."""
    configs = "configs: {app: {template: app.conf, dest: app.conf}}"
    world = stopped(ALONE.replace("cmd: serve", f"cmd: serve, {configs}"))
    assert [each.destination for each in world.launch_of(task(0)).templates] == ["app.conf"]
    succeed(world, 0)
    world.order(od.CommandVerb.PLAN_START, VERIFY)
    started(world, 0)
    assert world.launch_of(task(0)).templates == ()


def test_nothing_stops_for_a_repository_that_does_not_answer():
    world = deployed(ALONE)
    world.order(od.CommandVerb.PLAN_START, PLAN)
    for _ in range(3):
        fail(world, 0, FailureCode.UNREACHABLE, "no answer")
    world.settle(10, after=600.0)
    assert (world.killed, world.running()) == ([], {SERVER})
    assert world.plan(PLAN).errors == ("db-0: it failed: it was not stopped: no answer",)


def test_nothing_stops_while_the_check_hangs():
    world = deployed(ALONE)
    world.order(od.CommandVerb.PLAN_START, PLAN)
    world.settle(20, after=30.0)
    assert (world.killed, result(world, 0).code) == ([task(0)], ResultCode.TIMED_OUT)


def test_a_pause_keeps_the_server_running_although_the_check_says_yes():
    world = deployed(ALONE)
    world.order(od.CommandVerb.PLAN_START, PLAN)
    started(world, 0)
    world.order(od.CommandVerb.PLAN_INTERRUPT, PLAN)
    succeed(world, 0)
    assert world.settle(5).killed == []


@pytest.mark.parametrize("jump", [0.0, -1000 * DAY, 1000 * DAY])
@pytest.mark.parametrize("can_be_killed", [True, False])
def test_the_server_is_back_by_the_deadline(jump, can_be_killed, monkeypatch):
    world = deployed(ALONE)
    world.now += 2000 * DAY
    world.order(od.CommandVerb.PLAN_START, PLAN)
    succeed(world, 0), started(world, 0)
    if not can_be_killed:
        monkeypatch.setattr(world, "_kill", lambda task_id: None)
    world.now += 300 + jump
    world.start(model(ALONE))
    world.settle(32, after=10.0)
    assert SERVER in world.running()
    assert result(world, 0).code is ResultCode.TIMED_OUT


def test_a_new_scheduler_does_not_start_the_server_beside_the_backup():
    world = stopped()
    world.start(model(ALONE))
    assert world.settle(5).running() == {task(0)}


def test_an_update_to_another_method_ends_the_backup_before_the_server_starts():
    world = stopped()
    world.start(model(ALONE.replace("snapshot: stop", "snapshot: clone")))
    for _ in range(8):
        assert world.settle(1).running() != {SERVER, task(0)}
    assert (world.running(), result(world, 0).code) == ({SERVER}, ResultCode.CANCELLED)


def test_a_long_stop_is_told():
    world = stopped()
    assert failures(world.settle(2)) == []
    assert failures(world.settle(3, after=30.0)) == [f"{PLAN} db-0"]
    assert "db-0 has been stopped for backup-nightly" in notes(world)
    world.order(od.CommandVerb.PLAN_STOP, PLAN)
    assert (world.settle(5).running(), failures(world)) == ({SERVER}, [])


def test_it_is_not_stopped_again_and_again():
    world = stopped(ALONE.replace("timeout: 10m", 'timeout: 10m, schedule: "* * * * *"'))
    world.settle(80, after=30.0)
    assert world.killed.count(SERVER) == 1
    assert world.running() == {SERVER}
    world.settle(25, after=30.0)
    assert world.names_launched().count(task(0)) == 3, "the next check, after 40 minutes"


MEMBERS = service("member: is-standby", method="snapshot: stop")


def test_member_is_asked_while_the_server_runs_and_only_the_chosen_one_stops():
    world = deployed(MEMBERS)
    world.order(od.CommandVerb.PLAN_START, PLAN, parameters={"no_proxy": "db"})
    check = started(world, 0)
    assert (check.mode, check.commands.member) == (Mode.CHECK_BACKUP, "is-standby")
    assert world.launch_of(task(0)).environment["no_proxy"] == "db"
    fail(world, 0, FailureCode.LEFT_TO_ANOTHER)
    assert succeed(world, 1).commands.member == "is-standby"
    backup = succeed(world, 1)
    assert (backup.mode, backup.commands.member, backup.for_all) == (Mode.BACK_UP, "", True)
    assert world.settle(5).killed == ["db-1-server"]
    assert [result(world, n).code for n in (0, 1)] == [ResultCode.LEFT, ResultCode.MADE]
    assert (world.status(PLAN), failures(world), notes(world)) == (PlanStatus.COMPLETE, [], "")
    assert not [name for name in world.core.view(world.now).counters if "failures" in name]


def test_if_member_succeeds_nowhere_the_first_stops_after_a_check_without_it():
    world = deployed(MEMBERS)
    world.order(od.CommandVerb.PLAN_START, PLAN)
    fail(world, 0, FailureCode.LEFT_TO_ANOTHER), fail(world, 1, FailureCode.LEFT_TO_ANOTHER)
    check = succeed(world, 0)
    assert (check.mode, check.commands.member) == (Mode.CHECK_BACKUP, "")
    assert succeed(world, 0).mode is Mode.BACK_UP
    assert (world.settle(5).killed, world.status(PLAN)) == ([SERVER], PlanStatus.COMPLETE)
