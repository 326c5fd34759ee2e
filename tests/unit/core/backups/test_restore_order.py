"""Nothing stops for a restore that cannot succeed, and one that fails shows the way back."""

import shlex
from dataclasses import replace

import pytest

from holdfast.agent.backup.rules.failure_codes import FailureCode
from holdfast.agent.backup.rules.manifest import FILES, SavedVolume
from holdfast.agent.backup.rules.work import Mode
from holdfast.core import events as ev
from holdfast.core import operator_commands as od
from holdfast.core.backups.failing_restores import failing_restore
from holdfast.core.backups.restore_checks import _size_advice
from holdfast.core.errors import CommandOutcome
from holdfast.core.launch.backup import work_of
from holdfast.core.offers.previous_agents import WAIT_SECONDS
from holdfast.core.records.plan import PlanStatus
from holdfast.core.view import STALLED_SECONDS
from holdfast.mesos.messages import TaskState
from holdfast.mesos.room import Room
from holdfast_executor.contract.volume_use import VolumeUse
from tests.sampling import sample
from tests.unit.core.backups.saved import listed, restore_backup, room_of, run_of, saved
from tests.unit.core.backups.tasks import end_with
from tests.unit.core.made_up_offers import offer
from tests.unit.core.world import CRASHES, ENDS, MASTER, RUNS, World
from tests.unit.service.definitions import model

ONE = """\
name: db
pods:
  db:
    count: 1
    min-ready-secs: 0
    volume: {path: data, type: ROOT, size: 100}
    tasks:
      server: {goal: RUNNING, cmd: serve, cpus: 0.1, memory: 32, ports: {sql: {port: 0}}}
backups:
  nightly: {pod: db, to: archive, command: dump, restore: load $RESTORE_TIME}
"""
THREE = ONE.replace(
    "count: 1", "count: 3\n    min-serving-copies: 1\n    placement: 'hostname:UNIQUE'"
)
TASK = "db-0-backup-nightly"
START_EMPTY = "holdfast plan force recovery 'restore db-0'"
NAMES = ("db-0", "db-1", "db-2")


def deployed(svc_yml=ONE, agents=2):
    world = World(model(svc_yml), agents)
    world.until(lambda: world.status() is PlanStatus.COMPLETE)
    world.forget()
    return world


def give(world, *backups, seconds=25.0, **options):
    """Give the command, which may have to wait."""
    backups = backups or (saved(),)
    options = {"room": room_of(world), "until": world.now + seconds, **options}
    world.replied.pop("r", None)
    world.step(od.RestorePod(backups[0].id, listed(*backups), id="r", **options))


def answer(world):
    world.until(lambda: "r" in world.replied)
    return world.replied["r"].outcome, world.replied["r"].body["message"]


def refused(world):
    outcome, text = answer(world)
    assert outcome is CommandOutcome.CONFLICT
    world.settle(3)
    assert not world.core.ledger.retired
    assert not [name for name in world.killed if name.endswith("server")]
    return text


def work(world, task=TASK):
    world.until(lambda: task in world.running())
    return work_of(world.launch_of(task).command)


def places(world):
    return {name: pod.reservation.hostname for name, pod in world.core.ledger.pods.items()}


def failing(world, name="db-0"):
    return failing_restore(world.core.view(world.now), name)


def is_restored(world):
    return world.status("recovery") is PlanStatus.COMPLETE


def test_nothing_stops_and_nothing_is_answered_before_the_check_says_yes():
    world = deployed()
    give(world, time="1970-01-01T00:00:09Z")
    assert (work(world).mode, work(world).backup_id) == (Mode.CHECK_RESTORE, "1a2b3c4d")
    world.settle(3)
    assert (world.replied, world.killed) == ({}, [])
    world.end(TASK, TaskState.FINISHED)
    outcome, text = answer(world)
    assert outcome is CommandOutcome.DONE
    assert "NOT checked whether that time can be reached" in text
    assert "Check yourself that server works on the data" in text
    assert not is_restored(world)
    assert work(world).mode is Mode.RESTORE
    assert world.core.ledger.journal.entries[-1].what == "restore db-0 with backup, snapshot, time"


