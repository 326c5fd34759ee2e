"""Single drills with a known end. All rules of the judge apply, too."""

import re

import pytest

from holdfast.core.records.drills import DrillCheck
from tests.sampling import sample
from tests.simulation.parts.drills.executors import DrillExecutor
from tests.simulation.parts.drills.services import DRILLS, SHAPES, Shape
from tests.simulation.parts.drills.stories import story
from tests.simulation.run import briefly

long = pytest.mark.long

LASTING = (
    *("long-freeze", "fill-volume", "take-host-out", "take-zone-out", "crash-agent"),
    *("power-cut", "partition", "lose-disk", "lose-master", "lose-zookeeper", "stop-machine"),
)
NOT_HERE = ("move-instance", "fail-over-volume", "restore-backup", "two-tasks")


def runs(faults, service="three", patience=45.0):
    world = story(faults, service, patience)
    assert not world.judge.violations, "\n".join(world.trace)
    return [each.run for each in world.drills.site.judge.runs.values()]


def failed(run):
    return [each.check for each in run.failures]


@long
@pytest.mark.parametrize("name", [n for n in DRILLS if n not in (*NOT_HERE, "watch", "short-cut")])
def test_a_sound_service_passes(name):
    (run,) = runs(f"50:run_{name}:0", patience=15.0)
    assert (run.result, run.lost) == ("passed", ())


@long
@pytest.mark.parametrize(
    ("name", "service"),
    [
        ("move-instance", "movable"),
        ("fail-over-volume", "replicated"),
        ("two-tasks", "five"),
        ("freeze-task", "single"),
    ],
)
def test_other_sound_services_pass(name, service):
    (run,) = runs(f"90:run_{name}:0", service)
    assert run.result == "passed"


@long
def test_nobody_notices_a_frozen_task_without_a_check():
    (run,) = runs("70:run_freeze-task:3359")
    assert (run.instances, failed(run)) == (("web-0",), [DrillCheck.NOTICED])


@long
def test_a_move_outlasts_a_minute_at_the_gate(monkeypatch):
    monkeypatch.setitem(SHAPES, "movable", Shape(moves=True, check=True))
    faults = "1:check_refuses:0,89:fault/check_refuses:90,90:run_move-instance:0"
    (run,) = runs(faults, "movable", patience=180.0)
    assert (run.result, run.undone_at - run.ordered_at > 90) == ("passed", True)


@long
@pytest.mark.parametrize("name", ["move-instance", "lose-disk"])
def test_all_is_well_only_after_the_restarts_that_the_fault_entails(monkeypatch, name):
    """While a disruption check runs, no instance is down, and no condition is open."""
    monkeypatch.setitem(SHAPES, "movable", Shape(moves=True, restarts=True, check=True))
    world = story(f"1:check_refuses:0,90:run_{name}:0", "movable", patience=120.0)
    assert not world.judge.violations, "\n".join(world.trace)
    (run,) = (each.run for each in world.drills.site.judge.runs.values())
    stops = [line for line in world.trace if "stopping node" in line and "restarted since" in line]
    assert (run.result, len(stops)) == ("passed", 2)
    assert any("no condition is open" in x for x in world.trace[world.trace.index(stops[-1]) :])


@long
def test_a_move_for_which_no_agent_fits_has_no_verdict(monkeypatch):
    monkeypatch.setitem(SHAPES, "movable", Shape(moves=True, crowded=True, count=4))
    world = story("120:run_move-instance:0", "movable", patience=90.0)
    (run,) = (each.run for each in world.drills.site.judge.runs.values())
    # The judge takes this service for one that can move.
    assert all("of a sound service is stopped" in each for each in world.judge.violations)
    assert (run.result, "no other agent fits" in run.stopped) == ("stopped", True)


@long
def test_a_backup_is_restored_beside_the_service():
    (run,) = runs("20:backup_now:0,70:run_restore-backup:0", "backed up")
    assert run.result == "passed"


@long
@pytest.mark.parametrize("then", ["", ",1:undoing/kill:0"])
def test_an_update_removes_the_pod_that_is_hit(then):
    (run,) = runs(f"60:run_kill-web:0,1:fault/web_removed:3000{then}")
    assert (run.result, run.stopped) == ("stopped", "the service got another definition")


def test_a_store_that_acknowledges_before_it_syncs_fails_with_the_lost_writes_named():
    world = story("60:run_kill-leader:0", "hasty")
    ((id_, truth),) = world.drills.site.judge.runs.items()
    named = {(id_, n) for each in truth.run.lost for n in range(each.first, each.last + 1)}
    assert (failed(truth.run), world.judge.violations) == ([DrillCheck.DATA], [])
    assert named == world.drills.store.lost.keys()


