"""Each way to a last copy, and the bug that the judge finds if its guard is missing."""

import pytest

from holdfast.api.routes import evacuations as routes
from holdfast.core.progress import evacuations, last_copy
from holdfast.core.tasks import tracker
from holdfast.rebuild import older_copy
from tests.sampling import sample
from tests.simulation.parts.records.stories import story
from tests.simulation.run import briefly, report

ANY_SUCCESSOR = (
    last_copy,
    "_was_copied_to_current_volume",
    lambda view, left, retired: left.pod in view.pods,
)
OUTDATED = "45:copy_records:0,50:pod_move:0,130:restore_records:0"
RETURNED = "50:pod_move:0,120:copy_records:0,125:go_back:0,180:end_tasks:0,180:restore_records:0"

WAYS = {
    "a quarantined volume": (
        "local",
        OUTDATED,
        (last_copy, "_unexplained_volumes", lambda view: ()),
    ),
    "a volume that was not offered": ("local", OUTDATED, (routes, "_not_offered", lambda *_: ())),
    "a rebuilt record": ("local", "50:start_empty:0,100:rebuild:0", ANY_SUCCESSOR),
    "a replicated volume": ("replicated", "50:start_empty:0,100:rebuild:0", ANY_SUCCESSOR),
    "a source whose target burns": (
        *("local", "49:switched/removed/target:5,50:pod_move:0,240:copy_records:0"),
        (last_copy, "_is_serving", lambda view, name: True),
    ),
    "a removed instance": ("local", "50:scale:0", (evacuations, "last_copies", lambda view: {})),
    "a return that the records lack": (
        *("local", RETURNED),
        (older_copy, "_has_returned", lambda *_: False),  # the master has forgotten the tasks
        *(
            (module, "forget_move_copies", lambda ledger, name: None)
            for module in (older_copy, tracker)
        ),
    ),
}


@pytest.mark.parametrize("way", sample(WAYS))
def test_the_rule_holds_and_its_planted_bug_is_found(monkeypatch, way):
    service, faults, *spare_guards, guard = WAYS[way]
    for each in spare_guards:
        monkeypatch.setattr(*each)
    outcome = story(faults, service)
    assert not outcome.violations, report(outcome, 40)
    monkeypatch.setattr(*guard)
    outcome = story(faults, service)
    assert any(text.startswith("LASTCOPY") for text in outcome.violations), report(outcome, 40)


@pytest.mark.slow
def test_servers_that_replicate_keep_the_rows_of_one_instance_but_not_of_all(monkeypatch):
    def replaced(*indexes):
        faults = ",".join(f"80:start_empty:{index}" for index in indexes)
        return briefly(1, faults, 30.0, "mixed of records drills")  # drills need three copies

    world = replaced(0)
    assert not world.judge.violations
    assert world.newest.view.retired
    assert not last_copy.last_copies(world.newest.view)
    assert not replaced(0, 1, 2).judge.violations
    monkeypatch.setattr(last_copy, "_check_peer_copies", lambda *_: None)
    assert any(text.startswith("LASTCOPY") for text in replaced(0, 1, 2).judge.violations)
