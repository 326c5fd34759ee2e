"""Adjusts this member's Patroni to what happens in the cluster.

Usage: python3 adjust.py PID   runs beside that Patroni

- It gives Patroni the declared rules of pg_hba.
- It makes way for a synchronous standby in another zone than the leader's.
- It sets back the number of synchronous standbys that a killed switchover has raised.
- It frees a Patroni 3.0 that waits for a standby which it has yet to let in.
- It closes new records in ZooKeeper to other clients.
- It fits the WAL that is kept for absent standbys to the disk.
- It ends the queries that hold up this member's promotion.
- It has this standby follow a new leader at once, because commits wait for that.

It needs Python 3.8 or later and nothing else.
"""

import fcntl
import json
import os
import shutil
import signal
import ssl
import subprocess
import sys
import time
from base64 import b64encode
from contextlib import suppress
from typing import Any, Collection, List, Mapping, NoReturn, Optional
from urllib.request import HTTPSHandler, ProxyHandler, Request, build_opener

import pg_hba
import store_login
from database import DATABASE, SETTINGS, ask_patroni, here, psql_command, put
from instance import HOST, NAME, say
from member import HAS_SITES, SECONDS, ZONE, has_replayed, zone_tags
from patroni_settings import OWN_FILES, in_files, parameters
from store import Store, host_of, parsed

ROUND_SECONDS = 2.0
STEADY_SECONDS = 60.0  # longer than an update needs from the last standby to the switchover
ASIDE_SECONDS = 30.0
ABANDONED_SECONDS = 30.0  # Patroni may still carry out the order of the killed command
COUNT, FORMER_COUNT = "synchronous_node_count", "holdfast_former_synchronous_node_count"
"""As in switchover.py, which imports nothing."""
KEEP, OWN_KEEP, LEAST_KEPT_MB = "wal_keep_size", "holdfast_wal_keep_size", 256
"""Patroni takes KEEP only from ZooKeeper. OWN_KEEP is the value that the service has set last."""
RETRY, RETRY_AFTER = "wal_retrieve_retry_interval", "1s"  # as in bootstrap.yml
FREE = """
SELECT pg_cancel_backend(pid) FROM pg_stat_activity WHERE application_name = 'Patroni'
  AND usename = 'patroni' AND wait_event = 'SyncRep' AND query = 'SELECT pg_catalog.txid_current()'
"""
"""After a promotion Patroni 3.0 commits this empty transaction, and only then makes the slots of
the standbys. If it has happened to set hint bits, the commit waits for a standby, for ever."""
END_QUERIES = """
SELECT count(pg_terminate_backend(pid)) FROM pg_stat_activity
WHERE backend_type = 'client backend' AND usename <> 'patroni' AND xact_start IS NOT NULL
  AND pg_is_in_recovery() AND EXISTS (SELECT FROM pg_stat_activity WHERE backend_type = 'startup'
    AND (wait_event_type IN ('Lock', 'BufferPin') OR wait_event LIKE 'RecoveryConflict%'))
"""
"""A promotion first replays all WAL. That waits for conflicting queries for as long as
max_standby_streaming_delay says, and nobody can write meanwhile."""

Members = Mapping[str, Mapping[str, Any]]


def better_standbys(members: Members, leader: str, synchronous: Collection[str]) -> List[str]:
    """Return the standbys in other zones, if this one shares the leader's and none of them is
    synchronous. `members` has their records."""
    tags = {name: each.get("tags") or {} for name, each in members.items()}
    zone = tags.get(leader, {}).get("zone")
    if leader == NAME or not zone or tags.get(NAME, {}).get("zone") != zone:
        return []
    elsewhere = [name for name in sorted(tags) if tags[name].get("zone") not in (None, zone)]
    if set(elsewhere) & set(synchronous):
        return []
    return [n for n in elsewhere if not tags[n].get("nosync") and not tags[n].get("nofailover")]


class Since:
    """Tells for how many seconds something has been true."""

    def __init__(self) -> None:
        self._began: Optional[float] = None

    def seconds(self, is_true: bool) -> float:
        now = time.monotonic()
        self._began = None if not is_true else self._began or now
        return now - (self._began or now)


