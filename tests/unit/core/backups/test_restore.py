"""Instances with copies of each other's data are restored together; a new service begins with a
backup."""

import pytest

from holdfast.core import operator_commands as od
from holdfast.core.launch import backup
from holdfast.core.records.plan import PlanStatus
from holdfast.core.records.pods import BackupSource
from holdfast.mesos.messages import TaskState
from tests.unit.core.backups.saved import restore_backup, run_of, saved
from tests.unit.core.world import ENDS, FAILS, RUNS, World
from tests.unit.service.definitions import model

pytestmark = pytest.mark.slow

SVC_YML = """\
name: db
pods:
  db:
    count: 3
    min-serving-copies: majority
    min-ready-secs: 0
    volume: {path: data, type: ROOT, size: 100}
    hooks: {create: {cmd: found, timeout: 60}, replace: {cmd: join, timeout: 60}}
    tasks:
      format: {goal: ONCE, cmd: format, cpus: 0.1, memory: 32}
      server:
        goal: RUNNING
        cmd: serve
        cpus: 0.1
        memory: 32
        configs: {app: {template: app.conf, dest: app.conf}}
plans:
  deploy:
    strategy: parallel
    phases:
      db: {strategy: parallel, pod: db, steps: [default: [[format], [server]]]}
backups:
  nightly:
    {pod: db, to: archive, member: is-standby, command: dump, restore: load, new-identity: rename}
"""
EACH_FOR_ITSELF = SVC_YML.replace("member: is-standby, ", "")
SOURCE = BackupSource("nightly", "1a2b3c4d")
RESTORED = "db-0-backup-nightly"


@pytest.fixture
def world() -> World:
    """The service, deployed."""
    made = World(model(SVC_YML), agents=6)
    made.behaviour = {"format": ENDS, "nightly": ENDS}
    made.settle(20)
    assert made.status() is PlanStatus.COMPLETE
    made.forget()
    return made


def restore(world: World) -> int:
    return restore_backup(world, saved(instance="db-2", count=3, for_all=True), all="db")


def test_each_gets_its_own_data_back_unless_one_backs_up_for_all() -> None:
    world = World(model(EACH_FOR_ITSELF), agents=6)
    world.behaviour = {"format": ENDS, "nightly": ENDS}
    world.settle(20)
    world.forget()
    away = world.agent_of("db-2-server")
    away.reachable = False
    own = {f"db-{index}": f"0000000{index}" for index in range(3)}
    assert restore_backup(world, *reversed(run_of(3)), all="db") == 200
    world.settle(10)
    assert world.names_launched() == [], "the former db-2 may run"
    away.reachable = True
    world.behaviour["nightly"] = RUNS
    restores = {f"db-{index}-backup-nightly" for index in range(3)}
    world.until(lambda: world.running() == restores)
    assert [work_of(world, name).backup_id for name in sorted(restores)] == [*own.values()]
    assert work_of(world, "db-1-backup-nightly").folder == "db/db-1/nightly"
    for name in restores:
        world.end(name, TaskState.FINISHED)
    world.settle(30)
    assert world.running() == {f"db-{index}-server" for index in range(3)}
    assert len({left.group for left in world.core.view(world.now).retired.values()}) == 1


def work_of(world, task=RESTORED):
    """Return the work that the program which restores an instance has to do."""
    return backup.work_of(world.launch_of(task).command)


def test_all_go_back_together_and_the_others_wait_for_the_data(world: World) -> None:
    before = {volume.id for index in range(3) for volume in world.volumes(f"db-{index}")}
    world.behaviour["nightly"] = RUNS
    assert restore(world) == 200
    world.until(lambda: RESTORED in world.running())
    world.settle(20, after=10.0)
    assert world.running() == {RESTORED}
    assert work_of(world).folder == "db/db-2/nightly"
    assert world.launch_of(RESTORED).hook is None
    assert [each.destination for each in world.launch_of(RESTORED).templates] == ["app.conf"]
    world.end(RESTORED, TaskState.FINISHED)
    world.until(lambda: "db-1-format" in world.running())
    assert world.names_launched()[:2] == [RESTORED, "db-0-server"]
    hook = world.launch_of("db-1-format").hook
    assert hook is not None
    assert hook.name == "replace"
    world.settle(30)
    assert world.running() == {f"db-{index}-server" for index in range(3)}
    retired = world.core.view(world.now).retired.values()
    assert {volume.id for left in retired for volume in left.reservation.volumes} == before
    assert world.status("recovery") is PlanStatus.COMPLETE


def test_nothing_is_restored_while_a_former_member_may_run(world: World) -> None:
    agent = world.agent_of("db-2-server")
    agent.reachable = False
    assert restore(world) == 200
    world.settle(10)
    assert world.names_launched() == []
    agent.reachable = True
    world.settle(60)
    assert world.names_launched()[:2] == [RESTORED, "db-0-server"]


