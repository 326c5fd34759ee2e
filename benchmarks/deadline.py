"""Runs a command with a deadline, and ends every process that it leaves behind."""

import contextlib
import os
import subprocess
import sys
import time
from collections.abc import Mapping, Sequence
from pathlib import Path

import psutil

from benchmarks.ending import Failed
from holdfast_executor.process import become_subreaper

CLEANUP_SECONDS = 60.0
"""After SIGTERM a benchmark has this long to stop its clusters and unmount its disks."""


def run(
    command: Sequence[str], seconds: float, folder: Path, environment: Mapping[str, str]
) -> int:
    """Return the exit code, or raise Failed at the deadline. Output goes to stderr.

    This process adopts the command's orphans, so it finds daemons too. It ends all of its
    descendants, so it must have no other children.
    """
    become_subreaper()
    # In a session of its own it gets no Ctrl-C, which would come on top of SIGTERM.
    child = subprocess.Popen(
        command,
        cwd=folder,
        env=environment,
        stdin=subprocess.DEVNULL,
        stdout=sys.stderr,
        start_new_session=True,
    )
    try:
        if not _ends(child, seconds):
            raise Failed(f"it did not end within {seconds:g} s")
    finally:
        try:
            child.terminate()
            _ends(child, CLEANUP_SECONDS)
        finally:
            _kill_descendants()
    return child.returncode


def _ends(child: subprocess.Popen[bytes], seconds: float) -> bool:
    """Wait for the child. Reap orphans meanwhile: others wait until those are gone."""
    deadline = time.monotonic() + seconds
    while child.poll() is None:
        ended = os.waitid(os.P_ALL, 0, os.WEXITED | os.WNOHANG | os.WNOWAIT)
        if ended is not None and ended.si_pid != child.pid:
            os.waitpid(ended.si_pid, 0)
        elif time.monotonic() > deadline:
            return False
        else:
            time.sleep(0.05)
    return True


def _kill_descendants() -> None:
    deadline = time.monotonic() + CLEANUP_SECONDS
    while left := psutil.Process().children(recursive=True):
        if time.monotonic() > deadline:
            raise Failed(f"SIGKILL does not end the processes {[each.pid for each in left]}")
        for process in left:
            with contextlib.suppress(psutil.NoSuchProcess):
                process.kill()
        psutil.wait_procs(left, timeout=1)
