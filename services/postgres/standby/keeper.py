"""Keeps a member in the role of its site. It never promotes a standby site.

Usage: python3 -m standby.keeper PID   runs beside that Patroni

The leader stops writes for a switch, finds the source's leader, compares the two histories, and
measures the lag.
"""

import json
import os
import re
import signal
import subprocess
import sys
import time
from concurrent.futures import Future, ThreadPoolExecutor
from contextlib import suppress
from pathlib import Path
from typing import List, NoReturn, Optional

import patroni_settings
import wal
import wal_rules
from alert_rules import MINUTE, Alert
from database import DATABASE, ask_patroni, connection_string, here, program, put
from instance import HOST, NAME, say
from pg_hba import SITE_ROLE
from serving import NO_TIMEOUTS
from store import Store, parsed

from standby import archive, plain, report, rules, setup, source
from standby.history import History
from standby.report import Sight
from standby.rules import STANDBY, Settings, site

FOUND = Path("site.json")
"""The leader's alerts and metrics."""
ROUND_SECONDS, LOOK_SECONDS = 0.5, 5.0
ARCHIVE_SECONDS = 20.0
SHUT_DOWN = re.compile(
    r"cluster state: +shut down\n.*Latest checkpoint location: +(\S+)", re.DOTALL
)
ADMIT = f"""{plain.WRITING}
SELECT 'CREATE ROLE {SITE_ROLE} IN ROLE pg_monitor' WHERE to_regrole('{SITE_ROLE}') IS NULL \\gexec
ALTER ROLE {SITE_ROLE} LOGIN REPLICATION PASSWORD """


def look(settings: Settings, leader: str = HOST) -> Sight:
    """Ask the leader first, so that it is never seen ahead of its source. Raises OSError."""
    own = source.server(leader, connection_string)
    followed = (settings.get(STANDBY) or {}).get("host")
    found, why = source.servers([followed] if own.streams and followed in source.HOSTS else [])
    if not any(each.writes for each in found):
        found, why = source.servers()
    return Sight(os.environ["FRAMEWORK_NAME"], settings, own, rules.best(found), why, time.time())


def with_archive(sight: Sight) -> Sight:
    """Add what the source's archive says, if that is needed. It can take minutes to fail."""
    if not source.ARCHIVE or not sight.needs_archive:
        return sight
    try:
        return sight._replace(archived=archive.present_history(source.ARCHIVE))
    except (OSError, wal.Unreachable, wal_rules.Refused) as error:
        return sight._replace(archive_error=str(error))


def with_last_archive(sight: Sight) -> Sight:
    """Add what this member has last read there as the leader. That never waits."""
    archived = _found().get("archived")
    return sight._replace(archived=History(*archived)) if archived else sight


class ArchiveWatch:
    """Reads the source's archive in a thread, so that a slow archive delays no change of role."""

    def __init__(self) -> None:
        self._pool = ThreadPoolExecutor(1)
        self._reading: Optional[Future[Sight]] = None
        self._next_read = 0.0
        self._archived: Optional[History] = None
        self._error = ""

    def added_to(self, sight: Sight) -> Sight:
        """Add the last result. A history stays known while the archive fails."""
        if not sight.needs_archive:
            self._reading, self._archived, self._error = None, None, ""
            return sight
        if self._reading and self._reading.done():
            read, self._reading = self._reading.result(), None
            self._archived, self._error = read.archived or self._archived, read.archive_error
        if not self._reading and time.monotonic() > self._next_read:
            self._next_read = time.monotonic() + ARCHIVE_SECONDS
            self._reading = self._pool.submit(with_archive, sight)
        return sight._replace(archived=self._archived, archive_error=self._error)


def _found() -> Settings:
    with suppress(FileNotFoundError):
        if time.time() - FOUND.stat().st_mtime < MINUTE:
            return dict(json.loads(FOUND.read_text()))
    text = f"the role and the lag of this site are not known. See `holdfast logs {NAME}`"
    return {"alerts": [("site unknown", MINUTE, text)]}


def alerts() -> List[Alert]:
    return [Alert(str(key), grace, text) for key, grace, text in _found().get("alerts", ())]


def metrics() -> str:
    return str(_found().get("metrics", ""))


def published(settings: Settings) -> Settings:
    """Return the settings with what the other site compares. A leader ends the first copy."""
    own = {**setup.own_rules(), **({"archive": ""} if setup.is_barred(settings) else {})}
    return rules.noting(settings, copier=None, **own)


