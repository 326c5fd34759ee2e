"""Adds a remedy to the message of a task that failed because its agent lacks something.

The missing thing can be a program, a user, or support for the format of an image. For example, the
message "sh: 1: psql: not found" gets the addition "Install psql on agent a1, or add it to the pod's
`runtimes`". A *runtime* is a package of programs that the scheduler delivers with the task.

`cause.py` passes the message of each status update through this module, and `holdfast doctor` uses
the same texts.
"""

import re

from holdfast.mesos.status_signs import Sign, signs_in

_OF_SHELLS = re.compile(
    r"(?:(?:line|:) \d+|\b(?:ba)?sh|exec): ([\w+-][\w.+-]{0,99}): (?:command )?not found"
    r"|\benv: \W?([\w+-][\w.+-]{0,99})\W?: No such file"
)
"""Matches the error that a program is not in PATH.

The name of the program is in group 1 for the error of bash or dash, and in group 2 for that of env.
"""

_OF_SERVICES = "this agent has no "
"""The phrase with which the executor's start command and Holdfast's ready-made services report a
missing program. Their message already has the remedy, and lacks only the name of the agent."""

_NO_MANIFEST = re.compile(r"Unsupported manifest MIME type|when trying to get the manifest")
"""Matches the errors of Mesos for an OCI image. Some registries say that it is missing."""


def describe_executor_exit(host: str, error_line: str = "") -> str:
    """Return the message for an executor that has ended on `host` before it started its task.

    `error_line` is the line of the executor's output that says why; "" if that is not known.
    """
    summary = f"the executor ended on {_describe_agent(host)} before it started the task"
    if error_line:
        return f"{summary}: {with_remedy(error_line, host)}"
    return f"{summary}. `holdfast logs` tells why; often the agent lacks Python 3.8 or later"


def with_remedy(text: str, host: str, *, image: bool = False) -> str:
    """Return a failure's message with a remedy, or unchanged if it names nothing that is missing.

    `host` is the hostname of the agent, or "". `image` says that the task runs in a container
    image.
    """
    agent = _describe_agent(host)
    if _OF_SERVICES in text:
        return text.replace(_OF_SERVICES, f"{agent} has no ")
    if image and _NO_MANIFEST.search(text):
        return (
            f"{text}. Check the image's name and login. Mesos cannot pull an OCI image unless the"
            " scheduler converts its manifest: `holdfast update start SVC_YML --pull` does that, or"
            " says why it cannot"
        )
    if shell_error := _OF_SHELLS.search(text):
        program = shell_error[1] or shell_error[2]
        if image:
            return f"{text}. The image has no program {program} in its PATH"
        if program == "python3":
            alternative = "start the scheduler with --runtimes"
            return f"{text}. Install Python 3.8 or later as python3 on {agent}, or {alternative}"
        return f"{text}. Install {program} on {agent}, or add it to the pod's `runtimes`"
    # The prefix shows that the agent has written the message, and not the task.
    if Sign.UNKNOWN_USER in signs_in(text) and text.startswith("Failed to "):
        return f"{text}. Create that user on {agent}"
    return text


def _describe_agent(host: str) -> str:
    return f"agent {host}" if host else "the agent"
