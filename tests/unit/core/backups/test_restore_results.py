"""What `restore` and `restore-check` report reaches the operator."""

import pytest

from holdfast.agent.backup.rules.failure_codes import Failed
from holdfast.agent.backup.rules.work import Mode
from holdfast.core import operator_commands as od
from holdfast.core.errors import CommandOutcome
from tests.unit.core.backups.saved import listed, restore_backup, saved
from tests.unit.core.backups.tasks import PLAN, end_with, notes, succeed
from tests.unit.core.backups.test_restore_order import (
    ONE,
    TASK,
    THREE,
    answer,
    deployed,
    is_restored,
    work,
)
from tests.unit.core.repository.fakes import Instance


def last_line(reported, **fields):
    """Return how the program on the agent ends if `restore` has printed that line."""
    instance = Instance()
    instance.do()
    instance.reported = reported
    return instance.do(Mode.RESTORE, **fields)


def restored(world, reported, time=""):
    assert restore_backup(world, time=time) == 200
    end_with(world, TASK, 0, last_line(reported, time=work(world).time))
    world.until(lambda: is_restored(world))
    return result(world)


def result(world):
    return world.core.view(world.now).restore_results.get("db-0")


def ask_times(world, backup):
    world.step(od.AskRestoreTimes(backup.id, listed(backup), id="r"))
    assert work(world).mode is Mode.CHECK_RESTORE
    end_with(world, TASK, 0, "db-0 can be restored from backup 1a2b3c4d: up to 07:30")
    return answer(world)


@pytest.mark.parametrize(
    ("reported", "time", "end", "warns"),
    [
        ("", "", "db-0 was restored", False),
        ("RESTORED: Rows: 1000", "latest", "db-0 was restored. Rows: 1000", False),
        ("RESTORED PARTLY: 100 of 1000", "", "LEFT OUT. 100 of 1000", True),
        ("", "latest", "has not said how much", True),
    ],
)
def test_the_result_is_logged_once_and_warns_if_data_is_left_out(reported, time, end, warns):
    world = deployed()
    text = restored(world, reported, time).text
    assert text.endswith(end)
    assert world.decisions.count(text) == 1
    assert (text in notes(world)) == warns


def test_no_server_starts_on_volumes_that_got_nothing():
    with pytest.raises(Failed, match="nothing was started: `restore` has restored nothing: why"):
        last_line("RESTORED NOTHING: why")


def test_a_warning_outlasts_a_check_and_ends_with_the_next_backup():
    world = deployed()
    text = restored(world, "RESTORED PARTLY: 100 of 1000").text
    ask_times(world, saved())
    world.step(after=70.0)
    assert text in notes(world)
    world.step(od.StartPlan(PLAN))
    succeed(world, 0)
    world.settle(3)
    assert text not in notes(world)


def test_the_result_is_gone_when_the_restore_is_undone():
    world = deployed()
    former = world.volumes("db-0")[0].id
    assert restored(world, "RESTORED: all")
    world.step(od.RestoreVolume(former))
    world.settle(5)
    assert result(world) is None


@pytest.mark.parametrize("svc_yml", [ONE, THREE], ids=["one", "together"])
def test_the_times_of_a_backup_are_shown_and_nothing_stops(svc_yml):
    world = deployed(svc_yml, agents=3)
    assert ask_times(world, saved(for_all=True)) == (
        CommandOutcome.DONE,
        "Backup 1a2b3c4d has the data of 1970-01-01T00:00:01.000+00:00. db-0 reports: up to 07:30",
    )
    world.settle(3)
    assert not world.killed
    assert not world.core.ledger.retired
