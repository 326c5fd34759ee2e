"""The service goes on with other records, whichever capabilities it has."""

import pytest

from holdfast.core.conditions.codes import ConditionCode
from holdfast.core.conditions.summary import of_service
from holdfast.core.instances import replace
from holdfast.core.progress.last_copy import last_copies
from holdfast.core.records.lost_definition import UNCONFIRMED_DEFINITION_MESSAGE
from holdfast.core.records.moves import MovePhase
from holdfast.core.tasks import tracker
from holdfast.rebuild import decisions
from holdfast_executor.contract import stamp
from tests.sampling import sample
from tests.simulation.lost_records import state
from tests.simulation.parts.records import part
from tests.simulation.parts.records.stories import story
from tests.simulation.run import briefly, report
from tests.simulation.stamps import Stamps

MIXES = (
    "many encryption",
    "many encryption replicated",
    "backups leaders triggers guardrails drills",
)


@pytest.mark.parametrize("names", sample(MIXES))
@pytest.mark.parametrize("fault", sample(("rebuild", "restore_records")))
def test_all_servers_start_again_on_their_data(fault, names):
    world = briefly(1, f"90:copy_records:0,100:{fault}:0", 5.0, f"mixed of records {names}")
    trace = "\n".join(world.trace[-60:])
    assert not world.judge.violations, trace
    assert world.seen & {"rebuilt records", "older records"}, trace
    tasks = [task for agent in world.agents for task in agent.tasks.values()]
    serving = {task.pod for task in tasks if task.alive and task.command == "run"}
    assert serving == {name for each in world.services for name in each.pod_names()}, trace
    assert all(len(volumes) == 1 for volumes in world.rebuilds._used.values())


def test_a_target_that_an_unrecorded_receiver_holds_is_not_reserved_again(monkeypatch):
    faults = "49:reserved/copy_records:0,50:pod_move:0,56:restore_records:0,70:restore_records:0"
    outcome = story(faults)
    assert not outcome.violations, report(outcome, 40)
    monkeypatch.setattr(tracker, "confirm_target_if_receiver", lambda ledger, status: None)
    assert any(text.startswith("REFUSED") for text in story(faults).violations)


MOVED = "70:copy_records:0,75:pod_move:0"


@pytest.mark.slow
def test_a_moved_instance_stays_off_its_source_when_its_unrecorded_task_ends():
    faults = f"{MOVED},120:on/cut_long:9000,200:restore_records:0"
    world = briefly(1, faults, 30.0, "mixed of records moves")
    assert not world.judge.violations
    _, later = "\n".join(world.trace).split("which no record knew, has ended")
    assert "LAUNCH db-0" not in later


@pytest.mark.slow
@pytest.mark.parametrize("has_stamps", [False, True])
def test_only_a_stamp_shows_a_newer_volume_on_a_lost_agent(monkeypatch, has_stamps):
    monkeypatch.setattr(Stamps, "has_attributes", has_stamps)
    faults = f"{MOVED},120:on/removed:0,220:restore_records:0"
    world = briefly(1, faults, 30.0, "mixed of records moves")
    assert not world.judge.violations
    assert not world.newest.view.quarantined
    assert not world.newest.view.mesos_link.unrecorded_task_ids
    assert bool(world.newest.view.pods["db-0"].wrong_volumes) == has_stamps
    assert has_stamps or world.newest.view.pods["db-0"].has_live_tasks


@pytest.mark.slow
def test_a_server_of_which_mesos_shows_nothing_keeps_its_volume_and_is_reported_later():
    """The simulated master lists no unreachable tasks, like one that has just taken over."""
    faults = f"{MOVED},120:on/cut_long:9300,200:restore_records:0"
    world = briefly(1, faults, 100.0, "mixed of records moves")
    assert not world.judge.violations
    _, later = "\n".join(world.trace).split("older records are restored")
    assert later.index("LAUNCH db-0") < later.index("the records are older than the task")
    assert "LAUNCH db-0" not in later.partition("which no record knew, has ended")[2]
    (newer,) = world.rebuilds._lacking
    assert newer in last_copies(world.newest.view)
    assert any(newer in agent.volumes for agent in world.agents)


@pytest.mark.slow
def test_an_uninstall_destroys_the_last_copies_on_record_and_keeps_the_others():
    faults = "45:copy_records:0,50:pod_move:0,130:restore_records:0,135:start_empty:1"
    view = briefly(1, faults, 30.0, "records of local").newest.view
    last = last_copies(view).keys()
    (unknown,) = last & view.quarantined.keys()
    assert last > {unknown}
    world = briefly(1, f"{faults},170:uninstall:0", 30.0, "records of local")
    assert not world.judge.violations
    assert [id_ for agent in world.agents for id_ in agent.volumes] == [unknown]


