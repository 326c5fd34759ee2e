"""Finds the tables whose file is gone. The server goes on without them, also after a restart, and
mariadb-backup leaves them out without a word.

It needs Python 3.8 or later and nothing else but MariaDB.
"""

import subprocess
import time
from typing import Set, Tuple

import instance
from mariadb_state import DATABASE, LOGIN

TABLES = "SELECT table_id, name FROM information_schema.innodb_sys_tables WHERE space > 0"
"""Those with a file of their own, by its name without the ending."""
SECONDS = 120.0
CHANGE_SECONDS = 2.0
"""A table that is being created, renamed or dropped lacks its file for a shorter time."""


def without_file() -> Set[Tuple[str, str]]:
    """Return the name and id of each table that has no file now. Raises OSError."""
    command = ("mariadb", *LOGIN, "--batch", "--skip-column-names", f"--execute={TABLES}")
    try:
        done = subprocess.run(
            command, cwd=DATABASE, capture_output=True, text=True, timeout=SECONDS
        )
    except subprocess.TimeoutExpired:
        raise TimeoutError("the server does not list its tables") from None
    if done.returncode:
        raise ConnectionError(done.stderr.strip())
    # An .isl file leads to a table with a DATA DIRECTORY.
    return {
        (name, id_)
        for id_, _, name in (row.partition("\t") for row in done.stdout.splitlines())
        if "/#sql" not in name
        and not any((DATABASE / f"{name}.{ending}").exists() for ending in ("ibd", "isl"))
    }


def loss() -> str:
    """Return which tables have lost their file, with the remedy; otherwise "". Raises OSError."""
    lost = without_file()
    if lost:
        time.sleep(CHANGE_SECONDS)
        lost &= without_file()
    if not lost:
        return ""
    more = f" and {len(lost) - 1} more" if len(lost) > 1 else ""
    return (
        f"the file of its table {min(lost)[0][:60]}{more} is GONE. If others can read it, type"
        f" `holdfast pod replace {instance.NAME}`. Otherwise do not restart it, and see"
        " 'Monitoring' in the README"
    )
