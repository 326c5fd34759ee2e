"""A backup runs beside the server; a restored instance has its data before anything serves."""

import json

import pytest

from holdfast.core import operator_commands as od
from holdfast.core.launch.backup import work_of
from holdfast.core.records.encode import pod_from_json, pod_to_json
from holdfast.core.records.plan import PlanStatus
from holdfast.mesos.messages import TaskState
from tests.unit.core.backups.saved import restore_backup
from tests.unit.core.world import ENDS, FAILS, RUNS, World
from tests.unit.service.definitions import model
from tests.unstamped import unstamped

SVC_YML = """\
name: db
pods:
  db:
    count: 1
    min-ready-secs: 0
    volume: {path: data, type: ROOT, size: 100}
    tasks:
      format: {goal: ONCE, cmd: format, cpus: 0.1, memory: 32}
      server:
        goal: RUNNING
        cmd: serve
        cpus: 0.1
        memory: 32
        ports: {sql: {port: 0, env-key: SQL_PORT}}
plans:
  deploy:
    phases:
      db: {pod: db, steps: [default: [[format], [server]]]}
backups:
  nightly:
    {pod: db, to: archive, command: 'dump ${SQL_PORT:?}', restore: load $RESTORE_TIME,
     keep: {daily: 7}}
"""


@pytest.fixture
def world() -> World:
    """The service, deployed."""
    made = World(model(SVC_YML), agents=2)
    made.behaviour = {"format": ENDS, "nightly": ENDS}
    made.settle(20)
    assert made.status() is PlanStatus.COMPLETE
    assert made.names_launched() == ["db-0-format", "db-0-server"]
    made.forget()
    return made


def restore(world: World) -> int:
    return restore_backup(world)


def test_a_backup_runs_beside_the_server_each_time_it_is_ordered(world: World) -> None:
    for _ in range(2):
        server = world.task("db-0", "server")
        assert world.order(od.CommandVerb.PLAN_START, "backup-nightly") == 200
        world.settle()
        assert world.status("backup-nightly") is PlanStatus.COMPLETE
        assert world.task("db-0", "server") == server
    assert world.names_launched() == ["db-0-backup-nightly"] * 2


def test_a_restored_instance_has_its_data_before_it_serves(world: World) -> None:
    (before,) = world.volumes("db-0")
    world.order(od.CommandVerb.PLAN_START, "backup-nightly")
    world.settle()
    world.forget()
    assert restore(world) == 200
    world.settle(20)
    # Nothing is formatted: that would be done over the data.
    assert world.names_launched() == ["db-0-backup-nightly", "db-0-server"]
    (after,) = world.volumes("db-0")
    assert after.id != before.id
    (left,) = world.core.view(world.now).retired.values()
    assert unstamped(left.reservation.volumes) == (before,)
    assert world.pod("db-0").predecessor is None
    assert world.status("recovery") is PlanStatus.COMPLETE


def test_the_point_in_time_is_told_to_restore_and_to_nobody_else(world: World) -> None:
    world.behaviour["nightly"] = RUNS
    at = {"time": "1970-01-01T00:00:02+00:00"}
    assert restore_backup(world, **at) == 200
    world.until(lambda: "db-0-backup-nightly" in world.running())
    assert world.environment("db-0-backup-nightly")["RESTORE_TIME"] == at["time"]
    pod = world.pod("db-0")
    assert pod_from_json(json.loads(json.dumps(pod_to_json(pod)))) == pod
    world.end("db-0-backup-nightly", TaskState.FINISHED)
    world.settle(20)
    assert "RESTORE_TIME" not in world.environment("db-0-server")
    world.order(od.CommandVerb.PLAN_START, "backup-nightly")
    world.until(lambda: "db-0-backup-nightly" in world.running())
    assert "RESTORE_TIME" not in world.environment("db-0-backup-nightly")


def test_nothing_serves_while_the_backup_cannot_be_read(world: World) -> None:
    world.behaviour["nightly"] = FAILS
    restore(world)
    world.settle(40, after=10.0)
    assert set(world.names_launched()) == {"db-0-backup-nightly"}
    assert [phase.name for phase in world.plan("recovery").phases] == ["restore db-0"]
    pod = world.pod("db-0")
    assert pod_from_json(json.loads(json.dumps(pod_to_json(pod)))) == pod


def test_a_restored_instance_can_return_to_its_former_volume(world: World) -> None:
    (before,) = world.volumes("db-0")
    world.behaviour["nightly"] = FAILS
    restore(world)
    world.settle(20)
    assert world.order(od.CommandVerb.VOLUMES_RESTORE, before.id) == 200
    world.settle(20)
    assert world.volumes("db-0") == (before,)
    assert world.running() == {"db-0-server"}


def test_without_its_backup_in_svc_yml_it_waits_and_never_begins_empty(world: World) -> None:
    world.behaviour["nightly"] = FAILS
    restore(world)
    world.settle(5)
    world.start(model(SVC_YML.partition("backups:")[0]))
    world.forget()
    world.settle(20, after=10.0)
    assert world.names_launched() == []


