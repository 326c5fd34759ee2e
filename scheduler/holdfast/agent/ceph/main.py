"""Chooses the job of the program by its first argument."""

from __future__ import annotations

import os
import sys
import time
from importlib import import_module
from typing import NoReturn

from holdfast.agent.ceph.rules.faults import StorageError

_JOBS = {
    "holdfast-request": "serve",
    "holdfast-watch": "watcher",
    "holdfast-replay": "replay_keeper",
    "holdfast-backup": "backup_copy",
    "install": "install",
    "check": "check",
    "accept": "accept",
}
"""The modules by argument. All else is a call of Mesos to `dvdcli`."""
WATCH_AFTER_SECONDS = 2.0
"""The mount has just done the watcher's job, and its imports would slow down the task's start."""


def main() -> NoReturn:
    """Exit without waiting for Ceph's threads, which may wait for a cluster that is away."""
    arguments = sys.argv[1:]
    job = _JOBS.get(arguments[0]) if arguments else None
    if job == "watcher":
        time.sleep(WATCH_AFTER_SECONDS)
    module = import_module(f"holdfast.agent.ceph.{job or 'dvdcli'}")
    try:
        code = module.run(arguments[1:] if job else arguments)
    except StorageError as error:
        end = "\n" if sys.stderr.isatty() else ""  # Mesos would put it into the task's status
        sys.stderr.write(f"Error: {error.text}.\n" if job else error.line() + end)
        code = 1
    sys.stdout.flush()
    sys.stderr.flush()
    os._exit(code)