def test_a_no_is_told_in_its_words_and_the_next_command_asks_again():
    world = deployed()
    for _ in range(2):
        give(world)
        work(world)
        end_with(world, TASK, FailureCode.RESTORE_REFUSED, "there is no WAL")
        assert "there is no WAL. db-0 keeps running" in refused(world)


def test_a_slow_check_never_begins_the_restore_later_but_serves_the_next_command():
    world = deployed()
    give(world, seconds=5)
    assert "still being checked" in refused(world)
    assert "agent of db-0" in world.replied["r"].body["waits_for"]
    world.end(TASK, TaskState.FINISHED)
    world.settle(5)
    assert (world.killed, is_restored(world)) == ([], True)
    give(world)
    assert world.replied["r"].outcome is CommandOutcome.DONE


def test_a_command_that_arrives_after_its_time_is_refused_also_if_it_is_forced():
    world = deployed()
    give(world, seconds=-1, force=True)
    assert "not decided in time" in refused(world)


def test_each_backup_is_checked_where_an_instance_runs():
    world = deployed(THREE, 3)
    world.behaviour["db-1-server"] = CRASHES
    world.end("db-1-server")
    give(world, *run_of(3), all="db")
    assert work(world, "db-2-backup-nightly").backup_id == "00000002"
    world.end(TASK, TaskState.FINISHED)
    end_with(world, "db-2-backup-nightly", FailureCode.DAMAGED, "blocks are lost")
    assert "backup 00000002 on the agent of db-2 failed: blocks are lost" in refused(world)


def test_another_instance_checks_the_backup_for_all_if_the_first_is_lost():
    world = deployed(THREE, 4)
    world.lose(world.agent_of("db-0-server").number)
    give(world, saved(count=3, for_all=True), all="db")
    assert work(world, "db-1-backup-nightly").folder == "db/db-0/nightly"


def test_an_instance_that_is_down_is_restored_without_a_check_and_waits_for_no_agent():
    world = deployed()
    world.lose(world.agent_of("db-0-server").number)
    give(world)
    assert "not checked first: it is down" in answer(world)[1]
    world.behaviour["nightly"] = ENDS
    world.until(lambda: is_restored(world), rounds=10)
    assert "db-0 is restored. Its address has CHANGED from 10.0.0.1:2000 to" in world.warnings[-1]


def test_it_waits_until_mesos_has_reported_the_tasks():
    world = deployed()
    world.step(ev.Disconnected("failover"))
    give(world)
    world.step(after=5)
    assert (world.replied, world.names_launched()) == ({}, [])
    world.step(ev.Subscribed("framework", MASTER))
    world.find(1)
    assert work(world).mode is Mode.CHECK_RESTORE


def test_it_waits_for_a_backup_that_is_being_made():
    world = deployed()
    world.order(od.CommandVerb.PLAN_START, "backup-nightly")
    work(world)
    give(world, seconds=5)
    assert "db-0 is making a backup" in refused(world)
    assert world.killed == []


def test_no_backup_is_made_of_an_instance_that_is_being_restored():
    world = deployed()
    restore_backup(world)
    assert work(world).mode is Mode.RESTORE
    world.order(od.CommandVerb.PLAN_START, "backup-nightly")
    world.settle(5)
    assert (world.names_launched(), world.killed) == ([TASK], ["db-0-server"])
    world.end(TASK, TaskState.FINISHED)
    assert work(world).mode is Mode.BACK_UP
    assert "db-0-server" in world.running()


def test_files_do_not_return_to_a_disk_that_others_have_filled():
    world, backup = deployed(), saved(method=FILES, unpacks=True, length=90 << 20)
    world.step(ev.VolumesMeasured({world.volumes("db-0")[0].id: VolumeUse(90, 5000, 80)}))
    give(world, backup)
    assert "has 90 MB, and the disk of host-1 only 80 MB free" in refused(world)
    give(world, backup, room=Room((offer(1, disk=0), offer(2))))
    assert work(world).mode is Mode.CHECK_RESTORE


