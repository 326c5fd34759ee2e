"""Nothing starts on a half restored volume, or offers it as data, whatever the records say."""

import json

import pytest

from holdfast.agent.backup.rules.work import Mode
from holdfast.api.routes.health import health
from holdfast.api.routes.volume_list import volumes_body
from holdfast.core import events as ev
from holdfast.core import operator_commands as od
from holdfast.core.backups.failing_restores import failing_restore
from holdfast.core.instances.data_loss import loss_by_replacement
from holdfast.core.instances.replace import REPLACED_BY_OPERATOR, describe_kept_volumes
from holdfast.core.launch.backup import work_of
from holdfast.core.progress.last_copy import last_copies
from holdfast.core.records.half_restored import RESTORE_LABEL, source_from_text
from holdfast.core.records.plan import PlanStatus
from holdfast.core.records.pods import Retired
from holdfast.mesos.messages import TaskState, TaskStatus
from holdfast.mesos.status_signs import Sign, Signs
from holdfast_executor.contract.launch import TaskLaunch
from holdfast_executor.contract.restore_mark import ENV_MADE_FOR, ENV_RESTORES
from tests.commands import command_for
from tests.unit.core.backups.saved import restore_backup, run_of, saved
from tests.unit.core.backups.test_restore import EACH_FOR_ITSELF, SVC_YML
from tests.unit.rebuild.watched import deployed, rebuilt
from tests.unit.service.definitions import model

ALONE = EACH_FOR_ITSELF.replace("count: 3\n    min-serving-copies: majority", "count: 1")
RESTORE, SERVER = "db-0-backup-nightly", "db-0-server"
ID = "1a2b3c4d"
MARK = {"backup": "nightly", "id": ID, "service": "db", "instance": "db-0", "time": ""}


def restoring(text=ALONE, *backups, **options):
    """A service whose restore runs, its definition, and the volumes from before."""
    spec = model(text)
    world = deployed(spec, agents=6)
    former = {name: world.volumes(name)[0].id for name in world.core.ledger.pods}
    assert restore_backup(world, *backups, **options) == 200
    world.until(lambda: RESTORE in world.running())
    world.settle(10)
    return world, spec, former


def launch_of(world, task):
    return TaskLaunch.decode(world._find(task)[1].info["data"])


def finish(world, *tasks):
    for task in tasks or (RESTORE,):
        world._find(task)[1].to_report = [TaskState.FINISHED]
    world.settle(30)


def refuse(world, mark):
    """The executor refuses the next launch of the server. Returns that launch."""
    world.behaviour["server"] = ()
    world.until(lambda: SERVER in world.names_launched())
    launch = launch_of(world, SERVER)
    agent, running = world._find(SERVER)
    id_ = running.info["task_id"]["value"]
    del agent.tasks[id_], world.behaviour["server"]
    signs = Signs(frozenset({Sign.HALF_RESTORED, Sign.NOT_STARTED}), restore_mark=mark)
    world.forget()
    world.step(ev.StatusReceived(TaskStatus(id_, TaskState.FAILED, signs=signs)))
    world.settle(30)
    return launch


def test_an_instance_that_has_not_served_since_a_rebuild_can_be_restored():
    spec = model(ALONE)
    world = deployed(spec, agents=6)
    world.stop("db-0")
    world.ended.clear()
    world.behaviour["server"] = (TaskState.FAILED,)
    rebuilt(world, spec)
    world.settle(10)
    assert world.pod("db-0").deployed_config_id is None
    assert restore_backup(world, force=True) == 200, world.answer
    del world.behaviour["server"]
    world.forget()
    world.until(lambda: RESTORE in world.running())
    finish(world)
    assert world.names_launched() == [RESTORE, SERVER]


def forgotten():
    """The restore has broken off, and neither the records nor Mesos remember it."""
    world, spec, former = restoring()
    world.stop("db-0")
    world.ended.clear()
    rebuilt(world, spec)
    return world, former["db-0"]


def assert_restores_and_then_serves(world):
    assert world.running() == {RESTORE}
    launch = launch_of(world, RESTORE)
    work = work_of(launch.command)
    assert (work.mode, work.backup_id, work.folder) == (Mode.RESTORE, ID, "db/db-0/nightly")
    assert json.loads(launch.environment[ENV_RESTORES]).items() >= MARK.items()
    finish(world)
    assert world.running() == {SERVER}
    assert not {ENV_RESTORES, ENV_MADE_FOR} & launch_of(world, SERVER).environment.keys()
    assert "db-0-format" not in world.names_launched()
    assert world.pod("db-0").predecessor is None
    assert world.status() is PlanStatus.COMPLETE


def half_restored(world):
    return {
        each["id"]
        for each in volumes_body(world.core.view(world.now), 0)
        if "half_restored" in each
    }


@pytest.mark.parametrize("broke_off", [False, True])
def test_a_restore_goes_on_after_a_rebuild(broke_off):
    world, spec, former = restoring()
    volumes = world.volume_ids()
    if broke_off:
        world.stop("db-0")
    assert any(f"being restored from backup {ID}" in line for line in rebuilt(world, spec))
    world.settle(30)
    assert world.names_launched() == [RESTORE] * broke_off
    assert half_restored(world) == volumes["db-0"]
    assert_restores_and_then_serves(world)
    assert world.volume_ids() == volumes
    assert not half_restored(world)
    assert world.core.ledger.retired[min(world.core.ledger.retired)].group is not None
    assert volumes["retired"] == {former["db-0"]}


