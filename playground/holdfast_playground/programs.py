"""Finds an installed `mesos-master` and `mesos-agent`, and asks them what they support."""

import os
import re
import subprocess
from dataclasses import dataclass
from pathlib import Path
from typing import Final

from holdfast_playground import cgroups
from holdfast_playground.errors import PlaygroundError

CONTAINERIZER: Final = "mesos-containerizer"
FETCHER: Final = "mesos-fetcher"
EXEC_SUBSYSTEM: Final = "container_exec"
ANSWER_SECONDS: Final = 120.0


@dataclass(frozen=True, slots=True)
class Programs:
    """An installed Mesos or clusterd."""

    master: str
    agent: str
    launcher_dir: str
    """The directory with its containerizer, fetcher and executors."""
    version: str
    supports_cgroups_v2: bool
    guards_sessions: bool
    """Its agents run checks and `holdfast exec` in containers only with EXEC_SUBSYSTEM."""


def find(directory: Path) -> Programs:
    """Return the programs in a directory, or below that prefix. Raises PlaygroundError."""
    master, agent = (_program(directory, name) for name in ("mesos-master", "mesos-agent"))
    version = re.search(r"\b\d+\.\d+\.\d+", _output(master, "--version"))
    if version is None:
        raise PlaygroundError(f"`{master} --version` prints no version of Mesos.")
    usage = " ".join(_output(agent, "--help").split())
    supports_cgroups_v2 = "cgroups v2" in usage
    if supports_cgroups_v2 and (misplaced := cgroups.misplaced_v2()):
        raise PlaygroundError(
            f"{agent} does not start on a machine that mounts both versions of cgroups. As root, "
            f"type `unshare --mount sh -c 'umount {misplaced} && exec bash'`. That shell sees only "
            "v1: repeat this command there, and give the playground's other commands there, too."
        )
    return Programs(
        master=str(master),
        agent=str(agent),
        launcher_dir=str(_launcher_dir(agent, usage)),
        version=version[0],
        supports_cgroups_v2=supports_cgroups_v2,
        guards_sessions=EXEC_SUBSYSTEM in usage,
    )


def _program(directory: Path, name: str) -> Path:
    for folder in (directory, directory / "sbin", directory / "bin"):
        if (folder / name).is_file() and os.access(folder / name, os.X_OK):
            return (folder / name).absolute()
    raise PlaygroundError(
        f"There is no program {name} in {directory}, or in its sbin or bin. Name the directory "
        "that has mesos-master and mesos-agent, such as /usr/sbin."
    )


def _launcher_dir(agent: Path, usage: str) -> Path:
    """Return the directory of the agent's helpers: beside it, or else where it was built for."""
    home = agent.resolve().parent
    candidates = [home, home.parent / "libexec" / "mesos"]
    if default := re.search(r"--launcher_dir=.*?\(default: (\S+)\)", usage):
        candidates.append(Path(default[1]))
    for candidate in candidates:
        if (candidate / CONTAINERIZER).exists() and (candidate / FETCHER).exists():
            return candidate
    raise PlaygroundError(
        f"{agent} needs {CONTAINERIZER} and {FETCHER}, which are not in "
        f"{' or '.join(map(str, candidates))}. Install Mesos completely."
    )


def _output(program: Path, flag: str) -> str:
    """Return what a program prints. Like in a cluster, it gets none of the user's variables."""
    try:
        result = subprocess.run(
            [program, flag],
            env={"PATH": os.defpath},
            stdin=subprocess.DEVNULL,
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            text=True,
            errors="replace",
            check=False,
            timeout=ANSWER_SECONDS,
        )
    except (OSError, subprocess.TimeoutExpired) as error:
        raise PlaygroundError(f"Cannot run {program}: {error}") from error
    if result.returncode != 0:
        last_line = result.stdout.strip().rpartition("\n")[2]
        raise PlaygroundError(
            f"`{program} {flag}` ended with {result.returncode}: {last_line}. It must work "
            "without variables such as LD_LIBRARY_PATH."
        )
    return result.stdout
