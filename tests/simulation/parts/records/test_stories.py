"""The service goes on with other records, whichever capabilities it has."""

import pytest

from holdfast.core.tasks import tracker
from tests.sampling import sample
from tests.simulation.parts.records.stories import story
from tests.simulation.run import briefly, report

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
    monkeypatch.setattr(tracker, "note_missed_receiver", lambda ledger, status: None)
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
def test_a_newer_volume_on_a_lost_agent_cannot_hold_its_instance_back():
    faults = f"{MOVED},120:on/removed:0,220:restore_records:0"
    world = briefly(1, faults, 30.0, "mixed of records moves")
    assert not world.judge.violations
    assert not world.newest.view.quarantined
    assert not world.newest.view.link.unrecorded
    assert world.newest.view.pods["db-0"].has_live_tasks


@pytest.mark.slow
def test_an_uninstall_destroys_last_copies():
    world = briefly(1, "80:uninstall:0", 30.0, "mixed of records moves")
    assert not world.judge.violations
    assert not any(agent.volumes for agent in world.agents)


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