def test_the_room_is_that_of_the_grown_volume():
    world = deployed()
    assert world.order(od.CommandVerb.VOLUMES_GROW, "db-0", size=600) == 200
    world.until(lambda: world.volumes("db-0")[0].size_mb == 600 and is_restored(world))
    world.forget()
    give(world, room=Room((offer(1, disk=400), offer(2, disk=599))))
    assert "db-0 needs 600 MB of disk again" in refused(world)
    give(world, room=Room((offer(1, disk=400), offer(2, disk=600))))
    assert work(world).mode is Mode.CHECK_RESTORE


@pytest.mark.parametrize(
    ("room", "why"),
    [
        (Room((offer(1), offer(2), offer(3, disk=99))), "room for 2 of 3"),
        (Room((offer(1), offer(2), offer(3, disk=99), offer(4, cpus=0.1))), "room for 2 of 3"),
        (Room((offer(1), offer(2)), "host-3 is silent"), "it is not known"),
        (Room(unknown="no master"), "have room for new volumes: no master"),
    ],
)
def test_placement_counts_and_what_is_not_known_is_no_room(room, why):
    world = deployed(THREE, 3)
    give(world, *run_of(3), all="db", room=room)
    assert why in refused(world)
    give(world, *run_of(3), all="db", room=Room(tuple(offer(n, cpus=0) for n in (1, 2, 3))))
    assert work(world).mode is Mode.CHECK_RESTORE, "each has the cpus that it leaves"


def test_a_backup_must_fit_into_the_new_volume():
    world = deployed()
    give(world, saved(volumes=(SavedVolume("v", "data", 600),), length=500 * 2**20))
    assert "`holdfast volumes grow db-0 SIZE`" in refused(world)


def test_nobody_is_told_to_grow_a_whole_disk():
    place = deployed().pod("db-0").reservation
    disks = tuple(replace(each, source={"type": "MOUNT"}) for each in place.volumes)
    assert "Raise `size` in svc.yml" in _size_advice("db-0", replace(place, volumes=disks))


@pytest.mark.parametrize("how", [{}, {"method": FILES, "unpacks": True}])
@pytest.mark.parametrize(("mb", "is_doubted"), [(100, False), (150, True)])
def test_a_backup_beyond_the_size_of_its_volume_is_restored_with_a_warning(mb, is_doubted, how):
    world = deployed()
    world.behaviour["nightly"] = ENDS
    give(world, saved(length=mb << 20, **how))
    outcome, text = answer(world)
    assert (outcome, "may not fit" in text) == (CommandOutcome.DONE, is_doubted)


@pytest.mark.parametrize("backups", [run_of(3), [saved(count=3, for_all=True)]])
def test_instances_return_to_their_agents_and_keep_their_addresses(backups):
    world = deployed(THREE, 6)
    assert world.order(od.CommandVerb.POD_REPLACE, "db-0", force=True) == 200
    world.agents["agent-1"].free_disk = 0.0
    world.until(lambda: is_restored(world))
    world.agents["agent-1"].free_disk = 1000.0
    before, world.behaviour["nightly"] = places(world), ENDS
    restore_backup(world, *backups, all="db")
    world.until(lambda: is_restored(world), rounds=20)
    assert places(world) == before
    assert sum("has its former address" in line for line in world.decisions) == 3


def test_one_without_room_moves_soon_and_takes_the_agent_of_no_other():
    world = deployed(THREE, 4)
    before, world.behaviour["nightly"] = places(world), ENDS
    world.agent_of("db-0-server").free_disk = 0.0
    restore_backup(world, saved(count=3, for_all=True), all="db")
    world.until(lambda: is_restored(world), rounds=20)
    assert [name for name in NAMES if places(world)[name] != before[name]] == ["db-0"]


def test_one_offer_without_the_free_disk_does_not_send_it_elsewhere():
    world = deployed()
    home = world.agent_of("db-0-server")
    free, home.free_disk = home.free_disk, 0.0
    restore_backup(world)
    world.settle(6, after=0.1)
    home.free_disk = free
    world.settle(3, after=0.1)
    assert world.agent_of(TASK) is home


