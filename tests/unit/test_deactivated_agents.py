"""The scheduler learns from the master's list which agents are deactivated."""

from functools import partial

from holdfast.engine.deactivated_agents import DeactivatedAgents
from holdfast.mesos import machines
from holdfast.mesos.access import Access
from holdfast.mesos.inventory import NoInventory
from tests.unit.api.test_api_agents import listed

DRAINED = {"drain_info": {"state": "DRAINED"}}


def test_changes_are_posted_and_an_answer_counts_for_five_minutes(monkeypatch):
    agents = [listed(1), listed(2, deactivated=True), listed(3, deactivated=True, **DRAINED)]
    posted, now = [], 0.0

    def answer(session, master_url, kind, of_agent):
        if not agents:
            raise NoInventory("no master")
        return {"agents": list(map(of_agent, agents))}

    monkeypatch.setattr(machines, "ask_operator", answer)
    ask = partial(machines.ask_deactivated, Access(), "http://master")
    watch = DeactivatedAgents(ask, lambda event: posted.append(event.since), lambda: now)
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
