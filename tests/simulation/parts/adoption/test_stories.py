"""The main cases of an adoption, and those in which it once went wrong."""

import pytest

from tests.simulation.parts.adoption.stories import ADOPT, story
from tests.simulation.parts.moves.stories import assert_ends_well, one_in

FIRST = "10:adopt_first:0"
UNDONE, FINISHED = "the adoption is undone", "the adoption is finished"

STORIES = {
    "there and back with many services": (f"{ADOPT},110:undo:0", "commons multi undone", UNDONE),
    "a suspended app gets all instances back": (f"{ADOPT},110:undo:0", "suspended undone", UNDONE),
    "an undo overtakes the stop": (f"{ADOPT},10:crossing/undo:330", "marathon", "scale=3"),
    "Marathon launches on a volume with new labels during an undo": (
        f"{ADOPT},10:relabelled/kill:0,10:relabelled/old_returns:9,27.6:undo:0",
        *("marathon undone", UNDONE),
    ),
    "a second undo keeps the first": (
        *(f"{ADOPT},110:undo_one:1,110:undo_one:2", "marathon"),
        "db-1 belongs to Marathon again",
    ),
    "the agent gets another id between two calls": (
        *(f"{ADOPT},10:relabelled/power_loss_new_id:0", "commons", FINISHED),
    ),
    "Marathon starts an instance under another agent id": (
        *(f"{FIRST},50:power_loss_new_id:1", "marathon", FINISHED),
    ),
    "the agent gets another id on the way back": (
        *(f"{ADOPT},110:undo:0,110:crossing/power_loss_new_id:0", "marathon undone", UNDONE),
    ),
    "a new scheduler asks about old instances before it updates": (
        f"{FIRST},60:store_away:990,60:update:22,61:old_task_crash:1,79:store_away:990,"
        "95:survey_slow:990",
        *("commons", FINISHED),
    ),
    "a lost machine is given up": (f"{FIRST},50:removed:1", "marathon", "db-1 is being replaced"),
    "a new scheduler names the lost machine of a suspended app": (
        f"{FIRST},50:wipe:2,200:kill:0",
        *("suspended", "db-2 is being replaced"),
    ),
    "dcos-commons is uninstalled in a pause": (f"{FIRST},60:old_removed:1", "commons", FINISHED),
    "an uninstall after an undo spares the old service": (
        *(f"{FIRST},60:undo:0,120:uninstall:0", "commons", UNDONE),
    ),
}


@pytest.mark.parametrize("name", one_in(12, list(STORIES)))
def test_a_story_ends_well(name):
    faults, service, words = STORIES[name]
    assert_ends_well(story(faults, service), words)
