"""Runs the program that downloads, and keeps the cached files of this executor in use."""

from __future__ import annotations

import os
import sys
from collections.abc import Callable, Mapping

from holdfast_executor.contract import DOWNLOAD_NAME
from holdfast_executor.contract.causes import DISK_FULL, FETCH_FAILED, Causes
from holdfast_executor.downloads import (
    ENV_DOWNLOADS,
    FAILED,
    FULL,
    NOTE,
    PROGRESS,
    RENEW_SECONDS,
    USES,
    WARNING,
)
from holdfast_executor.output import Pump
from holdfast_executor.preparation import Failure, TaskPlan
from holdfast_executor.process import SpawnError, describe_exit, exit_code
from holdfast_executor.reactor import Reactor


class DownloadRunner:
    """`on_progress` gets texts for the tasks' statuses. `on_end` gets None if all is proven.

    `on_warning` gets the reasons why the next start would need a server.
    """

    def __init__(
        self,
        reactor: Reactor,
        log: Callable[[str], None],
        on_progress: Callable[[str], None],
        on_warning: Callable[[str], None],
        on_end: Callable[[Failure | None], None],
    ) -> None:
        self._reactor = reactor
        self._log = log
        self._on_progress = on_progress
        self._on_warning = on_warning
        self._on_end = on_end
        self._unread = b""
        self._used: list[str] = []
        self._failure: Failure | None = None

    def start(self, plan: TaskPlan, environment: Mapping[str, str]) -> None:
        pump = Pump(self._reactor, self._read)
        program = os.path.abspath(sys.argv[0])
        arguments = (sys.executable, "-SE", program, DOWNLOAD_NAME, plan.sandbox)
        try:
            pid = pump.spawn(
                arguments, {**environment, ENV_DOWNLOADS: plan.downloads}, plan.sandbox
            )
        except SpawnError as error:
            self._on_end(_broken(str(error)))
            return

        def ended(status: int) -> None:
            pump.finish()
            code = exit_code(status)
            self._reactor.call_later(RENEW_SECONDS, self._renew)
            self._on_end((self._failure or _broken(describe_exit(code))) if code else None)

        self._reactor.on_exit(pid, ended)

    def _read(self, data: bytes) -> None:
        *lines, self._unread = (self._unread + data).split(b"\n")
        for line in map(os.fsdecode, lines):
            word, _, text = line.partition(" ")
            if word == PROGRESS:
                self._on_progress(text)
            elif word == WARNING:
                self._on_warning(text)
            elif word == USES:
                self._used.append(text)
            elif word in (FAILED, FULL):
                self._failure = Failure(
                    text, Causes((DISK_FULL if word == FULL else FETCH_FAILED,))
                )
            else:
                self._log(text if word == NOTE else line)

    def _renew(self) -> None:
        """Keep the files from eviction, and from programs that remove old files in /var/tmp."""
        for path in list(self._used):
            try:
                os.utime(path, follow_symlinks=False)
            except OSError as error:
                self._used.remove(path)
                text = f"the next start may have to download again: {os.path.dirname(path)}"
                self._on_warning(f"{text} has lost a file ({error.strerror})")
        if self._used:
            self._reactor.call_later(RENEW_SECONDS, self._renew)


def _broken(why: str) -> Failure:
    return Failure(f"cannot fetch its files: {why}. Nothing was started", Causes((FETCH_FAILED,)))
