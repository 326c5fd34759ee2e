"""Looks for troubles that need a person, and writes them to a file that the health check prints.

Usage: python3 survey.py

It runs beside Patroni, so that it can neither delay nor fail a check. The health check warns if the
file is no longer written.

It needs Python 3.8 or later and nothing else.
"""

import json
import os
import re
import subprocess
import time
import traceback
from contextlib import suppress
from importlib import import_module
from pathlib import Path
from typing import Any, Dict, List, Mapping, Optional, Sequence

import alert_rules
import dynamic_alerts
import exporter
import fetching
import instance
import patroni_settings
import start_alerts
import takeover_alerts
import wal
import wal_rules
from adjust import Since
from alert_rules import NOTE, Alert, Crashes, Facts, Leader, Member, Timer
from backrest import archives
from database import (
    DATABASE,
    SETTINGS,
    ask_patroni,
    connection_string,
    here,
    leader,
    psql_command,
    put,
)
from member import (
    DAMAGED,
    DISABLED,
    FAILED,
    HAS_SITES,
    HELD,
    KEPT,
    LEADER_SECONDS,
    LEADING,
    UPGRADE_WARNING,
    WARNINGS,
)
from serving import NO_TIMEOUTS

ROUND_SECONDS = 10.0
ASK_SECONDS = 15.0
STORE_SECONDS = 30.0  # Patroni asks ZooKeeper more often, unless it cannot
MARK = "holdfast-warning: "
BARMAN_TIME = re.compile(r"^\S+ \S+ \[\d+\] ERROR: ")
LEADER = """
SELECT json_build_array(CASE WHEN pg_is_in_recovery() THEN max(name)
    ELSE pg_walfile_name(pg_current_wal_lsn()) END, min(substr(name, 9)))
  FROM pg_ls_waldir() WHERE name ~ '^[0-9A-F]{24}$'
"""
FAILED_COPIES = """
SELECT coalesce(json_object_agg(quote_ident(subname), to_json(stats) ->> 'sync_error_count'), '{}')
  FROM pg_catalog.pg_stat_subscription_stats stats
"""


def ask(connection: str, sql: str) -> Any:
    """Return the JSON that a query gives. Raises OSError."""
    try:
        done = subprocess.run(
            psql_command(connection),
            input=sql,
            capture_output=True,
            errors="replace",
            timeout=ASK_SECONDS,
        )
    except subprocess.TimeoutExpired:
        raise OSError(f"PostgreSQL does not answer within {ASK_SECONDS:g} s") from None
    if done.returncode:
        raise OSError(done.stderr.strip().partition("\n")[0].rpartition("failed: ")[2])
    return json.loads(done.stdout)


def ask_leader() -> Optional[Leader]:
    """Return None if none answers."""
    hosts = []
    with suppress(OSError):  # the leader may have joined after the launch of this member
        members = ask_patroni("cluster")["members"]
        hosts = [each["host"] for each in members if each["role"] in LEADING and "host" in each]
    try:
        current, first = ask(
            connection_string(hosts[0]) if hosts else leader(), NO_TIMEOUTS + LEADER
        )
    except OSError:
        return None
    number = wal_rules.segment_named(current[:8] + first).number
    return Leader(int(current[:8], 16), number * (wal_rules.SEGMENT_MB << 20))


def other_statuses() -> Dict[str, Any]:
    """Return what Patroni tells on each other member that answers. Raises OSError."""
    found = {}
    for each in ask_patroni("cluster")["members"]:
        if each["name"] != instance.NAME and "host" in each:
            with suppress(OSError):  # its own health check reports that
                found[each["name"]] = ask_patroni("patroni", each["host"])
    return found


def noted(file: Path) -> str:
    """Return what another program has written to the file; "" without one."""
    try:
        return file.read_text(errors="replace").strip()
    except FileNotFoundError:
        return ""


