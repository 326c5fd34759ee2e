"""Agents for tests of the API, which tell what the test says."""

from collections.abc import Callable, Collection
from concurrent.futures import Future

from holdfast.mesos.access import Access
from holdfast.mesos.agents import Agents, Usage
from holdfast.mesos.machines import parse_machines
from holdfast.mesos.sandbox import Output, OutputWanted

Used = tuple[dict[str, Usage], dict[str, str]]


def _nothing(wanted: OutputWanted) -> Output:
    return Output(wanted.executors, "", 0)


class ToldAgents(Agents):
    def __init__(
        self,
        output: Callable[[OutputWanted], Output] = _nothing,
        usage: Callable[[Collection[str], str], Used] = lambda agents, framework: ({}, {}),
    ) -> None:
        super().__init__(Access(), Access(), lambda: None)
        self._output = output
        self._used = usage

    def read_output(self, wanted: OutputWanted) -> Output:
        return self._output(wanted)

    def usage(self, agents: Collection[str], framework_id: str) -> Used:
        return self._used(agents, framework_id)


def listed(number, **more):
    """An agent as in GET_AGENTS: one of its four cpus is used, and two more are another role's."""

    def scalar(name, value, **more):
        return {"name": name, "type": "SCALAR", "scalar": {"value": value}, **more}

    domain = {"region": {"name": "here"}, "zone": {"name": f"zone-{number}"}}
    others = scalar("cpus", 2, reservations=[{"type": "STATIC", "role": "others"}])
    return {
        "agent_info": {
            "id": {"value": f"agent-{number}"},
            "hostname": f"host-{number}",
            "domain": {"fault_domain": domain},
        },
        "total_resources": [scalar("cpus", 4), others, scalar("mem", 4096), scalar("disk", 10240)],
        "allocated_resources": [scalar("cpus", 1)],
        **more,
    }


class ListedAgents(ToldAgents):
    def __init__(self, *agents, recovered=()):
        super().__init__()
        self._known = {"agents": agents, "recovered_agents": recovered}

    def machines(self, max_age=0.0):
        future = Future()
        future.set_result(tuple(parse_machines(self._known)))
        return future
