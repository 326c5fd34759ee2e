"""Why the work on a backup failed, as a code.

The code is the exit code of the program on the agent. So the executors of every release pass it on,
whatever they mask in the words. No value is ever changed or reused.
"""

from __future__ import annotations

from enum import IntEnum


class FailureCode(IntEnum):
    """The kinds of failures. Decisions look at these, never at a text."""

    OTHER = 1
    UNREACHABLE = 64
    """The repository does not answer, or refuses the credentials of its storage."""
    WRONG_PASSWORD = 65
    NOT_SHARED = 66
    """The folder on the agent is not the one of the scheduler."""
    LOCKED = 67
    FULL = 68
    DAMAGED = 69
    """Blocks of the backup are gone, or what was read is not what was saved."""
    NO_SUCH_BACKUP = 70
    UNSUPPORTED = 71
    """This release, or this svc.yml, cannot read the backup."""
    COMMAND_FAILED = 72
    """A command of svc.yml has failed."""
    OUT_OF_MEMORY = 73
    """The work was ended before it took the memory of the server."""
    STOPPED = 74
    TIMED_OUT = 75
    RESTORE_REFUSED = 76
    """`restore-check` says that the restore would fail."""
    HALF_RESTORED = 77
    UNDECIDED = 78
    """A test restore could not be carried out. That says nothing about the backup."""
    DENIED = 79
    """The user may not use a file or folder of a repository that is a folder."""
    LEFT_TO_ANOTHER = 80
    """The check before a stop says no, because `member` does. That is no failure."""


class Failed(Exception):
    """Why there is no backup, or why nothing was restored."""

    def __init__(self, text: str, trouble: FailureCode = FailureCode.OTHER) -> None:
        super().__init__(text)
        self.trouble = trouble

    def within(self, outcome: str) -> Failed:
        """Return the same failure, after words on what it means."""
        return Failed(f"{outcome}: {self}", self.trouble)
