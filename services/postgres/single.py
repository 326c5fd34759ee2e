"""A single PostgreSQL on a replicated volume: a member that needs no others.

Usage: python3 single.py create|run|watch|check|elect PID

create  hook of an empty volume: permits a new database
run     prepares the volume, which may come from another agent, and then runs the member
watch   answers the disruption check, which only refuses programs of another major version
check   succeeds if Patroni's records describe this data; elect: otherwise takes the lead

The storage admits one writer, and has each commit in several copies. So this server waits for no
standby, and its data is always the one that counts.

It needs Python 3.8 or later and nothing else.
"""

import json
import os
import subprocess
import sys
from pathlib import Path
from typing import Any, Callable, Dict, NoReturn

import instance
import member
import patroni_settings
import undo
import wal
from database import DATABASE, NEW, SETTINGS

ALONE: Dict[str, Any] = {
    "synchronous_mode_strict": False,
    # Patroni also records WAL that no commit has flushed. A failover loses that, which is no lag.
    "maximum_lag_on_failover": 1 << 50,
}
"""Patroni's settings that differ from bootstrap.yml."""


def create() -> None:
    member.create()
    if subprocess.call(("sync", "--file-system", "data")):  # it must survive a failover
        wal.sync(NEW.parent)  # coreutils before 8.24 lack that option


def drop_foreign_lock(database: Path) -> None:
    """Remove the postmaster.pid of another sandbox, whose server can no longer write here.

    Its process id may belong to any process of this machine, and then PostgreSQL would not start.
    """
    lock = database / "postmaster.pid"
    if lock.exists():
        folder = lock.read_text(errors="replace").splitlines()[1:2]
        if [os.path.realpath(each) for each in folder] != [os.path.realpath(database)]:
            instance.say("the former server has not shut down. PostgreSQL recovers from its WAL")
            lock.unlink()


def run() -> NoReturn:
    if os.geteuid() == 0:
        member.become_user()
    drop_foreign_lock(DATABASE)
    for_new = SETTINGS / "single.yml"  # Patroni reads it after bootstrap.yml
    for_new.unlink(missing_ok=True)
    if (DATABASE / "PG_VERSION").exists():
        saved = patroni_settings.saved(DATABASE)
        if saved.get("synchronous_mode_strict"):  # it comes from a backup of several members
            patroni_settings.save(DATABASE, {**saved, **ALONE})
    elif NEW.exists():
        for_new.write_text(json.dumps({"bootstrap": {"dcs": ALONE}}))
    member.UNDO = (sys.executable, "single.py")
    member.BESIDE.append((sys.executable, "single.py", "watch"))
    member.run()


def watch() -> None:
    os.environ["WATCH_PORT"] = os.environ["CHECK_PORT"]
    instance.watch(member.other_programs)


def records_fit(of_members: Callable[[], bool] = undo.records_fit) -> bool:
    """A restored snapshot can be on an earlier timeline, from which Patroni promotes nobody."""
    recorded = max((row["TL"] + 1 for row in undo.read("history")), default=1)
    return wal.own_history(DATABASE)[0] >= recorded and of_members()


def choose_alone() -> None:
    """Let undo.py wait for this member, and for no other."""
    undo.FEWEST_MEMBERS, undo.ALL_SECONDS = 1, float("inf")
    undo.records_fit = records_fit


def check() -> None:
    choose_alone()
    try:
        sys.exit(0 if undo.check() else 1)
    except subprocess.SubprocessError as error:
        instance.fail(f"Patroni's records could not be read: {error}")


def elect(patroni: str) -> None:
    choose_alone()
    undo.elect(int(patroni))


if __name__ == "__main__":
    os.environ["HOME"] = os.getcwd()  # libpq looks for files there
    commands: Dict[str, Callable[..., None]] = {
        each.__name__: each for each in (create, run, watch, check, elect)
    }
    if len(sys.argv) < 2 or sys.argv[1] not in commands:
        sys.exit(f"usage: python3 single.py {'|'.join(commands)}")
    commands[sys.argv[1]](*sys.argv[2:])
