"""A run has a result for each instance, and no instance holds up another."""

import pytest

from holdfast.agent.backup.rules.failure_codes import FailureCode
from holdfast.agent.backup.rules.work import Mode
from holdfast.api.routes.health import health
from holdfast.core import operator_commands as od
from holdfast.core.plans.backup_runs import result_since
from holdfast.core.records.backup_runs import KEPT_BACKUP_RUNS, ResultCode
from holdfast.core.records.plan import PlanStatus
from holdfast.mesos.messages import TaskState
from tests.unit.core.backups.tasks import (
    DAY,
    PLAN,
    VERIFY,
    deployed,
    end_as,
    fail,
    failures,
    notes,
    result,
    service,
    started,
    succeed,
    task,
)
from tests.unit.core.world import CRASHES, ENDS, RUNS
from tests.unit.service.definitions import model

EACH_MINUTE = 'schedule: "* * * * *"'
MEMORY = "Memory limit exceeded: Requested: 416MB Maximum Used: 416MB"


def since(world, number, index, plan=PLAN):
    ledger = world.core.ledger
    return result_since(ledger.runs[plan], ledger.results, number, f"db-{index}")


def test_a_run_has_who_started_it_and_the_id_of_each_backup():
    world = deployed(service())
    world.order(od.CommandVerb.PLAN_START, PLAN, by="ann")
    work = succeed(world, 0, "aaaaaaaa")
    assert (work.mode, work.run, work.count) == (Mode.BACK_UP, 1, 2)
    assert work.data == tuple(volume.id for volume in world.volumes("db-0"))
    assert DAY - 10 < work.timeout < DAY
    assert succeed(world, 1, "bbbbbbbb").witnesses == ("db/index", "db/db-0/nightly")
    world.start(model(service()))
    run = world.core.ledger.runs[PLAN].latest
    assert (run.number, run.by, run.ended > run.began) == (1, "ann", True)
    assert [step.message for step in world.plan(PLAN).steps()] == [
        "backup aaaaaaaa",
        "backup bbbbbbbb",
    ]
    assert world.status(PLAN) is PlanStatus.COMPLETE


def test_one_that_hangs_holds_up_no_other_and_may_still_complete():
    world = deployed(service(EACH_MINUTE))
    world.behaviour[task(1)] = ENDS
    world.settle(90, after=10.0)
    assert world.names_launched().count(task(0)) == 1
    assert world.names_launched().count(task(1)) >= 13
    assert world.killed == []
    assert "of db-0 is late" in notes(world)
    assert len(world.core.ledger.runs[PLAN].runs) == KEPT_BACKUP_RUNS + 1
    succeed(world, 0)
    assert since(world, 1, 0).code is ResultCode.MADE


def test_without_a_schedule_the_turn_passes_by_the_earlier_duration():
    world = deployed(service())
    world.order(od.CommandVerb.PLAN_START, PLAN)
    succeed(world, 0), succeed(world, 1)
    world.order(od.CommandVerb.PLAN_START, PLAN)
    started(world, 0)
    assert task(1) not in world.settle(5, after=10.0).running()
    assert task(1) in world.settle(3, after=10.0).running()


def test_a_try_that_outlasts_its_deadline_says_that_after_has_not_ended():
    world = deployed(service("timeout: 1m, after: unlock", count=1))
    world.order(od.CommandVerb.PLAN_START, PLAN)
    started(world, 0)
    world.settle(8, after=10.0)
    assert "`after` has NOT ended, so db-0 may still be locked" in result(world, 0).message


def test_a_try_ends_at_its_deadline_also_under_another_scheduler():
    world = deployed(service("timeout: 5m", count=1))
    world.order(od.CommandVerb.PLAN_START, PLAN)
    started(world, 0)
    world.now += 200
    world.start(model(service("timeout: 5m", count=1)))
    assert world.settle(9, after=10.0).killed == []
    assert world.settle(3, after=10.0).killed == [task(0)]
    assert result(world, 0).code is ResultCode.TIMED_OUT
    assert world.plan(PLAN).errors == (
        "db-0: it timed out: it was not complete after 5 min (`timeout`)",
    )


