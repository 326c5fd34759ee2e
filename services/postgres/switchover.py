"""Hands the lead to a standby: the `switchover` of the endpoint `primary`.

The scheduler sends this file to the leader, which may still run an earlier definition. So it
imports no file of the service. It needs Python 3.8 or later and nothing else.
"""

import base64
import fcntl
import json
import os
import re
import signal
import ssl
import subprocess
import sys
import time
import urllib.request
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from functools import lru_cache
from pathlib import Path
from typing import Any, Callable, Dict, List, Mapping, Optional
from urllib.error import HTTPError

NAME, HOST = os.environ["POD_INSTANCE"], os.environ["MESOS_CONTAINER_IP"]
CANDIDATES = [each.partition("=")[0] for each in os.environ["SWITCHOVER_CANDIDATES"].split(",")]
SECONDS = float(os.environ["SWITCHOVER_SECONDS"])
BEGAN = time.monotonic()
PROMOTION_SECONDS = 30.0
GRACE_SECONDS = 3.0  # as in senders.py
OUTSIDE_SENDER = re.compile(rb"postgres: (\S+: )?walsender (?!replication \S+\(\d+\))")
"""The title of a process that sends WAL to a client that is no member."""

LEADING = ("leader", "standby_leader")
SYNCHRONOUS = ("sync_standby", "quorum_standby")
COUNT = "synchronous_node_count"
FORMER_COUNT = "holdfast_former_synchronous_node_count"
"""In Patroni's settings while COUNT is raised: the value to go back to, or 0 for none."""

# Commits of the new leader wait until a standby streams from it. Patroni can take seconds for that,
# so these statements do it first. They only save time. What ALTER SYSTEM has set must stay: Patroni
# finds the standby as it wants it, and leaves the former leader in postgresql.conf. It removes both
# settings itself when it next writes that file.
AWAIT_PROMOTION = """
SET statement_timeout = '{seconds:.0f}s';
DO $$ BEGIN WHILE pg_is_in_recovery() LOOP PERFORM pg_sleep(0.02); END LOOP; END $$;
SELECT pg_create_physical_replication_slot(name, true) FROM unnest('{{{slots}}}'::name[]) AS name
WHERE name NOT IN (SELECT slot_name FROM pg_replication_slots);
"""
PREPARE_TO_FOLLOW = """
SELECT regexp_replace(current_setting('primary_conninfo'), ' host=[^ ]+', ' host={host}') AS target,
       current_setting('primary_slot_name') AS slot \\gset
"""
FOLLOW = """
ALTER SYSTEM SET primary_conninfo = :'target';
ALTER SYSTEM SET primary_slot_name = :'slot';
DO $$ BEGIN FOR attempt IN 1..25 LOOP
    PERFORM pg_reload_conf(), pg_sleep(0.2); -- after a failure it would sleep
    EXIT WHEN EXISTS (SELECT FROM pg_stat_wal_receiver WHERE status = 'streaming');
END LOOP; END $$;
"""

Members = Mapping[str, Mapping[str, Any]]


@lru_cache(maxsize=None)
def opener() -> urllib.request.OpenerDirector:
    trust = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    trust.load_verify_locations("member.ca")
    return urllib.request.build_opener(
        urllib.request.ProxyHandler({}), urllib.request.HTTPSHandler(context=trust)
    )


def patroni(
    page: str, method: str = "GET", body: Optional[Mapping[str, Any]] = None, host: str = HOST
) -> str:
    """Return the answer of a member's Patroni. Raises OSError."""
    login = base64.b64encode(f"patroni:{os.environ['PATRONI_RESTAPI_PASSWORD']}".encode())
    request = urllib.request.Request(
        f"https://{host}:{os.environ['PATRONI_PORT']}/{page}",
        None if body is None else json.dumps(body).encode(),
        method=method,
    )
    request.add_unredirected_header("Authorization", f"Basic {login.decode()}")
    try:
        with opener().open(request, timeout=SECONDS if method == "POST" else 10) as answer:
            return str(answer.read().decode())
    except HTTPError as error:
        raise ConnectionError(f"Patroni says: {error.read().decode().strip()}") from None


