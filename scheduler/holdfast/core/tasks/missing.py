"""Names the agent and the remedy when a task fails because a program or a user is missing."""

import re

from holdfast.mesos.status_signs import Sign, signs_in

_OF_SHELLS = re.compile(
    r"(?:(?:line|:) \d+|\b(?:ba)?sh|exec): ([\w+-][\w.+-]{0,99}): (?:command )?not found"
    r"|\benv: \W?([\w+-][\w.+-]{0,99})\W?: No such file"
)
"""How bash, dash and env say that a program is not in PATH."""
_OF_SERVICES = "this agent has no "
"""How the start command and the ready-made services say it. Their line has the remedy."""
_NO_MANIFEST = re.compile(r"Unsupported manifest MIME type|when trying to get the manifest")
"""How Mesos fails on an OCI image. Some registries tell it that there is no such image."""


def not_started(host: str, output: str = "") -> str:
    """Say that an executor ended before its task began. `output` is the line that tells why."""
    ended = f"the executor ended on {_agent(host)} before it started the task"
    if output:
        return f"{ended}: {with_remedy(output, host)}"
    return f"{ended}. `holdfast logs` tells why; often the agent lacks Python 3.8 or later"


def with_remedy(text: str, host: str, *, image: bool = False) -> str:
    """Return the message of a failure on that agent, with what to install if it lacks something."""
    agent = _agent(host)
    if _OF_SERVICES in text:
        return text.replace(_OF_SERVICES, f"{agent} has no ")
    if image and _NO_MANIFEST.search(text):
        return (
            f"{text}. Check the image's name and login. Mesos cannot pull an OCI image unless the"
            " scheduler converts its manifest: `holdfast update start SVC_YML --pull` does that, or"
            " says why it cannot"
        )
    if found := _OF_SHELLS.search(text):
        program = found[1] or found[2]
        if image:
            return f"{text}. The image has no program {program} in its PATH"
        if program == "python3":
            other_way = "start the scheduler with --runtimes"
            return f"{text}. Install Python 3.8 or later as python3 on {agent}, or {other_way}"
        return f"{text}. Install {program} on {agent}, or add it to the pod's `runtimes`"
    if Sign.UNKNOWN_USER in signs_in(text) and text.startswith("Failed to "):
        return f"{text}. Create that user on {agent}"
    return text


def _agent(host: str) -> str:
    return f"agent {host}" if host else "the agent"
