"""What the core keeps of what it derived is what it would derive from nothing."""

from dataclasses import replace

import pytest

from tests.simulation.run import briefly, played, scenario_of
from tests.simulation.services import SERVICES


@pytest.mark.slow
@pytest.mark.parametrize("service", sorted(SERVICES))
def test_every_step_is_as_from_nothing(service: str) -> None:
    scenario = replace(scenario_of(0, f"{service}+uncached"), is_brief=True)
    world = played(0, scenario)
    assert not world.judge.violations, "\n".join(world.trace[-30:])


@pytest.mark.slow
def test_the_task_of_a_backup_has_one_owner_after_a_move() -> None:
    world = briefly(1, "25:back_up:0,50:pod_move:0", 30.0, "moves of backed up+uncached")
    assert "switched" in world.seen
    assert not world.judge.violations, "\n".join(world.trace[-30:])
