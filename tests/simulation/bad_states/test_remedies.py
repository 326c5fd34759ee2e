"""Each fault that does not heal has ranked ways out, and typing what is printed ends it."""

import json
import re
from dataclasses import replace

import pytest
from click.testing import CliRunner

from holdfast.core.conditions.codes import CRITICAL, ERROR, ConditionCode
from holdfast.core.conditions.remedies.remedy import RemedyKind
from holdfast.core.conditions.summary import all_conditions
from holdfast.core.records.half_restored import is_half_restored
from holdfast_cli.dcos_commons import ANSWERS_IN_JSON
from holdfast_cli.main import main
from holdfast_executor.contract.volume_use import IO_ERROR, NO_SPACE
from tests.simulation.bad_states.test_stamps import BY_HAND
from tests.simulation.parts.backups.faults import lose_block
from tests.simulation.parts.backups.services import Kind

WITH_COPIES = {"min-serving-copies": 2}


def ways(stage, name="db-0"):
    found = (each for each in stage.conditions() if each.instance == name and each.remedies)
    return next(([remedy.way for remedy in each.remedies] for each in found), [])


def first_command(operator):
    return re.search(r"Type: (holdfast .*)", operator.run("holdfast status").output)[1]


def lose(stage, name="db-0"):
    stage.agent(name).cut_off()
    stage.until(lambda: ways(stage, name))


def damage(stage, name="db-0"):
    stage.world.damaged_data.add(stage.volume(name))
    stage.agent(name).end_task(stage.task(name), "TASK_FAILED")


def retired(stage):
    return [each.pod for each in stage.scheduler.view.retired.values()]


def test_a_lost_instance_is_offered_its_backup_everywhere_before_an_empty_volume(stage, operator):
    stage.install_with_backups(BY_HAND)
    lose(stage)
    assert ways(stage) == [RemedyKind.WAIT, RemedyKind.RESTORE, RemedyKind.EMPTY]
    stage.until(lambda: stage.told)
    shown = [operator.run(f"holdfast {each}").output for each in ("status", "explain", "recover")]
    for text in (*shown, stage.told[-1].text):
        assert re.search(r"Restore the backup from \d+ (s|min) ago", text), text
        assert text.index("holdfast restore latest:db-0") < text.rindex("holdfast pod replace db-0")
    assert first_command(operator) == "holdfast recover"


def test_a_script_that_agrees_to_all_is_told_the_better_way_and_loses_nothing(stage, operator):
    stage.install_with_backups(BY_HAND)
    lose(stage)
    service = stage.scheduler.view.service.name
    refused = operator.run(f"holdfast recover --confirm {service}")
    assert (refused.exit_code, "--confirm db-0:restore" in refused.output) == (5, True)
    dry_run = json.loads(operator.run("holdfast recover --dry-run --json").stdout)
    assert dry_run["confirm"] == ["db-0:restore"]
    assert not retired(stage)


def test_a_member_that_crashes_on_its_own_data_is_refilled(stage, operator):
    stage.install(pod=WITH_COPIES)
    damage(stage)
    stage.until(lambda: ConditionCode.INSTANCE_CRASHING in stage.codes())
    assert (stage.codes()[ConditionCode.INSTANCE_CRASHING], ways(stage)) == (ERROR, [])
    stage.until(lambda: ways(stage))
    assert stage.codes()[ConditionCode.INSTANCE_CRASHING] is CRITICAL
    assert ways(stage) == [RemedyKind.BY_HAND, RemedyKind.REFILL]
    operator.type("holdfast recover --confirm sim")  # as in a script of an earlier release
    assert operator.run("holdfast recover", "n").exit_code == 1
    assert not retired(stage)
    operator.type(first_command(operator))
    stage.until(lambda: not stage.codes())
    assert retired(stage) == ["db-0"]