def test_an_order_during_a_run_gets_backups_that_begin_after_it():
    world = deployed(service())
    world.order(od.CommandVerb.PLAN_START, PLAN)
    succeed(world, 0), started(world, 1)
    world.order(od.CommandVerb.PLAN_START, PLAN)
    assert "already under way" in world.answer
    assert succeed(world, 0, "aaaaaaaa").run == 2
    assert succeed(world, 1, "0000000b").run == 1
    assert world.status(PLAN) is not PlanStatus.COMPLETE
    assert since(world, 2, 1).code.is_open
    assert succeed(world, 1, "bbbbbbbb").run == 2
    assert [since(world, 2, n).backup_id for n in (0, 1)] == ["aaaaaaaa", "bbbbbbbb"]
    assert world.killed == []


def test_a_later_run_stands_for_one_whose_turn_it_took():
    world = deployed(service())
    world.order(od.CommandVerb.PLAN_START, PLAN)
    started(world, 0)
    world.order(od.CommandVerb.PLAN_START, PLAN)
    assert result(world, 1, 1).code is ResultCode.SUPERSEDED
    succeed(world, 1, "bbbbbbbb")
    assert since(world, 1, 1).backup_id == "bbbbbbbb"


@pytest.mark.parametrize(
    ("trouble", "tries"),
    [(FailureCode.WRONG_PASSWORD, 1), (FailureCode.FULL, 1), (FailureCode.UNREACHABLE, 3), (1, 3)],
)
def test_retries_go_by_the_code_and_the_failure_is_told_at_once(trouble, tries):
    world = deployed(service())
    world.behaviour[task(1)] = ENDS
    world.order(od.CommandVerb.PLAN_START, PLAN)
    for _ in range(tries):
        fail(world, 0, trouble, "wrong password")
        assert "backup-nightly of db-0 failed 0 s ago: wrong password" in notes(world)
    world.settle(10, after=600.0)
    assert world.names_launched().count(task(0)) == tries
    assert world.plan(PLAN).errors == ("db-0: it failed: wrong password",)
    assert list(world.steps(PLAN).values()) == [PlanStatus.ERROR, PlanStatus.COMPLETE]
    code, body = health(world.core.view(world.now))
    assert (code, "wrong password" in body["message"]) == (208, True)
    assert failures(world) == [f"{PLAN} db-0"]
    world.order(od.CommandVerb.PLAN_START, PLAN)
    succeed(world, 0)
    assert (failures(world), notes(world)) == ([], "")


def test_a_run_that_was_ordered_does_not_wait_for_ever_for_one_that_is_down():
    world = deployed(service())
    world.behaviour = {"db-0-server": CRASHES, "nightly": ENDS}
    world.end("db-0-server")
    world.order(od.CommandVerb.PLAN_START, PLAN)
    world.settle(15, after=10.0)
    assert world.plan(PLAN).errors == ("db-0: it was skipped: it does not serve",)
    assert result(world, 1).code is ResultCode.MADE


def test_the_task_is_told_which_steps_may_fail_unnoticed():
    world = deployed(service(method='command: "cd a\\ndump >a && mv a b\\ncat b", restore: load'))
    world.order(od.CommandVerb.PLAN_START, PLAN)
    assert started(world, 0).unsure == {"command": [(2, 2, "dump")]}


def test_if_the_member_fails_another_one_backs_up_for_all():
    world = deployed(service("member: is-standby"))
    world.order(od.CommandVerb.PLAN_START, PLAN)
    started(world, 0)
    end_as(world, task(0), TaskState.FINISHED, "exit code 0: db-0 leaves it to another")
    fail(world, 1, FailureCode.NOT_SHARED)
    work = succeed(world, 0)
    assert (work.commands.member, work.for_all, work.run, len(work.data)) == ("", True, 1, 2)
    assert (world.status(PLAN), failures(world)) == (PlanStatus.COMPLETE, [])
    assert health(world.core.view(world.now))[0] == 200


@pytest.mark.parametrize("trouble", [FailureCode.DAMAGED, FailureCode.COMMAND_FAILED])
def test_no_other_member_tests_a_backup_that_was_shown_to_be_bad(trouble):
    world = deployed(service("member: is-standby", count=3))
    world.order(od.CommandVerb.PLAN_START, VERIFY)
    fail(world, 0, FailureCode.NOT_SHARED)  # that says nothing of the backup
    fail(world, 1, trouble, "it is not good")
    world.settle(10, after=60.0)
    assert world.names_launched() == [task(0), task(1)]
    assert result(world, 2, plan=VERIFY).code is ResultCode.LEFT
    assert world.status(VERIFY) is PlanStatus.ERROR
    assert "db-1: it failed: it is not good" in world.plan(VERIFY).errors
    assert f"{VERIFY} db-1" in failures(world)


