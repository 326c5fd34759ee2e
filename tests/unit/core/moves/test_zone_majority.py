"""The warning about a zone that has the majority."""

from dataclasses import replace

import pytest

from holdfast.core.instances.replace import REPLACED_BY_OPERATOR
from holdfast.core.moves.zone_majority import zone_warnings
from holdfast.core.records.pods import Retired
from holdfast.service.model import Constraint, Operator
from tests.unit.core.moves.test_rebalance import UNIQUE, agents, moves, placed

SPREAD = Constraint("@zone", Operator.SPREAD)


def quorum(hosts, *rules):
    view = placed(hosts, UNIQUE, *rules)
    spec = replace(view.service.pods[0], min_serving_copies=len(view.pods) // 2 + 1)
    return replace(view, service=replace(view.service, pods=(spec,)))


def test_the_warning_names_rebalance_which_proposes_the_move():
    view, free = quorum("a1 a2 c1", SPREAD), agents("a1 a2 b1 c1")
    (warning,) = zone_warnings(view, free)
    assert warning.startswith("zone a has 2 of 3 instances of etcd")
    assert warning.endswith(". Type `holdfast rebalance`")
    assert moves(view, free) == [("a2", "b1")]


def test_a_returned_agent_is_a_target_before_its_old_reservation_is_released():
    old = placed("b1").pods["etcd-0"]
    old = replace(old, reservation=replace(old.reservation, cpus=8))
    view = replace(
        quorum("a1 a2 c1", SPREAD), retired={"old": Retired("old", old, REPLACED_BY_OPERATOR, 0.0)}
    )
    *others, back = agents("a1 a2 c1 b1")
    free = [*others, replace(back, resources=[e for e in back.resources if e.name != "cpus"])]
    assert moves(view, free) == []
    assert len(list(zone_warnings(view, free, {old.reservation.resource_id}))) == 1


def test_without_a_rule_for_zones_the_warning_names_the_rule():
    (warning,) = zone_warnings(quorum("a1 a2 c1"), agents("a1 a2 b1 c1"))
    assert '["@zone", "SPREAD"]' in warning


@pytest.mark.parametrize(
    ("view", "free"),
    [
        (quorum("a1 a2 a3", SPREAD), agents("a1 a2 a3 a4")),
        (quorum("a1 a2 a3", SPREAD), agents("a1 a2 a3 b1 b2")),
        (quorum("a1 a2 b1 c1", SPREAD), agents("a1 a2 b1 b2 c1")),
        (quorum("a1 a2 c1", SPREAD), agents("a1 a2 c1") + agents("b1", disk=1)),
        (quorum("a1 a2 a3", Constraint("@zone", Operator.LIKE, "a")), agents("a1 a2 a3 b1 c1")),
        (placed("a1 a2 c1", SPREAD), agents("a1 a2 b1 c1")),
    ],
    ids=["one zone", "two zones", "even count", "full zone", "forbidden zones", "no quorum"],
)
def test_there_is_no_warning_if_no_move_helps(view, free):
    assert list(zone_warnings(view, free)) == []
