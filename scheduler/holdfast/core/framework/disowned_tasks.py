"""Ends the tasks that run on an agent although the master does not know them.

A launch can be held up in a network partition. The master then removes the unreachable agent with
its tasks, and the agent registers again without that task. When the launch arrives afterwards, the
task runs, but the master has *disowned* it: it offers the task's resources again, and answers a
KILL only with TASK_GONE. The task keeps the lock on its volumes, so no successor can start.

The master forwards a SHUTDOWN without looking for the executor. So that is the one call that
reaches such a task. The data stays on the volumes, where the successor finds it.
"""

from collections.abc import Iterator

from holdfast.core import effects as ef
from holdfast.core.records.unrecorded import is_live_status
from holdfast.mesos.messages import TaskState, TaskStatus


class DisownedTasks:
    """Compares what the agents say about the framework's tasks with what the master says."""

    def __init__(self) -> None:
        self._shutdowns: dict[str, ef.ShutDownExecutor] = {}
        """The call that would end each task that its agent has last reported as live, by id."""

    def on_status_update(self, status: TaskStatus) -> Iterator[ef.Effect]:
        """Yield a SHUTDOWN if the master does not know a task that its agent reports as live."""
        is_from_agent = status.uuid is not None
        if is_live_status(status):
            if is_from_agent and status.agent_id and status.executor_id:
                call = ef.ShutDownExecutor(status.agent_id, status.executor_id)
                self._shutdowns[status.task_id] = call
            return

        # The agent reports the end of a task before the master forgets that task. And an
        # unreachable agent tells the master of all its tasks when it registers again.
        shutdown = self._shutdowns.pop(status.task_id, None)
        if shutdown is not None and status.state is TaskState.GONE and not is_from_agent:
            yield shutdown
            yield ef.Log(
                f"shutting down the executor of {status.task_id}: its agent has reported the task"
                " as running, but the master does not know it"
            )
