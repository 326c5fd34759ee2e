"""Each rule of the stamps holds in a story, and the judges find the bug that breaks it."""

import pytest

from holdfast.core.records import encode
from holdfast.core.stamps import launches, mismatches, reports
from holdfast_executor.contract import stamp
from holdfast_executor.stamps import rules
from tests.sampling import sample
from tests.simulation.faults import parsed
from tests.simulation.run import report, run


def takes_every_stamp(patch):
    patch.setattr(stamp, "judge", lambda *arguments: stamp.RIGHT)


def forgets_the_reports(patch):
    patch.setattr(reports, "newest_stamp_record", lambda ledger, volume: volume.stamp)


def does_not_store_the_last_stamp(patch):
    patch.setattr(encode, "stamp_to_json", lambda record: {"launches": [], "reported": None})


def does_not_mark_the_source(patch):
    patch.setattr(rules, "at_success", lambda launch, before: before._replace(state=stamp.IN_USE))


def starts_on_the_source(patch):
    judge = stamp.judge

    def lenient(expected, found, launch=0):
        verdict = judge(expected, found, launch)
        return stamp.RIGHT if verdict == stamp.MOVED_AWAY else verdict

    patch.setattr(stamp, "judge", lenient)


def repeats_first_time_work(patch):
    patch.setattr(reports, "protect_outdated_instance", lambda ledger, name: "")


def prepares_accepted_data(patch):
    patch.setattr(mismatches, "protect_outdated_instance", lambda ledger, name: "")


def expects_a_stamp_that_was_not_written(patch):
    count = launches.with_reported_stamps

    def one_further(ledger, held):
        for id_, generation in ledger.observed.stamp_generations.items():
            ledger.observed.stamp_generations[id_] = generation._replace(
                counter=generation.counter + 1
            )
        return count(ledger, held)

    patch.setattr(launches, "with_reported_stamps", one_further)


def never_accepts(patch):
    patch.setattr(mismatches, "_accepted_record", lambda record: record)


MOVED = "50:copy_records:0,55:pod_move:0,130:lose_targets:0,215:restore_zookeeper:0"
BUGS = {
    takes_every_stamp: ("OLDER", "single", "50:swap_for_empty:0,60:stop_all:0"),
    forgets_the_reports: ("OLDER", "single", "50:snapshot_machines:0,200:set_back:1"),
    does_not_store_the_last_stamp: (
        "OLDER",
        "single",
        "50:snapshot_machines:0,60:stop_all:0,90:set_back:9999,91:crash:0",
    ),
    starts_on_the_source: ("OLDER", "records", MOVED),
    repeats_first_time_work: (
        "PREPARED",
        "records",
        "5:copy_records:0,60:end_tasks:0,60:restore_zookeeper:0",
    ),
    prepares_accepted_data: (
        "PREPARED",
        "records",
        "5:copy_records:0,55:pod_move:0,130:lose_targets:0,215:restore_zookeeper:0,250:accept:0",
    ),
    expects_a_stamp_that_was_not_written: ("RIGHT", "single", "50:stop_all:0"),
    never_accepts: ("LIVENESS", "single", "50:snapshot_machines:0,200:set_back:1"),
}


def story(service, faults):
    return run(1, parsed(faults), service=f"stamps of {service}", patience=200.0)


@pytest.mark.parametrize("bug", sample(BUGS, takes_every_stamp, repeats_first_time_work))
def test_the_rule_holds_and_its_planted_bug_is_found(monkeypatch, bug):
    rule, service, faults = BUGS[bug]
    outcome = story(service, faults)
    assert not outcome.violations, report(outcome, 40)
    bug(monkeypatch)
    outcome = story(service, faults)
    assert any(text.startswith(rule) for text in outcome.violations), report(outcome, 40)


def test_older_records_do_not_start_an_instance_on_the_source_of_its_move(monkeypatch):
    assert "stamp: moved-away" in story("records", MOVED).seen
    does_not_mark_the_source(monkeypatch)
    assert "stamp: moved-away" not in story("records", MOVED).seen


def test_a_move_waits_for_the_target_that_an_unrecorded_task_has_just_left():
    faults = "77.06:pod_move:4697,80.30:copy_records:6240,105.92:restore_zookeeper:3459"
    outcome = run(2241, parsed(f"{faults},117.35:stop_all:9317"), service="stamps")
    assert not outcome.violations, report(outcome, 40)