@long
def test_copies_in_one_zone_fail_without_a_fault():
    (run,) = runs("60:run_take-zone-out:0", "crowded")
    assert (failed(run), run.ordered_at) == ([DrillCheck.PLACEMENT], None)


@pytest.mark.slow
def test_copies_that_share_a_zone_by_chance_fail_too():
    world = briefly(1055, "70:run_take-zone-out:0", 30.0, "mixed of drills")
    (truth,) = world.drills.site.judge.runs.values()
    assert (failed(truth.run), world.judge.violations) == ([DrillCheck.PLACEMENT], [])
    assert sum(len(a.executors) for a in world.agents if a.zone == truth.run.zone) == 2


@long
@pytest.mark.parametrize("name", ["fill-volume", "move-instance", "power-cut", "restore-backup"])
def test_a_sound_service_with_many_capabilities_passes(name):
    service = "mixed of drills replicated backups leaders encryption"
    world = briefly(5, f"70:backup_now:0,80:run_{name}:0", 70.0, service)
    (truth,) = world.drills.site.judge.runs.values()
    assert (truth.run.result, world.judge.violations) == ("passed", [])


@long
@pytest.mark.parametrize("name", LASTING)
@pytest.mark.parametrize("then", ["fault/scheduler_away:3330", "fault/other_machine:3000"])
def test_a_fault_ends_in_time_without_its_scheduler(name, then):
    (run,) = runs(f"50:run_{name}:0,1:{then}", patience=160.0)
    assert run.ordered_at is not None
    assert not failed(run)


@long
@pytest.mark.parametrize("phase", ["starting", "fault", "undoing", "recovering", "reading"])
@pytest.mark.parametrize(
    "what",
    [
        "kill:0",
        "drill_stop:0",
        "drills_off:0",
        "drills_off_by_start:0",
        "new_version:0",
        "uninstall:0",
    ],
)
def test_what_meets_a_drill_does_not_fail_it(what, phase):
    (run,) = runs(f"50:run_take-host-out:0,1:{phase}/{what}", patience=60.0)
    assert not failed(run)


@long
@pytest.mark.parametrize(
    ("trouble", "name", "check"),
    [
        ("no_route:0", "freeze-task", DrillCheck.TOLD),
        ("pager_down:199", "freeze-task", DrillCheck.TOLD),
        ("drill_dismiss:0", "short-cut", DrillCheck.NOTICED),
        ("cmd_fails:0", "stop-machine", DrillCheck.FAULT),
        ("undo_fails:149", "stop-machine", DrillCheck.UNDONE),
    ],
)
def test_a_check_fails(trouble, name, check):
    patience = 700.0 if check is DrillCheck.UNDONE else 120.0
    (run,) = runs(f"5:{trouble},50:run_{name}:0", patience=patience)
    assert failed(run) == [check]


@pytest.mark.parametrize("pick", sample([0, 3000]))
def test_a_crash_is_no_sign_of_a_freeze(pick):
    """The task crashes as the freeze is ordered, or just after it has begun."""
    (run,) = runs(f"50:run_freeze-task:0,1:fault/leader_crashes:{pick}")
    assert (run.result, run.noticed_at) == ("stopped", None)
    assert "has ended for another reason" in run.stopped


@pytest.mark.slow
def test_a_frozen_task_that_is_stopped_on_purpose_fails_no_drill():
    (run,) = runs("30:run_long-freeze:0,1:fault/restart_other:3000", "single")
    assert (run.result, "before the fault could show" in run.stopped) == ("stopped", True)


@pytest.mark.slow
def test_a_drill_that_has_filled_a_volume_does_not_block_the_work_that_it_waits_for():
    (run,) = runs("70:run_fill-volume:0,1:fault/pod_move:0", "movable")
    assert (run.result, run.instances) == ("passed", ("db-1",))


@pytest.mark.slow
def test_no_rule_grows_a_filled_volume_before_it_is_measured_again(monkeypatch):
    real = DrillExecutor._measure

    def late(self, percent):
        self._clock.after(0.0 if percent else 20.0, lambda: real(self, percent))

    monkeypatch.setattr(DrillExecutor, "_measure", late)
    monkeypatch.setitem(SHAPES, "three", Shape(grows=True))
    world = story("50:run_fill-volume:0")
    (truth,) = world.drills.site.judge.runs.values()
    assert (truth.run.result, world.newest.ledger.sizes) == ("passed", {})


