"""Backups and restores of the ready-made `postgres` in S3, beside pgBackRest by hand.

Both sides use the pgBackRest that is first on PATH. It needs root.
"""

import json
import os
import shutil
import subprocess
import tempfile
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from pathlib import Path
from typing import Any

import psutil
import psycopg

from benchmarks.cpu import wait_for_calm
from benchmarks.ending import Failed
from benchmarks.report import Report, Row, shown
from benchmarks.turns import in_turns, time_ratio
from holdfast.agent.backup import tool_folder
from holdfast.agent.backup.restic_urls import URL
from holdfast_playground import cluster, mesos_command
from holdfast_playground.spec import PORTS
from tests.cluster.running_service import holdfast, wait_until
from tests.s3_server import KEY, SECRET, S3Server, serving
from tests.services import harness
from tests.services.postgres_software import DEBIAN

TINY = {"megabytes": 15, "rounds": 1, "commits": 10}
LONGER, STORED = 1.2, 0.1
SECONDS = 1800.0
"""The longest wait for one step."""
MB_OF_SCALE, ROWS_OF_SCALE, ROWS_OF_PAGE = 15, 100_000, 61
ADJACENT = "the newest 1 % of the rows"
CHANGES = {
    ADJACENT: "aid > {rows} / 100 * 99",
    "the rows of every 100th page": f"(aid - 1) / {ROWS_OF_PAGE} % 100 = 0",
    "every 100th row": "aid % 100 = 0",
}
"""Each selects 1 % of pgbench_accounts. The last one changes 61 % of the table's pages."""
USER, PASSWORD, BUCKET = "postgres", "a-password", "backups"
BY_HAND = "pgBackRest by hand"
STATE = """SELECT count(*), sum(delta), (SELECT sum(abalance) FROM pgbench_accounts)
  FROM pgbench_history"""


