"""Chooses the leader after a restore was undone, on a timeline that the archive does not have.

Usage: python3 undo.py check       succeeds if Patroni's records describe the data of this member
       python3 undo.py elect PID   runs beside that Patroni until there is a leader

A restore replaces Patroni's records in ZooKeeper. By those, Patroni would find no leader among the
former volumes, or one that lacks writes. So they start with the tag `nofailover`, and compare their
positions. The same is done if the records are missing.

It needs Python 3.8 or later and nothing else.
"""

import json
import os
import signal
import subprocess
import sys
import tempfile
import time
from pathlib import Path
from typing import Any, Dict, Mapping, Optional, Tuple

import instance
import wal
import wal_rules
from backrest import archives
from backrest.repository import OWN
from database import DATABASE, SETTINGS, ask_patroni, program
from instance import NAME, say
from member import HELD, patronictl

PATRONICTL = ("patronictl", "-c", str(SETTINGS))
FEWEST_MEMBERS = 3
ROUND_SECONDS = 3.0
ASK_SECONDS = 30.0
LEASE_SECONDS = 25.0  # a little more than `ttl` in bootstrap.yml
ALL_SECONDS = 60.0  # so long it waits for the last member

Position = Tuple[int, int]
"""A timeline, and the bytes of WAL that a member has replayed."""
EMPTY = (0, 0)


def read(what: str) -> Any:
    """Return a table of patronictl. Raises SubprocessError."""
    command = (*PATRONICTL, what, "--format=json")
    return json.loads(subprocess.check_output(command, timeout=ASK_SECONDS))


def records_fit() -> bool:
    """Return whether a leader of this data has written the records. Raises SubprocessError."""
    rows = read("history")
    recorded = [wal_rules.Switch(row["TL"], row["LSN"], row["Reason"]) for row in rows]
    own = wal_rules.switches(wal.own_history(DATABASE)[1])
    if wal_rules.restores(recorded) != wal_rules.restores(own):
        return False
    if recorded:
        return True
    # The first timeline has no history. Without records, this prints nothing.
    shown = subprocess.run((*PATRONICTL, "show-config"), capture_output=True, timeout=ASK_SECONDS)
    return bool(shown.stdout.strip())


def check() -> bool:
    """Return whether the records fit. If not, wait for the end of a killed leader's lease: a member
    of the same name would take it over. Raises SubprocessError."""
    deadline = time.monotonic() + LEASE_SECONDS
    while not records_fit():
        if time.monotonic() > deadline or all(row["Role"] != "Leader" for row in read("list")):
            return False
        time.sleep(ROUND_SECONDS)
    return True


def position_of(status: Mapping[str, Any]) -> Optional[Position]:
    """Return the position in what the Patroni of a standby tells; None while it starts."""
    if status.get("role") == "uninitialized":
        return EMPTY
    replayed = status.get("xlog", {}).get("replayed_location")
    return (status["timeline"], replayed) if replayed and status.get("timeline") else None


def positions(cluster: Mapping[str, Any]) -> Dict[str, Optional[Position]]:
    """Return the position of each member; None for one that does not tell it."""
    found: Dict[str, Optional[Position]] = dict.fromkeys((NAME, *instance.peers()))
    for member in cluster["members"]:
        try:
            found[member["name"]] = position_of(ask_patroni("patroni", member["host"]))
        except OSError:
            found[member["name"]] = None
    return found


def obstacle(name: str, found: Mapping[str, Optional[Position]], has_waited: bool) -> str:
    """Return why that member must not take the lead; "" if it has all acknowledged writes.

    Two members have each of them, so one may be missing, unless another one is empty.
    """
    known = {member: position for member, position in found.items() if position}
    count = max(len(found), FEWEST_MEMBERS)
    spare = 1 if has_waited and EMPTY not in known.values() else 0
    if len(known) < count - spare:
        return f"only {len(known)} of {count} members tell how much data they have"
    best = max(sorted(known), key=known.__getitem__)
    return "" if best == name else f"{best} has the latest data, and is to lead"


def take_lead(patroni: int) -> None:
    """Have Patroni promote this member, whatever its records say. Raises Unreachable, OSError."""
    service = os.environ["FRAMEWORK_NAME"]
    if archives.ENABLED:
        with tempfile.TemporaryDirectory(prefix="wal-", dir=".") as place:
            wal.reserve_timelines(
                DATABASE, archives.opened(service, wal.system_of(DATABASE), Path(place), OWN)
            )
    HELD.write_text(json.dumps({"tags": {"nofailover": False}}))
    os.kill(patroni, signal.SIGHUP)
    time.sleep(ROUND_SECONDS)
    if not leader_of(ask_patroni("cluster")):
        patronictl("failover", service, "--candidate", NAME, "--force")  # the next round tells


def leader_of(cluster: Mapping[str, Any]) -> str:
    return next((each["name"] for each in cluster["members"] if each["role"] == "leader"), "")


def settle() -> bool:
    """Return whether the promotion of this member is complete. Raises OSError, SubprocessError.

    Patroni 3.0 writes its history again and again, without a pause, while the leader's timeline is
    not the next after its parent. So PostgreSQL is stopped, and Patroni promotes once more.
    """
    if ask_patroni("patroni").get("role") not in ("master", "primary"):
        return False
    timeline, history = wal.own_history(DATABASE)
    if timeline == 1 or not wal_rules.skips(timeline, history):
        return True
    say(f"timeline {timeline} follows those of the archive. PostgreSQL is restarted once")
    subprocess.run((program("pg_ctl"), "stop", "--mode=fast", "-D", str(DATABASE)), check=True)
    return True


def elect(patroni: int) -> None:
    """Return when there is a leader, or Patroni can choose one by itself."""
    began, told = time.monotonic(), ""
    fit: Optional[bool] = None
    found: Mapping[str, Optional[Position]] = {}
    while True:
        time.sleep(ROUND_SECONDS)
        try:
            cluster = ask_patroni("cluster")
            leader = leader_of(cluster)
            if leader:
                if leader != NAME or settle():
                    break
                continue
            fit = records_fit() if fit is None else fit
            if fit:
                break
            before, found = found, positions(cluster)
            why = obstacle(NAME, found, time.monotonic() - began > ALL_SECONDS)
            if not why and found == before:  # otherwise a member still replays its WAL
                say("this member has the latest data, and takes the lead")
                take_lead(patroni)
        except wal.Unreachable as error:
            why = f"the WAL archive must tell which timelines it has, and does not answer: {error}"
        except (OSError, subprocess.SubprocessError) as error:
            why = f"no answer: {error}"
        if why and why != told:
            say(f"waiting for a leader: {why}")
            told = why
    HELD.unlink(missing_ok=True)
    os.kill(patroni, signal.SIGHUP)


if __name__ == "__main__":
    if sys.argv[1] == "elect":
        elect(int(sys.argv[2]))
    else:
        try:
            sys.exit(0 if check() else 1)
        except subprocess.SubprocessError as error:
            instance.fail(f"Patroni's records could not be read: {error}")
