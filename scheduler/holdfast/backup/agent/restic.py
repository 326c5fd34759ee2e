"""Runs restic, which the scheduler sends, on the repository of one pod instance.

Part of the program on agents, and used by the scheduler: Python 3.8 and the standard library are
all it has.
"""

from __future__ import annotations

import hashlib
import json
import os
import re
import socket
import subprocess
import time
import urllib.request
from contextlib import suppress
from typing import Any, Callable, Mapping

from holdfast.backup.agent.commands import FOLDER, Failed, die_with_parent, make_own_folder
from holdfast.backup.agent.snapshots import seconds

BLOCK = 1 << 20
STALE_SECONDS = 1800

REMOVING = os.path.join(FOLDER, "removing")
"""The id of the last process that removed data: if it was killed, its lock is still there."""

MISSING = re.compile(r"[Nn]o such file|does(n't| not) exist|[Nn]ot found|NoSuch|\b404\b")
"""Matches the words of restic for a repository that is not there. `Is there a repository` may also
mean that it cannot reach one."""


def fetch(url: str, sha256: str) -> str:
    """Return the path of restic, which is fetched from the scheduler unless it is there."""
    make_own_folder()
    program = os.path.abspath(os.path.join(FOLDER, "restic-" + sha256))
    if os.path.exists(program):
        return program
    partial = f"{program}.{os.getpid()}"
    try:
        with urllib.request.urlopen(url, timeout=60) as answer, open(partial, "wb") as file:
            digest = hashlib.sha256()
            for block in iter(lambda: answer.read(BLOCK), b""):
                digest.update(block)
                file.write(block)
        if digest.hexdigest() != sha256:
            raise Failed("restic was changed on its way from the scheduler")
        os.chmod(partial, 0o700)
        os.replace(partial, program)
    except OSError as error:
        why = getattr(error, "reason", error)  # urllib wraps it
        why = getattr(why, "strerror", None) or why
        raise Failed(f"restic could not be fetched from the scheduler: {why}") from error
    finally:
        with suppress(FileNotFoundError):
            os.unlink(partial)
    return program


def repository_of(environment: Mapping[str, str], folder: str) -> dict[str, str]:
    """Return what restic needs to work on one folder, which is a repository of its own."""
    return {**environment, "RESTIC_REPOSITORY": f"{environment['RESTIC_REPOSITORY']}/{folder}"}


class Restic:
    """Runs restic on one repository."""

    def __init__(
        self, program: str, environment: Mapping[str, str], masked: Callable[[str], str] = str
    ) -> None:
        """`masked` removes credentials from errors; on agents the executor does that."""
        self._masked = masked
        self._program = program
        self._environment = dict(environment)

    def start(self, *arguments: str, **streams: Any) -> subprocess.Popen[bytes]:
        """Start it. It dies with this program, so that it never takes half a stream for a whole."""
        return subprocess.Popen(
            [self._program, *arguments],
            env=self._environment,
            preexec_fn=die_with_parent,
            **streams,
        )

    def run(self, *arguments: str, input: bytes = b"", note: str = os.devnull) -> bytes:
        """Return what it says. Its process id is written to the file `note`. Raises Failed with its
        last words."""
        pipe = subprocess.PIPE
        process = self.start(*arguments, stdin=pipe, stdout=pipe, stderr=pipe)
        with open(note, "w") as file:
            file.write(str(process.pid))
        output, errors = process.communicate(input)
        if process.returncode != 0:
            why = self._masked(last_words(errors, process.returncode))
            raise Failed(f"restic {arguments[0]}: {why}")
        return output

    def open(self) -> None:
        """Make the repository of this instance if there is none, and remove the locks that its
        killed runs have left."""
        try:
            self.unlock(own=True)
        except Failed as error:
            if not MISSING.search(str(error)):
                raise
            self.run("init")

    def unlock(self, own: bool = False) -> None:
        """Remove the locks that killed runs have left. `own`: only this instance backs up here.

        `restic unlock` alone sends SIGHUP to whichever process has the number of a killed one by
        now, which may be the database.
        """
        ids = self.run("list", "locks", "--no-lock").decode().split()
        locks = [json.loads(self.run("cat", "lock", id_, "--no-lock")) for id_ in ids]
        if locks and all(is_left_behind(lock, own) for lock in locks):
            self.run("unlock", "--remove-all")

    def remove(self, *snapshots: str) -> None:
        """Remove them, and what only they have, with the repository locked for all others."""
        self.run("forget", "--prune", *snapshots, note=REMOVING)

    def snapshots(self) -> list[dict[str, Any]]:
        """Return all that is in the repository; nothing without one."""
        try:
            found: list[dict[str, Any]] = json.loads(self.run("snapshots", "--json", "--no-lock"))
        except Failed as error:
            if not MISSING.search(str(error)):
                raise
            return []
        return found


def is_left_behind(lock: Mapping[str, Any], own: bool) -> bool:
    """Return whether nobody can be at work with it. restic renews locks every five minutes.

    In its `own` repository an instance makes one backup at a time. But it may have been replaced on
    another machine, and a scheduler on this one may be removing data.
    """
    if time.time() - seconds(lock["time"]) > STALE_SECONDS:
        return True
    if not own or lock["hostname"] != socket.gethostname():
        return False
    return not lock["exclusive"] or _removed_last(lock["pid"])


def _removed_last(pid: int) -> bool:
    """Return whether that was the process by which the last run here removed data."""
    try:
        with open(REMOVING) as file:
            return file.read() == str(pid)
    except FileNotFoundError:
        return False


def last_words(errors: bytes, code: int) -> str:
    """Return what is worth telling of the errors of restic."""
    lines: list[str] = [line for line in errors.decode("utf-8", "replace").splitlines() if line]
    return " ".join(lines[-4:]) or f"exit code {code}"
