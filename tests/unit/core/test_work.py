"""Long work shows how far it is, and no number that is not known."""

from holdfast.api.routes.work import work_in_progress
from holdfast.core import effects as ef
from holdfast.core import events as ev
from holdfast.core import operator_commands as od
from holdfast.core.instances.data_loss import duration
from holdfast.core.progress.work_item import format_size
from holdfast.core.records.plan import PlanStatus
from holdfast_executor.contract.progress import Progress
from tests.unit.core.backups.saved import restore_backup
from tests.unit.core.backups.tasks import PLAN, VERIFY, deployed, service, started, succeed, task
from tests.unit.core.world import World
from tests.unit.service.definitions import model

MB = 1_000_000


def work(world):
    return work_in_progress(world.core.view(world.now))


def texts(world):
    return [each["text"] for each in work(world)]


def report(world, *progress):
    """Return the effects of a report of db-0."""
    return world.step(ev.ProgressReported(world.task("db-0", PLAN).id, Progress(*progress)))


def running(plan=PLAN, count=1):
    world = deployed(service(count=count))
    assert work(world) == []
    world.order(od.CommandVerb.PLAN_START, plan)
    started(world, 0)
    world.settle(1)
    return world


def test_a_backup_has_bytes_rate_and_time_left_and_none_of_it_is_stored():
    world = running(count=2)
    effects = report(world, "save", 400 * MB, 1000 * MB, 20.0 * MB, 0.0)
    assert not any(isinstance(each, ef.Write) for each in effects)
    assert texts(world) == [
        "backup nightly: 0 of 2 instances",
        "backup nightly of db-0: 400 MB of an estimated 1.0 GB, 20.0 MB/s, about 30 s left",
    ]
    shown = work(world)[1]
    assert (shown["kind"], shown["unit"], shown["instance"]) == ("backup", "bytes", "db-0")
    assert (shown["done"], shown["estimated"], shown["seconds_left"]) == (400 * MB, True, 30.0)
    succeed(world, 0)
    succeed(world, 1)
    assert work(world.settle(2)) == []


def test_no_time_is_left_without_a_total_or_beyond_the_estimate():
    world = running()
    report(world, "save", 4 * MB, 0, 1.0 * MB, 0.0)
    assert texts(world) == ["backup nightly of db-0: 4.0 MB, 1.0 MB/s"]
    report(world, "save", 4 * MB, 3 * MB, 1.0 * MB, 0.0)
    assert texts(world) == ["backup nightly of db-0: 4.0 MB, more than the last backup, 1.0 MB/s"]
    assert (work(world)[0]["total"], work(world)[0]["seconds_left"]) == (None, None)


def test_bytes_that_do_not_move_and_an_agent_that_is_silent_are_named():
    world = running()
    report(world, "save", MB, 3 * MB, 10.0, 300.0)
    assert texts(world)[0].endswith("an estimated 3.0 MB, no data has moved for 5 min")
    assert (work(world)[0]["stalled_seconds"], work(world)[0]["rate"]) == (300.0, None)
    report(world, "keep", 0, 0, 0.0, 300.0)
    assert texts(world)[0].endswith("removing old backups for 5 min")
    assert work(world)[0]["stalled_seconds"] is None
    report(world, "save", MB, 3 * MB, 10.0, 0.0)
    world.step(after=40.0)
    assert texts(world)[0].endswith("an estimated 3.0 MB; no report from its agent for 40 s")


def test_an_earlier_executor_and_a_later_stage_show_the_time_so_far():
    world = running().settle(3, after=60.0)
    assert texts(world) == ["backup nightly of db-0: running for 3 min"]
    report(world, "later", 5, 9, 1.0, 0.0)
    assert texts(world) == ["backup nightly of db-0: running for 3 min"]


def test_the_report_of_a_task_that_has_ended_is_not_shown_for_the_next():
    world = running()
    former = world.task("db-0", PLAN).id
    report(world, "save", MB, 0, None, 0.0)
    succeed(world, 0)
    world.order(od.CommandVerb.PLAN_START, PLAN)
    started(world, 0)
    world.step(ev.ProgressReported(former, Progress("save", 2 * MB, 0, None, 0.0)))
    assert work(world)[0]["done"] == 0


def test_a_restore_and_a_test_restore_know_their_total():
    world = running(VERIFY)
    report(world, "check", 3, 8, 0.1, 0.0)
    assert texts(world)[0].endswith("checking the repository, 3 of 8 parts")
    report(world, "read", MB, 4 * MB, None, 0.0)
    assert texts(world) == ["test restore of nightly on db-0: 1.0 MB of 4.0 MB"]
    world = deployed(service(count=1))
    assert restore_backup(world) == 200
    world.until(lambda: task(0) in world.running())
    report(world, "read", MB, 4 * MB, 1.0 * MB, 0.0)
    assert texts(world)[-1] == "restore of db-0: 1.0 MB of 4.0 MB, 1.0 MB/s, about 3 s left"
    assert (work(world)[-1]["kind"], work(world)[-1]["plan"]) == ("restore", "recovery")


def test_a_deployment_has_a_time_left_only_while_it_keeps_its_pace():
    world = World(model(service(count=6)), agents=3)
    world.settle(1, after=10.0)
    assert texts(world) == ["deployment: 1 of 6 steps"]
    world.until(lambda: world.steps()["db-2:[server]"] is PlanStatus.COMPLETE)
    (shown,) = work(world)
    assert (shown["kind"], shown["total"], shown["unit"]) == ("deployment", 6, "steps")
    assert shown["since"] == world.task("db-0", "server").launched_at
    promised = world.now + shown["seconds_left"]
    world.until(lambda: world.status() is PlanStatus.COMPLETE)
    assert abs(world.now - promised) <= 1 / shown["rate"]

    world = World(model(service(count=6)), agents=3)
    world.until(lambda: world.steps()["db-2:[server]"] is PlanStatus.COMPLETE)
    world.ready = False
    world.behaviour["server"] = ()
    assert work(world.settle(3, after=60.0))[0]["seconds_left"] is None
    world.order(od.CommandVerb.PLAN_INTERRUPT, "deploy")
    assert texts(world)[0].endswith("of 6 steps, paused")


def test_a_restart_is_no_recovery_and_a_pause_no_work():
    world = deployed(service())
    world.order(od.CommandVerb.POD_RESTART, "db-0")
    assert texts(world) == ["restart: 0 of 1 steps"]
    world.settle(4).end("db-0-server")
    assert texts(world) == ["recovery: 0 of 1 steps"]
    world.settle(4).order(od.CommandVerb.POD_PAUSE, "db-0")
    assert texts(world.settle(4)) == []


def test_numbers_in_words():
    assert [format_size(n) for n in (0, 999, 999_999, 99_960_000, 2e15)] == [
        "0 bytes",
        "999 bytes",
        "1.0 MB",
        "100 MB",
        "2000 TB",
    ]
    assert [duration(n) for n in (0.2, 59, 3599, 7500)] == ["1 s", "59 s", "1 h", "2 h 5 min"]
