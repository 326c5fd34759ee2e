"""What the core keeps of what it derived is what it would derive from nothing."""

from dataclasses import replace

import pytest

from holdfast.core import effects as ef
from holdfast.core import events as ev
from holdfast.core import operator_commands as od
from holdfast.core.plans import waiters
from tests.simulation.run import briefly, played, scenario_of
from tests.simulation.services import SERVICES
from tests.unit.core import made_up_offers
from tests.unit.core.world import World


@pytest.mark.slow
@pytest.mark.parametrize("service", sorted(SERVICES))
def test_every_step_is_as_from_nothing(service: str, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(waiters, "MOST_POLLED", 0)  # polling would hide a missing wake-up
    scenario = replace(scenario_of(0, f"{service}+uncached"), is_brief=True)
    world = played(0, scenario)
    assert not world.judge.violations, "\n".join(world.trace[-30:])


@pytest.mark.slow
def test_the_task_of_a_backup_has_one_owner_after_a_move() -> None:
    world = briefly(1, "25:back_up:0,50:pod_move:0", 30.0, "moves of backed up+uncached")
    assert "switched" in world.seen
    assert not world.judge.violations, "\n".join(world.trace[-30:])


def test_a_kill_is_repeated_at_most_a_second_late_if_no_event_concerns_the_service() -> None:
    world = World(made_up_offers.service(1)).settle()
    world.agents["agent-1"].reachable = False
    assert world.order(od.CommandVerb.POD_RESTART, "db-0") == 200
    steps = [world.step(ev.EchoWanted(), after=seconds) for seconds in (4.75, 0.5, 0.5)]
    kills = [sum(isinstance(each, ef.Kill) for each in effects) for effects in steps]
    assert kills == [0, 0, 1]


@pytest.mark.slow
def test_a_task_that_has_timed_out_is_no_longer_shown_as_being_started() -> None:
    world = briefly(1, "33:cut_long:1", 70.0, "triggers+uncached")
    assert not world.judge.violations, "\n".join(world.trace[-30:])
    assert "stopping users of db-1: it has not ended" in "\n".join(world.trace)
