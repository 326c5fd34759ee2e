"""Chooses how agents isolate containers: plain processes, or cgroups and namespaces."""

import os
import subprocess
from typing import Final, Literal

from holdfast_playground import cgroups
from holdfast_playground.cgroups import Cgroups
from holdfast_playground.errors import PlaygroundError
from holdfast_playground.spec import Launcher

POSIX_ISOLATION: Final = "filesystem/posix,posix/cpu,posix/mem,posix/rlimits"
LINUX_ISOLATION: Final = (
    "filesystem/linux,docker/runtime,cgroups/cpu,cgroups/mem,namespaces/pid,posix/rlimits,"
    "volume/sandbox_path"
)
NEEDS_ROOT: Final = "it needs root. Type `sudo -i` or `su -`, and repeat the command there"
NEEDS_MACHINE: Final = "Use a virtual machine, or a container that is privileged"


def choose(asked: Launcher, supports_v2: bool = False) -> Literal["posix", "linux"]:
    """Return the launcher to use. `supports_v2` says whether the agents support cgroups v2.

    Raises PlaygroundError if `linux` was requested but does not work.
    """
    if asked == "posix":
        return "posix"
    obstacle = obstacle_to_linux(supports_v2)
    if obstacle is None:
        return "linux"
    if asked == "linux":
        raise PlaygroundError(
            f"The linux launcher does not work here: {obstacle}. With --launcher posix (or "
            "auto), containers are plain processes, without images and limits."
        )
    return "posix"


def obstacle_to_linux(supports_v2: bool = False) -> str | None:
    """Return why the linux launcher does not work here, and the remedy; None if it works.

    Tries what the agent will do.
    """
    if os.geteuid() != 0:
        return NEEDS_ROOT
    try:
        unshared = subprocess.run(
            ["unshare", "--mount", "--pid", "--fork", "true"],
            capture_output=True,
            text=True,
            check=False,
            timeout=10,
        )
    except FileNotFoundError:
        return "the command unshare is missing. Install the package util-linux"
    if unshared.returncode != 0:
        return f"it cannot create namespaces ({unshared.stderr.strip()}). {NEEDS_MACHINE}"
    if why := cgroups.why_unusable(cgroups.available(supports_v2)):
        return f"{why}. {NEEDS_MACHINE}"
    return None


def possible_isolators(wanted: str, used: Cgroups, supports_v2: bool) -> str:
    """Return an agent's `--isolation` without the cgroups that this machine cannot give it."""
    if used.enforce_limits:
        return wanted
    isolators = [name for name in wanted.split(",") if not name.startswith("cgroups")]
    if supports_v2:
        # Such an agent aborts without an isolator for cgroups. This one needs no controller of v2.
        isolators.append("cgroups/devices")
    return ",".join(isolators)
