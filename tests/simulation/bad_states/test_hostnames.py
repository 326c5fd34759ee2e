"""An operator is told before an instance with an image gets another host name."""

from dataclasses import replace

import pytest

from holdfast.core.conditions.codes import ConditionCode
from tests.simulation.bad_states.of_storage import begin
from tests.simulation.bad_states.stage import definition
from tests.simulation.bad_states.test_replicated import said
from tests.simulation.parts.guardrails.images import WITH_IMAGES

WARNING = "The host name of db-0 CHANGES when it leaves"
WITH_AND_WITHOUT = pytest.mark.parametrize("keys", [{}, {"hostname": "db-{index}"}])


def allow_images(stage):
    for agent in stage.world.agents:
        isolation = agent.features.isolation | WITH_IMAGES.isolation
        agent.features = replace(WITH_IMAGES, isolation=isolation)
    stage.wait(90.0)


def warns(operator, line):
    return WARNING in " ".join(said(operator, line).split())


@WITH_AND_WITHOUT
def test_before_a_move_and_a_drain(stage, operator, keys):
    pod = {"count": 1, "image": "db:1", **keys}
    stage.begin(definition(pod=pod), 2)
    allow_images(stage)
    host = stage.agent().hostname
    assert not warns(operator, f"pod move db-0 --to {host} --dry-run")
    for line in ("pod move db-0", f"maintenance start {host} --move"):
        assert warns(operator, f"{line} --dry-run") == (not keys), line
    answer = operator.run(f"holdfast maintenance start {host} --move --timeout 1").output
    assert "is being emptied" in answer
    assert (WARNING in " ".join(answer.split())) == (not keys)


@WITH_AND_WITHOUT
def test_before_a_failover(stage, operator, keys):
    begin(stage, pod={"image": "db:1", **keys})
    allow_images(stage)
    stage.agent().power_off()
    stage.until(lambda: ConditionCode.AGENT_UNREACHABLE in stage.codes())
    for line in ("pod failover db-0 --dry-run", "pod failover db-0"):
        assert warns(operator, line) == (not keys), line
