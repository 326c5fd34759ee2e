"""The scheduler learns from the master's list which agents are deactivated."""

from functools import partial

from holdfast.engine.agent_watch import AgentWatch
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
    ask = partial(machines.ask_agents, Access(), "http://master")
    watch = AgentWatch(ask, lambda event: posted.append(event.since), lambda: now)
    for now in (20.0, 40.0):  # noqa: B007 - the clock reads it
        watch.poll()
    assert posted == [{"agent-2": 20.0}]
    agents.clear()
    now = 339.0
    watch.poll()
    assert len(posted) == 1
    now = 340.0
    watch.poll()
    assert posted[1:] == [{}]


def test_the_reservations_of_an_agent_are_posted_once_when_it_joins(monkeypatch):
    labels = {"labels": [{"key": "resource_id", "value": "r1"}]}
    cpus = {"name": "cpus", "type": "SCALAR", "scalar": {"value": 1}}
    reserved = cpus | {"reservations": [{"type": "DYNAMIC", "role": "db", "labels": labels}]}
    agents, posted = {"original": [reserved], "empty": [cpus]}, []

    def answer(_session, _url, _call, each):
        listed = (
            {"agent_info": {"id": {"value": id_}}, "active": True, "total_resources": resources}
            for id_, resources in agents.items()
        )
        return {"agents": list(map(each, listed))}

    monkeypatch.setattr(machines, "ask_operator", answer)
    ask = partial(machines.ask_agents, Access(), "http://master")
    watch = AgentWatch(ask, lambda event: posted.append(event.agents_by_resource_id), lambda: 0.0)
    watch.poll()
    agents["clone"] = [reserved]
    watch.poll()
    watch.poll()
    assert posted == [{"r1": ("original",)}, {"r1": ("clone",)}]