def test_a_script_names_the_way(stage, operator):
    stage.install(pod=WITH_COPIES)
    damage(stage)
    stage.until(lambda: ways(stage))
    assert operator.run("holdfast recover --confirm db-1:refill").exit_code == 2
    assert (
        "pod replace db-0"
        in operator.run("holdfast recover --confirm db-0:refill --dry-run").output
    )
    assert not retired(stage)
    assert "message" in json.loads(
        operator.run("holdfast recover --confirm db-0:refill --json").stdout
    )
    stage.until(lambda: not stage.codes())


def test_nothing_is_given_up_while_the_peers_are_only_restarting(stage, operator):
    stage.install(pod={**WITH_COPIES, "min-ready-secs": 200})
    operator.type("holdfast pod restart db-1")
    lose(stage)
    assert ways(stage) == [RemedyKind.WAIT, RemedyKind.WAIT]
    operator.run("holdfast recover", "db-0")
    assert not retired(stage)
    stage.until(lambda: ways(stage) == [RemedyKind.WAIT, RemedyKind.REFILL])


def test_after_a_move_the_volume_that_was_left_comes_before_an_empty_one(stage, operator):
    stage.install(pod={"count": 1})
    first = stage.volume()
    operator.type("holdfast pod replace db-0 --confirm db-0")
    stage.until(lambda: retired(stage) and not stage.codes())
    damage(stage)
    stage.until(lambda: ways(stage))
    assert ways(stage) == [RemedyKind.BY_HAND, RemedyKind.RETURN, RemedyKind.EMPTY]
    operator.type("holdfast recover")
    stage.until(lambda: not stage.codes())
    assert stage.volume() == first
    damage(stage)
    stage.until(lambda: ways(stage))
    assert ways(stage) == [
        RemedyKind.BY_HAND,
        RemedyKind.EMPTY,
    ]  # the other one was left in a crash loop


def test_a_declined_way_is_followed_by_the_next(stage, operator):
    stage.install(pod={"count": 1})
    first = stage.volume()
    operator.type("holdfast pod replace db-0 --confirm db-0")
    stage.until(lambda: retired(stage) and not stage.codes())
    damage(stage)
    stage.until(lambda: ways(stage))
    operator.type("holdfast recover", "n\ndb-0")
    stage.until(lambda: len(retired(stage)) == 2 and not stage.codes())
    assert stage.volume() != first


@pytest.mark.parametrize(("updates", "rollback"), [(1, "rollback"), (2, "rollback 1")])
def test_a_failing_update_names_the_error_and_the_last_revision_that_ran(
    stage, operator, updates, rollback
):
    slow = {"min-ready-secs": 15}
    stage.install(pod=slow)
    for number in range(updates):
        stage.update(pod=slow, task={"env": {"CRASHES_AFTER": str(number + 1)}})
        stage.until(lambda: RemedyKind.ROLL_BACK in ways(stage))
    assert first_command(operator) == f"holdfast update {rollback}"
    (found,) = (each for each in stage.conditions() if each.remedies)
    assert stage.scheduler.view.pods["db-0"].task("server").last_failure.text in found.text


def test_an_update_is_not_blamed_for_earlier_crashes_if_it_runs_on_a_peer(stage):
    """db-1 needs the update. After a rollback, too few instances would serve to refill db-0."""
    stage.install(pod=WITH_COPIES)
    stage.world.worn["db-1", "db-1-server"] = ""
    stage.agent("db-1").end_task(stage.task("db-1"), "TASK_FAILED")
    damage(stage)
    stage.wait(120.0)
    stage.update(pod=WITH_COPIES, task={"env": {"VERSION": "fixed"}})
    stage.until(lambda: ways(stage) == [RemedyKind.BY_HAND, RemedyKind.REFILL])