def test_while_the_backup_cannot_be_read_nobody_begins_empty(world: World) -> None:
    world.behaviour["nightly"] = FAILS
    restore(world)
    world.settle(40, after=10.0)
    assert set(world.names_launched()) == {RESTORED}


def test_a_new_service_begins_with_the_backup_of_another_one() -> None:
    source = BackupSource("nightly", "1a2b3c4d", service="/team/db")
    world = World(model(SVC_YML), 6, {"db-0": source})
    world.behaviour = {"format": ENDS, "nightly": RUNS}
    world.until(lambda: RESTORED in world.running())
    world.start(model(SVC_YML))
    world.settle(10)
    assert world.running() == {RESTORED}
    work = work_of(world)
    assert (work.folder, work.commands.new_identity) == ("team__db/db-0/nightly", "rename")
    assert world.environment(RESTORED)["RESTORE_FROM"] == "/team/db"
    world.end(RESTORED, TaskState.FINISHED)
    world.settle(40)
    assert world.names_launched()[:2] == [RESTORED, "db-0-server"]
    assert world.running() == {f"db-{index}-server" for index in range(3)}
    assert world.status() is PlanStatus.COMPLETE
    # Its own backups go elsewhere.
    world.order(od.CommandVerb.PLAN_START, "backup-nightly")
    world.until(lambda: RESTORED in world.running())
    assert (work_of(world).folder, work_of(world).run) == ("db/db-0/nightly", 1)


def test_an_instance_added_later_gets_its_data_from_the_others() -> None:
    world = World(model(SVC_YML), 6, {"db-0": SOURCE})
    world.behaviour = {"format": ENDS, "nightly": ENDS}
    world.settle(40)
    world.forget()
    world.start(model(SVC_YML.replace("count: 3", "count: 4")))
    world.settle(20)
    assert world.names_launched() == ["db-3-format", "db-3-server"]
    assert world.status() is PlanStatus.COMPLETE


def test_one_whose_agent_is_lost_during_a_backup_does_not_keep_the_others_from_the_next() -> None:
    """https://github.com/percona/percona-server-mongodb-operator/issues/2281"""
    world = World(model(EACH_FOR_ITSELF), agents=6)
    world.behaviour = {"format": ENDS, "nightly": RUNS}
    world.settle(20)
    assert world.order(od.CommandVerb.PLAN_START, "backup-nightly") == 200
    world.until(lambda: "db-0-backup-nightly" in world.running())
    world.lose(1)
    world.behaviour = {"nightly": ENDS}
    for _ in range(2):
        world.settle(20)
        assert world.names_launched()[-2:] == ["db-1-backup-nightly", "db-2-backup-nightly"]
        world.forget()
        assert world.order(od.CommandVerb.PLAN_START, "backup-nightly") == 200
    world.end("db-0-backup-nightly")
    world.find(1)
    world.settle(40)
    assert world.status("backup-nightly") is PlanStatus.COMPLETE


def test_one_that_is_replaced_before_its_first_data_is_there_begins_with_it_elsewhere() -> None:
    world = World(model(SVC_YML), 6, {"db-0": SOURCE})
    world.behaviour = {"format": ENDS, "nightly": FAILS}
    world.until(lambda: RESTORED in world.running())
    assert world.order(od.CommandVerb.POD_REPLACE, "db-0", force=True) == 200
    world.behaviour["nightly"] = ENDS
    world.forget()
    world.settle(40)
    assert world.names_launched()[:2] == [RESTORED, "db-0-server"]
    assert world.status() is PlanStatus.COMPLETE


def test_one_that_is_about_to_begin_empty_waits_for_the_data_after_all(world: World) -> None:
    """It has lost its place before, and waits for an offer when the others are restored."""
    world.free_cpus = 0.0
    assert world.order(od.CommandVerb.POD_REPLACE, "db-1", force=True) == 200
    world.settle(5)
    world.behaviour["nightly"] = RUNS
    assert restore(world) == 200
    world.free_cpus = 8.0
    world.settle(20)
    assert world.names_launched() == [RESTORED]


def test_all_begin_with_their_backups_at_once_also_if_the_deployment_is_serial() -> None:
    """Restored members wait for each other, so none is ready before all run."""
    serial = EACH_FOR_ITSELF.replace("{strategy: parallel, pod", "{strategy: serial, pod")
    check = "readiness-check: {cmd: has-quorum, interval: 1, delay: 0, timeout: 1}"
    service = model(serial.replace("cmd: serve\n", f"cmd: serve\n        {check}\n"))
    world = World(service, 6, {f"db-{index}": SOURCE for index in range(3)})
    world.behaviour, world.ready = {"nightly": ENDS}, False
    world.settle(40)
    assert world.running() == {f"db-{index}-server" for index in range(3)}
    assert world.status() is not PlanStatus.COMPLETE