@pytest.mark.parametrize("order", [(task(0), "db-0-server"), ("db-0-server", task(0))])
@pytest.mark.parametrize("own_end", [MEMORY, "killed by signal SIGKILL"])
def test_what_killed_the_server_is_named_and_not_tried_again(order, own_end):
    world = deployed(service(EACH_MINUTE, count=1))
    world.now += 60
    started(world, 0)
    for name in order:
        end_as(world, name, TaskState.FAILED, own_end if name == task(0) else MEMORY)
    assert "while backup-nightly ran" in world.task("db-0", "server").last_failure.text
    world.start(model(service(EACH_MINUTE, count=1)))
    world.settle(20, after=30.0)
    assert world.names_launched() == [task(0), "db-0-server"]
    assert (
        "until you change `backups.nightly.memory`"
        in health(world.core.view(world.now))[1]["message"]
    )
    world.start(model(service(f"{EACH_MINUTE}, memory: 512", count=1)))
    world.settle(10).step(after=60.0)
    assert started(world, 0).memory_mb == 512


def test_an_operator_may_try_again_what_ran_out_of_memory():
    world = deployed(service(EACH_MINUTE, count=1))
    world.now += 60
    fail(world, 0, FailureCode.OUT_OF_MEMORY)
    assert world.settle(10, after=30.0).names_launched() == [task(0)]
    world.order(od.CommandVerb.PLAN_START, PLAN)
    succeed(world, 0)
    assert failures(world) == []
    world.now += 60
    started(world, 0)


@pytest.mark.parametrize(
    ("trouble", "is_bad"),
    [(FailureCode.DAMAGED, True), (FailureCode.COMMAND_FAILED, True), (FailureCode.FULL, False)],
)
def test_a_test_restore_speaks_against_a_backup_only_by_its_code(trouble, is_bad):
    world = deployed(service(count=1))
    world.order(od.CommandVerb.PLAN_START, VERIFY)
    fail(world, 0, trouble)
    world.settle(3)
    assert world.status(VERIFY) is PlanStatus.ERROR
    assert bool(world.core.ledger.backups[PLAN].trials) == is_bad
    assert ("could not test the backup" in notes(world)) != is_bad
    assert failures(world) == [f"{VERIFY} db-0"]
    world.order(od.CommandVerb.PLAN_START, VERIFY)
    succeed(world, 0)
    assert (world.status(VERIFY), failures(world)) == (PlanStatus.COMPLETE, [])
    assert world.core.ledger.backups[PLAN].made == {}


def test_backups_that_follow_each_other_without_a_pause_let_a_test_restore_in():
    world = deployed(service(EACH_MINUTE, count=1))
    world.now += 60
    started(world, 0)
    world.order(od.CommandVerb.PLAN_START, VERIFY)
    world.settle(4, after=60.0)
    modes = []
    for _ in range(3):
        modes.append(succeed(world, 0).mode)
        world.settle(4, after=60.0)
    assert Mode.VERIFY in modes


def test_the_test_of_one_named_backup_stands_for_no_other():
    world = deployed(service())
    world.order(od.CommandVerb.PLAN_START, VERIFY)
    started(world, 0)
    world.order(od.CommandVerb.BACKUP_VERIFY, "db-1", backup="nightly", snapshot="1a2b3c4d")
    assert succeed(world, 1).backup_id == "1a2b3c4d"
    assert since(world, 2, 1, VERIFY).code is ResultCode.VERIFIED
    assert since(world, 2, 0, VERIFY) is None
    assert since(world, 1, 1, VERIFY).code is ResultCode.CANCELLED


def test_a_passed_test_of_an_older_backup_does_not_clear_the_failure_of_the_last():
    world = deployed(service(count=1))
    world.order(od.CommandVerb.PLAN_START, PLAN)
    succeed(world, 0, "bbbbbbbb")
    world.settle(2).order(od.CommandVerb.PLAN_START, VERIFY)
    fail(world, 0, FailureCode.DAMAGED)
    for id_, is_failed in (("aaaaaaaa", True), ("bbbbbbbb", False)):
        world.settle(2).order(od.CommandVerb.BACKUP_VERIFY, "db-0", backup="nightly", snapshot=id_)
        succeed(world, 0)
        view = world.settle(3).core.view(world.now)
        assert (bool(view.unreliable_backups), health(view)[0] == 208) == (is_failed, is_failed)


