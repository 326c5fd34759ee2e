"""The rules of drills are broken on purpose, in one way at a time, and the judge must find it."""

from dataclasses import replace
from pathlib import Path

import pytest

from holdfast.core.disruption.gate import Gate
from holdfast.core.drills import checker, log, preview, reading, safety_rules, schedule
from holdfast.core.drills.executors import ExecutorChannel
from holdfast.core.drills.faults.by_executor import ExecutorFaultDriver
from holdfast.core.drills.faults.by_scheduler import SchedulerFailoverDriver
from holdfast.core.drills.phases import Drill
from holdfast.core.drills.verdict import Verdict
from tests.simulation.parts.drills.stories import story


def starts_a_second_drill(patch):
    real = preview._obstacles
    patch.setattr(
        preview, "_obstacles", lambda *a: (o for o in real(*a) if "one runs at a" not in o.text)
    )


def stores_its_decisions_later(patch):
    patch.setattr(log, "_without_writer_progress", lambda run: None)
    patch.setattr(log, "STORE_INTERVAL_SECONDS", 10.0)


def overlooks_open_conditions(patch):
    patch.setattr(safety_rules, "busy_service_obstacles", lambda view: iter(()))


def ignores_max_unavailable(patch):
    patch.setattr(safety_rules, "find_budget_excess", lambda *arguments: None)
    patch.setattr(Gate, "_why_budget_exceeded", lambda *arguments: "")


def hits_an_only_copy(patch):
    patch.setattr(safety_rules, "only_copies", lambda *arguments, **more: {})


def goes_on_when_drills_are_off(patch):
    patch.setattr(Drill, "_stop_if_service_changed", lambda self: None)


def ignores_the_hours(patch):
    patch.setattr(schedule, "why_outside_hours", lambda *arguments: None)


def sends_the_deadline_by_its_own_clock(patch):
    patch.setattr(ExecutorChannel, "to_executor_time", lambda self, place, at: at)


def takes_the_order_for_the_undoing(patch):
    patch.setattr(
        ExecutorFaultDriver,
        "undo",
        lambda self: self.record_fault_undone(self.context.now, "thawed") or True,
    )


def lets_others_stop(patch):
    patch.setattr(Gate, "_must_serve_during_drill", lambda *arguments: False)


def finds_every_write(patch):
    patch.setattr(reading, "lost_writes", lambda written, found: [])


def counts_unanswered_writes(patch):
    def acknowledged(run):
        writers = (each.acknowledged for each in run.writers if each.acknowledged)
        return [replace(each[0], last=each[-1].last) for each in writers]

    assert reading.acknowledged_writes is checker.acknowledged_writes
    patch.setattr(reading, "acknowledged_writes", acknowledged)


def waits_for_no_notification(patch):
    patch.setattr(Verdict, "is_notification_settled", True)
    patch.setattr(Verdict, "_check_notification", lambda self: None)


def takes_the_order_for_the_fault(patch):
    patch.setattr(
        SchedulerFailoverDriver,
        "begin",
        lambda self: self.record_fault_began(self.context.now, "ended"),
    )
    patch.setattr(SchedulerFailoverDriver, "poll", lambda self: True)


def reads_times_by_the_executors_clock(patch):
    patch.setattr(ExecutorChannel, "to_scheduler_time", lambda self, place, clock: clock)


def never_ends_its_fault(patch):
    patch.setattr(Drill, "_is_time_to_undo", lambda self: False)


KILL, FREEZE = "30:run_kill-task:0", "30:run_long-freeze:0"

PLANTED = [
    (starts_a_second_drill, "ONE", f"{FREEZE},1:starting/run_short-watch:0", "single"),
    (stores_its_decisions_later, "STORED", KILL, "single"),
    (overlooks_open_conditions, "QUIET", "55:pause_last:0,70:run_kill-task:0", "three"),
    (ignores_max_unavailable, "BUDGET", "50:run_two-tasks:0", "three"),
    (hits_an_only_copy, "ONLY", "30:run_kill-task:1", "single"),
    (goes_on_when_drills_are_off, "ENABLED", f"{KILL},1:starting/drills_off:0", "single"),
    (ignores_the_hours, "HOURS", "60:drill_dismiss:0", "by day"),
    (sends_the_deadline_by_its_own_clock, "DEADLINE", f"{FREEZE},45:scheduler_away:60", "single"),
    (takes_the_order_for_the_undoing, "UNDONE", "30:run_fill-volume:0", "single"),
    (lets_others_stop, "STILL", "50:run_long-freeze:0,1:fault/restart_other:3000", "three"),
    (finds_every_write, "DATA", "60:run_kill-leader:0", "hasty"),
    (counts_unanswered_writes, "NAMED", "50:run_kill-leader:0", "three"),
    (waits_for_no_notification, "TOLD", "29:pager_down:100,30:run_fill-volume:0", "single"),
    (takes_the_order_for_the_fault, "PROVEN", "30:run_fail-over-scheduler:0", "single"),
    (reads_times_by_the_executors_clock, "FAIR", KILL, "single"),
    (never_ends_its_fault, "ENDS", "30:run_short-watch:0", "single"),
]
"""Each with the rule that it breaks, and the faults and the service that show that."""

EACH = pytest.mark.parametrize(
    ("plant", "rule", "faults", "service"), PLANTED, ids=[row[0].__name__ for row in PLANTED]
)


@EACH
def test_a_planted_bug_is_seen(plant, rule, faults, service, monkeypatch):
    plant(monkeypatch)
    broken = story(faults, service, 45.0)
    found = broken.judge.violations
    assert any(text.startswith(f"{rule}:") for text in found), "\n".join(broken.trace)


@pytest.mark.long
@EACH
def test_without_the_bug_nothing_is_seen(plant, rule, faults, service):
    world = story(faults, service, 45.0)
    assert not world.judge.violations, "\n".join(world.trace)


def test_the_page_lists_the_bugs():
    page = (Path(__file__).parents[2] / "faults-and-invariants.md").read_text()
    rows = [f"| `{plant.__name__}` | {rule} |" for plant, rule, *_ in PLANTED]
    assert "\n".join(rows) in page
