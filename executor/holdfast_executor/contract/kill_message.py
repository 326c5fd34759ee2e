"""The message with which the scheduler kills a task that the master may not know.

The master drops a KILL of such a task, but forwards a message to any executor. No feature is
required for it: an executor of an earlier release ignores the message, and still gets the KILL of
each task that the master knows.
"""

from __future__ import annotations

from holdfast_executor.contract import framework_message

_KEY = "kill"


def encode(task_id: str) -> str:
    """Return the data of a message that kills the task."""
    return framework_message.encode(_KEY, {"task_id": task_id}, ())


def decode(data: str) -> str | None:
    """Return the id of the task to kill, or None for another kind of message."""
    try:
        task_id = framework_message.decode(_KEY, data).get("task_id")
    except ValueError:
        return None
    return task_id if isinstance(task_id, str) else None
