"""Checks that the Mesos agent of this machine calls the driver."""

from __future__ import annotations

import os
import shutil
from pathlib import Path
from typing import Iterator, Mapping

from holdfast import __version__
from holdfast.agent.ceph.dvdcli import is_ours
from holdfast.agent.ceph.findings import FAILED, OK, WARNING, Finding
from holdfast.agent.ceph.places import keys_folder, own_file, run_folder

ISOLATORS = ("filesystem/linux", "docker/volume")
SUBJECT = "Mesos agent"

_PROGRAMS = ("mesos-agent", "mesos-slave")
_FLAG = f"--isolation=...,{','.join(ISOLATORS)}"


def agent_findings(pid: int | None) -> Iterator[Finding]:
    """Yield a finding for the process `pid`, or for each one that is named like an agent."""
    every = (int(each) for each in os.listdir("/proc") if each.isdigit())
    agents = [pid] if pid else [each for each in every if _program(each) in _PROGRAMS]
    if not agents:
        yield Finding(WARNING, SUBJECT, f"none runs. Start it with {_FLAG}, and check again")
    for each in agents:
        yield _judged(each)


def _judged(pid: int) -> Finding:
    words = _words(pid, "cmdline")
    if not words:
        return Finding(FAILED, SUBJECT, f"there is no process {pid}")
    variables = dict(each.partition("=")[::2] for each in _words(pid, "environ"))
    flags = [each.partition("=")[2] for each in words if each.startswith("--isolation=")]
    isolation = flags[-1] if flags else variables.get("MESOS_ISOLATION", "")
    if isolation.startswith("file://") and os.path.isfile(isolation[len("file://") :]):
        isolation = Path(isolation[len("file://") :]).read_text()
    if missing := [each for each in ISOLATORS if each not in isolation.strip().split(",")]:
        return Finding(
            FAILED, SUBJECT, f"it lacks {' and '.join(missing)}. Restart it with {_FLAG}"
        )
    path = variables.get("PATH", os.defpath)
    called = shutil.which("dvdcli", path=path)
    if called is None or not is_ours(Path(called)):
        return Finding(
            FAILED,
            SUBJECT,
            f"it calls {called or 'no dvdcli'}, because its PATH is {path}. Type `holdfast storage"
            " install --folder FOLDER` with the first folder of those",
        )
    own = _settings(os.environ)
    if other := [f"{key}={each}" for key, each in _settings(variables).items() if each != own[key]]:
        return Finding(
            WARNING if any(keys_folder(variables).glob("*.keyring")) else FAILED,
            SUBJECT,
            f"it has {' '.join(other)}, unlike this check. Repeat the command with that",
        )
    if Path(called).read_bytes() != own_file().read_bytes():
        return Finding(
            WARNING,
            SUBJECT,
            f"it calls {called}, which is not that of Holdfast {__version__}. Type `holdfast"
            f" storage install --folder {Path(called).parent}`",
        )
    return Finding(OK, SUBJECT, f"it has the isolators, and calls {called}")


def _settings(variables: Mapping[str, str]) -> dict[str, object]:
    """Return what a driver with these variables goes by."""
    return {
        "HOLDFAST_STORAGE_KEYS": keys_folder(variables).resolve(),
        "HOLDFAST_STORAGE_RUN": run_folder(variables),
        "HOLDFAST_STORAGE_CLIENT": variables.get("HOLDFAST_STORAGE_CLIENT", ""),
    }


def _program(pid: int) -> str:
    return os.path.basename(next(iter(_words(pid, "cmdline")), ""))


def _words(pid: int, name: str) -> list[str]:
    try:
        content = Path(f"/proc/{pid}/{name}").read_bytes()
    except OSError:  # it has ended
        return []
    return [os.fsdecode(each) for each in content.split(b"\0") if each]
