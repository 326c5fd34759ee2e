"""Rules that chance seldom comes to. Each has a story that ends well, and a bug that it shows."""

import re
from dataclasses import replace

import pytest

from holdfast.core.backups import choice, runner, tries
from holdfast.core.launch import backup_facts
from holdfast.core.plans import actions
from holdfast.core.repository import damage, restoring, retention
from holdfast.core.repository.contents import Stored
from tests.simulation.faults import Fault
from tests.simulation.parts.backups.faults import DEPLOYED
from tests.simulation.run import run

ALONE = 44
"""The seed of one instance with a `command`, `keep: {last: 1}`, and no schedule."""
STOPS = 28
"""The same with `snapshot: stop`."""
SHARDS = 14
"""The same with two instances that are restored together."""
MEMBERS = 55
"""The seed of two copies with `snapshot: stop`, of which `member` chooses the second."""


def reads_only_the_last_part_that_is_due(patch):
    right = damage.due_parts
    patch.setattr(damage, "due_parts", lambda *times: right(*times)[-1:])


def takes_empty_volumes_for_restored(patch):
    right = restoring._fill
    patch.setattr(
        restoring, "_fill", lambda work, *rest: right(work._replace(external=True), *rest)
    )


def keeps_no_damaged_backup_for_its_data(patch):
    right = retention._uncovered
    patch.setattr(retention, "_uncovered", lambda all_: right([b for b in all_ if not b.damaged]))


def gives_up_the_last_backup_of_its_data(patch):
    patch.setattr(retention, "is_dispensable", lambda backup, backups: True)


def takes_half_a_dump_for_all(patch):
    patch.setattr(Stored, "failed_lines", ())


def takes_an_emptied_volume_for_its_data(patch):
    patch.setattr(retention, "_has_shrunk", lambda later, earlier: False)


def does_not_count_what_restore_reads(patch):
    patch.setattr(restoring, "TRAILER", 10**9)


def keeps_for_each_instance_alone(patch):
    patch.setattr(backup_facts, "whole_runs", lambda log, own, others: [])


def takes_a_killed_server_for_a_stopped_one(patch):
    patch.setattr(backup_facts, "_killed", lambda spec, pod: [])


def overlooks_a_restart_of_the_server(patch):
    facts = backup_facts.BackupFacts
    patch.setattr(backup_facts, "BackupFacts", lambda **all_: facts(**all_ | {"servers": []}))


def asks_member_after_the_stop(patch):
    right = tries.set_turn

    def set_turn(book, name, result):
        right(book, name, replace(result, anyone=False))

    patch.setattr(tries, "set_turn", set_turn)


def prepares_restored_volumes(patch):
    patch.setattr(actions, "is_spared", lambda *_: False)


def looks_only_at_the_count_of_the_named_backup(patch):
    patch.setattr(choice, "_changing_count", lambda *_: [])


def overlooks_a_shard_that_leaves(patch):
    patch.setattr(backup_facts, "_leaving", lambda ledger, spec: [])


CORRUPT = ((40.0, "corrupt_block", 0), (200.0, "backup_now", 0), (360.0, "backup_now", 0))
MISPLACED = (40.0, "command_misplaces", 500)
LOST = (
    (40.0, "replace_empty", 0),
    (60.0, "lose_block", 2),
    (70.0, "backup_now", 0),
    (150.0, "backup_now", 0),
)
HALF = ((40.0, "command_loses_line", 50), (41.0, "backup_now", 0), (80.0, "replace_empty", 0))
MUCH = ((40.0, "write_much", 0), (41.0, "backup_now", 0))
WIPED = (*MUCH, (70.0, "wipe_volume", 0), (71.0, "backup_now", 0))
UNREAD = (*MUCH, (70.0, "command_stops_reading", 50), (71.0, "backup_verify", 0))
ONE_FAILS = ((50.0, "command_fails", 9999), (51.0, "backup_now", 0), (120.0, "backup_now", 0))
CUT_SHORT = ((60.0, "server_outlasts_grace", 9999), (61.0, "backup_now", 0), (99.0, "wait", 0))
TORN = ((40.0, "command_ends_server", 50), (41.0, "backup_now", 0), (80.0, "wait", 0))
UPDATED = (
    (40.0, "add_preparation", 0),
    (90.0, "backup_restore", 4),
    (150.0, "change_server", 1),
    (200.0, "wait", 0),
)
SHRUNK = ((40.0, "change_count", 1), (90.0, "backup_now", 0), (95.0, "change_count", 1))
MIXED = (*SHRUNK, (170.0, "backup_restore", 4), (220.0, "wait", 0))
LEAVES = ((40.0, "change_count", 0), (44.0, "backup_now", 0), (100.0, "wait", 0))