def psql(host: str, sql: str) -> "subprocess.Popen[bytes]":
    """Begin a session with that member, and send these statements. Their errors are in its log."""
    connection = (
        f"host={host} port={os.environ['POSTGRES_PORT']} dbname=postgres user=patroni"
        " sslmode=verify-ca sslrootcert=member.ca sslcert=member.crt sslkey=member.key"
        " connect_timeout=5"
    )
    folder = os.environ["POSTGRES_BIN"]
    program = "psql" if folder == "runtime" else f"{folder}/psql"
    command = (program, "-Xq", "--set", "ON_ERROR_STOP=1", connection)
    nowhere = subprocess.DEVNULL
    session = subprocess.Popen(command, 0, stdin=subprocess.PIPE, stdout=nowhere, stderr=nowhere)
    send(session, sql)
    return session


def send(session: "subprocess.Popen[bytes]", sql: str) -> None:
    assert session.stdin is not None
    with suppress(BrokenPipeError):  # it could not connect, and Patroni does its work
        session.stdin.write(sql.encode())


def members() -> Members:
    """Return the members by name. Raises OSError unless this one leads."""
    told = json.loads(patroni("cluster"))
    if told.get("pause"):
        raise ConnectionError("Patroni is paused: type `holdfast connect patronictl -- resume`")
    found: Dict[str, Mapping[str, Any]] = {each["name"]: each for each in told["members"]}
    if found.get(NAME, {}).get("role") not in LEADING:
        raise ConnectionError(f"for Patroni, {NAME} is not the leader")
    return found


def running_standbys(known: Members) -> List[str]:
    return [n for n in known if n != NAME and known[n]["state"] in ("running", "streaming")]


def successor() -> str:
    """Return a candidate that has all acknowledged writes. Raises OSError.

    Patroni promotes only a synchronous standby. If that is another one, all become synchronous.
    """
    settings, is_raised = json.loads(patroni("config")), False
    while time.monotonic() < BEGAN + SECONDS / 2:
        known = members()
        standbys = running_standbys(known)
        synchronous = [name for name in standbys if known[name]["role"] in SYNCHRONOUS]
        fit = synchronous if settings.get("synchronous_mode") else standbys
        for name in (name for name in CANDIDATES if name in fit):
            return name
        if synchronous and not is_raised and any(name in standbys for name in CANDIDATES):
            raise_count(settings, len(known) - 1)
            is_raised = True
        time.sleep(0.25)
    raise ConnectionError(
        f"{' or '.join(CANDIDATES)} has not become a synchronous standby, so it may lack writes."
        " Type `holdfast connect patronictl -- list`"
    )


def raise_count(settings: Mapping[str, Any], standbys: int) -> None:
    former = settings.get(FORMER_COUNT, settings.get(COUNT, 0))
    patroni("config", "PATCH", {COUNT: standbys, FORMER_COUNT: former})


def restore_count() -> None:
    """Undo `raise_count`, also that of an earlier run. Raises OSError."""
    former = json.loads(patroni("config")).get(FORMER_COUNT)
    if former is not None:
        patroni("config", "PATCH", {COUNT: former or None, FORMER_COUNT: None})


def hand_over(name: str) -> None:
    """Have Patroni shut this leader down cleanly, and promote that standby. Raises OSError."""
    known = members()
    if known[NAME]["role"] == "standby_leader":  # nobody is promoted, and no commit waits
        order_switchover(name)
        return
    host = known[name]["host"]
    others = [other for other in running_standbys(known) if other != name]
    slots = ",".join(other.replace("-", "_") for other in others)
    promotion = psql(host, AWAIT_PROMOTION.format(seconds=SECONDS, slots=slots) + "\\q\n")
    standbys = [psql(known[each]["host"], PREPARE_TO_FOLLOW.format(host=host)) for each in others]
    with ThreadPoolExecutor(3) as pool:
        order = pool.submit(order_switchover, name)
        if not Path("senders.py").exists():
            pool.submit(end_outside_senders, order.done)
        pool.submit(keep_awake, host, lambda: order.done() or promotion.poll() is not None)
        while promotion.poll() is None and not order.done():
            time.sleep(0.02)
        if order.done() and order.exception() is None:  # the standby has the lock, and is promoted
            with suppress(subprocess.TimeoutExpired):
                promotion.wait(PROMOTION_SECONDS)
        for session in standbys:
            send(session, (FOLLOW if promotion.poll() == 0 else "") + "\\q\n")
    promotion.kill()
    for session in standbys:
        with suppress(subprocess.TimeoutExpired):  # a standby that hangs is not needed
            session.wait(10)
        session.kill()
    order.result()


