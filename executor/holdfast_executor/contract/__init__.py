"""All that scheduler and executor share. This module has the names of variables and files."""

from __future__ import annotations

SANDBOX_IN_CONTAINER = "/mnt/mesos/sandbox"
"""The path of the sandbox in a task's own container, as in Mesos."""

ENV_TASK_ID = "MESOS_TASK_ID"
ENV_SANDBOX = "MESOS_SANDBOX"
ENV_CONTAINER_IP = "MESOS_CONTAINER_IP"
ENV_LAUNCH = "HOLDFAST_LAUNCH"
"""Set by the executor to a value that is unique for each launch; marks the processes of the
task.
"""

ENV_ATTACHED = "HOLDFAST_ATTACHED"
"""Marks the processes of a command that an operator runs beside the task, in the same way."""

ENV_CONTAINER = "HOLDFAST_CONTAINER"
"""Tells a command next to the executor the mark of the container that it can enter."""

ENV_SECRET_VARIABLES = "HOLDFAST_SECRET_VARIABLES"
"""The names of secret variables, separated by commas. Their values are never printed."""
ENV_SECRET_FILES = "HOLDFAST_SECRET_FILES"
"""The files in the sandbox that the agent creates from secrets, separated by commas."""

ENV_VOLUMES = "HOLDFAST_VOLUMES"
"""The volumes in the sandbox, separated by commas. `bootstrap` does not write to them by
accident.
"""

ENV_RUNTIME_PATH = "HOLDFAST_RUNTIME_PATH"
"""The folders that the start command has put at the front of PATH."""
RUNTIMES_FOLDER = ".runtimes"
"""The folder of the sandbox with a link to each runtime."""

CONFIG_TEMPLATE_PREFIX = "CONFIG_TEMPLATE_"
CONFIG_TEMPLATE_FOLDER = "config-templates"
FETCHED_FOLDER = ".fetched"
"""The folder for files that the agent fetches for the service; each file has a numbered folder. No
volume can have this name.
"""
BOOTSTRAP_NAME = "bootstrap"
UNPACK_NAME = "unpack"
DOWNLOAD_NAME = "download"
DOWNLOADS_LABEL = "holdfast_downloads"
"""The label of an ExecutorInfo with the files of `downloads.py`."""
ARCHIVE_NAME = "holdfast-executor.pyz"

NOTE_SECONDS = 10
MAX_NOTES = 50_000
"""The maximum for each output file: about 1 MB, or six days of continuous output."""


def progress_file(mark: str) -> str:
    """Return the name of the file to which the launch with that ENV_LAUNCH writes its progress."""
    return f".progress-{mark}"


def notes_of(name: str) -> str:
    """Return the name of the file that records when each part of `name` was written."""
    return f".{name}.times"
