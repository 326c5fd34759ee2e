"""Previews and refusals say what a command would wait for."""

import re

from holdfast.core.updates.state_preview import preview_in_current_state
from holdfast.service.update_preview import RESIZE
from tests.simulation.bad_states.of_instances import _cut_off
from tests.simulation.bad_states.stage import definition


def test_the_preview_names_an_instance_that_is_unreachable(stage):
    stage.install()
    _cut_off(stage, "db-0")
    stage.until(lambda: stage.scheduler.view.pods["db-0"].tasks[0].uncertain)
    found = list(preview_in_current_state(stage.scheduler.view, definition(task={"cpus": 0.7})))
    assert {each.action for each in found} == {RESIZE}
    assert [each.name for each in found if "UNREACHABLE" in each.reason] == ["db-0"]


def test_a_refusal_within_min_ready_secs_says_how_long_to_wait(stage, operator):
    stage.install(pod={"min-ready-secs": 60})
    former = stage.task()
    stage.type("holdfast pod restart db-0")
    stage.until(lambda: not former.alive and stage.scheduler.view.pods["db-0"].tasks[0].running)
    refusal = operator.run("holdfast pod restart db-1").output
    assert 40 < int(re.search(r"in about (\d+) s", refusal)[1]) <= 60