def test_it_does_not_wait_for_ever_for_its_agent():
    world = deployed()
    home = world.agent_of("db-0-server")
    home.offer = lambda id_, cpus, real=home.offer: replace(real(id_, cpus), resources=())
    restore_backup(world)
    world.settle(5)
    assert world.running() == set()
    world.settle(2, after=WAIT_SECONDS)
    assert world.agent_of(TASK) is not home


@pytest.mark.parametrize("trouble", sample(list(FailureCode)))
def test_every_failure_shows_a_way_back_that_works(trouble):
    world = deployed()
    before = world.volumes("db-0")
    restore_backup(world)
    work(world)
    assert failing(world) is None
    end_with(world, TASK, trouble, "it broke")
    hopeless = trouble in (FailureCode.DAMAGED, FailureCode.NO_SUCH_BACKUP, FailureCode.UNSUPPORTED)
    assert failing(world).lasting == ("cannot succeed" in failing(world).text) == hopeless
    work(world)
    end_with(world, TASK, trouble, "it broke")
    work(world)
    back, again, *last = failing(world).commands
    assert (failing(world).lasting, again) == (True, "holdfast restore BACKUP")
    assert last == ([START_EMPTY] if hopeless else [])
    world.step(od.RestoreVolume(shlex.split(back)[-1]))
    world.until(lambda: world.running() == {"db-0-server"})
    assert (world.volumes("db-0"), failing(world)) == (before, None)


def test_a_server_that_does_not_start_on_the_data_is_a_failed_restore():
    world = deployed()
    world.behaviour = {"nightly": ENDS, "server": (TaskState.FAILED,)}
    restore_backup(world)
    world.until(lambda: (found := failing(world)) and found.lasting)
    assert "because server does not start" in failing(world).text


def test_a_restore_that_takes_long_is_named_and_can_be_begun_again():
    world = deployed()
    restore_backup(world)
    work(world)
    world.settle(3)
    found = failing_restore(world.core.view(world.now + STALLED_SECONDS), "db-0")
    assert ("`holdfast pod restart db-0`" in found.text, found.lasting) == (True, False)
    world.forget()
    world.step(od.RestartPod("db-0"))
    assert (work(world).mode, world.killed) == (Mode.RESTORE, [TASK])


def test_a_server_that_does_not_get_ready_on_the_data_shows_the_way_back():
    check = "readiness-check: {cmd: ping, interval: 1, timeout: 1}"
    world = deployed(ONE.replace("cmd: serve", f"cmd: serve, {check}"))
    world.behaviour["nightly"] = ENDS
    world.ready = False
    restore_backup(world)
    world.settle(10)
    assert failing(world) is None
    found = failing_restore(world.core.view(world.now + STALLED_SECONDS), "db-0")
    assert ("until server is ready" in found.text, found.lasting) == (True, False)
    assert found.commands[0].startswith("holdfast volumes restore")


@pytest.mark.parametrize("backups", [run_of(3), [saved(count=3, for_all=True)]])
def test_all_return_together_also_after_a_second_restore_has_failed(backups):
    world = deployed(THREE, 3)
    before = [world.volumes(name) for name in NAMES]
    for chosen in (run_of(3, "1111111"), backups):
        assert restore_backup(world, *chosen, all="db") == 200
        world.settle(6)
        assert work(world).backup_id == chosen[0].id
        end_with(world, TASK, FailureCode.DAMAGED, "it broke")
    assert (world.pod("db-1").restore_source is None) == (len(backups) == 1)
    back, again, *last = failing(world).commands
    assert again == "holdfast restore BACKUP --confirm db"
    assert last == [START_EMPTY]
    assert ("ALL instances of db with EMPTY" in failing(world).text) == (len(backups) == 1)
    world.step(od.RestoreVolume(shlex.split(back)[-1]))
    world.until(lambda: world.running() == {f"{name}-server" for name in NAMES})
    assert [world.volumes(name) for name in NAMES] == before


