"""Keeps a member of a standby site off the timelines that its data cannot follow.

Usage: python3 -m standby.timelines [COMMAND...]   Patroni's pre_promote; then it runs COMMAND

PostgreSQL does not start with the history file of such a timeline, so a start removes the file.
But a promotion takes the first number that has no history file, and the site's own archive may have
the source's file of that number. So the numbers are reserved just before a promotion. Any earlier,
a reservation could hide a timeline that the member has to follow.
"""

import os
import re
import signal
import subprocess
import sys
from pathlib import Path
from typing import NoReturn, Optional

import patroni_settings
import wal
import wal_rules
from backrest import archives
from backrest.repository import DATA, OWN
from instance import say

from standby import rules, source
from standby.history import History, RecoveryPoint

DROPPED = "holdfast_dropped_timeline"
"""A file in the directory of the database: the highest timeline whose history file was removed."""
ARCHIVE_SECONDS = 15
RECOVERED = re.compile(r"recovery ending location: +(\S+)\n.*ending loc's timeline: +(\d+)")
"""The minimum recovery point in the output of pg_controldata."""


def minimum_recovery_point(database: Path) -> Optional[RecoveryPoint]:
    """Return the point in pg_control; None if the data has not run as a standby yet."""
    if not (database / "global/pg_control").exists() or (database / "backup_label").exists():
        return None
    try:
        found = RECOVERED.search(patroni_settings.control_data(database))
    except (OSError, subprocess.SubprocessError) as error:  # PostgreSQL fails, too, and says why
        say(f"the position of the data is not known: {error}")
        return None
    if not found or found[2] == "0":
        return None
    return RecoveryPoint(int(found[2]), wal_rules.offset(found[1]))


def drop_foreign_histories(database: Path) -> None:
    """Remove the history files of newer timelines that the data cannot follow. A standby gets them
    when it connects to a restored source."""
    point = minimum_recovery_point(database)
    if point is None:
        return
    while (newest := History("", *wal.own_history(database))).timeline > point.timeline:
        if newest.allows_start(point):
            return
        say(f"the data here cannot follow timeline {newest.timeline} of the source")
        if newest.timeline > _highest_dropped(database):
            wal.replace_file(database / DROPPED, str(newest.timeline).encode())
        (database / f"pg_wal/{newest.timeline:08X}.history").unlink()


def reserve_used_timelines(database: Path) -> None:
    """Have the promotion of a standby site skip the timelines in the site's own archive.

    The archive decides, because another member may have archived a file that this one never had,
    and because a restore does not look past a number that the archive lacks. Without an answer,
    the member skips the timelines that it has dropped.
    """
    own, highest = wal.own_history(database)[0], _highest_dropped(database)
    if archives.ENABLED and (highest > own or _follows_source(database)):
        try:
            highest = _highest_archived(wal.system_of(database))
        except wal.Unreachable as error:
            say(f"the promotion goes on without the timelines of this site's archive: {error}")
    for timeline in range(own + 1, highest + 1):
        wal.replace_file(database / f"pg_wal/{timeline:08X}.history", wal.RESERVED)


def _highest_dropped(database: Path) -> int:
    file = database / DROPPED
    return int(file.read_text()) if file.exists() else 0


def _follows_source(database: Path) -> bool:
    """Return whether PostgreSQL still runs as part of a standby site. In a failover of a writing
    site, its restore_command reads the site's own archive."""
    command = patroni_settings.in_files(database, "postgresql.conf").get("restore_command")
    return command in (source.RESTORE, rules.NO_SOURCE["restore_command"])


def _highest_archived(system: str) -> int:
    """Return the highest timeline in this site's own archive. Raises wal.Unreachable."""

    def give_up(*_: object) -> NoReturn:
        raise wal.Unreachable(f"no answer in {ARCHIVE_SECONDS} s")

    service = os.environ["FRAMEWORK_NAME"]
    previous = signal.signal(signal.SIGALRM, give_up)
    signal.alarm(ARCHIVE_SECONDS)
    try:
        paths = OWN.files(system, "--filter=history$") if OWN else []
        if not OWN or archives.has_former(service, system):
            paths += wal.Archive(service, system, Path()).files()
    finally:
        signal.alarm(0)
        signal.signal(signal.SIGALRM, previous)
    histories = (re.match(r"([0-9A-F]{8})\.history", os.path.basename(each)) for each in paths)
    return max((int(found[1], 16) for found in histories if found), default=1)


def main(*command: str) -> None:
    try:
        reserve_used_timelines(DATA)
    except (OSError, ValueError) as error:  # a failure here would leave the site without a leader
        say(f"the promotion may reuse a timeline of the source: {error}")
    if command:
        sys.stdout.flush()
        os.execvp(command[0], command)


if __name__ == "__main__":
    main(*sys.argv[1:])