class Keeper:
    def __init__(self, patroni: int) -> None:
        self._patroni, self._store = patroni, Store()
        self._must_reload = self._has_admitted = False
        self._next_look = 0.0
        self._archive = ArchiveWatch()

    def run(self) -> NoReturn:
        told = ""
        while True:
            time.sleep(ROUND_SECONDS)
            try:
                if settings := self._store.object("config"):
                    self._keep(settings)
            except (OSError, subprocess.SubprocessError) as error:
                if str(error) != told:
                    told = str(error)
                    say(f"the role of this site is checked again: {told}")

    def _keep(self, settings: Settings) -> None:
        state = site(settings)
        if NAME in state.get("discard", ()):
            os.kill(os.getppid(), signal.SIGINT)  # setup.py does it at the next start
            return
        self._must_reload |= setup.write_local(settings)
        if self._must_reload:
            ask_patroni("config")  # the signal would end a Patroni that is still starting
            os.kill(self._patroni, signal.SIGHUP)
            self._must_reload = False
        leads = self._store.leader() == NAME
        if leads and rules.must_stop(settings):
            self._stop_writes()
        elif leads and rules.may_resume(settings):
            setup.change(self._store, lambda s: rules.writing(s) if rules.may_resume(s) else s)
            say("the switch was cancelled: this site takes writes again")
        elif time.monotonic() > self._next_look:
            self._next_look = time.monotonic() + LOOK_SECONDS
            put(FOUND, json.dumps(self._lead() if leads else {}))
            FOUND.touch()

    def _stop_writes(self) -> None:
        """Shut down cleanly, which sends all WAL to the standbys. Patroni 3.0 would not.

        If this is interrupted, Patroni finds a new leader, which begins again.
        """
        source.run(here(), f"{NO_TIMEOUTS}CHECKPOINT", None)  # so the shutdown is short
        seen, lock = self._store.read("config"), self._store.read("leader")
        if not rules.must_stop(parsed(seen)) or not lock or lock.text != NAME:
            return
        if not source.server(HOST, connection_string).writes:  # it is still being promoted
            return
        say("this site stops its writes")
        subprocess.run((program("pg_ctl"), "stop", "-sm", "fast", "-D", str(DATABASE)), check=True)
        if found := SHUT_DOWN.search(patroni_settings.control_data(DATABASE)):
            wanted = json.dumps(rules.stopped(parsed(seen), wal_rules.offset(found[1])))
            self._store.swap({"config": (seen, wanted), "leader": (lock, NAME)})

    def _lead(self) -> Settings:
        seen = self._store.read("config")
        if NAME in site(parsed(seen)).get("discard", ()):
            return {}
        sight = self._archive.added_to(look(parsed(seen)))
        wanted, other = published(sight.settings), sight.other
        if sight.own.writes and not self._has_admitted:
            source.run(here(), ADMIT + "'" + os.environ["SITE_PASSWORD"].replace("'", "''") + "'")
            self._has_admitted = True
        theirs: Settings = {}
        if other and not source.IS_PLAIN:
            with suppress(OSError):  # the archives that are known stay barred
                theirs = site(source.settings(other.host))
        if wanted.get(STANDBY) or theirs.get("archive") != site(sight.settings).get("archive"):
            wanted = rules.barring(wanted, theirs.get("archive"))
        changes = {}
        if wanted.get(STANDBY) and other and rules.can_follow(wanted, sight.own, other):
            wanted = rules.following(wanted, source.for_patroni(other.host))
            changes = {"sync": (self._store.read("sync"), None)}
        elif not source.HOSTS and (wanted.get(STANDBY) or {}).get("host"):
            wanted = {**wanted, STANDBY: source.for_patroni("")}
        if wanted != sight.settings:
            self._store.swap({**changes, "config": (seen, json.dumps(wanted))})
        found = list(report.alerts(sight))
        try:
            setup.require_unbarred(wanted)
            rules.require_same_rules(site(wanted), theirs)
        except wal_rules.Refused as refusal:
            found.append(Alert("rules", 0, str(refusal)))
        return {"alerts": found, "metrics": report.metrics(sight), "archived": sight.archived}


if __name__ == "__main__":
    Keeper(int(sys.argv[1])).run()
