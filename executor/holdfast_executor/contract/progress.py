"""The progress of the task of a backup or a move, and the message that takes it to the scheduler.

The executor creates the file `progress_file`. The task writes a line to it twice a second, with its
stage and two numbers: "save 1048576 5000000". The sender of a move adds `pause`. Under an executor
before 0.5.0 there is no file.
"""

from __future__ import annotations

import math
from typing import NamedTuple

from holdfast_executor.contract import framework_message

_KEY = "progress"


class Progress(NamedTuple):
    """The task has `done` so much of the `total` of its `stage`; a total of 0 is not known.

    `rate` is per second, and None at first. `done` has not changed for `idle` seconds.
    `pause` is how many seconds the last pass of a move would take now, with its verification.
    """

    stage: str
    done: int
    total: int
    rate: float | None
    idle: float
    pause: float | None = None


def encode(task_id: str, progress: Progress) -> str:
    """Return the data of a message to the scheduler."""
    return framework_message.encode(_KEY, {"task": task_id, **progress._asdict()}, [])


def decode(data: str) -> tuple[str, Progress] | None:
    """Return what `encode` was given; None for any other message. Later keys are ignored."""
    try:
        found = framework_message.decode(_KEY, data)
        rate = None if found["rate"] is None else float(found["rate"])
        done, total, idle = int(found["done"]), int(found["total"]), float(found["idle"])
        pause = None if found.get("pause") is None else float(found["pause"])
        numbers = (done, total, rate or 0.0, idle, pause or 0.0)
        if not all(math.isfinite(number) and 0 <= number < 1 << 63 for number in numbers):
            return None
        stage = str(found["stage"])[:40]
        return str(found["task"]), Progress(stage, done, total, rate, idle, pause)
    except (ValueError, TypeError, KeyError, OverflowError):
        return None
