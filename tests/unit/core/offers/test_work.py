"""The work that offers make grows with the agents and instances, not with their square.

It is counted in function calls, which are the same on any machine.
"""

import itertools
import sys
from collections.abc import Callable
from dataclasses import replace
from typing import Any

import pytest

from holdfast.core.instances.replace import REPLACED_BY_OPERATOR
from holdfast.core.offers.unexpected_resources import UnexpectedResources
from holdfast.core.offers.unused_reservations import agents_that_refuse
from holdfast.core.placement.pool import AgentPool
from holdfast.core.records.framework_ids import FrameworkIds
from holdfast.core.records.ledger import Ledger
from holdfast.core.records.load import open_ledger
from holdfast.core.records.pods import Pod, Retired
from holdfast.core.records.task_records import Task
from holdfast.mesos.messages import TaskState
from tests.unit.core.made_up_offers import offer, service
from tests.unit.core.placement.test_records import HELD

FEW, MANY = 20, 100
SURPLUS = 1.5
"""How much more than in proportion the work may grow."""


def calls(work: Callable[[], Any]) -> int:
    """How many functions it calls."""
    count = itertools.count()
    sys.setprofile(lambda frame, event, argument: "call" in event and next(count))
    try:
        work()
    finally:
        sys.setprofile(None)
    return next(count)


def refused(instances: int) -> Ledger:
    """Each instance was refused by its agent again and again, and has left another one before."""
    ledger = open_ledger({}, service(instances), FrameworkIds("framework"))
    for number in range(instances):
        held = replace(
            HELD, resource_id=f"id-{number}", agent_id=f"agent-{number}", volumes=(), used=False
        )
        task = Task("node", f"task-{number}", ledger.target_id, TaskState.DROPPED, failure_count=3)
        pod = Pod("db", number, held, (task,))
        left = replace(held, resource_id=f"left-{number}")
        ledger.put_retired(
            Retired(f"left-{number}", replace(pod, reservation=left), REPLACED_BY_OPERATOR, 0.0)
        )
        ledger.put_pod(pod)
    return ledger


def whom_agents_refuse(instances: int) -> Callable[[], Any]:
    ledger = refused(instances)
    return lambda: [agents_that_refuse(ledger, pod) for pod in ledger.pods.values()]


def what_is_left_behind(instances: int) -> Callable[[], Any]:
    unexpected = UnexpectedResources(refused(instances))
    pools = [AgentPool([offer(number)]) for number in range(instances)]
    return lambda: [unexpected.cleanup_operations(pool, [], 0.0) for pool in pools]


def what_no_record_knows(instances: int) -> Callable[[], Any]:
    unexpected = UnexpectedResources(refused(instances))
    pools = [AgentPool([offer(number, reserved=[unknown(number)])]) for number in range(instances)]
    for pool in pools:
        unexpected.cleanup_operations(pool, [], 0.0)
    assert len(unexpected.quarantined) == instances
    return lambda: [unexpected.cleanup_operations(pool, [], 1.0) for pool in pools]


def unknown(number: int) -> dict[str, Any]:
    """Memory that is reserved for the service, and that no record explains."""
    labels = {"labels": [{"key": "resource_id", "value": f"unknown-{number}"}]}
    reservation = {"type": "DYNAMIC", "role": "db-role", "labels": labels}
    scalar = {"name": "mem", "type": "SCALAR", "scalar": {"value": 32}}
    return scalar | {"reservations": [reservation]}


@pytest.mark.parametrize("work", [whom_agents_refuse, what_is_left_behind, what_no_record_knows])
def test_work_grows_in_proportion(work: Callable[[int], Callable[[], Any]]) -> None:
    few, many = calls(work(FEW)), calls(work(MANY))
    assert many / few < MANY / FEW * SURPLUS, (few, many)
