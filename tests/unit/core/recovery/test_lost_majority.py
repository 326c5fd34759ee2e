"""Without a majority nothing advises a replacement that cannot join."""

import pytest

from holdfast.api.routes.recover import recover_body
from holdfast.core.recovery.decision import why_replacement_cannot_join
from holdfast.core.recovery.failure import FailureCause, InstanceFailure
from holdfast.ready_made import FILE, SERVICES
from holdfast.service.load import load
from tests.sampling import sample
from tests.unit.core.recovery.test_policy import POLICY, databases, is_replaced, lost
from tests.unit.core.test_plan_engine import deployed

WAY = "type `holdfast backup now`"


def told(world):
    return recover_body(world.core.view(world.now), world.now)


@pytest.mark.parametrize("policy", [None, POLICY])
@pytest.mark.parametrize(("count", "bearable"), [(2, 0), (3, 1), (4, 1), (5, 2)])
def test_recover_and_the_conditions_name_the_way_out_instead(count, bearable, policy):
    spec = databases(count, replacement=policy, lost_majority=WAY, max_unavailable=count)
    world = deployed(spec, agents=count + 1)
    for index in range(bearable):
        lost(world, f"db-{index}")
    assert len(told(world)["actions"]) == bearable
    assert WAY not in str(told(world))

    lost(world, f"db-{bearable}")
    world.settle(5, after=1000.0)
    body = told(world)
    assert body["actions"] == []
    assert all(WAY in str(body[part]) for part in ("waiting", "conditions", "failures"))
    assert "pod replace" not in str(body)
    assert not is_replaced(world)


def test_instances_that_an_update_has_yet_to_add_make_no_majority():
    world = deployed(databases(3, replacement=None, lost_majority=WAY), agents=3)
    for name in ("db-0", "db-1"):
        lost(world, name)
    world.start(databases(5, replacement=None, lost_majority=WAY))
    world.settle()
    assert told(world)["actions"] == []
    assert "2 of 3 instances of db are lost" in str(told(world))


def test_instances_that_one_survivor_can_fill_are_replaced():
    world = deployed(databases(replacement=None, min_serving_copies=2), agents=4)
    for name in ("db-0", "db-1"):
        lost(world, name)
    assert len(told(world)["actions"]) == 2


def test_an_empty_instance_counts_as_lost_and_one_that_restarts_does_not():
    (spec,) = databases(lost_majority=WAY).pods
    for cause, is_lost in (
        (FailureCause.MARKED_GONE, True),
        (FailureCause.DRAINED, True),
        (FailureCause.DOWN, False),
    ):
        failures = {
            "db-0": InstanceFailure(cause=cause, since=0.0, agent_id="a", host="h", lost=is_lost)
        }
        assert bool(why_replacement_cannot_join(spec, failures, {"db": {"db-1"}})) is is_lost


@pytest.mark.parametrize(
    "name",
    sample(
        [
            "cassandra",
            "ceph",
            "etcd",
            "hdfs",
            "kafka",
            "nats",
            "rabbitmq",
            "redis-sentinel",
            "seaweedfs",
            "zookeeper",
        ]
    ),
)
def test_each_ready_made_service_with_a_quorum_has_its_way_out(name):
    pods = load(SERVICES / name / FILE, {}).pods
    (way,) = (pod.lost_majority for pod in pods if pod.lost_majority)
    assert "'Lost majority'" in way
    assert "# Lost majority\n" in (SERVICES / name / "README.md").read_text()
