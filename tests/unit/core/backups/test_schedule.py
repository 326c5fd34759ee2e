"""When backups are made, of which instance, and what is said of those that are late."""

import pytest

from holdfast.core import operator_commands as od
from holdfast.core.launch.backup import work_of
from holdfast.core.records.catalog import BackupListing
from holdfast.core.records.plan import PlanStatus
from holdfast.core.settings import CoreSettings
from holdfast.mesos.messages import TaskState
from tests.unit.core.world import CRASHES, ENDS, FAILS, World
from tests.unit.made_up_backups import backup_of
from tests.unit.service.definitions import model

pytestmark = pytest.mark.slow

SVC_YML = """\
name: db
pods:
  db:
    count: 3
    min-ready-secs: 0
    volume: {path: data, type: ROOT, size: 100}
    tasks: {server: {goal: RUNNING, cmd: serve, cpus: 0.1, memory: 32}}
backups:
  nightly: {pod: db, to: archive, command: dump, restore: load, schedule: "17 2 * * *"}
"""
REPLICATED = SVC_YML.replace("command: dump", "command: dump, member: is-standby")
PLAN = "backup-nightly"
DAY = 86400.0
ALL = [f"db-{index}-{PLAN}" for index in range(3)]


def deployed(svc_yml: str = SVC_YML) -> World:
    """The service, for the first time, at midnight."""
    world = World(model(svc_yml), agents=3)
    world.now += DAY - world.now % DAY
    world.behaviour = {"nightly": ENDS}
    world.settle(20)
    assert world.status() is PlanStatus.COMPLETE
    world.forget()
    return world


def next_day(world: World) -> list[str]:
    """Let a day go by; return the backups that were launched."""
    world.forget()
    world.now += DAY
    world.settle(40)
    return world.names_launched()


def late(world: World) -> list[str]:
    world.step(after=61.0)
    return sorted(
        f"{plan} of {owner}" for plan, owner in world.core.view(world.now).unreliable_backups
    )


def test_a_service_that_was_never_updated_is_backed_up() -> None:
    world = deployed()
    assert [sorted(next_day(world)) for _ in range(2)] == [ALL, ALL]
    world.start(model(SVC_YML))
    assert sorted(next_day(world)) == ALL


def test_one_that_fails_does_not_keep_the_others_from_their_backup() -> None:
    world = deployed()
    world.behaviour[ALL[0]] = FAILS
    for _ in range(2):
        launched = next_day(world)
        assert launched.count(ALL[0]) > 1
        assert [name for name in launched if name != ALL[0]] == ALL[1:]
    world.behaviour[ALL[0]] = ENDS
    world.settle(20, after=60.0)
    assert world.status(PLAN) is PlanStatus.COMPLETE


def test_one_that_is_down_does_not_either_and_is_backed_up_once_it_serves() -> None:
    world = deployed()
    world.behaviour["db-0-server"] = CRASHES
    world.end("db-0-server")
    assert [name for name in next_day(world) if name in ALL] == ALL[1:]
    assert [name for name in next_day(world) if name in ALL] == ALL[1:]
    world.behaviour.pop("db-0-server")
    world.forget()
    world.settle(40, after=60.0)
    assert [name for name in world.names_launched() if name in ALL] == ALL[:1]


def test_they_are_made_one_after_the_other() -> None:
    world = deployed()
    world.behaviour["nightly"] = ENDS[:1]
    assert next_day(world) == ALL[:1]
    world.end(ALL[0], TaskState.FINISHED)
    world.settle()
    assert world.names_launched() == ALL[:2]


@pytest.mark.parametrize("word", ["backup", "(not shown)"])
def test_the_chosen_member_backs_up_for_all(word: str) -> None:
    world = deployed(REPLICATED)
    world.reports = {ALL[0]: "exit code 0: db-0 leaves the backup to another instance"}
    world.reports[ALL[1]] = f"exit code 0: {word} 1a2b3c4d of db-1: 5 bytes"
    for _ in range(2):
        assert next_day(world) == ALL[:2]
        assert world.status(PLAN) is PlanStatus.COMPLETE
    assert late(world) == []


def test_if_no_member_is_chosen_the_first_one_that_serves_makes_it() -> None:
    world = deployed(REPLICATED)
    world.reports = dict.fromkeys(ALL, "exit code 0: it is left to another instance")
    world.behaviour["db-0-server"] = CRASHES
    world.end("db-0-server")
    world.forget()
    world.now += DAY
    world.until(lambda: [n for n in world.names_launched() if n in ALL] == [*ALL[1:], ALL[1]])
    assert work_of(world.launch_of(ALL[1]).command).commands.member == ""
    world.settle(20)
    assert world.status(PLAN) is PlanStatus.COMPLETE
    assert late(world) == []