def still_disabled(subscriptions: Sequence[Mapping[str, Any]]) -> List[Mapping[str, Any]]:
    """Return those of the disabled subscriptions that a restore has marked. Remove other marks."""
    by_number = {each["oid"]: each for each in subscriptions}
    found = []
    for mark in sorted(DISABLED.glob("*")):
        if mark.name in by_number:
            found.append(by_number[mark.name])
        else:
            mark.unlink()
    return found


def of_upgrade(status: Mapping[str, Any]) -> List[Alert]:
    """Return what is left to do of a major upgrade."""
    if os.environ.get("UPGRADE_FROM"):
        text = noted(UPGRADE_WARNING) if status.get("role") in ("master", "primary") else ""
        return [Alert(text, 0, text)] if text else []
    return [
        Alert(
            folder,
            0,
            f"{folder} is left of an upgrade, and takes room. To delete that data, type `holdfast"
            f" exec {instance.NAME} -- rm -r {folder}`",
        )
        for folder in sorted(KEPT.parent.glob(KEPT.name))
    ]


class Survey:
    """Asks Patroni and PostgreSQL. What was found stays until they answer that it is over."""

    def __init__(self, member: Member) -> None:
        self._member, self._timer = member, Timer()
        self._crashes, self._leaderless = Crashes(), Since()
        self._server = ""  # the process id of the PostgreSQL that has last answered
        self._has_replicated = False
        self._of_patroni: List[Alert] = []
        self._of_postgres: List[Alert] = []
        self._told: List[str] = []
        self._failed_copies: Dict[str, str] = {}

    def warnings(self, now: float) -> List[str]:
        found = exporter.alerts()
        try:
            if damage := noted(DAMAGED):
                found.append(alert_rules.damaged(self._member, f"a backup has found that {damage}"))
            if HAS_SITES:
                found += import_module("standby.keeper").alerts()
            self._count_failed(now)
            self._ask(now)
        except Exception as error:  # noqa: BLE001 - whatever it is, it becomes a warning
            if not isinstance(error, OSError):
                traceback.print_exc()
            found.append(alert_rules.unknown(self._member, str(error) or repr(error)))
            self._of_postgres = self._already_told(self._of_postgres)
        crashes = self._crashes.alerts(self._member, now)
        everything = (*found, *self._of_patroni, *self._of_postgres, *crashes)
        self._told = self._timer.due(everything, now)
        return self._told

    def _already_told(self, alerts: List[Alert]) -> List[Alert]:
        """Return those that stay without an answer: no grace time runs out meanwhile."""
        return [each for each in alerts if each.text in self._told]

    def _count_failed(self, now: float) -> None:
        """Count it as a crash if the whole server has failed, so that Patroni must start it."""
        for mark in FAILED.glob("*"):
            mark.unlink()
            if mark.name == self._server:
                self._crashes.add(now)

    def _ask(self, now: float) -> None:
        try:
            status, shared = ask_patroni("patroni"), patroni_settings.saved(DATABASE)
        except OSError:
            self._of_patroni = self._already_told(self._of_patroni)
            raise
        self._of_patroni = list(alert_rules.of_patroni(status, shared))
        if shared:
            own = dynamic_alerts.own_settings(SETTINGS)
            self._of_patroni += dynamic_alerts.locking_out(shared, own, DATABASE)
            if status.get("role") in ("master", "primary"):  # all have the same
                self._of_patroni += dynamic_alerts.ignored(shared, own)
        self._of_patroni += of_upgrade(status)
        if status["state"] not in ("running", "unknown"):
            # It copies the leader, recovers, or is stopped. The readiness check says so.
            self._of_postgres = []
            self._want_wal(status, ask_leader() if status["state"] == "starting" else None)
            return
        state = ask(here(), alert_rules.STATE)
        self._crashes.look(state, now)
        self._server = noted(DATABASE / "postmaster.pid").partition("\n")[0] or self._server
        streams = state["behind"] is not None
        self._has_replicated |= streams or alert_rules.has_synchronous(state)
        facts = Facts(
            status,
            shared,
            state,
            leader=ask_leader() if state["standby"] and not streams else None,
            has_replicated=self._has_replicated,
            archive_error=BARMAN_TIME.sub("", noted(wal.LAST_ERROR)),
            disabled_by_restore=still_disabled(state["disabled"]),
        )
        self._want_wal(status, facts.leader)
        found = list(alert_rules.of_postgres(self._member, facts))
        if shared and not state["standby"]:
            names = ask(here(), NO_TIMEOUTS + dynamic_alerts.NAMES)
            found += dynamic_alerts.unknown(shared, names)
        if shared:
            found += self._of_takeover(status, shared)
            found += start_alerts.found(
                self._member, DATABASE, lambda sql: ask(here(), NO_TIMEOUTS + sql)
            )
        if state["counts_failed_copies"] and not state["standby"]:
            found += self._of_copies()
        self._of_postgres = found

    def _want_wal(self, status: Mapping[str, Any], source: Optional[Leader]) -> None:
        """Tell fetching.py what to take from the archive. `source` does not stream to here."""
        wanted = ""
        is_alone = bool(status.get("cluster_unlocked")) and not source and not HELD.exists()
        if self._leaderless.seconds(is_alone) > LEADER_SECONDS:
            wanted = fetching.ALL  # so a forced failover loses less
        elif source and wal.own_history(DATABASE)[0] >= source.timeline:
            # Without the leader's history it could replay an old timeline beyond the fork.
            wanted = str(source.first_position)
        put(fetching.WANTED, wanted)

    def _of_takeover(self, status: Mapping[str, Any], shared: Mapping[str, Any]) -> List[Alert]:
        """The leader looks ahead, and standbys tell why there is none."""
        name, leads = self._member.name, status.get("role") in ("master", "primary")
        patience = STORE_SECONDS + int(shared.get("loop_wait") or 0)
        is_cut_off = time.time() - status["dcs_last_seen"] > patience
        # A lost ZooKeeper has its own warning, and undo.py tells what it waits for.
        if is_cut_off or HELD.exists() or shared.get("standby_cluster"):
            return []
        has_leader = not status.get("cluster_unlocked")
        if leads != has_leader:
            return []
        try:
            records = patroni_settings.records(*takeover_alerts.RECORDS)
            cluster = takeover_alerts.Cluster(shared, records, {**other_statuses(), name: status})
            if leads:
                return list(takeover_alerts.of_leader(cluster, name))
            return [takeover_alerts.without_leader(cluster, name, self._has_replicated)]
        except (OSError, ValueError) as error:
            text = f"it is not known whether a standby can take over: {error!r:.200}"
            return [Alert("takeover unknown", 5 * alert_rules.MINUTE, text)]

    def _of_copies(self) -> List[Alert]:
        """A failed first copy of a table is tried again every few seconds."""
        before, self._failed_copies = self._failed_copies, ask(here(), NO_TIMEOUTS + FAILED_COPIES)
        failing = (
            name for name, now in self._failed_copies.items() if before.get(name, now) != now
        )
        return [
            Alert(
                ("copy fails", name),
                alert_rules.MINUTE,
                f"subscription {name} cannot make the first copy of a table, so that table gets no"
                f" rows. `holdfast logs {self._member.name}` says why",
            )
            for name in failing
        ]


def this_member() -> Member:
    service = os.environ["FRAMEWORK_NAME"]
    return Member(
        instance.NAME,
        service,
        int(os.environ["MAX_CONNECTIONS"]),
        int(os.environ["DISK_MB"]),
        archive_command=archives.archive_command(service),
    )


def write(warnings: List[str]) -> None:
    partial = WARNINGS.with_suffix(".tmp")
    lines = (f"{MARK}{' '.join(text.split())}\n" for text in warnings)
    partial.write_text("".join(lines).replace(MARK + NOTE, NOTE), encoding="utf-8")
    partial.replace(WARNINGS)


def main() -> None:
    survey = Survey(this_member())
    while True:
        write(survey.warnings(time.monotonic()))
        time.sleep(ROUND_SECONDS)


if __name__ == "__main__":
    main()
