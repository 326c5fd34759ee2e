"""Situations that chance seldom comes to."""

import re

import pytest

from holdfast.agent.backup.rules import damage
from holdfast.core.backups import runner
from holdfast.core.conditions.summary import all_conditions
from tests.simulation.faults import Fault
from tests.simulation.parts.backups.faults import DEPLOYED
from tests.simulation.parts.backups.services import BACK_UP
from tests.simulation.parts.backups.stories import (
    ALONE,
    MEMBERS,
    SCHEDULED,
    SHARDS,
    STOPS,
    after_a_backup,
)
from tests.simulation.run import briefly, run, scenario_of
from tests.simulation.world import quiet

pytestmark = pytest.mark.slow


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


def test_an_instance_that_gets_an_older_volume_before_its_empty_one_is_not_said_to_be_empty():
    world = after_a_backup(ALONE, "40:backup_restore:4,70:replace_empty:0,70.01:restore:0")
    assert not world.judge.violations
    steps = re.findall("CREATE|an EMPTY volume|starts on volume", "\n".join(world.trace))
    assert steps == ["CREATE", "CREATE", "an EMPTY volume", "starts on volume"]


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
    with quiet():
        world = scenario_of(SCHEDULED, "backups").world(SCHEDULED)
        world.clock.run_until(60.0, done=lambda: world.newest.ledger.deployed_config_id)
    assert any(path.endswith(f"backups/{BACK_UP}") for path in world.records.raw)


def test_an_instance_is_down_if_its_agent_is_lost_between_a_stop_and_the_next_start():
    with quiet():
        world = scenario_of(STOPS, "backups").world(STOPS)
        world.clock.at(DEPLOYED, world.backups.operator.back_up)
        world.clock.run_until(90.0, done=lambda: "server has stopped" in str(world.trace[-3:]))
        world.master.drain(world.agents[0])  # so that no offer starts the next task
        world.agents[0].power_off()
        world.clock.run_until(world.clock.now + 100.0)
    assert "db-0 is down: Mesos has lost its agent" in str(all_conditions(world.newest.view))


def since_the_restore(service, faults):
    world = briefly(1, f"70:backup_now:0,130:backup_restore:4,{faults}", 10.0, service)
    assert not world.judge.violations
    return "\n".join(world.trace).partition("ends with 0: restored")[2]


def test_a_task_applies_its_own_changed_secret_to_restored_data():
    trace = since_the_restore("mixed of backups triggers", "110:secret_changes:0")
    assert "db-0: task users is TASK_FINISHED" in trace.partition("started with version")[0]


def test_restored_data_is_prepared_only_if_the_operator_restarts_that_step():
    assert "db-0-init" not in since_the_restore("mixed of backups triggers", "220:plan_restart:0")
    assert "db-0-init" in since_the_restore("mixed of backups triggers", "220:plan_restart:7")


def test_a_replicated_volume_that_is_left_in_this_step_has_not_been_left_since_1970():
    story = "70:backup_now:0,170:replace_empty:0,170:backup_now:0"
    world = briefly(2, story, 10.0, "mixed of backups replicated")
    assert not world.judge.violations
    assert "db-0 was replaced with empty volumes" in str(all_conditions(world.newest.view))


def test_a_server_that_stopped_for_its_backup_waits_for_the_storage_of_its_volume():
    story = "60:back-up/storage_away:990,70:backup_now:0"
    world = briefly(2, story, 240.0, "mixed of backups replicated")
    assert not world.judge.violations
    steps = "task server has stopped.*storage fast cannot be used.*db-0: task server is TASK_RUN"
    assert re.search(steps, " ".join(world.trace))


def test_an_instance_that_gets_a_snapshot_before_its_empty_volume_is_not_said_to_be_empty():
    story = "70:backup_now:0,160:snapshot:1,200:replace_empty:1,200:restore_snapshot:0"
    world = briefly(2, story, 10.0, "mixed of backups replicated")
    assert not world.judge.violations
    assert re.search("an EMPTY volume.*db-1 starts on a copy", " ".join(world.trace))
    assert not any("This gives up" in line for line in world.trace)
    assert not all_conditions(world.newest.view)


