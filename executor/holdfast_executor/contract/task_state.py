"""A file in the sandbox that changes whenever a task starts or ends.

The executor writes it. By it the program of backups sees that a server has restarted meanwhile.
"""

from __future__ import annotations

import os

LONGEST = 4096


def state_file(task: str) -> str:
    """Return the name of the file for the task with this `TASK_NAME`."""
    return f".{task}.state"


def read_state(task: str) -> bytes:
    """Return its content in the current folder; nothing under an executor before 0.4.0. Raises
    OSError."""
    try:
        opened = os.open(state_file(task), os.O_RDONLY | os.O_NOFOLLOW | os.O_NONBLOCK)
    except FileNotFoundError:
        return b""
    with open(opened, "rb") as file:
        return file.read(LONGEST) or b""
