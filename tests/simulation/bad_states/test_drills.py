"""A drill under way is shown, and needs nobody."""

from holdfast.core.conditions.codes import INFO, ConditionCode
from tests.simulation.bad_states.of_drills import PROBED


def test_a_drill_under_way_is_named_by_status_and_wakes_nobody(stage, operator):
    stage.install(drills=PROBED)
    stage.world.master.tell_executor = lambda message: None
    stage.type("holdfast drill run watch --really --detach")
    stage.wait(30.0)
    assert stage.codes() == {ConditionCode.DRILL_RUNNING: INFO}
    assert "the drill watch is under way" in " ".join(
        operator.run("holdfast status").output.split()
    )
    assert not stage.told
