"""Which runs are kept and stored, and which failures stay open."""

from dataclasses import replace

import pytest

from holdfast.core.drills.log import DrillLog
from holdfast.core.effects import Write
from holdfast.core.records.drills import DRILL_RUN_CODEC, KEPT_RUNS, DrillPhase, open_failures
from tests.unit.core.drills.made_up import ran


@pytest.mark.parametrize(
    ("results", "open_"),
    [
        ("failed", [0]),
        ("failed failed", [1]),
        ("failed passed", []),
        ("failed stopped", [0]),
        ("failed running", [0]),
        ("passed failed", [1]),
        ("lost passed", [0]),
        ("lost failed", [0]),
        ("unread passed", [0]),
        ("failed lost lost", [2]),
    ],
)
def test_a_failure_is_open_until_its_drill_passes_and_a_loss_stays_so(results, open_):
    runs = [ran(number, result=each) for number, each in enumerate(results.split())]
    assert [run.number for run in open_failures(runs)] == open_
    assert open_failures([replace(run, seen=True) for run in runs]) == []


def test_another_drill_mends_nothing_and_a_dismissed_loss_hides_nothing():
    runs = [ran(0, result="lost", seen=True), ran(1, result="failed"), ran(2, "watch")]
    assert open_failures(runs) == [runs[1]]


def logged(runs):
    log = DrillLog({})
    for run in runs:
        log.put(run)
    return log


def writes(log, now):
    return {each.path: each.data for each in log.take_effects(now) if isinstance(each, Write)}


def test_the_oldest_run_goes_but_no_open_failure_and_no_last_verdict():
    first = [ran(0, result="lost"), ran(1, "watch"), ran(2, "watch", "stopped")]
    log = logged([*first, *map(ran, range(3, KEPT_RUNS))])
    assert len(writes(log, 10.0)) == KEPT_RUNS
    log.put(ran(100))
    log.put(ran(101))
    assert [run.number for run in log.runs[:3]] == [0, 1, 4]
    deleted = [path for path, data in writes(log, 20.0).items() if data is None]
    assert deleted == ["drills/run2", "drills/run3"]


def test_an_open_failure_outlasts_the_verdicts_of_many_drills():
    log = logged([ran(0, result="lost"), *(ran(n, f"own-{n}") for n in range(1, 50))])
    assert (len(log.runs), log.runs[0].number, log.runs[-1].number) == (KEPT_RUNS, 0, 49)


def test_a_decision_is_stored_at_once_and_what_writers_report_each_second():
    run = ran(1, result="running")
    log = logged([run])
    assert writes(log, 10.0)
    log.put(replace(run, observed=10.2))
    assert not writes(log, 10.2)
    assert writes(log, 11.0)["drills/run1"]["observed"] == 10.2
    log.put(replace(run, phase=DrillPhase.UNDOING))
    assert writes(log, 11.1)["drills/run1"]["phase"] == "undoing"
    assert not writes(log, 20.0)


def test_runs_are_loaded_in_order_and_a_damaged_one_is_named():
    runs = [ran(10, result="running"), ran(9, result="lost"), ran(2)]
    stored = {f"drills/{run.id}": DRILL_RUN_CODEC.to_json(run) for run in runs}
    log = DrillLog({**stored, "drills/bad": {"id": 1}, "pods/db-0": {}})
    assert log.runs == tuple(reversed(runs))
    (told,) = log.take_effects(0.0)
    assert told.text.startswith("the record drills/bad is damaged")