def test_another_command_restarts_nothing_and_counts_from_the_next_backup(world: World) -> None:
    world.start(model(SVC_YML.replace("dump ${", "dump --all ${")))
    world.settle()
    assert world.status() is PlanStatus.COMPLETE
    assert world.names_launched() == []
    world.order(od.CommandVerb.PLAN_START, "backup-nightly")
    world.until(lambda: "db-0-backup-nightly" in world.running())
    command = world.launch_of("db-0-backup-nightly").command
    assert work_of(command).commands.command == "dump --all ${SQL_PORT:?}"


def test_its_commands_know_the_ports_of_the_server(world: World) -> None:
    world.order(od.CommandVerb.PLAN_START, "backup-nightly")
    world.until(lambda: "db-0-backup-nightly" in world.running())
    port = world.environment("db-0-server")["SQL_PORT"]
    assert world.environment("db-0-backup-nightly")["SQL_PORT"] == port


DAILY = SVC_YML.replace("to: archive", 'to: archive, schedule: "17 2 * * *"')
DAY = 86400.0


def starts(world: World) -> int:
    """Count the backups since the last look."""
    launched = world.names_launched()
    world.forget()
    assert set(launched) <= {"db-0-backup-nightly"}
    return len(launched)


def test_a_backup_starts_at_its_time_each_day(world: World) -> None:
    world.start(model(DAILY))
    world.settle()
    world.now += DAY - world.now % DAY
    world.settle()
    assert starts(world) == 0
    for _ in range(3):
        world.now += 2.5 * 3600
        world.settle()
        assert starts(world) == 1
        world.now += DAY - world.now % DAY
        world.settle()
        assert starts(world) == 0


def test_a_time_without_a_scheduler_is_made_up_for_once(world: World) -> None:
    world.start(model(DAILY))
    world.order(od.CommandVerb.PLAN_START, "backup-nightly")
    world.settle()
    assert starts(world) == 1
    world.now += 5 * DAY
    world.start(model(DAILY))
    world.settle()
    assert starts(world) == 1


def test_a_backup_that_fails_is_tried_again_and_does_not_hold_up_the_next(world: World) -> None:
    world.behaviour["nightly"] = FAILS
    world.start(model(DAILY))
    world.now += DAY
    world.settle(20, after=60.0)
    assert starts(world) > 1
    world.behaviour["nightly"] = ENDS
    world.settle(20, after=600.0)
    assert starts(world) == 1
    world.now += DAY
    world.settle()
    assert starts(world) == 1


def test_a_service_that_runs_gets_backups_by_a_restart_on_its_volume() -> None:
    world = World(model(SVC_YML.partition("backups:")[0]), agents=2)
    world.behaviour = {"format": ENDS, "nightly": ENDS}
    world.settle(20)
    before = world.volumes("db-0")
    world.forget()
    world.start(model(SVC_YML))
    world.settle(20)
    assert world.status() is PlanStatus.COMPLETE
    assert world.names_launched() == ["db-0-server"]
    assert world.volumes("db-0") == before
    world.order(od.CommandVerb.PLAN_START, "backup-nightly")
    world.settle()
    assert world.status("backup-nightly") is PlanStatus.COMPLETE


def test_one_that_is_replaced_while_it_is_restored_is_restored_elsewhere(world: World) -> None:
    world.behaviour["nightly"] = FAILS
    restore(world)
    world.settle(5)
    world.behaviour["nightly"] = ENDS
    world.forget()
    assert world.order(od.CommandVerb.POD_REPLACE, "db-0", force=True) == 200
    world.settle(30)
    assert world.names_launched() == ["db-0-backup-nightly", "db-0-server"]
    assert world.status("recovery") is PlanStatus.COMPLETE


def test_a_backup_ordered_during_a_restore_waits_for_its_end(world: World) -> None:
    world.behaviour["nightly"] = RUNS
    restore(world)
    world.until(lambda: "db-0-backup-nightly" in world.running())
    world.order(od.CommandVerb.PLAN_START, "backup-nightly")
    world.settle()
    assert world.names_launched() == ["db-0-backup-nightly"]
    world.behaviour["nightly"] = ENDS
    world.end("db-0-backup-nightly", TaskState.FINISHED)
    world.settle(20)
    assert world.names_launched()[1:] == ["db-0-server", "db-0-backup-nightly"]


def test_an_order_to_deploy_again_does_not_get_in_the_way_of_a_restore(world: World) -> None:
    world.behaviour["nightly"] = FAILS
    restore(world)
    world.settle(5)
    assert world.order(od.CommandVerb.PLAN_RESTART, "deploy") == 200
    world.behaviour["nightly"] = ENDS
    world.forget()
    world.settle(40)
    assert world.names_launched() == ["db-0-backup-nightly", "db-0-server"]
    assert world.status() is PlanStatus.COMPLETE


def test_python_and_tar_are_found_whatever_path_the_service_sets():
    own = "cmd: serve\n        env: {PATH: '/opt/db/bin:/bin'}"
    world = World(model(SVC_YML.replace("cmd: serve", own)), 1)
    world.behaviour["format"] = ENDS
    world.until(lambda: world.status() is PlanStatus.COMPLETE)
    world.step(od.StartPlan("backup-nightly"))
    world.until(lambda: "db-0-backup-nightly" in world.names_launched())
    path = world.launch_of("db-0-backup-nightly").environment["PATH"]
    assert path == "/opt/db/bin:/bin:/usr/local/bin:/usr/bin"