@pytest.mark.slow
def test_an_undo_that_keeps_failing_calls_an_operator():
    world = story("5:undo_fails:149,50:run_stop-machine:0", patience=240.0)
    (run,) = (each.run for each in world.drills.site.judge.runs.values())
    (failure,) = run.failures
    assert (failure.check, "exit code 1" in failure.text) == (DrillCheck.UNDONE, True)
    assert failure.at < run.deadline + 70
    paged = [line for line in world.trace if "the pager gets" in line and "[DRILL]" not in line]
    assert any("needs an operator" in line for line in paged), paged


@long
def test_a_fault_that_is_not_undone_keeps_its_service_and_forbids_other_drills():
    faults = "5:undo_fails:149,50:run_stop-machine:0,100:uninstall:0,230:run_kill-task:0"
    world = story(faults, patience=30.0)
    refused = [line for line in world.trace if "reply 409" in line and "is not undone" in line]
    assert any("holdfast drill stop" in line for line in refused), world.trace
    assert [each.run.name for each in world.drills.site.judge.runs.values()] == ["stop-machine"]


@long
def test_a_successor_that_orders_the_fault_itself_gives_a_verdict():
    (run,) = runs("50:run_stop-machine:0,1:starting/kill:0", patience=150.0)
    assert run.result == "passed"


@long
def test_a_successor_does_not_order_what_was_stored_and_never_sent():
    """Its clock is behind, so the fault would outlast its deadline."""
    world = story("30:run_long-freeze:0,1:starting/unheard:0,1:fault/slow_clock:200", "single", 90)
    (truth,) = world.drills.site.judge.runs.values()
    assert (truth.run.result, truth.began, world.judge.violations) == ("stopped", None, [])


@long
@pytest.mark.parametrize(
    "trouble", ["fault/slow_clock:3200", "fault/master_away:70", "undoing/master_away:70"]
)
def test_a_sound_service_is_not_blamed_for_a_clock_or_the_master(trouble):
    (run,) = runs(f"50:run_long-freeze:0,1:{trouble}", patience=200.0)
    assert not failed(run)


@long
def test_a_watch_ends_when_drills_are_turned_off():
    (run,) = runs("30:run_watch:0,1:fault/drills_off:0", "single")
    assert (run.stopped, run.lost) == ("drills were turned off", ())


@long
def test_a_schedule_takes_its_drills_in_turn_and_waits_after_lost_writes():
    done = runs("60:drill_dismiss:0", "scheduled", 320.0)
    assert [(run.name, run.result) for run in done[:2]] == [
        ("kill-task", "passed"),
        ("kill-leader", "passed"),
    ]
    assert done[1].began - done[0].began >= 120
    done = runs("60:drill_dismiss:0", "hasty and scheduled", 420.0)
    assert [run.result for run in done[:2]] == ["passed", "failed"]
    assert all(run.began > done[0].began + 360 for run in done[2:])


@long
def test_no_drill_takes_the_only_copy_of_another_service_along():
    world = story("70:run_power-cut:0", "many")
    assert any("of the service three down, too" in line for line in world.trace)
    assert (world.drills.site.judge.runs, world.judge.violations) == ({}, [])


@pytest.mark.slow
@pytest.mark.parametrize(
    ("order", "end"), [("backup_now:0", "ends with 0: backup"), ("pod_move:1", "has moved")]
)
def test_the_fault_of_a_drill_delays_the_stop_for_a_backup_or_a_move(order, end):
    """So their judges count it as a disturbance: a second instance must not go down."""
    world = briefly(9, f"70:run_long-freeze:0,70:fault/{order}", 100.0, "mixed of backups drills")
    (truth,) = world.drills.site.judge.runs.values()
    assert (truth.run.result, world.judge.violations) == ("passed", [])
    trace = " ".join(world.trace).partition("run_long-freeze")[2].partition("all faults end")[0]
    steps = [f"fault {order}", "freeze ends", "stopping server", end]
    assert re.findall("|".join(steps), trace) == steps


@pytest.mark.slow
def test_a_failover_from_a_frozen_host_passes_while_the_former_task_exists():
    world = briefly(900743, "75.55:on/frozen:360,78.48:run_fail-over-volume:4640", 30.0, "mixed")
    (truth,) = world.drills.site.judge.runs.values()
    assert (truth.run.result, world.judge.violations) == ("passed", [])
    after = "\n".join(world.trace).partition("the drill has passed")[2]
    assert "KILL sim__db-0-server__0086 on host-1" in after
