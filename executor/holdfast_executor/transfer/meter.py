"""Writes the sender's progress to the file that the executor follows."""

from __future__ import annotations

import os
import threading
import time

from holdfast_executor.contract import ENV_LAUNCH, progress_file
from holdfast_executor.contract.transfer import COPY
from holdfast_executor.transfer import forecast
from holdfast_executor.transfer.inventory import Inventory
from holdfast_executor.transfer.rsync import Pace

EVERY_SECONDS = 0.5
FIRST_SECONDS = 1.5
"""If the first scan takes longer, the first reports tell what it has found so far."""
WIDTH = 100
_FLAGS = os.O_WRONLY | os.O_CREAT | os.O_NOFOLLOW | os.O_NONBLOCK


class Meter:
    """`pause` is the measured estimate; `pass_began` is set during a pass that may exceed it."""

    def __init__(self, inventory: Inventory, pace: Pace, limit: int) -> None:
        self._inventory, self._pace, self._limit = inventory, pace, limit
        self.stage = COPY
        self.pause: float | None = None
        self.pass_began: float | None = None
        self._totals = inventory.totals
        self._scanned = False
        self._batch: tuple[int, int, int] | None = None
        self._news = threading.Event()

    def enter(self, stage: str) -> None:
        self.stage = stage
        self._news.set()

    def scanned(self) -> None:
        self._totals = self._inventory.totals
        if not self._scanned:
            self._scanned = True
            self._news.set()

    def sending(self, left: int, size: int) -> None:
        """Note that a batch of `size` bytes begins, and that this pass has `left` bytes to go."""
        self._batch = left, size, self._pace.sent

    def run(self) -> None:
        """Write the line twice a second, and at once when the stage changes."""
        path = progress_file(os.environ.get(ENV_LAUNCH, ""))
        self._news.wait(FIRST_SECONDS)
        complained = False
        while True:
            self._news.clear()
            try:
                with open(os.open(path, _FLAGS, 0o600), "wb") as file:
                    file.write(self._line().ljust(WIDTH).encode())
            except OSError as error:  # a full disk is a reason to move, and may have room later
                if not complained:
                    os.write(2, f"progress is not shown: {error.strerror}\n".encode())
                complained = True
            self._news.wait(EVERY_SECONDS)

    def _line(self) -> str:
        stage = self.stage
        totals = self._totals if self._scanned else self._inventory.totals
        left, size, before = self._batch or (totals.data, 0, 0)
        done = max(0, totals.data - left + min(size, self._pace.sent - before))
        pause, began = self.pause, self.pass_began
        if pause is None:
            pause = forecast.guessed_pause(
                totals.files, totals.recent_files, totals.recent_size, self._limit
            )
        if began is not None:
            pause = max(pause, time.monotonic() - began)
        return f"{stage} {min(done, totals.data)} {totals.data} {pause:.2f}"
