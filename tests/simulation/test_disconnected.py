"""An agent is away, and Mesos takes long to say so: no further instance is stopped meanwhile."""

import pytest
from immutables import Map

from holdfast.core.conditions.cluster import of_cluster
from holdfast.core.disruption.overdue import OverdueReports
from tests.simulation import broken_guarantees, faults, mesos
from tests.simulation.faults import Fault
from tests.simulation.run import report, run

pytestmark = pytest.mark.slow


def run_disconnected(monkeypatch):
    """An update comes 90 s after the agent of slow-2 has ended. Return the outcome, and the
    conditions then and a minute later."""
    seen = []

    def away(world, is_away):
        host = world.newest.ledger.pods["slow-2"].reservation.hostname
        agent = next(each for each in world.agents if each.hostname == host)
        (agent.stop_process if is_away else agent.start_process)()
        world.judge.plans.lagging = set(agent.tasks) if is_away else set()

    def look(world, pick):
        seen.extend((str(c.severity), c.code, c.instances) for c in of_cluster(world.newest.view))

    for module in (mesos, broken_guarantees):
        monkeypatch.setattr(module, "PING_TIMEOUT", 600.0)
    monkeypatch.setitem(faults.KINDS, "away", away)
    monkeypatch.setitem(faults.KINDS, "look", look)
    schedule = [
        Fault(399.0, "look", 0),
        Fault(400.0, "away", 1),
        Fault(477.0, "look", 0),
        Fault(490.0, "update", 0),
        Fault(550.0, "look", 0),
        Fault(700.0, "away", 0),
    ]
    return run(0, schedule, service="checked"), seen


def test_an_update_waits_for_the_agent(monkeypatch):
    outcome, seen = run_disconnected(monkeypatch)
    assert not outcome.violations, report(outcome, 40)
    assert seen == [(level, "tasks-unconfirmed", ("slow-2",)) for level in ("info", "warning")]


def test_a_gate_that_waits_for_mesos_is_found(monkeypatch):
    monkeypatch.setattr(OverdueReports, "instances", lambda self, now: Map())
    (found, *_) = run_disconnected(monkeypatch)[0].violations
    assert found.startswith("I6")