@pytest.mark.slow
def test_a_newer_image_can_be_destroyed_only_after_its_unrecorded_server_has_ended():
    older = "70:convert:0,75:copy_records:0,150:restore_records:0"
    faults = f"{older},160:shred:0,170:end_tasks:0,175:shred:0"
    world = briefly(3, faults, 30.0, "mixed of records replicated encryption")
    assert not world.judge.violations
    before, after = "\n".join(world.trace).split("which no record knew, has ended")
    assert "which no record knows, may use volume" in before
    assert after.index("destroyed volume") < after.index("LAUNCH db-0")


@pytest.mark.slow
def test_a_rebuild_keeps_the_data_of_an_instance_that_was_added_again_and_has_not_started():
    faults = "70:scale:0,99:storage_away:0,100:scale:0,103:rebuild:0"
    world = briefly(1, faults, 30.0, "records of replicated")
    assert not world.judge.violations
    (volume,) = world.newest.view.pods["db-1"].replicated_volume_ids
    assert any(f"db-1 is kept in its storage as {volume}" in line for line in world.trace)
    assert any("may get its former volumes" in line for line in decisions.LOST.values())


@pytest.mark.slow
def test_shards_can_be_restored_after_keep_has_thinned_a_run_that_the_records_lack():
    older = "60:copy_records:0,70:backup_now:0,110:restore_records:0,115:command_fails:399"
    faults = f"{older},116:backup_now:0,178:backup_now:0,243:backup_now:0,269:backup_restore:0"
    world = briefly(0, faults, 30.0, "mixed of records backups")
    assert not world.judge.violations
    first, second, *_ = world.backups.repository.made.values()
    assert any(first.id in line.partition("Removed, as")[2] for line in world.trace)
    assert any(f"restored db-1 from backup {second.id}" in line for line in world.trace)
    assert any("db-0 was restored" in line for line in world.trace)


@pytest.mark.slow
def test_an_unrecorded_task_does_not_pass_for_a_restore_that_was_ordered_later():
    older = "70:backup_now:0,120:copy_records:0,121:end_tasks:0,140:restore_records:0"
    faults = f"{older},150:backup_restore:0,190:kill:0"
    world = briefly(1, faults, 30.0, "mixed of records backups replicated")
    assert not world.judge.violations
    assert "a server on restored data" in world.seen


@pytest.mark.slow
@pytest.mark.parametrize(
    ("meanwhile", "told"),
    [("", "has been converted"), ("160:end_tasks:0,", "older records are restored")],
)
def test_a_copy_from_before_a_conversion_is_refused_while_mesos_shows_that(meanwhile, told):
    outcome = story(f"45:copy_records:0,50:convert:0,{meanwhile}160.5:restore_records:0")
    assert not outcome.violations, report(outcome, 40)
    assert any(told in line for line in outcome.trace)


@pytest.mark.slow
def test_a_server_that_rebuilt_records_lack_is_fenced():
    outcome = story("70:on/frozen:9998,70:on/cut_long:9998,150:rebuild:0", "replicated")
    assert not outcome.violations, report(outcome, 40)
    assert any("runs nowhere in reach" in line for line in outcome.trace)
    assert outcome.counts["fenced"]


@pytest.mark.slow
@pytest.mark.parametrize(("at", "is_repeated"), [(126.2, True), (170, False)])
def test_a_restore_of_which_mesos_shows_nothing_is_repeated_only_if_it_has_not_begun(
    monkeypatch, at, is_repeated
):
    """The copy and Mesos show the same if servers have written since. Only the executor knows."""
    monkeypatch.setattr(part, "state", lambda *all_: state(*all_) | {"get_tasks": {}})
    copied = "70:backup_now:0,120:backup_restore:0,126:copy_records:0"
    faults = f"{copied},{at}:end_tasks:0,{at + 0.1}:restore_records:0"
    world = briefly(0, faults, 30.0, "mixed of records backups")
    assert not world.judge.violations
    assert "a server on restored data" in world.seen
    assert "a restore that counts as done" not in world.seen
    assert any("begins again" in line for line in world.trace) == is_repeated
    assert any("its restore count as done" in line for line in world.trace)
    assert len(last_copies(world.newest.view)) == 2  # the volumes from before the restore


@pytest.mark.slow
def test_nothing_runs_on_a_half_copy_that_mesos_has_forgotten_and_the_way_back_is_open():
    forgotten = "49:reserved/rebuild:0,50:pod_move:0,110:rebuild:0"
    world = briefly(1, f"{forgotten},130:go_back:0,160:go_back:0", 30.0, "records of local")
    assert not world.judge.violations
    assert any("the volume is a half copy" in line for line in world.trace)
    pod = world.newest.view.pods["db-0"]
    assert pod.has_live_tasks
    assert world.rebuilds._used["db-0"] == {volume.id for volume in pod.reservation.volumes}


