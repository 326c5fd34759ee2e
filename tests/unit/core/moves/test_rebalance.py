"""The moves that `rebalance` proposes."""

import time
from dataclasses import replace

import pytest

from holdfast.core.moves.rebalance import propose_moves
from holdfast.core.records.maintenance import Cordon
from holdfast.core.records.moves import Move, MovePhase
from holdfast.core.view import MaintenanceState
from holdfast.mesos.messages import TaskState
from holdfast.mesos.room import free_of
from holdfast.service.model import Constraint, Operator
from tests.unit.api.pictures import MEMBER, NOW, SERVICE, all_well, pod, reservation, task

BY_ZONE = Constraint("@zone", Operator.GROUP_BY, "")
UNIQUE = Constraint("hostname", Operator.UNIQUE, "")


def listed(host, disk=10240, region="here"):
    """An agent of the master. The first letter of its name is its zone."""
    amounts = {"cpus": 8, "mem": 8192, "disk": disk}
    ports = {"name": "ports", "type": "RANGES", "ranges": {"range": [{"begin": 1025, "end": 3000}]}}
    scalars = [{"name": n, "type": "SCALAR", "scalar": {"value": v}} for n, v in amounts.items()]
    domain = {"fault_domain": {"region": {"name": region}, "zone": {"name": host[0]}}}
    info = {"id": {"value": host}, "hostname": host, "domain": domain}
    return {"agent_info": info, "total_resources": [*scalars, ports]}


def agents(hosts, **more):
    return [free_of(listed(host, **more)) for host in hosts.split()]


def placed(hosts, *rules):
    """A service with one instance on each of these hosts."""
    pods = {}
    for index, host in enumerate(hosts.split()):
        held = replace(reservation(index, f"v{index}"), hostname=host, agent_id=host, zone=host[0])
        pods[f"etcd-{index}"] = pod(index, reservation=held)
    tasks = (replace(MEMBER, ports=()),)
    spec = replace(SERVICE.pods[0], count=len(pods), placement=rules, tasks=tasks)
    service = replace(SERVICE, pods=(spec,))
    configs = {"config-1": service}
    return replace(all_well(), service=service, configs=configs, pods=pods, home_region="here")


def moves(view, free):
    return [(each.source, each.target) for each in propose_moves(view, free).moves]


def test_nothing_moves_while_the_rules_hold():
    found = propose_moves(placed("a1 a2 b1", BY_ZONE, UNIQUE), agents("a1 a2 a3 b1 b2"))
    assert (found.moves, found.violated_rules) == ((), ())


def test_a_new_zone_gets_its_share():
    view = placed("a1 a2 a3 b1 b2 b3", BY_ZONE, UNIQUE)
    found = propose_moves(view, agents("a1 a2 a3 b1 b2 b3 c1 c2"))
    assert sorted((m.source[0], m.target[0]) for m in found.moves) == [("a", "c"), ("b", "c")]
    assert {m.target for m in found.moves} == {"c1", "c2"}
    assert ({m.improved_rules for m in found.moves}, found.violated_rules) == (
        {(str(BY_ZONE),)},
        (),
    )


def test_spread_is_mended_as_far_as_possible_and_is_never_left_broken():
    spread = Constraint("@zone", Operator.SPREAD)
    found = propose_moves(placed("a1 a2 a3 a4", UNIQUE, spread), agents("a1 a2 a3 a4 b1"))
    assert ([move.target for move in found.moves], found.violated_rules) == (["b1"], ())
    racks = Constraint("rack", Operator.SPREAD)
    found = propose_moves(placed("a1 a2", UNIQUE, racks), agents("a1 a2 b1"))
    assert (found.moves, found.violated_rules) == ((), ())


def test_one_move_mends_two_rules_if_it_can():
    (move,) = propose_moves(placed("a1 a1 a2 b1", UNIQUE, BY_ZONE), agents("a1 a2 a3 b1 b2")).moves
    assert (move.source, move.target, len(move.improved_rules)) == ("a1", "b2", 2)


def test_a_changed_rule_moves_those_that_break_it():
    rule = Constraint("@zone", Operator.IS, "b")
    assert moves(placed("a1 b1", rule, UNIQUE), agents("a1 a2 b1 b2")) == [("a1", "b2")]


def test_each_move_has_only_the_room_that_the_earlier_ones_leave():
    view = placed("a1 a2 a3 a4", BY_ZONE)
    found = propose_moves(view, agents("a1 a2 a3 a4") + agents("b1", disk=600))
    assert [each.target for each in found.moves] == ["b1"]
    (left,) = found.violated_rules
    assert "a has 3, b has 1" in left.why
    assert "does not fit b1 (disk: needs 512" in left.why


def test_hosts_in_maintenance_and_other_regions_count_for_nothing():
    view = placed("a1 a2", BY_ZONE)
    view = replace(view, maintenance=MaintenanceState({"b1": Cordon("b1", NOW)}))
    found = propose_moves(view, agents("a1 a2 b1") + agents("c1", region="there"))
    assert (found.moves, found.violated_rules) == ((), ())


def test_an_unreachable_instance_is_named_and_stays():
    view = placed("a1", Constraint("@zone", Operator.IS, "b"))
    lost = replace(view.pods["etcd-0"], tasks=(task(TaskState.UNREACHABLE),))
    found = propose_moves(replace(view, pods={"etcd-0": lost}), agents("b1"))
    assert not found.moves
    assert (
        "etcd-0 cannot move: agent a1, which has its data, is unre" in found.violated_rules[0].why
    )


def test_nothing_is_proposed_beside_a_running_move():
    running = Move("m", "etcd-0", MovePhase.WAITING, NOW, NOW, "resource-v0", "a1")
    found = propose_moves(
        replace(placed("a1 a1", UNIQUE), moves={"etcd-0": running}), agents("a1 a2")
    )
    assert not found.moves
    assert "etcd-0 is moving" in found.violated_rules[0].why


@pytest.mark.slow
def test_a_large_service_is_answered_in_time():
    before = " ".join(f"{zone}{number}" for zone in "ab" for number in range(150))
    free = agents(" ".join(f"{zone}{number}" for zone in "abc" for number in range(150)))
    began = time.process_time()
    assert len(moves(placed(before, BY_ZONE, UNIQUE), free)) == 100
    assert time.process_time() - began < 10