def test_the_mark_starts_a_restore_again_that_mesos_has_forgotten():
    world, _ = forgotten()
    volumes = world.volume_ids()
    refused = refuse(world, json.dumps(MARK))
    assert json.loads(refused.environment[ENV_MADE_FOR]).items() >= MARK.items()
    assert_restores_and_then_serves(world)
    assert world.volume_ids() == volumes


def test_a_marked_volume_that_has_served_is_kept_and_not_offered():
    world, _, former = restoring()
    finish(world)
    (marked,) = world.volume_ids()["db-0"]
    world.forget()
    assert world.order(od.CommandVerb.POD_RESTART, "db-0") == 200
    refuse(world, json.dumps(MARK))
    assert_restores_and_then_serves(world)
    assert world.volume_ids()["retired"] == {marked, former["db-0"]}
    assert half_restored(world) == {marked}
    assert marked in last_copies(world.core.view(world.now))
    assert world.order(od.CommandVerb.VOLUMES_RESTORE, marked, force=True) == 409


@pytest.mark.parametrize("way", ["backup", "former", "unmarked", "empty"])
def test_without_a_known_backup_it_waits_and_each_way_out_works(way):
    world, former = forgotten()
    refuse(world, "")
    assert world.names_launched() == []
    commands = (f"holdfast volumes restore {former}", "holdfast restore BACKUP")
    assert failing_restore(world.core.view(world.now), "db-0").commands == commands
    assert health(world.core.view(world.now))[0] == 207
    if way == "backup":
        assert restore_backup(world) == 200
        world.settle(30)
        assert_restores_and_then_serves(world)
        return
    verb, target = {
        "former": (od.CommandVerb.VOLUMES_RESTORE, former),
        "unmarked": (od.CommandVerb.POD_RESTART, "db-0"),
        "empty": (od.CommandVerb.POD_REPLACE, "db-0"),
    }[way]
    assert world.order(verb, target) == 200
    world.settle(30)
    assert world.running() == {SERVER}
    assert (world.volume_ids()["db-0"] == {former}) == (way == "former")


@pytest.mark.parametrize("ends_well", [False, True])
def test_a_restore_of_0_3_0_goes_on_but_is_not_repeated(ends_well):
    world, spec, _ = restoring()
    labels = world._find(RESTORE)[1].info["labels"]
    labels["labels"] = [each for each in labels["labels"] if each["key"] != RESTORE_LABEL]
    rebuilt(world, spec)
    world.settle(10)
    assert failing_restore(world.core.view(world.now), "db-0") is None
    world._find(RESTORE)[1].to_report = [TaskState.FINISHED if ends_well else TaskState.FAILED]
    world.settle(30)
    assert world.names_launched() == [SERVER] * ends_well
    assert (failing_restore(world.core.view(world.now), "db-0") is None) == ends_well


def test_a_mark_does_not_fetch_the_data_of_another_service():
    world, _ = forgotten()
    refuse(world, json.dumps({**MARK, "service": "other"}))
    assert world.names_launched() == []


@pytest.mark.parametrize(
    "text", ["", "[]", "7", "{}", *(json.dumps({**MARK, key: "../x"}) for key in MARK)]
)
def test_other_texts_name_no_backup(text):
    assert source_from_text(text, "db", "db-0") is None


def test_the_others_wait_for_the_first_and_can_return_together():
    backup = saved(instance="db-2", count=3, for_all=True)
    world, spec, former = restoring(SVC_YML, backup, all="db")
    world.stop("db-0")
    rebuilt(world, spec)
    world.settle(30)
    assert world.names_launched() == [RESTORE]
    assert work_of(launch_of(world, RESTORE).command).folder == "db/db-2/nightly"
    assert {each.pod for each in world.core.ledger.retired.values()} == former.keys()
    finish(world)
    assert world.running() == {f"db-{index}-server" for index in range(3)}
    world.step(command_for(od.CommandVerb.VOLUMES_RESTORE, former["db-1"], id="back"))
    world.settle(40)
    assert {name: world.volumes(name)[0].id for name in former} == former


def test_each_of_several_gets_its_own_backup_again():
    world, spec, _ = restoring(EACH_FOR_ITSELF, *run_of(3), all="db")
    world.stop("db-1")
    rebuilt(world, spec)
    world.settle(30)
    assert world.names_launched() == ["db-1-backup-nightly"]
    assert work_of(launch_of(world, "db-1-backup-nightly").command).backup_id == "00000001"
    finish(world, *world.running())
    assert world.running() == {f"db-{index}-server" for index in range(3)}


def test_a_half_restored_volume_is_no_copy_and_no_former_data():
    world, _, _ = restoring()
    view, (half,) = world.core.view(world.now), world.volume_ids()["db-0"]
    assert loss_by_replacement(view.service, view.pods, (), view.unreachable_agents, "db-0") is None
    left = Retired("left", world.pod("db-0"), REPLACED_BY_OPERATOR, world.now)
    kept = describe_kept_volumes(world.core.ledger, left.former_record, left.reason)
    assert f"volumes destroy {half}" in kept
    assert "volumes restore" not in kept
