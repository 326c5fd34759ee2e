"""`explain` and `status` name a crash loop at every moment, also while the task runs."""

import pytest

from holdfast.core.conditions.codes import CRITICAL, ERROR, ConditionCode
from tests.simulation.bad_states.stage import definition
from tests.simulation.machine import CRASHES_AFTER


@pytest.mark.slow
@pytest.mark.parametrize("min_ready_secs", [0, 15])
def test_the_loop_of_a_first_installation_without_a_readiness_check(
    min_ready_secs, stage, operator
):
    pod = {"count": 1, "min-ready-secs": min_ready_secs}
    stage.begin(definition(pod, {"env": {CRASHES_AFTER: "3"}}))
    stage.until(lambda: ConditionCode.INSTANCE_CRASHING in stage.codes())
    clock, asked = stage.world.clock, {}

    def look():
        assert stage.codes().get(ConditionCode.INSTANCE_CRASHING) in (ERROR, CRITICAL)
        task = stage.scheduler.view.pods["db-0"].task("server")
        if (task.state, task.failure_count) not in asked:
            lines = ("holdfast explain", "holdfast explain db-0")
            asked[task.state, task.failure_count] = [operator.run(line).output for line in lines]

    clock.after_step = look
    stage.wait(90.0)
    assert sum(state == "TASK_RUNNING" for state, _ in asked) >= 2
    for output in (output for outputs in asked.values() for output in outputs):
        assert "instance-crashing" in output, output
        for words in ("waits for anything", "waits for nothing", "it is well"):
            assert words not in output, output
