"""Instances go where they would if every agent was asked for each of them, best first."""

import itertools
from collections.abc import Collection, Mapping
from dataclasses import replace
from unittest.mock import patch

import pytest
from hypothesis import Phase, given
from hypothesis import strategies as st

from holdfast.core.effects import Accept
from holdfast.core.instances.replace import REPLACED_BY_OPERATOR
from holdfast.core.instances.requirement import Requirement
from holdfast.core.offers import agent_search
from holdfast.core.offers import evaluator as allocation
from holdfast.core.offers.agent_features import AgentInspections
from holdfast.core.offers.evaluation import OfferEvaluation
from holdfast.core.offers.evaluator import OfferEvaluator
from holdfast.core.offers.headroom import Headroom
from holdfast.core.offers.offered_agents import OfferedAgents, TryAgent
from holdfast.core.outbox import Outbox
from holdfast.core.placement import evaluate
from holdfast.core.placement.difference import Placement
from holdfast.core.records.framework_ids import FrameworkIds
from holdfast.core.records.index import PeerLocations
from holdfast.core.records.ledger import Ledger
from holdfast.core.records.load import open_ledger
from holdfast.core.records.pods import Retired
from holdfast.mesos.messages import Offer
from holdfast.service.instance_names import type_and_index
from holdfast.service.model import Constraint, Operator, PodSpec, PortSpec, ServiceSpec
from tests.sampling import examples
from tests.unit.core.made_up_offers import offer, service
from tests.unit.core.world import SETTINGS

CONSTRAINTS = (
    (),
    (Constraint("hostname", Operator.UNIQUE),),
    (Constraint("hostname", Operator.MAX_PER, "2"),),
    (Constraint("@zone", Operator.GROUP_BY, "2"),),
    (Constraint("@zone", Operator.CLUSTER),),
    (Constraint("@zone", Operator.MAX_PER, "2"), Constraint("hostname", Operator.UNIQUE)),
    (Constraint("hostname", Operator.GROUP_BY), Constraint("@zone", Operator.GROUP_BY)),
)


SMALL = replace(service().pods[0].tasks[0], ports=())


@st.composite
def services(draw: st.DrawFn) -> ServiceSpec:
    """Two pod types of other needs and constraints."""
    base = service().pods[0]
    (task,) = base.tasks
    pods = []
    for type_ in ("db", "web"):
        port = draw(st.sampled_from([(), (PortSpec("any", 0),), (PortSpec("client", 2379),)]))
        one = replace(task, cpus=draw(st.sampled_from([0.5, 1.0, 2.0])), ports=port)
        rules = draw(st.sampled_from(CONSTRAINTS))
        pods.append(replace(base, type=type_, count=6, tasks=(one,), placement=rules))
    return service(pods=tuple(pods))


class Services:
    """The pods of a service placed on one set of offers after the other."""

    def __init__(self, spec: ServiceSpec) -> None:
        ids = itertools.count()
        self.ledger: Ledger = open_ledger({}, spec, FrameworkIds("framework"))
        inspections = AgentInspections(self.ledger, Outbox())
        self._evaluator = OfferEvaluator(
            *(self.ledger, SETTINGS, lambda: f"id-{next(ids)}"),
            *(inspections, Headroom(self.ledger, SETTINGS.executor, inspections)),
        )

    def use(self, names: list[str], agents: list[tuple[int, float]], now: float) -> OfferEvaluation:
        offers = [offer(n, cpus=cpus, zone=f"zone-{n % 2}") for n, cpus in agents]
        wanted = [self._wanted(name) for name in names]
        return self._evaluator.use_offers(offers, wanted, "here", now)

    def use_in_steps(self, names: list[str], offers: list[Offer]) -> list[OfferEvaluation]:
        """Use the offers in as many steps as it takes."""
        results: list[OfferEvaluation] = []
        while offers:
            started = {name for result in results for name in result.started}
            wanted = [self._wanted(name) for name in names if name not in started]
            results.append(self._evaluator.use_offers(offers, wanted, "here", 100.0))
            offers = [offer for offer in offers if offer.id not in results[-1].answered_ids]
        return results

    def leave(self, name: str) -> None:
        """The instance is replaced, and its task may still run on what it left behind."""
        pod = self.ledger.pods[name]
        self.ledger.put_retired(Retired(f"of-{name}", pod, REPLACED_BY_OPERATOR, 0.0))
        self.ledger.put_pod(replace(pod, reservation=None, tasks=()))

    def _wanted(self, name: str) -> Requirement:
        pod_type, index = type_and_index(name)
        spec: PodSpec = self.ledger.service.pod(pod_type)
        return Requirement(name, spec, index, self.ledger.target_id, ("node",))


def naive(
    self: OfferedAgents,
    spec: PodSpec,
    role: str,
    _: PeerLocations,
    ask: TryAgent,
    without: Collection[str] | None,
) -> Placement | Mapping[str, str]:
    """Ask every agent, those with the fewest instances first."""
    refusals = {}
    pools = [pool for pool in self.pools_by_key.values() if pool.agent_id not in (without or ())]
    for pool in sorted(
        pools, key=lambda p: (self._index.instance_count_by_agent[p.agent_id], p.hostname)
    ):
        said = ask(pool)
        if isinstance(said, Placement):
            return said
        refusals[pool.hostname] = str(said)
    return refusals


