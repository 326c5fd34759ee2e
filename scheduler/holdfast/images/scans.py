"""Runs the policy's scanner. A scan can outlast the request that began it."""

import subprocess
import threading
import time
from collections.abc import Collection
from concurrent.futures import Future, wait

from holdfast.engine.command import environment, run_shell
from holdfast.images.errors import ImageRefused, StillScanning
from holdfast.printable import printable
from holdfast.service.policy.images import Scanner
from holdfast.service.redact import without_logins

IDLE_SECONDS = 120.0
"""Results count for so long after the last scan: the preview of an update and the update itself
share the scans of all its images."""
MAX_AGE_SECONDS = 3600.0

SHOWN_CHARACTERS = 800

_Result = tuple[str, float]
"""Why the image is refused, or ""; and when the scan ended."""


class Scans:
    """One scan runs at a time: scanners lock their databases, and need much memory."""

    def __init__(self, stopped: threading.Event) -> None:
        self._stopped = stopped
        self._lock, self._turn = threading.Lock(), threading.Lock()
        self._scans: dict[tuple[Scanner, str], Future[_Result]] = {}

    def require(self, scanner: Scanner, image: str, deadline: float | None) -> None:
        """Return if the scanner accepts `image`, a full name with a digest.

        Raises ImageRefused, or StillScanning at `deadline`. A refusal is told once: the next
        request scans again, because the cause may have been mended.
        """
        key = (scanner, image)
        with self._lock:
            now = time.monotonic()
            self._forget_old(now)
            if key not in self._scans:
                self._scans[key] = Future()
                arguments = (scanner, image, self._scans[key])
                threading.Thread(
                    target=self._scan, args=arguments, name="scan", daemon=True
                ).start()
            scan = self._scans[key]
        if not wait([scan], None if deadline is None else max(0, deadline - now)).done:
            raise StillScanning(image)
        if why := scan.result()[0]:
            with self._lock:
                self._scans.pop(key, None)
            raise ImageRefused(why)

    def forget(self, digests: Collection[str]) -> None:
        """An update has used these results. The next one asks the scanner again."""
        with self._lock:
            for key, scan in list(self._scans.items()):
                if scan.done() and key[1].partition("@")[2] in digests:
                    del self._scans[key]

    def _forget_old(self, now: float) -> None:
        ages = {key: now - s.result()[1] if s.done() else 0.0 for key, s in self._scans.items()}
        is_idle = min(ages.values(), default=0.0) > IDLE_SECONDS
        for key, age in ages.items():
            if is_idle or age > MAX_AGE_SECONDS:
                del self._scans[key]

    def _scan(self, scanner: Scanner, image: str, result: Future[_Result]) -> None:
        why = "the scanner gave no result; see the scheduler's log"
        try:
            with self._turn:
                why = self._verdict(scanner, image)
        finally:
            result.set_result((why, time.monotonic()))

    def _verdict(self, scanner: Scanner, image: str) -> str:
        variables = {**environment({}), "IMAGE": image}
        try:
            ended = run_shell(scanner.command, variables, self._stopped, scanner.timeout)
        except (OSError, ValueError, subprocess.SubprocessError) as error:
            return f"the policy's scanner cannot be run: {error}. Check `images.scanner`"
        if ended.killed:
            return f"the scan of {image} was ended, as {ended.killed}. See `images.scanner.timeout`"
        if ended.code == 0:
            return ""
        words = without_logins(ended.output.decode(errors="replace"), anywhere=True).split()
        said = " ".join(words)
        said = f"...{said[-SHOWN_CHARACTERS:]}" if len(said) > SHOWN_CHARACTERS else said
        return (
            f"the policy's scanner refuses {image} (exit code {ended.code}). Use another image, or"
            f" mend the cause and try again. It says: {printable(said) or 'nothing'}"
        )