def test_one_earlier_crash_does_not_excuse_an_update_that_fails(stage):
    stage.install(pod={**WITH_COPIES, "min-ready-secs": 15})
    stage.agent("db-1").end_task(stage.task("db-1"), "TASK_FAILED")
    stage.wait(120.0)
    stage.world.worn["db-1", "db-1-server"] = "new"
    stage.update(pod={**WITH_COPIES, "min-ready-secs": 15}, task={"env": {"VERSION": "new"}})
    stage.until(lambda: stage.scheduler.view.pods["db-1"].task("server").failure_count > 5)
    stage.until(lambda: ways(stage, "db-1"))
    assert ways(stage, "db-1") == [RemedyKind.BY_HAND, RemedyKind.ROLL_BACK]


def test_an_update_that_ends_the_crashes_ends_their_warning(stage):
    stage.install()
    stage.world.worn["db-0", "db-0-server"] = ""
    stage.agent().end_task(stage.task(), "TASK_FAILED")
    stage.wait(300.0)
    stage.update(task={"env": {"VERSION": "fixed"}})
    stage.until(lambda: not stage.codes(), seconds=200.0)


def test_a_paused_recovery_is_resumed_first(stage, operator):
    stage.install(pod=WITH_COPIES)
    operator.type("holdfast plan pause recovery")
    lose(stage)
    operator.type(first_command(operator))
    stage.until(lambda: ways(stage) == [RemedyKind.WAIT, RemedyKind.REFILL])


def test_a_peer_with_a_failing_helper_still_counts_as_a_copy(stage):
    helper = {"goal": "RUNNING", "cmd": "run", "cpus": 0.1, "memory": 32, "essential": False}
    stage.install(pod=WITH_COPIES, tasks={"helper": helper})
    stage.world.worn["db-1", "db-1-helper"] = ""
    stage.agent("db-1").end_task(stage.task("db-1", "helper"), "TASK_FAILED")
    stage.until(lambda: ways(stage, "db-1") == [RemedyKind.BY_HAND])
    lose(stage)
    assert ways(stage)[-1] is RemedyKind.REFILL


def test_the_dry_run_of_a_script_shows_what_that_script_does(stage, operator):
    stage.install_with_backups(BY_HAND)
    lose(stage)
    service = stage.scheduler.view.service.name
    said = operator.run(
        f"holdfast recover --confirm {service} --confirm db-0:empty --dry-run"
    ).output
    assert "These commands run: pod replace db-0." in said


def test_defaults_and_scripts_that_agree_to_all_take_no_new_way(stage, operator):
    stage.install(pod={"count": 1})
    damage(stage)
    stage.until(lambda: ways(stage))
    operator.type("holdfast recover --yes --confirm db-0:empty")
    CliRunner().invoke(main, ["--url", operator.url, "recover"], default_map=ANSWERS_IN_JSON)
    assert not retired(stage)


def test_recover_watches_the_instance_whose_way_it_has_taken(stage, operator):
    stage.install(pod=WITH_COPIES)
    damage(stage)
    stage.until(lambda: ways(stage))
    operator.type("holdfast recover --watch")
    assert stage.task().alive
    assert retired(stage) == ["db-0"]


def test_a_volume_that_was_only_out_of_reach_comes_before_the_older_backup(stage, operator):
    stage.install_with_backups(BY_HAND)
    first, agent = stage.volume(), stage.agent()
    lose(stage)
    stage.world.backups.operator.restore(0)
    stage.until(lambda: retired(stage) and not stage.codes())
    agent.join(reset=False)
    stage.wait(120.0)
    damage(stage)
    stage.until(lambda: ways(stage))
    assert ways(stage) == [
        RemedyKind.BY_HAND,
        RemedyKind.RETURN,
        RemedyKind.RESTORE,
        RemedyKind.EMPTY,
    ]
    assert first in operator.run("holdfast recover --dry-run").output


def test_a_backup_whose_restore_has_failed_for_good_is_not_advised_again(stage, operator):
    stage.install_with_backups(BY_HAND)
    lose_block(stage.world, 0)
    lose(stage)
    stage.world.backups.operator.restore(0)
    stage.until(lambda: RemedyKind.RETURN in ways(stage))
    operator.type("holdfast recover")
    stage.until(lambda: RemedyKind.WAIT in ways(stage))
    assert ways(stage) == [RemedyKind.WAIT, RemedyKind.BY_HAND, RemedyKind.EMPTY]


