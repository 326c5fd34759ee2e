"""The answer to a question for all tasks is long, so many services do not each ask it."""

from holdfast.core import effects as ef
from holdfast.core import events as ev
from holdfast.core.framework.inboxes import FEW_SERVICES
from holdfast.core.tasks.reconciler import PERIOD
from holdfast.mesos.messages import TaskState, TaskStatus
from tests.unit.core.framework.test_scheduler import MultiWorld


class Counting(MultiWorld):
    asked = 0

    def step(self, *events, after=0.0):
        effects = super().step(*events, after=after)
        self.asked += effects.count(ef.Reconcile(()))
        return effects


def many():
    world = Counting()
    for number in range(FEW_SERVICES + 1):
        world.now += 10
        assert world.host(f"s{number}") == 200
    world.asked = 0
    return world


def test_it_is_asked_once_in_a_period():
    world = many()
    assert world.host("another") == world.host("s0", more="changed") == 200
    assert world.asked == 0
    for _ in range(int(2.5 * PERIOD / 50)):
        world.step(ev.Tick(), after=50)
    assert world.asked == 2


def test_a_new_service_asks_if_a_task_without_a_record_may_be_its_own():
    world = many()
    status = TaskStatus("lost__node-0-server__1", TaskState.RUNNING, agent_id="agent-1")
    world.step(ev.StatusReceived(status))
    assert world.host("other") == 200
    assert world.asked == 0
    assert world.host("lost") == 200
    assert world.asked == 1
