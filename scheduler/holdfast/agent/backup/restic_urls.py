"""Finds the folders of a repository by its URL.

Part of the program on agents, and used by the scheduler: Python 3.8 and the standard library are
all it has.
"""

from __future__ import annotations

import os
from pathlib import Path
from typing import Sequence

from holdfast.agent.backup import permissions
from holdfast.agent.backup.rules.failure_codes import Failed, FailureCode

URL = "RESTIC_REPOSITORY"

SHARED = "holdfast-backups"
"""The file that tells a repository's folder from one where its disk is not mounted."""


def urls_of(url: str, folder: str) -> list[str]:
    """Return where a folder may be. The first with a repository counts; a new one gets the last.

    rest-server allows two levels of folders, of which one may be the user's. Other servers of that
    protocol allow any, and have the folders that releases before 0.4.0 made.
    """
    flat = [f"{url}/{folder.replace('/', '~')}"] if url.startswith("rest:") else []
    return list(dict.fromkeys([f"{url}/{folder}", *flat]))


def path_of(url: str) -> str | None:
    """Return the folder of this machine that restic takes a URL for; None for other storage."""
    if url.startswith("local:"):
        return url[len("local:") :]
    return url if url.startswith(("/", "../")) or ":" not in url else None


def volume_with(path: str, volumes: Sequence[str]) -> str:
    """Return the volume that a folder is in, by whichever link or mount; "" if there is none."""
    real = Path(path).resolve()
    above = [each for each in (real, *real.parents) if os.path.exists(each)]
    known = filter(os.path.exists, volumes)
    return next((name for name in known if any(each.samefile(name) for each in above)), "")


def is_of_mesos(path: str) -> bool:
    """Return whether a folder is in a volume of Mesos, or in the work directory of this agent and
    on its disk."""
    real = os.path.realpath(path)
    work = os.getcwd().rpartition("/slaves/")[0]
    if work and f"{real}/".startswith(f"{work}/"):
        return os.stat(real).st_dev == os.stat(work).st_dev or f"{work}/volumes/" in real
    return "/volumes/roles/" in real


def must_be_shared(path: str) -> None:
    """Raise Failed unless the folder of a repository is the one that the scheduler has marked."""
    if not os.path.isabs(path):
        raise Failed(
            f"the `url` {path} is another folder for each task. Use an absolute path",
            FailureCode.NOT_SHARED,
        )
    try:
        os.stat(os.path.join(path, SHARED))
    except PermissionError:
        raise permissions.denial(path, path, os.geteuid(), of_service=True) from None
    except OSError:
        raise Failed(
            f"the repository's folder lacks the scheduler's file {SHARED}. Is its disk mounted?"
            f" Nothing was read or written in {path}",
            FailureCode.NOT_SHARED,
        ) from None