def test_backup_faults_are_told_until_there_is_one() -> None:
    world = deployed()
    world.behaviour[ALL[1]] = FAILS
    next_day(world)
    assert late(world) == []
    next_day(world)
    assert late(world) == [f"{PLAN} of db-1"]
    assert "holdfast plan show backup-nightly" in world.core.view(world.now).operator_notes[-1]
    world.start(model(SVC_YML))
    assert late(world) == [f"{PLAN} of db-1"]
    world.behaviour[ALL[1]] = ENDS
    world.settle(20, after=60.0)
    assert late(world) == []


def test_a_backup_to_nowhere_is_told_long_before_it_is_due() -> None:
    world = deployed()
    world.core_settings = CoreSettings(repositories={"other": None})
    world.start(model(SVC_YML))
    assert late(world) == [f"{PLAN} of db"]
    assert "has no repository 'archive'" in world.core.view(world.now).operator_notes[0]
    world.core_settings = CoreSettings(repositories={"archive": None})
    world.start(model(SVC_YML))
    assert late(world) == []


@pytest.mark.parametrize(("after", "told"), [(3.0, []), (5.0, [f"{PLAN} of db"])])
def test_without_a_schedule_one_is_late_after_the_time_that_svc_yml_says(
    after: float, told: list[str]
) -> None:
    text = REPLICATED.replace('schedule: "17 2 * * *"', "late-after: 4h")
    world = deployed(text)
    world.order(od.CommandVerb.PLAN_START, PLAN)
    world.settle(20)
    world.now += after * 3600
    assert late(world) == told
    assert world.order(od.CommandVerb.UNINSTALL, "db") == 200
    assert late(world) == [], "its data is to go"


WEEKLY = SVC_YML.replace("command: dump", "command: dump, verify: {every: 7d, command: check}")


def test_backups_are_restored_on_trial_every_week() -> None:
    world = deployed(WEEKLY)
    launched = [sorted(next_day(world)) for _ in range(8)]
    assert [len(names) for names in launched] == [3, 3, 3, 3, 3, 3, 6, 3]
    assert world.status("verify-nightly") is PlanStatus.COMPLETE
    assert world.killed == late(world) == []


def test_a_backup_that_is_named_is_restored_on_trial_by_its_instance() -> None:
    world = deployed(WEEKLY)
    world.behaviour["nightly"] = ENDS[:1]
    named = {"backup": "nightly", "snapshot": "1a2b3c4d"}
    assert world.order(od.CommandVerb.BACKUP_VERIFY, "db-1", **named) == 200
    world.settle()
    assert world.names_launched() == ALL[1:2]
    assert world.order(od.CommandVerb.BACKUP_VERIFY, "db-1", **named) == 409
    assert work_of(world.launch_of(ALL[1]).command).backup_id == "1a2b3c4d"
    world.end(ALL[1], TaskState.FINISHED)
    world.settle()
    assert world.status("verify-nightly") is PlanStatus.COMPLETE


def test_a_scheduler_that_is_restarted_often_makes_backups_all_the_same() -> None:
    world = deployed()
    for _ in range(9):
        world.now += 6 * 3600
        world.start(model(SVC_YML))
        world.settle()
    assert world.names_launched() == ALL * 3


def test_a_week_of_failures_does_not_end_in_many_backups_at_once() -> None:
    world = deployed()
    world.behaviour["nightly"] = CRASHES
    for _ in range(7):
        next_day(world)
    world.behaviour["nightly"] = ENDS
    world.settle(40, after=30.0)
    assert world.status(PLAN) is PlanStatus.COMPLETE
    world.forget()
    world.settle(40, after=30.0)
    assert world.names_launched() == []


def test_the_deletion_of_a_backup_and_its_failure_are_in_the_journal() -> None:
    world = deployed(WEEKLY)
    found = BackupListing((backup_of("1a2b3c4d", instance="db-1"),))
    assert world.order(od.CommandVerb.BACKUP_DELETE, "1a2b3c4d", last="db-1", found=found) == 200
    assert world.order(od.CommandVerb.BACKUP_DELETE, "1a2b3c4d", failure="locked") == 409
    told = [entry.text for entry in world.core.ledger.journal.entries][-2:]
    assert told == ["Backup 1a2b3c4d of db-1 is being deleted from archive", "locked"]
