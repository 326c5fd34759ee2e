"""An instance stays on the agent that replays the log of its volume."""

import pytest

from holdfast.agent.ceph.rules.faults import Fault, StorageError
from holdfast.core.events import StatusReceived
from holdfast.core.operator_commands import CommandVerb
from holdfast.core.records.plan import PlanStatus
from holdfast.mesos.messages import TaskState, TaskStatus
from tests.unit.core.replicated.test_instances import Stored, read


@pytest.mark.parametrize(("fault", "agents"), [(Fault.REPLAYING, 1), (Fault.UNREACHABLE, 5)])
def test_only_a_replay_is_waited_for_on_its_agent(fault, agents):
    world = Stored(read(), 7)
    world.until(lambda: world.status() is PlanStatus.COMPLETE)
    assert world.order(CommandVerb.POD_FAILOVER, "node-0", force=True) == 200
    tried = []
    for _ in range(5):
        world.until(lambda: world.pod("node-0").has_live_tasks)
        task, held = world.task("node-0", "server"), world.pod("node-0").reservation
        tried.append(held.agent_id)
        del world.agent_of_pod("node-0").tasks[task.id]
        status = TaskStatus(
            *(task.id, TaskState.FAILED),
            agent_id=held.agent_id,
            source="SOURCE_AGENT",
            reason="REASON_CONTAINER_LAUNCH_FAILED",
            message=StorageError(fault, "it takes long").line(),
        )
        world.step(StatusReceived(status))
    assert len(set(tried)) == agents