def test_a_test_restore_has_time_to_delete_its_copy_when_it_is_killed():
    world = deployed(service(count=1))
    world.order(od.CommandVerb.PLAN_START, VERIFY)
    started(world, 0)
    _, running = world._find(task(0))
    assert running.info["kill_policy"]["grace_period"]["nanoseconds"] == 8 * 10**9


@pytest.mark.parametrize("is_first", [True, False])
def test_a_stop_waits_for_a_job_also_if_it_has_begun_since_its_turn(is_first):
    job = "job: {goal: FINISH, cmd: compact, cpus: 0.1, memory: 32, essential: false}"
    plans = """plans:
  deploy: {phases: {db: {pod: db, steps: [{default: [[server]]}]}}}
  compact: {phases: {db: {pod: db, steps: [{default: [[job]]}]}}}
"""
    text = service(count=1, method="snapshot: stop").replace("tasks: {", f"tasks: {{{job}, ")
    world = deployed(text + plans)
    world.behaviour["job"] = RUNS
    for plan in ("compact", PLAN) if is_first else (PLAN, "compact"):
        world.order(od.CommandVerb.PLAN_START, plan)
        world.settle(5)
    if not is_first:
        assert succeed(world, 0).mode is Mode.CHECK_BACKUP
    assert world.settle(5).running() == {"db-0-server", "db-0-job"}
    end_as(world, "db-0-job", TaskState.FINISHED, "exit code 0")
    if is_first:
        assert succeed(world, 0).mode is Mode.CHECK_BACKUP
    work = started(world, 0)
    assert (work.mode, work.killed) == (Mode.BACK_UP, ())


def test_two_sections_take_turns_in_one_instance():
    world = deployed(service(count=1) + "  offsite: {pod: db, to: archive, command: a, restore: b}")
    world.order(od.CommandVerb.PLAN_START, PLAN)
    world.order(od.CommandVerb.PLAN_START, "backup-offsite")
    assert "db-0-backup-offsite" not in world.settle(20).running()
    succeed(world, 0)
    world.until(lambda: "db-0-backup-offsite" in world.running(), 40)


def test_a_backup_of_instances_that_go_back_together_is_of_all_their_volumes():
    """So all of a run stays when one of them is replaced or removed."""
    world = deployed(service().replace("count: 2", "count: 2\n    min-serving-copies: 1"))
    world.order(od.CommandVerb.PLAN_START, PLAN)
    assert set(started(world, 0).data) == {world.volumes(f"db-{n}")[0].id for n in (0, 1)}


def test_a_new_backup_does_not_hide_that_an_instance_began_empty():
    world = deployed(service(count=1))
    world.behaviour["nightly"] = ENDS
    world.order(od.CommandVerb.PLAN_START, PLAN)
    world.settle(5).order(od.CommandVerb.POD_REPLACE, "db-0")
    world.settle(10).order(od.CommandVerb.PLAN_START, PLAN)
    assert world.settle(12).status(PLAN) is PlanStatus.COMPLETE
    assert "db-0 was replaced with empty volumes" in notes(world)


@pytest.mark.slow
def test_a_status_of_one_of_many_instances_rewrites_only_its_own_records():
    world = deployed(service(count=60))
    world.order(od.CommandVerb.PLAN_START, PLAN)
    succeed(world, 0), started(world, 1)
    before = world.records()
    succeed(world, 1)
    changed = {path for path, record in world.records().items() if before.get(path) != record}
    assert changed == {"pods/db-1", *(f"backup-results/{PLAN}@db-{n}" for n in (1, 2))}


def test_a_run_of_release_0_3_0_goes_on():
    world = deployed(service(count=3))
    world.order(od.CommandVerb.PLAN_START, PLAN)
    succeed(world, 0), started(world, 1)
    stored = world.store.load()
    orders = {**stored[f"db:plans/{PLAN}"], "done": [["db", f"db-0:[{PLAN}]"]]}
    later = [(path, None) for path in stored if path.startswith("db:backup-r")]
    assert later
    world.store.commit([*later, (f"db:plans/{PLAN}", orders)])
    world.now += 2 * DAY
    world.start(model(service(count=3)))
    world.settle(3)
    succeed(world, 1), succeed(world, 2)
    assert (world.names_launched(), world.killed) == ([task(n) for n in range(3)], [])
    assert world.status(PLAN) is PlanStatus.COMPLETE
