"""Stands in for the Mesos master in tests of the engine and of the core."""

from holdfast.core import events as ev
from holdfast.core.tasks.echo import asks_for_echo
from holdfast.mesos.channel import SENT
from holdfast.mesos.messages import TaskState, TaskStatus


def answer(task_id):
    """Return what the master says of a task that it does not know."""
    return ev.StatusReceived(TaskStatus(task_id, TaskState.UNKNOWN))


def step_with_echo(scheduler, events, now):
    """Make a step. If it asks for an echo, answer at once, and return the effects of both steps."""
    effects = scheduler.step(events, now)
    if echoes := [answer(each.tasks[0][0]) for each in effects if asks_for_echo(each)]:
        others = [each for each in effects if not asks_for_echo(each)]
        return others + step_with_echo(scheduler, echoes, now)
    return effects


class MadeUpMaster:
    """The engine's `Master`. It takes each call by itself, and keeps no event back."""

    def call(self, message):
        return SENT

    def call_all(self, messages):
        return map(self.call, messages)

    def teardown(self):
        raise AssertionError("nothing is torn down here")

    def update_framework(self):
        return SENT

    def framework_update(self):
        return self.update_framework

    def has_unread(self):
        return False

    def silence(self):
        return 0.0