class Site:
    """The service on one cluster, and what a DBA does beside it."""

    def __init__(self, service: harness.Service, store: S3Server, folder: Path) -> None:
        self.service, self._store, self._folder = service, store, folder
        hosts = ",".join(agent.ip for agent in service.cluster.agents)
        self.leader = f"host={hosts} user={USER} password={PASSWORD} target_session_attrs=primary"

    def sql(self, text: str) -> Any:
        """Run a statement on the leader, and return its first row."""
        with psycopg.connect(self.leader, autocommit=True) as client:
            cursor = client.execute(text)
            return cursor.fetchone() if cursor.description else None

    def holdfast(self, *words: str) -> str:
        return holdfast(self.service.url, *words, seconds=SECONDS)

    def settle(self) -> None:
        """Wait until standbys, archive and disk have all writes, and no backup task runs."""
        self.sql("CHECKPOINT")
        (last, end) = self.sql("SELECT pg_walfile_name(at), at FROM pg_switch_wal() AS at")
        done = f"""SELECT last_archived_wal >= '{last}' AND 2 = (SELECT count(*)
          FROM pg_stat_replication WHERE replay_lsn >= '{end}') FROM pg_stat_archiver"""
        wait_until(f"{last} is archived and replayed", lambda: self.sql(done)[0], SECONDS, 1)
        wait_until(
            "only members run", lambda: len(harness.running_tasks(self.service)) == 3, SECONDS, 1
        )
        os.sync()
        wait_for_calm()

    def timed(self, action: Callable[[], object]) -> float:
        self.settle()
        began = time.monotonic()
        action()
        return time.monotonic() - began

    def back_up(self) -> tuple[float, int]:
        """Return the seconds of a backup, and the bytes of all objects that it has written."""
        self.settle()
        before = self._objects()
        seconds = self.timed(lambda: self.holdfast("backup", "now", "nightly", "--watch"))
        return seconds, sum(size for _, _, size in self._objects() - before)

    def restore(self, backup: str) -> tuple[float, float]:
        """Return the seconds until the restored leader answers, and until it commits."""
        (now,) = self.sql("SELECT now()")

        def answers() -> bool:
            with suppress(psycopg.OperationalError):
                return bool(self.sql("SELECT pg_postmaster_start_time()")[0] > now)
            return False

        def restore() -> None:
            self.holdfast("restore", backup, "--time=latest", "--confirm=postgres")
            wait_until("the restored leader answers", answers, SECONDS, 0.2)

        seconds, answered = self.timed(restore), time.monotonic()
        self.sql("CREATE TABLE restored ()")  # waits for a standby
        return seconds, seconds + time.monotonic() - answered

    def back_up_by_hand(self) -> float:
        """Return the seconds of a full backup. Only the leader's mount namespace has its volume."""
        with psycopg.connect(self.leader, autocommit=True) as client:
            ((data,),) = client.execute("SHOW data_directory")
            found = [p.info for p in psutil.process_iter(["pid", "cwd", "create_time"])]
            _, server = min((p["create_time"], p["pid"]) for p in found if p["cwd"] == data)
            inside = ("nsenter", "--mount", f"--target={server}")
            variables = self._variables() | {"PGHOST": client.info.host, "PGPASSWORD": PASSWORD}
            words = ["pgbackrest", "backup", "--type=full", f"--pg1-path={data}"]
            words += ["--repo1-block"] if _release() >= (2, 52, 1) else []
            return self.timed(lambda: _run(*inside, *_as_dba(*words), variables=variables))

    def restore_by_hand(self) -> float:
        """Return the seconds until a server from the newest backup and the archive answers."""
        data, variables = self._folder / "dba/restored", self._variables()
        control = _as_dba(f"{DEBIAN}/pg_ctl", "-D", data, "-l", f"{data}.log", "-t", int(SECONDS))

        def restore() -> None:
            words = ("pgbackrest", "restore", f"--pg1-path={data}", "--archive-mode=off")
            _run(*_as_dba(*words), variables=variables)
            shutil.copyfile(data / "postgresql.base.conf", data / "postgresql.conf")
            (data / "pg_hba.conf").write_text("local all all trust\n")
            _run(
                *control, "-o", f"-h '' -k {data} -c hot_standby=off", "start", variables=variables
            )
            ready = (f"{DEBIAN}/pg_isready", "-q", "-h", data)
            wait_until("it answers", lambda: subprocess.call(ready) == 0, SECONDS, 0.2)

        try:
            return self.timed(restore)
        finally:
            with suppress(Failed):
                _run(*control, "-m", "immediate", "stop")
            shutil.rmtree(data, ignore_errors=True)

    def require_backups(self, release: str) -> None:
        """Raise Failed unless that pgBackRest has made all backups, and each change an `incr`."""
        told = _run("pgbackrest", "info", "--output=json", variables=self._variables())
        made = [(b["backrest"]["version"], b["type"]) for b in json.loads(told)[0]["backup"]]
        fulls = len(made) - len(CHANGES)
        if made != [(release, "full")] * fulls + [(release, "incr")] * len(CHANGES):
            raise Failed(f"these are not the backups that were asked of {release}: {made}")

    def _objects(self) -> set[tuple[str | None, str | None, int]]:
        found = self._store.client().list_objects(BUCKET, recursive=True)
        return {(each.object_name, each.etag, each.size or 0) for each in found}

    def _variables(self) -> dict[str, str]:
        """Return the service's settings of pgBackRest: see backrest/repository.py there."""
        given = {URL: f"s3:{self._store.tls_url}/{BUCKET}", "RESTIC_PASSWORD": PASSWORD}
        folder = json.loads(tool_folder.described(given, "postgres"))
        options = {
            "STANZA": self.sql("SELECT system_identifier FROM pg_control_system()")[0],
            **{"PROCESS_MAX": 4, "COMPRESS_TYPE": "zst", "REPO1_BUNDLE": "y", "START_FAST": "y"},
            **{"REPO1_CIPHER_TYPE": "aes-256-cbc", "REPO1_CIPHER_PASS": folder["passphrase"]},
            **{"REPO1_TYPE": "s3", "REPO1_PATH": folder["path"], "REPO1_S3_BUCKET": BUCKET},
            **{"REPO1_S3_ENDPOINT": self._store.tls_url, "REPO1_S3_URI_STYLE": "path"},
            **{"REPO1_S3_KEY": KEY, "REPO1_S3_KEY_SECRET": SECRET, "REPO1_S3_REGION": "us-east-1"},
            **{"REPO1_STORAGE_CA_FILE": self._store.certificate, "CONFIG": os.devnull},
            **{"LOCK_PATH": self._folder / "dba", "SPOOL_PATH": self._folder / "dba"},
            **{"LOG_LEVEL_FILE": "off", "EXPIRE_AUTO": "n", "ARCHIVE_MODE_CHECK": "n"},
        }
        return {f"PGBACKREST_{name}": str(value) for name, value in options.items()}


