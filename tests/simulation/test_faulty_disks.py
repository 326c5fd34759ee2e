"""A disk has a fault, which schedulers show while no executor can report it, and not longer."""

import pytest

from holdfast.core.conditions import summary
from holdfast.core.tasks import reports, volume_faults
from holdfast_executor.contract.volume_use import IO_ERROR, READ_ONLY, VolumeState
from tests.simulation import faults
from tests.simulation.condition_judge import ConditionJudge
from tests.simulation.fault_judge import CODES
from tests.simulation.faults import Fault
from tests.simulation.run import report, run

pytestmark = pytest.mark.slow

STORY = (
    (100.0, "disk", 1),
    (200.0, "agent", 0),
    (210.0, "die", 0),
    (250.0, "agent", 1),
    (260.0, "disk", 0),
    (350.0, "die", 0),
)


def run_story(monkeypatch, fault):
    def held(world):
        pods = world.newest.ledger.pods
        return pods[min(pods)].reservation

    def disk(world, fails):
        state = VolumeState(fault=fault if fails else "", has_files=1)
        world.agents[0].reports.states[held(world).volumes[0].id] = state

    def agent(world, runs):
        its = next(each for each in world.agents if each.hostname == held(world).hostname)
        (its.start_process if runs else its.stop_process)()

    kinds = {"disk": disk, "agent": agent, "die": lambda world, pick: world.newest.die()}
    for name, kind in kinds.items():
        monkeypatch.setitem(faults.KINDS, name, kind)
    monkeypatch.setattr(ConditionJudge, "closely_until", STORY[-1][0] + 60.0)
    return run(0, [Fault(*each) for each in STORY], 60.0, "serial", is_brief=True)


def does_not_store_it(patch):
    patch.setattr(reports, "record_reported_fault", lambda *given: given[2])


def never_deletes_it(patch):
    right = volume_faults.store_volume
    patch.setattr(volume_faults, "store_volume", lambda *it: right(*it) if it[2].fault else it[2])


def never_shows_it(patch):
    right = summary.of_volumes
    patch.setattr(
        summary, "of_volumes", lambda view: (c for c in right(view) if c.code not in CODES.values())
    )


@pytest.mark.parametrize("fault", [READ_ONLY, IO_ERROR])
def test_a_fault_is_shown_for_as_long_as_it_lasts(monkeypatch, fault):
    outcome = run_story(monkeypatch, fault)
    assert not outcome.violations, report(outcome, 40)


@pytest.mark.parametrize("bug", [does_not_store_it, never_deletes_it, never_shows_it])
def test_a_planted_bug_is_found(monkeypatch, bug):
    bug(monkeypatch)
    assert "FAULTY" in str(run_story(monkeypatch, READ_ONLY).violations)
