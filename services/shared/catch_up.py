"""Proves before a backup that this member has all that was committed until now.

It needs Python 3.8 or later and nothing else.
"""

import os
import time
from typing import Callable

import instance

SECONDS = float(os.environ.get("CATCH_UP_WAIT_S", "30"))
"""For a leader to answer, and again for this member to catch up."""

Lag = Callable[[], str]
"""Returns how this member is behind a fixed position, "" if it has reached it. Raises OSError."""

AskLeader = Callable[[], Lag]
"""Learns the position of the leader. Raises OSError if no leader can be asked."""


def require(ask_leader: AskLeader) -> None:
    """For `member`: end the program unless this member is proven to have caught up."""
    if why := _catch_up(ask_leader):
        instance.fail(f"may be behind: {why}")


def before_backup(ask_leader: AskLeader) -> None:
    """For `command`: end the program if this member stays behind, so that another one is asked.

    Without a leader the backup is made of what there is, with the warning `may-lack-writes`.
    """
    if why := _catch_up(ask_leader):
        instance.say(f"the backup may lack the latest writes: {why}")
        with open(os.environ["BACKUP_NOTES"], "a") as notes:
            notes.write(f"MAY_LACK_WRITES={' '.join(why.split())[:200]}\n")


def _catch_up(ask_leader: AskLeader) -> str:
    """Return why no leader can be asked, "" once this member has caught up, or end the program."""
    deadline = time.monotonic() + SECONDS
    while True:
        try:
            lag = ask_leader()
            break
        except OSError as error:
            if time.monotonic() > deadline:
                return f"no leader could be asked: {error}"
        time.sleep(0.5)
    wait(lag)
    return ""


def wait(lag: Lag) -> None:
    """Return once this member has caught up. End the program if that takes too long."""
    deadline = time.monotonic() + SECONDS
    while why := _ask(lag):
        if time.monotonic() > deadline:
            instance.fail(f"is still behind after {SECONDS:g} s, so it makes no backup: {why}")
        time.sleep(0.2)


def _ask(lag: Lag) -> str:
    try:
        return lag()
    except OSError as error:
        return f"no answer: {error}"