@contextmanager
def _site(folder: Path, store: S3Server, megabytes: int, *options: str) -> Iterator[Site]:
    """Yield the service on a new cluster that has only the bucket and the secrets."""
    harness.write_secrets(folder, "postgres", {"superuser": PASSWORD, "patroni": PASSWORD})
    (folder / "dba").mkdir()
    shutil.chown(folder / "dba", USER)
    (folder / "state.key").write_text(os.urandom(32).hex())
    given = {**store.environment, "RESTIC_PASSWORD": PASSWORD, "SSL_CERT_FILE": store.certificate}
    (folder / "archive.env").write_text("".join(f"{name}={given[name]}\n" for name in given))
    archive = {"url": f"s3:{store.tls_url}/{BUCKET}", "env-file": "archive.env"}
    (folder / "repositories.yml").write_text(json.dumps({"repositories": {"archive": archive}}))
    options += (f"--secrets-dir={folder}/secrets", f"--state-key-file={folder}/state.key")
    options += (f"--backup-repositories={folder}/repositories.yml",)
    disk = 2 * megabytes + 1024
    settings = {
        **{"BACKUP_REPOSITORY": "archive", "BACKUP_TOOL": "pgbackrest", "BACKUP_FULL_DAYS": "0"},
        **{"NODE_DISK": str(disk), "DRILLS": "false"},
        "BACKUP_SCHEDULE": f"0 {(time.gmtime().tm_hour + 12) % 24} * * *",
        "TASKCFG_ALL_PATH": _path(),
    }
    spec = cluster.ClusterSpec(agents=3, resources=f"cpus:4; mem:8192; disk:{4 * disk}; {PORTS}")
    with (
        cluster.running(folder / "cluster", spec) as mesos,
        harness.Service(mesos, "postgres", folder, settings, options) as service,
    ):
        service.start().wait_well(SECONDS)
        yield Site(service, store, folder)
    shutil.rmtree(folder)