AGENTS = st.lists(
    st.tuples(st.integers(0, 5), st.sampled_from([0.3, 1.2, 2.5, 4.0])),
    max_size=5,
    unique_by=lambda agent: agent[0],
)


@examples(100, phases=(Phase.explicit, Phase.generate))
@given(services(), st.data())
@pytest.mark.slow
def test_what_comes_of_offers_is_as_if_each_agent_was_asked_for_each_instance(
    spec: ServiceSpec, data: st.DataObject
) -> None:
    remembering, asking = Services(spec), Services(spec)
    waiting = [f"{pod.type}-{index}" for pod in spec.pods for index in range(pod.count)]
    for now in (100.0, 200.0, 300.0):
        waiting = data.draw(st.permutations(waiting))
        agents = data.draw(AGENTS)
        result = remembering.use(waiting, agents, now)
        with patch.object(OfferedAgents, "place", naive):
            expected = asking.use(waiting, agents, now)
        assert result.started == expected.started
        assert result.refusals == expected.refusals
        assert result.log_lines == expected.log_lines
        leaving = data.draw(st.sets(st.sampled_from(result.started))) if result.started else set()
        for name in sorted(leaving):
            remembering.leave(name)
            asking.leave(name)
        waiting = [name for name in waiting if name not in result.started or name in leaving]


def test_an_agent_without_room_is_asked_once_for_all_that_wait() -> None:
    services = Services(service(count=20, placement=()))
    names = [f"db-{index}" for index in range(20)]
    with patch.object(
        agent_search, "place_new_instance", wraps=evaluate.place_new_instance
    ) as asked:
        result = services.use(names, [(1, 0.1), (2, 0.1)], 100.0)
    assert asked.call_count == 2
    assert result.started == []
    assert all(result.refusals[name].keys() == {"host-1", "host-2"} for name in names)


def test_it_is_asked_again_once_something_was_taken() -> None:
    base = service(placement=()).pods[0]
    large = replace(base.tasks[0], cpus=2.0)
    pods = (replace(base, count=1), replace(base, type="web", count=2, tasks=(large,)))
    names = ["web-0", "db-0", "web-1"]
    result = Services(service(pods=pods)).use(names, [(1, 1.2)], 100.0)
    assert result.started == ["db-0"]
    assert result.refusals["web-0"] == {"host-1": "cpus: needs 2.1, the agent offers 1.2"}
    assert result.refusals["web-1"] == {"host-1": "ports: port 2379 is not offered"}


def test_where_an_instance_runs_it_is_in_the_way_of_all_others_but_itself() -> None:
    services = Services(service(count=3))
    assert services.use(["db-0"], [(1, 4.0)], 100.0).started == ["db-0"]
    services.leave("db-0")
    result = services.use(["db-1", "db-0", "db-2"], [(1, 4.0)], 200.0)
    assert result.started == ["db-0"], "its former place is no reason against the agent"
    assert result.refusals["db-1"].keys() == result.refusals["db-2"].keys() == {"host-1"}


def test_a_step_launches_so_many_and_keeps_the_offers_it_has_not_used() -> None:
    names = [f"db-{index}" for index in range(7)]
    services = Services(service(count=7))
    with patch.object(allocation, "MAX_LAUNCHES", 3):
        steps = services.use_in_steps(names, [offer(number) for number in range(8)])
    assert [step.started for step in steps] == [names[:3], names[3:6], names[6:]]
    assert [len(step.answered_ids) for step in steps] == [3, 3, 2]


def test_no_agent_gets_more_since_others_were_used_in_the_step_before() -> None:
    """What is left of those is on offer again a second later."""
    names = [f"db-{index}" for index in range(9)]
    services = Services(service(count=9, placement=(), tasks=(SMALL,)))
    with patch.object(allocation, "MAX_LAUNCHES", 4):
        steps = services.use_in_steps(names, [offer(number) for number in range(6)])
    assert [step.started for step in steps] == [names[:4], names[4:6]]
    assert {
        services.ledger.index.instance_count_by_agent[f"agent-{number}"] for number in range(6)
    } == {1}
    calls = [call for step in steps for call in step.calls]
    assert {call.refuse_seconds for call in calls if isinstance(call, Accept)} == {1.0}


def test_who_found_no_place_is_not_tried_again_in_the_next_step() -> None:
    large = replace(SMALL, cpus=50.0)
    pods = (
        replace(service().pods[0], count=5, type="large", tasks=(large,)),
        replace(service().pods[0], count=4, tasks=(SMALL,)),
    )
    services = Services(service(pods=pods))
    names = [*(f"large-{index}" for index in range(5)), *(f"db-{index}" for index in range(4))]
    with patch.object(allocation, "MAX_LAUNCHES", 2):
        steps = services.use_in_steps(names, [offer(number) for number in range(6)])
    assert [step.started for step in steps] == [["db-0", "db-1"], ["db-2", "db-3"]]
    assert [len(step.refusals) for step in steps] == [5, 0]


def test_instances_that_nobody_takes_share_what_is_known_of_that() -> None:
    services = Services(service(count=50, placement=()))
    result = services.use([f"db-{index}" for index in range(50)], [(1, 0.1), (2, 0.1)], 100.0)
    assert len({id(refusals) for refusals in result.refusals.values()}) == 1
