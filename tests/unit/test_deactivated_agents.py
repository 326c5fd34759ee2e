"""The scheduler learns from the master's list which agents are deactivated."""

from holdfast.engine.deactivated_agents import DeactivatedAgents
from holdfast.mesos.inventory import NoInventory
from holdfast.mesos.machines import parse_machines
from tests.unit.api.test_api_agents import listed

DRAINED = {"drain_info": {"state": "DRAINED"}}


def test_changes_are_posted_and_an_answer_counts_for_five_minutes():
    agents = [listed(1), listed(2, deactivated=True), listed(3, deactivated=True, **DRAINED)]
    posted, now = [], 0.0

    def machines():
        if not agents:
            raise NoInventory("no master")
        return parse_machines({"agents": agents})

    watch = DeactivatedAgents(machines, lambda event: posted.append(event.since), lambda: now)
    for now in (20.0, 40.0):  # noqa: B007 - the clock reads it
        watch.look()
    assert posted == [{"agent-2": 20.0}]
    agents.clear()
    now = 339.0
    watch.look()
    assert len(posted) == 1
    now = 340.0
    watch.look()
    assert posted[1:] == [{}]
