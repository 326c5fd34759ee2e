"""Waits until the processors are idle."""

import os
import time

import psutil

CALM_PERCENT = 20.0
CALM_WITHIN_SECONDS = 30.0
NO_WAIT = "BENCHMARK_NO_WAIT"
"""If this variable is set, nobody waits for an idle machine."""


def wait_for_calm() -> None:
    """Let a new cluster settle, and others finish, before the clock starts; not for ever."""
    if NO_WAIT in os.environ:
        return
    deadline = time.monotonic() + CALM_WITHIN_SECONDS
    while psutil.cpu_percent(1.0) > CALM_PERCENT and time.monotonic() < deadline:
        pass