def test_a_replacement_that_gets_its_volume_back_does_not_prepare_it_again():
    service = "mixed of leaders backups"
    outcome = run(2104, scenario_of(2104, service).faults, service=service)
    assert outcome.violations == ()
    logged = (line for line in outcome.trace if "on call: $" not in line)
    steps = re.findall(
        "db-1 is being replaced and|db-1-init|db-1 is being replaced$|db-1 starts on volume",
        "\n".join(logged).partition("operator: pod replace db-1")[2],
        re.MULTILINE,
    )
    assert steps[1:] == ["db-1-init", "db-1 is being replaced", "db-1 starts on volume"]


def test_an_instance_that_is_to_leave_amid_its_restore_gets_all_its_data_first():
    story = "70:backup_now:0,130:backup_restore:4,140:command_fails:1,141:change_count:0"
    world = briefly(0, story, 10.0, "mixed of backups triggers")
    assert not world.judge.violations
    steps = "db.count.*db-1 begins to restore.*restored db-1.*db-1-server.*db-1-leave"
    assert re.search(steps, " ".join(world.trace))


def test_a_shard_returns_to_a_named_volume_in_the_step_that_restores_all():
    """Both orders were deferred. The later one wins for its instance, as it does a step later."""
    world = after_a_backup(SHARDS, "40:replace_empty:0,90:backup_restore:4,93:restore:0")
    assert not world.judge.violations
    restores, returns = (
        next(line for line in world.trace if f"reply 200: {words}" in line)
        for words in ("all instances of db are being stopped", "db-0 starts on volume")
    )
    assert restores.split()[0] == returns.split()[0]
    assert world.trace.index(restores) < world.trace.index(returns)


def test_a_restore_that_ends_while_it_is_undone_leaves_a_whole_volume():
    story = "15:backup_now:1298,46.80:backup_restore:9895,56.05:restore:516,97.76:restore:8978"
    world = briefly(504264, story, 10.0, "backups")
    assert not world.judge.violations
    steps = "starts on volume.*restore of db-0 ends with 0.*starts on volume.*db-0 was restored"
    assert re.search(steps, " ".join(world.trace))


def test_the_first_copy_undoes_a_failed_restore_when_the_other_former_volume_is_destroyed():
    story = "15:backup_now:5564,21.71:corrupt_block:905,53.98:backup_restore:5420,59:destroy:6337"
    world = briefly(503571, story, 30.0, "backups")
    assert not world.judge.violations
    assert re.search("DESTROY on.*stop first. db-0 starts on volume", " ".join(world.trace))


def test_no_return_to_an_agent_that_is_gone_hides_the_last_way_out_of_a_damaged_backup():
    """The scheduler ends twice, so the operator is faster than the automatic replacement."""
    damage = "15:backup_now:4669,35.95:corrupt_block:4308"
    loss = "42.78:commit_unanswered:7883,43.22:removed:8832,52.24:change_keep:8878"
    story = f"{damage},{loss},93.66:backup_now:9938,101.58:commit_unanswered:1605"
    world = briefly(507841, story, 10.0, "backups")
    assert not world.judge.violations
    told = " ".join(world.trace)
    assert re.search("(?s)restore of db-1 ends with 69.*starts with EMPTY volumes", told)
    assert "does not offer the volume" not in told


def test_a_copy_is_the_way_out_when_the_only_backup_and_the_first_former_volume_are_lost():
    restores = "55.21:backup_restore:9271,95.30:backup_restore:4313"
    world = briefly(
        902771, f"{restores},105.18:removed:8256,122.65:lose_block:6026", 30.0, "backups"
    )
    assert not world.judge.violations
    assert re.search("(?s)db-1 starts on volume.*was given up", " ".join(world.trace))


def test_a_backup_of_another_installation_does_not_stand_in_for_the_deleted_last_one():
    loss = "15:backup_now:8811,47.79:wipe_meta:5697,51.77:backup_delete:5046"
    world = briefly(903324, f"{loss},56.01:another_installation:4626", 30.0, "backups")
    assert not world.judge.violations
    assert "with an EMPTY volume" in " ".join(world.trace)


@pytest.mark.slow
def test_a_slow_backup_with_newer_data_than_the_next_one_is_kept():
    overlap = (
        "13.55:storage_slow:7196,15:backup_now:3631,17.20:removed:1864,28.45:change_count:4507"
    )
    world = briefly(903467, f"{overlap},47.55:backup_restore:8926", 150.0, "backups")
    assert not world.judge.violations
    assert world.backups.repository.exists(world.backups.repository.made["836fabc0"])
