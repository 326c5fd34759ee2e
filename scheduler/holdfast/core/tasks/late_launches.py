"""Ends the tasks that run on an agent although the master does not know them.

A launch can be held up in a network partition. The master then removes the unreachable agent with
its tasks, and the agent registers again without that task. When the launch arrives afterwards, the
task runs. But the master offers its resources again, and answers a KILL only with TASK_GONE. The
task keeps the lock on its volumes, so no successor can start.

The master forwards a MESSAGE without looking for the executor, so the scheduler asks the executor
itself to kill the task. The other tasks of that executor keep running. The message answers a status
update, and is sent before the acknowledgement. An agent that drops the message, because it is
disconnected, drops the acknowledgement too, and repeats the update.
"""

from holdfast.core.effects import KillInExecutor
from holdfast.core.records.pods import Pod
from holdfast.core.records.task_records import Task
from holdfast.mesos.messages import TaskState, TaskStatus


def kills_after_update(status: TaskStatus) -> list[KillInExecutor]:
    """Return the call that kills the live task of this update, if its agent has sent the update.

    The master knows each task that it reports itself, so a KILL is enough for those.
    """
    if status.uuid is None or not status.agent_id or not status.executor_id:
        return []
    return [KillInExecutor(status.agent_id, status.executor_id, status.task_id)]


def lost_launches(old_pod: Pod, pod: Pod) -> list[Task]:
    """Return the old records of the tasks that have just become TASK_GONE, and may run even so.

    A task that was ready before its agent became unreachable is left out. Its launch has arrived
    in time, so its agent has reported it to the master if it still ran.
    """
    gone_ids = {task.id for task in pod.tasks if task.state is TaskState.GONE}
    return [
        task
        for task in old_pod.tasks
        if task.id in gone_ids and not task.dead and not (task.uncertain and task.ready)
    ]


def kills_after_loss(pod: Pod, lost_tasks: list[Task]) -> list[KillInExecutor]:
    """Return the calls for the lost tasks that have begun, and so may send no further update."""
    if pod.reservation is None or pod.executor_id is None:
        return []
    return [
        KillInExecutor(pod.reservation.agent_id, pod.executor_id, task.id)
        for task in lost_tasks
        if task.live and task.state is not TaskState.STAGING
    ]
