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