def test_another_backup_needs_no_more_room_than_the_restore_that_fails():
    world = deployed(agents=1)
    (former,) = world.volumes("db-0")
    restore_backup(world)
    for _ in range(2):
        work(world)
        end_with(world, TASK, FailureCode.COMMAND_FAILED, "it broke")
    work(world)
    begun = world.volumes("db-0")
    give(world, saved("00000002"), room=Room((offer(1, disk=0),)))
    assert "r" not in world.replied, "it waits for the end of the try"
    end_with(world, TASK, FailureCode.COMMAND_FAILED, "it broke")
    outcome, text = answer(world)
    assert (outcome, f"`holdfast volumes restore {former.id}`" in text) == (
        CommandOutcome.DONE,
        True,
    )
    assert failing(world) is None
    world.behaviour["nightly"] = RUNS
    assert (work(world).backup_id, world.volumes("db-0")) == ("00000002", begun)


def test_a_failed_restore_names_its_log_and_one_that_lost_attributes_says_so():
    world = deployed()
    give(world, force=True)
    assert work(world).mode is Mode.RESTORE
    end_with(world, TASK, FailureCode.COMMAND_FAILED, "`restore` ended with exit code 3")
    assert "`holdfast logs db-0 backup-nightly`" in failing(world).text
    work(world)
    end_with(world, TASK, 0, "restored db-0 from backup 1a2b3c4d: [!128] tar: Cannot set")
    world.until(lambda: is_restored(world))
    world.step(after=70.0)
    (note,) = world.core.view(world.now).operator_notes
    assert note.startswith("db-0 was restored. WARNING attributes-lost")


def test_the_answer_names_an_instance_that_is_paused():
    world = deployed()
    world.order(od.CommandVerb.POD_PAUSE, "db-0", force=True)
    world.settle(5)
    give(world, force=True)
    assert "until `holdfast pod resume db-0`" in str(answer(world))


def test_a_restore_can_be_corrected_while_the_former_servers_hold_their_ports():
    world = deployed(THREE.replace("port: 0", "port: 2000"), agents=3)
    backup = saved(for_all=True)
    restore_backup(world, backup, all="db")
    room = Room(tuple(offer(n, ports=(2001, 3000)) for n in (1, 2, 3)))
    give(world, backup, all="db", time="latest", room=room)
    assert answer(world)[0] is CommandOutcome.DONE
    assert world.core.ledger.pods["db-0"].restore_source.time == "latest"


def test_an_instance_that_has_returned_to_its_volumes_has_the_room_that_it_leaves():
    world = deployed(ONE.replace("port: 0", "port: 2000"), agents=1)
    (former,), world.behaviour["nightly"] = world.volumes("db-0"), ENDS
    restore_backup(world)
    world.until(lambda: is_restored(world))
    world.step(od.RestoreVolume(former.id))
    world.until(lambda: world.volumes("db-0") == (former,) and is_restored(world))
    world.behaviour["nightly"] = RUNS
    give(world, room=Room((offer(1, cpus=0, ports=(2001, 3000)),)))
    assert work(world).mode is Mode.CHECK_RESTORE


@pytest.mark.parametrize("goal", ["ONCE", "FINISH"])
def test_what_prepares_empty_volumes_does_not_run_on_restored_ones_at_the_next_update(goal):
    init = f"    tasks:\n      init: {{goal: {goal}, cmd: format, cpus: 0.1, memory: 32}}"
    svc_yml = ONE.replace("    tasks:", init)
    world = World(model(svc_yml), 2)
    world.behaviour.update(init=ENDS, nightly=ENDS)
    world.until(lambda: world.status() is PlanStatus.COMPLETE)
    restore_backup(world)
    world.until(lambda: is_restored(world))
    world.forget()
    world.start(model(svc_yml.replace("cmd: serve", "cmd: serve more")))
    world.settle(20)
    assert (world.status(), world.names_launched()) == (PlanStatus.COMPLETE, ["db-0-server"])