def report(megabytes: int = 5120, rounds: int = 4, commits: int = 2000) -> Report:
    """Measure `rounds` full backups on each side, one backup of each change, and one restore."""
    if os.geteuid() != 0 or not all(map(shutil.which, ("pgbackrest", "patroni", "restic"))):
        raise Failed("this needs root, and Debian's packages pgbackrest, patroni and restic")
    if shutil.disk_usage(tempfile.gettempdir()).free >> 20 < 9 * megabytes:
        raise Failed(f"this needs {9 * megabytes:,} MB in {tempfile.gettempdir()}. Set TMPDIR")
    release, scale = ".".join(map(str, _release())), max(megabytes // MB_OF_SCALE, 1)
    with (
        tempfile.TemporaryDirectory(prefix="holdfast-") as name,
        serving(Path(name, "s3")) as store,
    ):
        os.chmod(name, 0o711)  # PostgreSQL has another user
        store.client().make_bucket(BUCKET)
        with _site(Path(name, "first"), store, megabytes) as site:
            _run(f"{DEBIAN}/pgbench", "--initialize", f"--scale={scale}", site.leader)
            (size,) = site.sql("SELECT pg_database_size('postgres') >> 20")
            what = f"{size:,} MB of `postgres` with pgBackRest {release}"
            rows = _backups(site, what, rounds, scale)
            site.require_backups(release)
            backup = site.service.get("backups")["backups"][0]["id"]
            by_hand = site.restore_by_hand()
            answers, writes = site.restore(backup)
            rows.append(time_ratio(f"A restore of {what}", [answers], [by_hand], BY_HAND, LONGER))
            rows.append(Row("That restore, beyond the time by hand", answers - by_hand, "s"))
            rows.append(Row("That restore, until a standby confirms a commit", writes, "s"))
            site.service.wait_well(SECONDS)
            _run(f"{DEBIAN}/pgbench", "--no-vacuum", f"--transactions={commits}", site.leader)
            archived = site.sql(STATE)
            site.settle()
        source = (f"--from-backup={backup}", "--from-time=latest")
        with _site(Path(name, "new"), store, megabytes, *source) as site:
            found = site.sql(STATE)
    if found != archived or found[0] != commits:
        raise Failed(f"a new cluster has {found} as commits and sums, but the first had {archived}")
    what, note = "Archived commits that a new cluster lacks", f"of {commits:,} after the backup"
    rows.append(Row(what, commits - found[0], limit=0, headline=True, note=note))
    return Report(f"pgBackRest {release}, pgbench's scale {scale}, {rounds} rounds", rows)


def _backups(site: Site, what: str, rounds: int, scale: int) -> list[Row]:
    """Return the time of a full backup, and the size of a backup after each change."""
    sizes = []

    def by_holdfast() -> float:
        seconds, size = site.back_up()
        sizes.append(size)
        return seconds

    ours, theirs = in_turns([by_holdfast, site.back_up_by_hand], rounds)
    rows = [time_ratio(f"A full backup of {what}", ours, theirs, BY_HAND, LONGER)]
    site.holdfast("update", "start", "-o", "BACKUP_FULL_DAYS=7")
    site.service.wait_well(SECONDS)
    for change, condition in CHANGES.items():
        where = condition.format(rows=scale * ROWS_OF_SCALE)
        site.sql(f"UPDATE pgbench_accounts SET abalance = random() * 10000 - 5000 WHERE {where}")
        site.sql("VACUUM pgbench_accounts")  # or the next change would clean up these pages
        _, size = site.back_up()
        name = f"A backup of {what}, after an update of {change}"
        note = f"{shown(size / 2**20)} MB against {shown(sizes[-1] / 2**20)} MB"
        unit = "times the bytes of a full one"
        limit = STORED if change == ADJACENT else None  # pgBackRest's blocks decide the others
        rows.append(Row(name, size / sizes[-1], unit, limit, headline=True, note=note))
    return rows


def _path() -> str:
    """Return the agents' PATH, with our pgBackRest first."""
    return f"{Path(shutil.which('pgbackrest') or '').parent}:{mesos_command.PATH}"


def _release() -> tuple[int, ...]:
    return tuple(map(int, _run("pgbackrest", "version").split()[1].split(".")))


def _as_dba(*command: object) -> tuple[object, ...]:
    return ("setpriv", f"--reuid={USER}", f"--regid={USER}", "--clear-groups", *command)


def _run(*command: object, variables: dict[str, str] | None = None) -> str:
    words, environment = list(map(str, command)), {"PATH": _path(), **(variables or {})}
    done = subprocess.run(words, capture_output=True, text=True, env=environment, cwd="/")
    if done.returncode:
        raise Failed(f"{' '.join(words)} failed: {done.stdout}{done.stderr}")
    return done.stdout
