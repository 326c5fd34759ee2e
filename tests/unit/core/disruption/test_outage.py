"""What a service loses while instances are down."""

from dataclasses import replace

import pytest

from holdfast.core.disruption.outage import LossKind, ServingInstances
from holdfast.core.roles.status import RoleStatus
from holdfast.service.model import Goal
from tests.unit.api.pictures import MEMBER, SERVICE, pod


def losses(count, least, taken, *, down=None, going=(), leader=None, placed=None):
    spec = replace(SERVICE.pods[0], count=count, min_serving_copies=least)
    pods = {f"etcd-{n}": pod(n) for n in range(placed or count)}
    roles = {"primary": RoleStatus(leader)}
    serving = ServingInstances(replace(SERVICE, pods=(spec,)), pods, down or {}, going, roles)
    return [
        (one.code, one.service_down) for one in serving.outages_without(f"etcd-{n}" for n in taken)
    ]


@pytest.mark.parametrize(
    ("count", "least", "taken", "expected"),
    [
        (1, None, [0], [(LossKind.LAST_INSTANCE, True)]),
        (3, None, [0, 1], []),
        (3, None, [0, 1, 2], [(LossKind.LAST_INSTANCE, True)]),
        (3, 2, [0], []),
        (3, 2, [0, 1], [(LossKind.MAJORITY, True)]),
        (2, 2, [0], [(LossKind.MAJORITY, True)]),
        (2, 1, [0], []),
        (5, 2, [0, 1, 2], []),
        (5, 2, [0, 1, 2, 3], [(LossKind.COPIES, True)]),
        (5, 5, [0], [(LossKind.COPIES, False)]),
        (3, 2, [], []),
    ],
)
def test_what_is_lost(count, least, taken, expected):
    assert losses(count, least, taken) == expected


def test_only_instances_that_serve_and_stay_count():
    lost = [(LossKind.MAJORITY, True)]
    assert losses(3, 2, [0], down={"etcd-1": False}) == lost
    assert losses(3, 2, [0], going=["etcd-1"]) == lost
    assert losses(3, 2, [0], placed=2) == lost
    assert losses(3, 2, [0], down={"etcd-1": True}) == [], "it has restarted, and serves"
    assert losses(3, 2, [0], going=["etcd-0"]) == []
    assert losses(1, None, [0], down={"etcd-0": False}) == [], "it is down already"
    assert losses(1, None, [0], placed=2) == [(LossKind.LAST_INSTANCE, True)], (
        "the other is surplus"
    )


def test_the_leader_is_named_while_another_one_can_take_over():
    assert losses(3, 2, [0], leader="etcd-0") == [(LossKind.LEADER, False)]
    assert losses(3, 2, [1], leader="etcd-0") == []
    assert losses(3, 2, [0, 1], leader="etcd-0") == [(LossKind.MAJORITY, True)]


def test_the_service_is_not_down_without_its_tools_or_finished_jobs():
    tool = replace(MEMBER, ports=(), volumes=())
    tools = replace(SERVICE.pods[0], type="tools", count=1, tasks=(tool,))
    job = replace(tools, type="job", tasks=(replace(MEMBER, goal=Goal.ONCE),))
    pods = {"tools-0": pod(0, type="tools"), "job-0": pod(0, type="job")}

    def down(*specs):
        serving = ServingInstances(replace(SERVICE, pods=specs), pods, {}, (), {})
        return [each.service_down for each in serving.outages_without(pods)]

    assert down(*SERVICE.pods, tools, job) == [False]
    assert down(tools) == [True]
