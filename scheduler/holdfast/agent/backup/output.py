"""Passes the output of a command on to the task's log, and keeps its end."""

from __future__ import annotations

import os
import re
import select
import sys
import threading
from contextlib import suppress

_OF_TAR = re.compile(
    rb"^tar: (.*Cannot .*(xattr|attribute|ACL).*|XATTR support is not available)$", re.MULTILINE
)
"""GNU tar tells only in words that it could not read or set an attribute, and ends with 0."""

_RESULT = re.compile(rb"^RESTORED(?: PARTLY| NOTHING)?: .*", re.MULTILINE)

TAIL, PIPE_HOLDS = 4096, 1 << 20


class Output:
    """Commands write to `pipe`. It is read for as long as this program runs: what a command has
    left running may write, too."""

    def __init__(self) -> None:
        self._from, self.pipe = os.pipe()
        os.set_blocking(self._from, False)
        self._lock = threading.Lock()
        self._tail = self._of_tar = self._result = b""
        threading.Thread(target=self._follow, daemon=True).start()

    def last_line(self) -> str:
        """Return the last line of a command that has ended, and forget it."""
        self._pass_on()
        with self._lock:
            tail, self._tail = self._tail, b""
        return tail.decode("utf-8", "replace").strip().rpartition("\n")[2]

    def result(self) -> str:
        """Return the last line that reports what was restored; "" without one."""
        self._pass_on()
        return self._result.decode("utf-8", "replace")

    def lost_attribute(self) -> str:
        """Return the first warning of tar about an attribute; "" without one."""
        self._pass_on()
        return self._of_tar.decode("utf-8", "replace")

    def note_lost_attribute(self, words: str) -> None:
        """Add a warning about one that was not left to tar."""
        with self._lock:
            self._of_tar = self._of_tar or words.encode("utf-8", "replace")

    def _follow(self) -> None:
        ready = select.poll()
        ready.register(self._from, select.POLLIN)
        while ready.poll():
            self._pass_on()

    def _pass_on(self) -> None:
        with self._lock, suppress(BlockingIOError):
            text = os.read(self._from, PIPE_HOLDS)
            with suppress(OSError):  # a log on a full disk must not block the command
                os.write(sys.stderr.fileno(), text)
            found = None if self._of_tar else _OF_TAR.search(self._tail + text)
            self._of_tar = found[0] if found else self._of_tar
            self._result = (_RESULT.findall(self._tail + text) or [self._result])[-1]
            self._tail = (self._tail + text)[-TAIL:]
