"""One backup is to fill all instances, and its restore fails."""

from dataclasses import replace

import pytest

from holdfast.core.conditions.remedies.remedy import RemedyKind
from tests.simulation.bad_states.test_remedies import ways
from tests.simulation.bad_states.test_stamps import BY_HAND
from tests.simulation.parts.backups.faults import lose_block
from tests.simulation.parts.backups.services import Kind

SEARCH = "has retired volumes of other instances of db"


@pytest.fixture(autouse=True)
def copies(stage):
    stage.install_with_backups(replace(BY_HAND, kind=Kind.COPIES, count=2))


def status(operator):
    return " ".join(operator.run("holdfast status").output.split())


def writes_on(stage, volume):
    return list(stage.world.backups.site.data.on(volume).writes)


def all_serve(stage):
    servers = (pod.task("server") for pod in stage.scheduler.view.pods.values())
    return all(server and server.running for server in servers)


def fail_to_restore(stage):
    """Return the volumes that db-0 and db-1 have left."""
    volumes = stage.volume("db-0"), stage.volume("db-1")
    lose_block(stage.world, 0)
    stage.world.backups.operator.restore(0)
    stage.until(lambda: RemedyKind.EMPTY in ways(stage))
    return volumes


def fail_without_first_volume(stage):
    """Return the volume that db-1 has left."""
    first, second = fail_to_restore(stage)
    stage.world.order("volumes destroy", first)
    stage.wait(60.0)
    return second


def restore_goes_on_beside_a_copy(stage, operator):
    """GIVEN UP: no restore for all instances goes on once one of them has returned to its copy."""
    operator.type(f"holdfast volumes restore {fail_without_first_volume(stage)} --force")
    return stage.scheduler.view.pods["db-0"].restore_source is not None


def test_a_restore_that_may_still_succeed_cannot_be_given_up(stage, operator):
    stage.world.backups.operator.restore(0)
    stage.world.backups.site.wrong_password_until = stage.world.clock.now + 600.0
    stage.until(lambda: ways(stage))
    assert RemedyKind.EMPTY not in ways(stage)
    assert operator.run("holdfast plan force recovery 'restore db-0'").exit_code == 5


def test_single_copies_are_not_advised_while_all_instances_can_return(stage, operator):
    _, second = fail_to_restore(stage)
    assert RemedyKind.RETURN in ways(stage)
    assert SEARCH not in status(operator)
    forced = operator.run(f"holdfast volumes restore {second} --force")
    assert "db-1 returns ALONE" in forced.output


def test_the_last_copy_fills_the_others(stage, operator):
    writes = writes_on(stage, stage.volume("db-1"))
    assert writes
    volume = fail_without_first_volume(stage)
    shown = status(operator)
    assert shown.index(SEARCH) < shown.index("Give the restore up")
    assert (
        "`--force` returns db-1 alone" in operator.run(f"holdfast volumes restore {volume}").output
    )
    forced = operator.run(f"holdfast volumes restore {volume} --force")
    assert "the restore of db-0 was given up" in " ".join(forced.output.split())
    stage.restart()
    stage.until(lambda: all_serve(stage))
    assert stage.volume("db-1") == volume
    assert writes_on(stage, stage.volume("db-0"))[: len(writes)] == writes


def test_the_return_to_a_copy_ends_the_restore(stage, operator):
    assert not restore_goes_on_beside_a_copy(stage, operator)


def test_the_planted_bug_keeps_restoring_is_found(stage, operator, monkeypatch):
    rule = "holdfast.core.commands.handler.restore_that_would_overwrite"
    monkeypatch.setattr(rule, lambda _ledger, _name: None)
    assert restore_goes_on_beside_a_copy(stage, operator)


def test_the_volumes_of_an_earlier_restore_do_not_hide_a_newer_copy(stage, operator):
    before = stage.volume("db-1")
    stage.world.backups.operator.restore(0)
    stage.wait(120.0)
    assert all_serve(stage)
    assert stage.volume("db-1") != before
    fail_without_first_volume(stage)
    shown = status(operator)
    assert "the data from before the restore" not in shown
    assert shown.index(SEARCH) < shown.index("Return all instances of db to their data from")


def test_all_can_start_empty_and_keep_their_former_volumes(stage, operator):
    volume = fail_without_first_volume(stage)
    told = " ".join(operator.run("holdfast recover").output.split())
    assert "may have to be installed again" in told
    assert stage.scheduler.view.pods["db-1"].address_before_restore is None, "it is not restored"
    stage.until(lambda: all_serve(stage))
    kept = (each.former_record.volume_ids for each in stage.scheduler.view.retired.values())
    assert any(volume in ids for ids in kept)
