"""Writes the progress of the work to the file that the executor reads.

A thread does that, so the data never waits for it. Part of the program on agents: Python 3.8 and
the standard library are all it has.
"""

from __future__ import annotations

import os
import threading
import time
from contextlib import suppress
from typing import Callable

from holdfast.agent.backup.rules.stages import Stage
from holdfast_executor.contract import ENV_LAUNCH, progress_file

EVERY_SECONDS = 0.5
WIDTH = 64
"""Each line covers the one before."""


class ProgressFile:
    """Does nothing if the executor has not created the file."""

    def __init__(self) -> None:
        self.begin(Stage.OPEN)
        name = progress_file(os.environ.get(ENV_LAUNCH, ""))
        with suppress(OSError):
            opened = os.open(name, os.O_WRONLY | os.O_NOFOLLOW | os.O_NONBLOCK)
            threading.Thread(target=self._write, args=(opened,), daemon=True).start()

    def begin(self, stage: Stage, done: Callable[[], int] = int, total: int = 0) -> None:
        self._now = stage, done, total

    def _write(self, opened: int) -> None:
        while True:
            stage, done, total = self._now
            with suppress(OSError):  # a full disk must not end the work
                os.pwrite(opened, f"{stage.value} {done()} {total}".ljust(WIDTH).encode(), 0)
            time.sleep(EVERY_SECONDS)
