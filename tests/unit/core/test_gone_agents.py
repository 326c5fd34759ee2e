"""What an uninstall does about agents that an operator has marked gone in Mesos."""

from holdfast.core import effects as ef
from holdfast.core import events as ev
from holdfast.core.operator_commands import CommandVerb
from holdfast.core.records.plan import PlanStatus
from holdfast.mesos.messages import TaskState
from tests.unit.core.test_plan_engine import build, deployed, task


def test_an_uninstall_does_not_wait_for_an_agent_marked_gone() -> None:
    world = deployed(build(task("node"), count=2))
    world.lose(1)
    world.order(CommandVerb.UNINSTALL, "db")
    world.settle(60)
    assert world.torn_down == 0
    agent = world.agents["agent-1"]
    effects = world.step(after=60)
    asked = [one for each in effects if isinstance(each, ef.Reconcile) for one in each.tasks]
    ((nobodys, _),) = [pair for pair in asked if pair[1] == "agent-1" and "none" in pair[0]]
    world._status(agent, nobodys, TaskState.GONE_BY_OPERATOR, "SOURCE_MASTER")
    world.until(lambda: world.torn_down > 0)
    world.step(ev.FrameworkRemoved())
    assert world.plan().status is PlanStatus.COMPLETE
    record = world.core.ledger.uninstalling
    assert record is not None
    assert [each.pod for each in record.forgotten] == ["db-0"]


def test_what_was_marked_gone_before_is_never_waited_for() -> None:
    world = deployed(build(task("node"), count=2))
    agent = world.agents["agent-1"]
    agent.reachable = False
    for task_id in list(agent.tasks):
        world._status(agent, task_id, TaskState.GONE_BY_OPERATOR, "SOURCE_MASTER")
    world.order(CommandVerb.UNINSTALL, "db")
    world.until(lambda: world.torn_down > 0)
