"""When the schedule begins which drill."""

from dataclasses import replace
from datetime import datetime

import pytest

from holdfast.core.conditions.drills import WEEK_SECONDS, of_drills
from holdfast.core.drills import schedule
from holdfast.service.model import DrillSchedule
from tests.unit.core.drills.made_up import healthy, moved, ran

WEEKDAYS, ALL_DAYS = (0, 1, 2, 3, 4), tuple(range(7))


def at(text):
    return datetime.fromisoformat(f"{text}Z").timestamp()


MONDAY = at("2026-03-23T10:00")


def is_open(text, zone, hours=(9, 15), days=WEEKDAYS):
    return not schedule.why_outside_hours(DrillSchedule(60, hours, days, zone, ()), at(text))


@pytest.mark.parametrize(
    ("utc", "zone", "expected"),
    [
        ("2026-03-27T08:59:59", "UTC", False),
        ("2026-03-27T09:00", "UTC", True),
        ("2026-03-27T14:59:59", "UTC", True),
        ("2026-03-27T15:00", "UTC", False),
        ("2026-03-28T10:00", "UTC", False),  # Saturday
        # Summer time begins between this Friday and this Monday.
        ("2026-03-27T07:30", "Europe/Berlin", False),
        ("2026-03-30T07:30", "Europe/Berlin", True),
        ("2026-03-27T13:30", "Europe/Berlin", True),
        ("2026-03-30T13:30", "Europe/Berlin", False),
        # Monday and Saturday there, Sunday and Friday in UTC.
        ("2026-03-22T21:00", "Pacific/Auckland", True),
        ("2026-03-27T21:00", "Pacific/Auckland", False),
        ("2026-03-27T03:29", "Asia/Kolkata", False),
        ("2026-03-27T03:30", "Asia/Kolkata", True),
    ],
)
def test_hours_and_weekdays_are_those_of_the_time_zone(utc, zone, expected):
    assert is_open(utc, zone) is expected


@pytest.mark.parametrize(("day", "open_at"), [("2026-03-29", []), ("2026-10-25", [0, 1])])
def test_an_hour_that_is_left_out_or_comes_twice(day, open_at):
    times = (f"{day}T{hour:02}:30" for hour in range(5))
    found = [is_open(each, "Europe/Berlin", (2, 3), ALL_DAYS) for each in times]
    assert [hour for hour, yes in enumerate(found) if yes] == open_at


def test_a_night_belongs_to_the_day_on_which_it_begins():
    times = [(day, hour) for day in (22, 23) for hour in range(24)]  # Sunday and Monday
    found = [t for t in times if is_open("2026-03-{}T{:02}:30".format(*t), "UTC", (22, 2), (6,))]
    assert found == [(22, 22), (22, 23), (23, 0), (23, 1)]


def test_an_unknown_time_zone_begins_no_drill():
    plan = DrillSchedule(60, (0, 24), ALL_DAYS, "Mars/Olympus", ())
    assert "does not know the time zone" in schedule.why_outside_hours(plan, MONDAY)


def scheduled(*runs, drills=("kill-task", "freeze-task")):
    view = healthy({"schedule": {"every": "1d", "drills": list(drills)}})
    return replace(view, drill_runs=runs)


def next_of(view, now=MONDAY):
    order = schedule.next_drill_or_reason({"db": view}, "db", now)
    return order if isinstance(order, str) else order.target


def test_any_drill_puts_the_next_one_off():
    view = scheduled(ran(1, "watch", began=MONDAY))
    plan = view.service.drills.schedule
    assert schedule.is_due(scheduled(), plan, MONDAY)
    assert [schedule.is_due(view, plan, MONDAY + s) for s in (86_399, 86_400)] == [False, True]


def test_the_drill_that_ran_longest_ago_is_next():
    assert next_of(scheduled()) == "kill-task"
    assert next_of(scheduled(ran(1))) == "freeze-task"
    assert next_of(scheduled(ran(1), ran(2, "freeze-task"))) == "kill-task"
    assert next_of(scheduled(), MONDAY - 7200) == "it waits for its hours"


def test_an_impossible_drill_is_passed_over_and_an_unsafe_one_is_run():
    assert next_of(scheduled(drills=("restore-backup", "kill-task"))) == "kill-task"
    assert next_of(scheduled(drills=("restore-backup",))).startswith("restore-backup: ")
    view = scheduled(drills=("take-zone-out",))
    assert next_of(moved(view, "db-2", zone=view.pods["db-0"].reservation.zone)) == "take-zone-out"


def test_none_begins_until_a_failure_is_dismissed():
    assert "nobody has dismissed" in next_of(scheduled(ran(1, "watch", "failed")))
    assert next_of(scheduled(ran(1, "watch", "failed", seen=True))) == "kill-task"


def test_a_schedule_is_late_a_week_after_its_time():
    view, late = scheduled(ran(1, began=MONDAY)), MONDAY + 86_400 + WEEK_SECONDS
    assert list(of_drills(replace(view, taken_at=late))) == []
    (found,) = of_drills(replace(view, taken_at=late + 1, drill_wait_reason="it waits"))
    assert (found.code, found.since, found.text.endswith(": it waits")) == (
        "drill-late",
        late,
        True,
    )