def order_switchover(name: str) -> None:
    """Return when another member has the lock. Raises OSError."""
    try:
        patroni("switchover", "POST", {"leader": NAME, "candidate": name})
    except ConnectionError as error:
        # It says so after 20 s, and goes on: the checkpoint of a busy server takes longer.
        if "status unknown" in str(error):
            if not is_handed_over(BEGAN + SECONDS):
                late = "Patroni has not completed it in time, and may still do so"
                raise ConnectionError(late) from None
        # It also says this if it sees that the order is gone before it sees the new leader.
        elif "Switchover failed" not in str(error) or not is_handed_over(time.monotonic() + 3):
            raise


def is_handed_over(deadline: float) -> bool:
    """Return whether another member has the lock by then."""
    while time.monotonic() < deadline:
        with suppress(OSError):  # the next answer tells
            if lock_holder() not in (NAME, None):
                return True
        time.sleep(0.25)
    return False


def keep_awake(host: str, is_over: Callable[[], bool]) -> None:
    """Have that member's Patroni look at ZooKeeper often, once this one has given up its lock.

    It can miss that moment, and would then sleep for its `loop_wait`. It wakes up at each order to
    change the settings, also if that changes nothing.
    """
    while not is_over():
        time.sleep(0.15)
        with suppress(OSError):  # it then wakes up by itself
            if not is_serving() and lock_holder() != NAME:
                patroni("config", "PATCH", {"holdfast_nothing": None}, host)


def end_outside_senders(is_over: Callable[[], bool]) -> None:
    """Disconnect clients that hold up the shutdown, on a leader that has no senders.py yet."""
    since = time.monotonic()
    while time.monotonic() < BEGAN + SECONDS:
        found = outside_senders()
        if not found:
            if is_over():
                return
            since = time.monotonic()
        elif time.monotonic() > since + GRACE_SECONDS:
            for sender in found:
                with suppress(ProcessLookupError):
                    os.kill(sender, signal.SIGTERM)
        time.sleep(0.25)


def outside_senders() -> List[int]:
    """Return the ids of the server's processes with the title OUTSIDE_SENDER, if it shuts down."""
    words, found = [], []
    with suppress(FileNotFoundError):
        words = Path("data/postgres/postmaster.pid").read_bytes().split()
    if words[-1:] == [b"stopping"]:
        for process in Path("/proc").glob("[0-9]*"):
            with suppress(OSError):  # it has ended
                is_child = b"\nPPid:\t%b\n" % words[0] in (process / "status").read_bytes()
                if is_child and OUTSIDE_SENDER.match((process / "cmdline").read_bytes()):
                    found.append(int(process.name))
    return found


def lock_holder() -> Optional[str]:
    """Return the member that ZooKeeper names as the leader. Raises OSError."""
    known = json.loads(patroni("cluster"))["members"]
    return next((each["name"] for each in known if each["role"] in LEADING), None)


def is_serving() -> bool:
    """Return whether this member's server takes connections. Raises OSError."""
    with suppress(FileNotFoundError):
        return "ready" in Path("data/postgres/postmaster.pid").read_text().split()[-1:]
    return False


def main() -> None:
    os.environ["HOME"] = os.getcwd()  # libpq looks for files there
    # If this command is killed, adjust.py sees that by the lock, and calls `restore_count` for it.
    fcntl.flock(os.open("patroni", os.O_RDONLY), fcntl.LOCK_SH)
    try:
        try:
            hand_over(successor())
        finally:
            restore_count()
    except OSError as error:
        sys.exit(str(error))


if __name__ == "__main__":
    main()