STORIES = [
    (reads_only_the_last_part_that_is_due, "READ", ALONE, CORRUPT),
    (takes_empty_volumes_for_restored, "RESTORED", ALONE, (MISPLACED, (41.0, "backup_verify", 0))),
    (takes_empty_volumes_for_restored, "RESTORED", ALONE, (MISPLACED, (41.0, "backup_restore", 4))),
    (keeps_no_damaged_backup_for_its_data, "KEEP", ALONE, LOST),
    (gives_up_the_last_backup_of_its_data, "KEEP", ALONE, LOST),
    (takes_half_a_dump_for_all, "KEEP", ALONE, HALF),
    (takes_an_emptied_volume_for_its_data, "KEEP", ALONE, WIPED),
    (does_not_count_what_restore_reads, "RESTORED", ALONE, UNREAD),
    (keeps_for_each_instance_alone, "KEEP", SHARDS, ONE_FAILS),
    (looks_only_at_the_count_of_the_named_backup, "RESTORED", SHARDS, MIXED),
    (overlooks_a_shard_that_leaves, "RESTORED", SHARDS, LEAVES),
    (takes_a_killed_server_for_a_stopped_one, "KEEP", STOPS, CUT_SHORT),
    (overlooks_a_restart_of_the_server, "KEEP", ALONE, TORN),
    (asks_member_after_the_stop, "CHECKED", MEMBERS, ()),
    (prepares_restored_volumes, "RESTORED", ALONE, UPDATED),
]
"""Each follows a first backup."""


@pytest.mark.parametrize(("plant", "rule", "seed", "story"), STORIES)
def test_a_story_ends_well_unless_its_bug_is_planted(plant, rule, seed, story, monkeypatch):
    monkeypatch.setattr(damage, "GRACE", 30.0)
    faults = [Fault(DEPLOYED, "backup_now", 0), *(Fault(*each) for each in story)]
    assert run(seed, faults, service="backups").violations == ()
    plant(monkeypatch)
    violations = run(seed, faults, service="backups").violations
    assert [text.partition(":")[0] for text in violations[:1]] == [rule]


def test_a_backup_is_restored_though_its_index_is_lost(monkeypatch):
    story = ((DEPLOYED, "backup_now", 0), (40.0, "lose_index", 0), (41.0, "backup_restore", 4))

    def is_restored():
        outcome = run(ALONE, [Fault(*each) for each in story], service="backups")
        assert outcome.violations == ()
        return any("restore of db-0 ends with 0: restored" in line for line in outcome.trace)

    assert is_restored()
    monkeypatch.setattr(damage, "mend_index", lambda repository, backup: False)
    assert not is_restored()


def test_another_member_backs_up_after_a_test_restore_has_failed(monkeypatch):
    """`member` succeeds in neither of the two, so that each could make the backup."""
    story = (
        (1.0, "other_member", 2),
        (DEPLOYED, "backup_now", 0),
        (80.0, "command_fails", 1000),
        (81.0, "backup_verify", 0),
        (150.0, "backup_now", 0),
        (220.0, "wait", 0),
    )

    def makers():
        outcome = run(MEMBERS, [Fault(*each) for each in story], service="backups")
        assert outcome.violations == ()
        return re.findall(r"ends with 0: backup \w+ of (db-\d)", "\n".join(outcome.trace))[:2]

    assert makers() == ["db-0", "db-1"]
    monkeypatch.setattr(runner, "suspects", lambda book: set())
    assert makers() == ["db-0", "db-0"]


def test_a_member_that_said_no_has_made_no_backup_also_if_the_method_changes_meanwhile():
    assert run(207715, [Fault(41.97, "change_method", 9656)], service="backups").violations == ()


def test_an_agent_of_which_a_new_master_says_nothing_keeps_its_condition_if_a_question_is_lost():
    assert run(302733, service="backups").violations == ()


def test_an_instance_that_gets_an_older_volume_before_its_empty_one_is_not_said_to_be_empty():
    assert run(601412, service="backups").violations == ()


def test_no_backup_is_late_before_the_first_deployment_has_ended():
    assert run(605259, service="backups").violations == ()


def test_a_restart_during_a_backup_is_no_failure():
    story = [Fault(DEPLOYED, "backup_now", 0), Fault(17.85, "pod_restart", 3410)]
    outcome = run(302331, story, service="backups")
    assert outcome.violations == ()
    assert any("task backup-data has stopped: restarted" in line for line in outcome.trace)


def test_a_restarted_server_starts_before_the_check_of_its_backup():
    story = [Fault(DEPLOYED, "backup_now", 0), Fault(17.0, "pod_restart", 0)]
    assert run(0, story, service="backups").violations == ()


def test_backups_are_due_from_the_deployment_on_if_the_scheduler_ends_right_after_it():
    assert run(500544, service="backups").violations == ()


def test_an_instance_gets_its_backup_once_a_lost_update_of_the_last_one_is_repeated():
    assert run(500217, service="backups").violations == ()


def test_of_backups_that_overlap_the_one_that_read_its_data_first_is_the_earlier():
    assert run(502194, service="backups").violations == ()


def test_a_second_restore_in_the_same_step_finds_the_servers_stopped_by_the_first():
    assert run(504522, service="backups").violations == ()


def test_a_volume_on_a_machine_that_is_gone_may_have_had_data():
    assert run(504901, service="backups").violations == ()


def test_an_instance_is_down_if_its_agent_is_lost_between_a_stop_and_the_next_start():
    assert run(508410, service="backups").violations == ()