@pytest.mark.slow
def test_a_rebuild_amid_a_replacement_says_its_doubt_and_keeps_the_newer_volume(monkeypatch):
    """Only a quarantined copy has CPUs, exactly as the volume of any stopped instance has."""
    monkeypatch.setattr(stamp, "judge", lambda *_: stamp.RIGHT)  # else the second move is later
    faults = (
        "81.07:scale:8691,100.44:pod_move:1175,102.07:copy_records:6922,"
        "109.16:restore_records:1153,141.24:go_back:2867,158.91:start_empty:2582,177.40:rebuild:0"
    )
    world = briefly(301170, faults, 30.0, "records")
    assert not world.judge.violations
    assert any("has forgotten which volumes db-0 used last" in line for line in world.trace)
    kept = {v.id for left in world.newest.view.retired.values() for v in left.reservation.volumes}
    monkeypatch.setattr(part.Rebuilds, "_allow_quarantined", lambda self: None)
    (lacking,) = briefly(301170, faults, 30.0, "records").judge.violations
    assert lacking.startswith("WRITES")
    assert lacking.split()[-1] in kept


@pytest.mark.slow
def test_a_task_that_the_records_lack_does_not_end_a_restore_that_began_after_it_was_found():
    """The receiver of a forgotten move still runs, and the update begins a reconciliation."""
    faults = (
        "70:back-up/restore_records:7553,70:reserved/backup_restore:4519,70:restore/scale:5026,"
        "73.82:backup_now:1462,74.03:copy_records:7256,80.87:clone:7646,84.72:start_empty:5621,"
        "89.25:pod_move:582,122.22:restore_records:5955,132.45:backup_restore:6709,"
        "139.86:original_off:3363"
    )
    world = briefly(881, faults, 60.0, "mixed")
    assert not world.judge.violations
    assert any("receiver" in line and "no record knows it" in line for line in world.trace)
    assert "a server on restored data" in world.seen
    assert not any("its restore count as done" in line for line in world.trace)


def test_a_move_outlives_the_only_task_in_the_record_and_the_advice_names_the_newer_volume():
    """The stamp shows that the record is outdated, so its unfinished `init` is dropped."""
    faults = (
        "22.13:copy_records:4796,22.53:wipe:7997,30.77:start_empty:2637,41.19:stop_all:5517,"
        "51.61:restore_zookeeper:6955,111.90:pod_move:1189"
    )
    world = briefly(500921, faults, 500.0, "stamps")
    view = world.newest.view
    assert not world.judge.violations
    assert not view.pods["db-1"].tasks
    assert view.moves["db-1"].phase is MovePhase.FAILED
    (stalled,) = (each for each in of_service(view) if each.code is ConditionCode.INSTANCE_STALLED)
    assert "restart the Mesos agent" not in stalled.text
    assert "it may have the newest data" in view.explanations["db-1"].agents["host-2"]


def test_a_replacement_starts_empty_and_names_the_volume_that_was_found_in_the_storage(monkeypatch):
    faults = "72.78:convert:6092,160.87:go_back:6279,180.20:rebuild:6848,221.66:start_empty:3762"
    world = briefly(502197, faults, 30.0, "records")
    before, _, after = "\n".join(world.trace).partition("operator: pod replace db-0")
    assert not world.judge.violations
    assert "volume 0056 of db-0 had no record" in before
    assert "`holdfast volumes restore 0056` continues with it" in after
    assert "mounts 0056" not in after
    assert world.newest.view.pods["db-0"].has_live_tasks
    monkeypatch.setattr(replace, "_set_found_volumes_aside", lambda *_: "")
    assert briefly(502197, faults, 30.0, "records").judge.violations[0].startswith("WRITES")


def test_a_restored_instance_waits_until_the_file_of_a_rebuild_is_confirmed():
    earlier = "71.88:restore_backup:1389,102.60:end_tasks:3001,123.39:go_back:5802"
    faults = f"{earlier},235.5:restore_backup:6702,244.81:rebuild:6061,258.38:rebuild_wrongly:9015"
    world = briefly(501995, faults, 30.0, "records")
    view = world.newest.view
    assert not world.judge.violations
    assert "db-0 was restored" in "\n".join(world.trace).rpartition("the records are rebuilt")[2]
    assert view.explanations["db-0"].reason == UNCONFIRMED_DEFINITION_MESSAGE