def test_a_shard_that_has_lost_its_volume_and_its_only_backup_can_start_empty(stage, operator):
    stage.install_with_backups(replace(BY_HAND, kind=Kind.SHARDS, count=2))
    lose_block(stage.world, 0)
    lose(stage, "db-0")
    lose(stage, "db-1")
    stage.world.backups.operator.restore(0)
    stage.until(lambda: RemedyKind.EMPTY in ways(stage))
    stage.wait(60.0)
    half_restored = stage.volume("db-0")
    assert RemedyKind.RETURN not in ways(stage), "db-1 runs, and its former agent is lost"
    assert "starts with EMPTY volumes" in operator.run("holdfast recover").output
    stage.until(lambda: stage.scheduler.view.pods["db-0"].task("server"))
    assert stage.volume("db-0") != half_restored
    left = (each.former_record for each in stage.scheduler.view.retired.values())
    assert [each.volume_ids[0] for each in left if is_half_restored(each)] == [half_restored]


@pytest.mark.parametrize("repair", ["restore", "pod replace"])
def test_a_repair_that_waits_behind_an_update_names_the_rollback(stage, operator, repair):
    stage.install_with_backups(BY_HAND)
    lose(stage)
    (pod,) = stage.world.target.pods
    tasks = tuple(replace(task, cpus=500.0) if task.cpus else task for task in pod.tasks)
    stage.world.define(replace(stage.world.target, pods=(replace(pod, tasks=tasks),)))
    stage.wait(10.0)
    if repair == "restore":
        stage.world.backups.operator.restore(0)
    else:
        operator.type("holdfast pod replace db-0 --confirm db-0:empty")
    stage.wait(200.0)
    assert "`holdfast update rollback`" in operator.run("holdfast status").output
    stage.world.define(stage.world.spec)
    stage.until(lambda: stage.scheduler.view.pods["db-0"].has_live_tasks)


def test_no_backup_is_proposed_while_a_survivor_has_the_data(stage, operator):
    stage.install_with_backups(replace(BY_HAND, kind=Kind.COPIES, count=3))
    view = stage.scheduler.view
    pod = replace(view.service.pods[0], min_serving_copies=2, lost_majority="use the survivor")
    stage.world.order_update(replace(view.service, pods=(pod,)))
    stage.until(lambda: stage.scheduler.view.service.pods[0].lost_majority and not stage.codes())
    lose(stage, "db-0")
    lose(stage, "db-1")
    assert ways(stage) == [RemedyKind.WAIT, RemedyKind.BY_HAND, RemedyKind.BY_HAND]
    assert "These commands run" not in operator.run("holdfast recover --dry-run").output
    lose(stage, "db-2")
    assert ways(stage) == [RemedyKind.WAIT, RemedyKind.BY_HAND, RemedyKind.RESTORE]


def test_a_volume_that_was_left_because_it_was_full_is_a_way_back(stage, operator):
    stage.install(pod={"count": 1})
    operator.type("holdfast pod replace db-0 --confirm db-0")
    stage.until(lambda: retired(stage) and not stage.codes())
    lose(stage)
    view = stage.scheduler.view
    (left,) = view.retired.values()

    def ways_with(fault):
        volumes = tuple(replace(each, fault=(fault, 1.0)) for each in left.reservation.volumes)
        former = replace(left.former_record, reservation=replace(left.reservation, volumes=volumes))
        found = all_conditions(
            replace(view, retired={left.id: replace(left, former_record=former)})
        )
        return [each.way for each in found[0].remedies]

    assert RemedyKind.RETURN in ways_with(NO_SPACE)
    assert RemedyKind.RETURN not in ways_with(IO_ERROR)