class Adjuster:
    def __init__(self, patroni: int) -> None:
        self._patroni, self._store = patroni, Store()
        self._in_way, self._abandoned = Since(), Since()
        self._must_reload, self._leader = False, ""

    def run(self) -> NoReturn:
        while True:
            time.sleep(ROUND_SECONDS)
            try:
                self._adjust()
                self._follow_new_leader()
            except OSError:  # the checks report a Patroni or a ZooKeeper that does not answer
                self._in_way.seconds(False)

    def _adjust(self) -> None:
        is_aside = False
        try:
            if settings := self._store.object("config"):
                self._must_reload |= put(SETTINGS / pg_hba.FILE, pg_hba.text(SETTINGS, settings))
                self._restore_count(settings)
                self._free_patroni(settings)
                self._free_promotion(settings)
                store_login.protect(self._store)
                self._fit_kept_wal()
                self._retry_sooner()
                is_aside = self._steps_aside(settings)
        finally:
            self._must_reload |= put(ZONE, zone_tags(nosync=is_aside))
        if self._must_reload:
            ask_patroni("config")  # the signal would end a Patroni that is still starting
            os.kill(self._patroni, signal.SIGHUP)
            self._must_reload = False

    def _follow_new_leader(self) -> None:
        """Wake Patroni when the lock changes hands. Patroni 4 does not watch a free lock."""
        deadline = time.monotonic() + (SECONDS if self._leader else 0)
        while not (leader := self._store.leader()) and time.monotonic() < deadline:
            time.sleep(0.1)
        former, self._leader = self._leader, leader
        if leader not in ("", former, NAME):
            wake_patroni()

    def _retry_sooner(self) -> None:
        """Give RETRY to a service of an earlier release, unless an operator has chosen a value."""
        settings = parsed(seen := self._store.read("config"))
        chosen = {name.lower() for name in parameters(settings)}
        is_missing = chosen and RETRY not in chosen and RETRY not in in_files(DATABASE, *OWN_FILES)
        if is_missing and self._store.leader() == NAME:
            settings["postgresql"]["parameters"][RETRY] = RETRY_AFTER
            self._store.swap({"config": (seen, json.dumps(settings))})

    def _steps_aside(self, settings: Mapping[str, Any]) -> bool:
        """Return whether to have the tag `nosync`. Patroni keeps its choice, so the tag is brief:
        if the other zone is lost, this standby must be free to take over at once."""
        waited = self._in_way.seconds(self._is_in_way(settings))
        if waited > STEADY_SECONDS + ASIDE_SECONDS:
            waited = self._in_way.seconds(False)
        return waited > STEADY_SECONDS

    def _is_in_way(self, settings: Mapping[str, Any]) -> bool:
        is_plain = str(settings.get("synchronous_mode")).lower() in ("true", "on")
        if not os.environ.get("ZONE") or not is_plain or settings.get("pause"):
            return False
        store = self._store
        members = {name: store.object(f"members/{name}") for name in store.members()}
        leader, synchronous = store.leader(), store.object("sync").get("sync_standby") or ""
        better = better_standbys(members, leader, synchronous.split(","))
        if not better:
            return False
        streams = ask_patroni("patroni", host_of(members[leader])).get("replication", ())
        streaming = {each["application_name"] for each in streams if each["state"] == "streaming"}
        return any(has_replayed(host_of(members[name])) for name in better if name in streaming)

    def _free_patroni(self, settings: Mapping[str, Any]) -> None:
        if not settings.get("synchronous_mode_strict") or self._store.leader() != NAME:
            return
        if not self._store.object("sync").get("sync_standby"):
            command = psql_command(here())
            with suppress(subprocess.TimeoutExpired):  # it fails while PostgreSQL starts, too
                subprocess.run(command, input=FREE.encode(), capture_output=True, timeout=SECONDS)

    def _free_promotion(self, settings: Mapping[str, Any]) -> None:
        if settings.get("standby_cluster"):  # its leader stays a standby
            return
        if not (DATABASE / "standby.signal").exists() or self._store.leader() != NAME:
            return
        with suppress(subprocess.TimeoutExpired):  # the next round tries again
            done = subprocess.run(
                psql_command(here()),
                input=END_QUERIES.encode(),
                capture_output=True,
                timeout=SECONDS,
            )
            if ended := int(done.stdout or 0):
                say(f"{ended} sessions were ended: their queries held up the promotion")

    def _fit_kept_wal(self) -> None:
        """Keep a part of the disk, unless an operator has chosen a size, or room is short."""
        part = 4 if HAS_SITES else 16  # another site has no slot, which no failover would keep
        size = max(int(os.environ["DISK_MB"]) // part, LEAST_KEPT_MB)
        settings = parsed(seen := self._store.read("config"))
        last = settings.get(OWN_KEEP, f"{LEAST_KEPT_MB}MB")
        if last == f"{size}MB" or parameters(settings).get(KEEP) != last:
            return
        is_declared = KEEP in (settings.get(pg_hba.DECLARED) or {}).get("parameters", ())
        if is_declared or self._store.leader() != NAME:
            return
        if shutil.disk_usage(DATABASE / "pg_wal").free >> 20 > 4 * size:
            settings[OWN_KEEP] = settings["postgresql"]["parameters"][KEEP] = f"{size}MB"
            self._store.swap({"config": (seen, json.dumps(settings))})

    def _restore_count(self, settings: Mapping[str, Any]) -> None:
        is_left = FORMER_COUNT in settings and self._store.leader() == NAME and not is_switching()
        if self._abandoned.seconds(is_left) < ABANDONED_SECONDS:
            return
        seen = self._store.read("config")
        restored = parsed(seen)
        if FORMER_COUNT in restored:
            restored.pop(COUNT, None)
            if former := restored.pop(FORMER_COUNT):
                restored[COUNT] = former
            if self._store.swap({"config": (seen, json.dumps(restored))}):
                say(f"{COUNT} is set back: a switchover was interrupted")


def wake_patroni() -> None:
    """Order a change of the settings that changes nothing, as switchover.py does."""
    login = b64encode(f"patroni:{os.environ['PATRONI_RESTAPI_PASSWORD']}".encode()).decode()
    url = f"https://{HOST}:{os.environ['PATRONI_PORT']}/config"
    order = Request(url, b'{"holdfast_nothing": null}', {"Authorization": f"Basic {login}"})
    order.method = "PATCH"
    trust = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    trust.load_verify_locations("member.ca")
    trusting = HTTPSHandler(context=trust)
    build_opener(ProxyHandler({}), trusting).open(order, timeout=SECONDS).close()


def is_switching() -> bool:
    """Return whether switchover.py runs in this member. It locks Patroni's folder."""
    folder = os.open(SETTINGS, os.O_RDONLY)
    try:
        fcntl.flock(folder, fcntl.LOCK_EX | fcntl.LOCK_NB)
    except BlockingIOError:
        return True
    finally:
        os.close(folder)
    return False


if __name__ == "__main__":
    os.environ["HOME"] = os.getcwd()  # libpq looks for files there
    Adjuster(int(sys.argv[1])).run()
