"""One member of a PostgreSQL cluster, on the volume ./data.

Usage: python3 member.py create|users|run|ready|watch|replica

create   hook of a first instance: only the first of all may make a database, the others copy it
users    called by Patroni in a new database: makes the user for clients
run      Patroni, which runs PostgreSQL, and beside it `watch`, survey.py, adjust.py and pooler.py
ready    readiness check: this member leads, or the leader streams to it; and it serves clients
watch    answers the disruption check, has metrics of the archive, and runs senders.py
replica  succeeds where backups are made: on a standby that has caught up, or for pgBackRest
         on the leader

It needs Python 3.8 or later and nothing else.
"""

import ctypes
import io
import json
import os
import pwd
import shutil
import signal
import socket
import subprocess
import sys
import threading
import time
from contextlib import closing, redirect_stderr, suppress
from importlib import import_module
from pathlib import Path
from typing import (
    Any,
    Callable,
    Collection,
    Dict,
    List,
    Mapping,
    NoReturn,
    Optional,
    Sequence,
    Set,
)
from urllib.error import HTTPError

import catch_up
import fetching
import instance
import owner
import patroni_settings
import pg_hba
import programs
import senders
import serving
import store_login
import wal
import wal_volume
from backrest import archives, version
from backrest.repository import OWN
from database import (
    BOOTSTRAP,
    BUSY,
    DATABASE,
    NEW,
    SETTINGS,
    ask_patroni,
    here,
    leader,
    program,
    psql_command,
    put,
    sandbox,
)
from instance import HOST, end_with_parent, in_own_group, say
from store import LAST_LOGIN, Store
from wal_rules import MOST_BEHIND, SEGMENT_MB, Refused, segment_named

USERS = ("postgres", "daemon") if "POSTGRES_VERSION" in os.environ else ("postgres",)
"""Root runs PostgreSQL as the first of these users that the agent has. `nobody` is none of them:
other tasks run as that user, and could change the scripts that root runs here."""
RESTORED = Path("data/restored")
"""This member alone has the data. Made by a restore, removed by the readiness check."""
COPYING = Path("data/copying")
"""This member has begun with an empty volume. Removed by the readiness check."""
KEPT = Path("data/kept-*")
"""The databases that an upgrade, or its undoing, has taken out of use."""
UPGRADE_WARNING = Path("upgrade-warning")
"""Written by upgrading.py, for survey.py."""
ZONE = SETTINGS / "zone.yml"
PASSED = Path("passed")
"""The last readiness check has passed."""
HELD = SETTINGS / "undo.yml"
"""Keeps Patroni from making this member the leader, until undo.py lets it. That removes the file
when the choice of a leader is over."""
DAMAGED = Path("data/damaged")
"""Names the damage that the last backup of this member has found."""
DISABLED = DATABASE / "holdfast_disabled"
"""Has an empty file for each subscription that a restore has disabled, named by its oid. Standbys
copy it with the database. survey.py removes a file when its subscription is enabled or dropped."""
FAILED = Path("failed")
"""Has an empty file for each adopted process that has failed, named by its id. survey.py looks for
PostgreSQL among them, and removes them."""
WARNINGS = Path("warnings")
"""Written by survey.py, and printed by the health check."""
SOON = ("sh", "-c", 'sleep 5; exec "$0" "$@"', sys.executable)
"""The pause leaves the processor to Patroni at its start, and if the program keeps failing."""
BESIDE: List[Sequence[str]] = [(sys.executable, __file__, "watch"), (*SOON, "survey.py")]
"""These run as long as Patroni does."""
UNDO = (sys.executable, "undo.py")
HAS_SITES = "SITE_PASSWORD" in os.environ
"""Only then does the sandbox have the package `standby`."""
LEADING = ("leader", "standby_leader")

PR_SET_CHILD_SUBREAPER = 36
SECONDS = 5.0
CHECKPOINT_SECONDS = 120.0
LEADER_SECONDS = 60.0  # after so long Patroni no longer takes a lost leader for alive
MARK_SECONDS = 300.0
HAND_OVER_SECONDS = 5.0  # the readiness check has 10
WAITING = "FROM pg_ls_archive_statusdir() WHERE name LIKE '%.ready'"


def patronictl(*words: str, **more: Any) -> bool:
    """Return whether it succeeded."""
    command = ("patronictl", "-c", str(SETTINGS), *words)
    return subprocess.run(command, text=True, **more).returncode == 0


def psql(connection: str, sql: str, timeout: Optional[float] = None) -> str:
    """Run statements and return their result. Raises SubprocessError."""
    command, pipe = psql_command(connection), subprocess.PIPE
    sql = serving.NO_TIMEOUTS + sql
    done = subprocess.run(command, input=sql, stdout=pipe, text=True, check=True, timeout=timeout)
    return done.stdout.strip()


def require_packages() -> None:
    instance.require("the packages patroni and python3-kazoo", "patroni", "patronictl")
    instance.require("the package postgresql", program("postgres"))
    instance.require("the package curl", "curl")


def pgbouncer() -> str:
    """Return the path of PgBouncer, or end the program."""
    found = shutil.which("pgbouncer") or "/usr/sbin/pgbouncer"
    instance.require("the package pgbouncer", found)
    return found


def create() -> None:
    """Permit a new database if this is the first instance of a new service."""
    require_packages()
    if "://" in wal.ARCHIVE:  # a member that has data serves without it, and warns
        instance.require("the package barman-cli-cloud", "barman-cloud-wal-archive")
    if OWN:
        version.require(programs.major_of(os.environ["POSTGRES_BIN"]))
    if os.environ["POD_INSTANCE_INDEX"] != "0" or os.environ["POD_PEERS"]:
        return
    forget_members(os.environ["FRAMEWORK_NAME"])
    NEW.touch()


def log_in() -> None:
    """Give Patroni and patronictl access to ZooKeeper, or end the program."""
    store_login.tell_patroni(SETTINGS)
    try:
        with closing(Store()) as store:
            store.members()  # also without a login, to name a refusal
            store_login.protect(store)
    except PermissionError as refusal:
        instance.fail(str(refusal))
    except OSError as error:  # Patroni waits for it, and adjust.py repeats the rest
        say(f"ZooKeeper does not answer: {error}")


def forget_members(cluster: str) -> None:
    """Remove Patroni's records of former members, for which it would wait.

    If a leader is alive, patronictl asks for its name, too, gets no answer, and removes nothing.
    """
    log_in()
    deadline = time.monotonic() + LEADER_SECONDS
    while not patronictl(
        "remove", cluster, input=f"{cluster}\nYes I am aware\n", stdout=subprocess.DEVNULL
    ):
        if time.monotonic() > deadline:
            sys.exit(
                f"Patroni's records of {cluster!r} could not be removed from ZooKeeper. If another"
                " cluster of this name runs, choose another name. Nothing was started"
            )
        time.sleep(2)


def users(connection: str) -> None:
    """Make the user postgres. No member uses its password, so clients can change it at will."""
    password = os.environ["SUPERUSER_PASSWORD"].replace("'", "''")
    # There is no standby yet that could acknowledge this. The password must not be in a log.
    for_this_session = (
        "SET synchronous_commit = local; SET log_statement = none;"
        " SET log_min_error_statement = panic;"
    )
    psql(
        connection, f"{for_this_session} CREATE ROLE postgres SUPERUSER PASSWORD '{password}' LOGIN"
    )


def run() -> NoReturn:
    """Run Patroni until it ends."""
    for mark in (instance.WAS_READY, PASSED, fetching.WANTED):
        mark.unlink(missing_ok=True)
    if os.geteuid() == 0:
        become_user()
    require_packages()
    log_in()
    drop_interrupted_copy()
    wal_volume.relink()
    write_settings()
    HELD.unlink(missing_ok=True)
    launcher = import_module("standby.setup").prepare() if HAS_SITES else ("patroni",)
    if (DATABASE / "PG_VERSION").exists():
        require_programs()
        if not RESTORED.exists():  # a restore removes the settings from ZooKeeper
            set_max_connections()
        wal.drop_reservations(DATABASE)
        has_history = not (NEW.exists() or RESTORED.exists() or patroni_settings.follows(DATABASE))
        if has_history and subprocess.call((*UNDO, "check")):
            HELD.write_text(json.dumps({"tags": {"nofailover": True}}))
        if RESTORED.exists() or HELD.exists():
            prepare_saved_settings()
    elif NEW.exists():
        shutil.copy(BOOTSTRAP, SETTINGS)
    else:
        COPYING.touch()
        say(
            "the volume is empty. The data is copied from the leader; while there is none, it waits"
        )
    # So PostgreSQL is a child of this process, and not of the executor, which would signal it, too.
    ctypes.CDLL(None).prctl(PR_SET_CHILD_SUBREAPER, 1, 0, 0, 0)
    WARNINGS.unlink(missing_ok=True)
    WARNINGS.touch()
    patroni = start(*launcher, str(SETTINGS))
    signal.signal(signal.SIGINT, lambda *_: stop(patroni))
    commands = [*BESIDE, (*SOON, "adjust.py", str(patroni))]
    if "PGBOUNCER_MODE" in os.environ:
        commands.append((*SOON, "pooler.py"))
    if "METRICS_PORT" in os.environ:
        commands.append((*SOON, "exporter.py"))
    if HAS_SITES:
        commands.append((*SOON, "-m", "standby.keeper", str(patroni)))
    beside = {start(*command): command for command in commands}
    electing = start(*UNDO, "elect", str(patroni)) if HELD.exists() else None
    while True:
        ended, status = os.wait()
        if ended == patroni:
            if signal.getsignal(signal.SIGINT) is signal.SIG_IGN:  # `stop` has run
                stop_postgres()
            sys.exit(1 if status else 0)
        if status and ended not in (*beside, electing):
            with suppress(OSError):  # a full disk must not end Patroni
                FAILED.mkdir(exist_ok=True)
                (FAILED / str(ended)).touch()
        if ended in beside:
            command = beside.pop(ended)
            beside[start(*command)] = command
        if ended == electing:
            electing = start(*UNDO, "elect", str(patroni)) if status else None


def require_programs() -> None:
    """End the program unless POSTGRES_BIN has the version of the data."""
    try:
        programs.use_for(DATABASE)
    except Refused as refusal:
        sys.exit(f"FATAL: {refusal}")
    except ValueError:  # PostgreSQL tells what is wrong with PG_VERSION
        return


def drop_interrupted_copy() -> None:
    """Remove half a copy of the leader, with which Patroni would neither start nor copy again.

    The control file comes last. Then Patroni adds standby.signal, and PostgreSQL takes the label.
    """
    if not COPYING.exists() or not DATABASE.exists() or (DATABASE / "standby.signal").exists():
        return
    if (DATABASE / "backup_label").exists() or not (DATABASE / "global/pg_control").exists():
        say("the copy of the leader was interrupted, and begins again")
        (DATABASE / "global/pg_control").unlink(missing_ok=True)  # if this is interrupted, too
        shutil.rmtree(DATABASE)


def prepare_saved_settings() -> None:
    """Prepare the settings that Patroni uses if ZooKeeper has none."""
    settings = patroni_settings.saved(DATABASE)
    if settings:
        patroni_settings.save(DATABASE, settings)
    if settings.get("pause"):
        say("Patroni was paused when this data was saved. That pause is not restored")


def start(*command: str) -> int:
    """Start a program that ends with this one, and return its process id."""
    return subprocess.Popen(command, preexec_fn=in_own_group).pid


def server_user() -> pwd.struct_passwd:
    for name in USERS:
        with suppress(KeyError):
            return pwd.getpwnam(name)
    instance.fail("this agent has no user postgres. Add it, or install the package postgresql")


def become_user() -> None:
    """Continue as the user of PostgreSQL, which refuses to run as root."""
    user = server_user()
    owner.adopt(DATABASE, user)
    if OWN:
        OWN.give_to(user)
    if wal_volume.VOLUME.is_dir():
        os.chown(wal_volume.VOLUME, user.pw_uid, user.pw_gid)
        for folder in wal_volume.VOLUME.iterdir():
            owner.adopt(folder, user)
    own = (Path(), Path("data"), SETTINGS, BOOTSTRAP, *SETTINGS.iterdir())
    packages = ("backrest", "backrest/*.py", "standby", "standby/*.py")
    patterns = ("*.py", *packages, "member.*", "source.ca", str(LAST_LOGIN))
    for path in (*own, *(file for each in patterns for file in Path().glob(each))):
        os.chown(path, user.pw_uid, user.pw_gid)
    os.initgroups(user.pw_name, user.pw_gid)
    os.setgid(user.pw_gid)
    os.setuid(user.pw_uid)
    end_with_parent()  # a change of user resets it


def write_settings() -> None:
    """Fit PostgreSQL to its memory and disk, and name the archive, the zone and who may log in."""
    memory, disk = int(os.environ["MEMORY_MB"]), int(os.environ["DISK_MB"])
    parameters = {
        "shared_buffers": f"{memory // 4}MB",
        "effective_cache_size": f"{memory // 2}MB",
        "max_wal_size": f"{max(disk // 8, 2 * SEGMENT_MB)}MB",
        # A standby or subscriber that is gone must not fill the leader's disk.
        "max_slot_wal_keep_size": f"{max(disk // 4, 4 * SEGMENT_MB)}MB",
    }
    if os.environ.get("UPGRADE_FROM"):  # pg_upgrade checks a running server by its socket
        parameters.update(unix_socket_directories=sandbox(), unix_socket_permissions="0700")
    recovery = {}
    if archives.ENABLED:
        # Standbys archive, too: what a lost leader had not yet archived would be missing.
        parameters["archive_mode"] = "always"
        parameters["archive_command"] = archives.archive_command(os.environ["FRAMEWORK_NAME"])
        parameters["archive_timeout"] = "60s"
        recovery["restore_command"] = fetching.COMMAND
    settings: Dict[str, Any] = {
        "parameters": parameters,
        "recovery_conf": recovery,
        "authentication": {"replication": certificate_files()},
        "bin_dir": wal_volume.programs_for_patroni(),
    }
    if OWN:
        settings.update(archives.REPLICA_METHODS)
    (SETTINGS / "settings.yml").write_text(json.dumps({"postgresql": settings}))
    put(ZONE, zone_tags(nosync=False))
    shared = {}
    with suppress(OSError, ValueError):  # adjust.py follows when ZooKeeper is back
        shared = patroni_settings.in_zookeeper()
    put(SETTINGS / pg_hba.FILE, pg_hba.text(SETTINGS, shared or patroni_settings.saved(DATABASE)))


def zone_tags(nosync: bool) -> str:
    """Return the content of ZONE. The operator's own tags in patroni.yml stay."""
    tags: Dict[str, object] = {"zone": os.environ["ZONE"]} if os.environ.get("ZONE") else {}
    return json.dumps({"tags": {**tags, "nosync": True} if nosync else tags})


def certificate_files() -> Dict[str, str]:
    """Return short paths of this member's certificate, valid as long as this process runs.

    They are part of primary_conninfo, which PostgreSQL cuts after 1023 characters. The path of the
    sandbox can take a third of that, and relative paths would start in the database's folder.
    """
    endings = {"sslrootcert": "ca", "sslcert": "crt", "sslkey": "key"}
    return {name: f"{sandbox()}/member.{ending}" for name, ending in endings.items()}


def set_max_connections() -> None:
    """Patroni has this setting in ZooKeeper, because standbys need as many as the leader."""
    wanted = f"max_connections={os.environ['MAX_CONNECTIONS']}"
    if not patronictl("edit-config", "--force", "--quiet", "--pg", wanted):
        say(f"{wanted} could not be set: the former value remains until the next start")


def stop(patroni: int) -> None:
    """End Patroni. It shuts PostgreSQL down, and a standby that has all writes takes the lead.

    Clients wait for the checkpoint of the shutdown. Another one before it makes that short.
    """
    signal.signal(signal.SIGINT, signal.SIG_IGN)
    try:
        psql(here(), f"{wal.MARK}CHECKPOINT", timeout=CHECKPOINT_SECONDS)
    except subprocess.SubprocessError as error:
        say(f"no checkpoint before the shutdown, which may take longer: {error}")
    os.kill(patroni, signal.SIGTERM)


def stop_postgres() -> None:
    """Shut PostgreSQL down if Patroni has left it running, as it does while it is paused."""
    try:
        server = int((DATABASE / "postmaster.pid").read_text().partition("\n")[0])
        runs = server > 0 and os.waitpid(server, os.WNOHANG)[0] == 0
    except (FileNotFoundError, ValueError, ChildProcessError):  # none, or that of a former start
        return
    if runs:
        say("Patroni has left PostgreSQL running, which is shut down now")
        os.kill(server, signal.SIGINT)
        os.waitpid(server, 0)


def streamed_to(cluster: Mapping[str, Any]) -> Set[str]:
    """Return the standbys that the leader streams to, by its pg_stat_replication. Raises OSError.

    Patroni calls a standby running even if it has never reached the leader.
    """
    return {
        standby["application_name"]
        for member in cluster["members"]
        if member["role"] in LEADING
        for standby in ask_patroni("patroni", member["host"]).get("replication", ())
        if standby["state"] == "streaming"
    }


def not_ready(why: str, or_else: str = "") -> NoReturn:
    """End the check. Name a pause, in which Patroni repairs nothing; otherwise add `or_else`."""
    try:
        paused = ask_patroni("patroni").get("pause")
    except OSError:  # `why` is all that is known
        paused = False
    resume = "Patroni is paused, and repairs nothing: type `holdfast connect patronictl -- resume`"
    instance.fail(". ".join(filter(None, (why, resume if paused else or_else))))


def require_ready() -> bool:
    """End the program unless this member is ready. Return whether it is a standby."""
    if BUSY.exists():
        instance.fail(BUSY.read_text())
    if HELD.exists():
        not_ready("the members still choose a leader", "`holdfast logs` says what they wait for")
    try:
        is_standby = bool(ask_patroni(f"read-only?lag={MOST_BEHIND}")["role"] == "replica")
        if is_standby and instance.NAME not in streamed_to(ask_patroni("cluster")):
            not_ready("does not replicate: no leader streams to it", "`holdfast logs` says why")
    except HTTPError:
        why = serving.failed_start() or "PostgreSQL is starting, stopped, or far behind"
        new = f"If its files are damaged and others serve: `holdfast pod replace {instance.NAME}`"
        not_ready(why, new if "PANIC" in why else "")
    except OSError as error:
        refused = isinstance(getattr(error, "reason", None), ConnectionRefusedError)
        if refused and not instance.WAS_READY.exists():
            instance.fail("Patroni is still starting")
        instance.fail(f"Patroni does not answer: {error}")
    return is_standby


def ready() -> None:
    """A member that was ready may first wait for a change of leader, so that it does not flap."""
    deadline = time.monotonic() + (HAND_OVER_SECONDS if PASSED.exists() else 0)
    PASSED.unlink(missing_ok=True)
    while time.monotonic() < deadline:
        with suppress(SystemExit), redirect_stderr(io.StringIO()):  # the last try tells why
            require_serving()
            return
        time.sleep(0.5)
    require_serving()


def require_serving() -> None:
    require_ready()
    # The first success puts it into the endpoints, which clients need to read or to repair it.
    if instance.WAS_READY.exists() and (why := serving.ask(psql_command(here()))):
        not_ready(why)
    for mark in (NEW, RESTORED, COPYING):
        mark.unlink(missing_ok=True)
    if "PGBOUNCER_MODE" in os.environ:
        try:
            socket.create_connection((HOST, int(os.environ["PGBOUNCER_PORT"])), 2).close()
        except OSError:
            instance.fail(f"{pgbouncer()} is starting, or fails. `holdfast logs` says which")
    instance.WAS_READY.touch()
    with suppress(OSError):  # on a full disk the next check does not wait
        PASSED.touch()


def replica() -> None:
    if OWN and not patroni_settings.follows(DATABASE):
        if require_ready():
            instance.fail("is a standby, and pgBackRest backs up the leader")
        return
    if not require_ready():
        instance.fail("leads, and has enough to do")
    catch_up.require(lambda: replay_lag(here(), leader()))


def replay_lag(own: str, of_leader: str, for_backup: bool = False) -> catch_up.Lag:
    """Ask the leader where its log ends. Return what tells how far the member `own` is behind.

    A restore ends at the minimum recovery point of a standby's backup, which can be behind what
    the standby has replayed. `for_backup` moves that point, too.
    """

    def ask(connection: str, sql: str, seconds: Optional[float] = 2 * SECONDS) -> str:
        try:
            return psql(connection, sql, seconds)
        except subprocess.SubprocessError:
            raise ConnectionError("PostgreSQL does not answer") from None

    if ask(own, "SELECT pg_is_in_recovery()") == "f":
        return lambda: ""
    # Commits without synchronous_commit may not be flushed yet. The mark takes replay beyond them.
    position = "SELECT at, pg_walfile_name(at) FROM pg_current_wal_insert_lsn() AS at"
    if patroni_settings.follows(DATABASE):
        position = "SELECT pg_last_wal_replay_lsn(), redo_wal_file FROM pg_control_checkpoint()"
    to_find = SECONDS * (of_leader.count(",") + 2)  # each silent host takes its time
    end, segment = ask(of_leader, f"{position};\n{wal.MARK}", to_find).split()[0].split("|")
    # The log of a former timeline can be longer, and lack commits all the same.
    is_covered = (
        f"SELECT min_recovery_end_lsn >= '{end}' AND min_recovery_end_timeline >="
        f" {segment_named(segment).timeline} FROM pg_control_recovery()"
    )

    def lag() -> str:
        behind = int(ask(own, f"SELECT '{end}' - coalesce(pg_last_wal_replay_lsn(), '0/0')"))
        if behind > 0:
            return f"{behind} bytes of WAL are not replayed. A long query may block that"
        # A restartpoint moves that point as far as its pages need. One without work moves it fully.
        if for_backup and ask(own, f"CHECKPOINT; CHECKPOINT; {is_covered}", None) != "t":
            return f"its backup would end before the leader's position {end}"
        return ""

    return lag


def watch() -> None:
    threading.Thread(target=senders.watch, args=(DATABASE,), daemon=True).start()
    if archives.ENABLED:
        threading.Thread(target=mark_time, daemon=True).start()
    of_site = import_module("standby.keeper").metrics if HAS_SITES else str
    instance.watch(may_stop, {"/metrics": lambda: metrics() + of_site()})


def mark_time() -> NoReturn:
    """Write the time to the log now and then."""
    while True:
        time.sleep(MARK_SECONDS)
        try:
            psql(here(), wal.MARK, timeout=SECONDS)
        except subprocess.SubprocessError as error:
            say(f"the time could not be written to the log, and is next time: {error}")


def metrics() -> str:
    """Return how long changes wait for the archive, for Prometheus. Raises OSError."""
    sql = f"SELECT coalesce(max(extract(epoch FROM now() - modification)), 0) {WAITING}"
    try:
        waiting = psql(here(), sql, timeout=SECONDS)
    except subprocess.SubprocessError as error:
        raise OSError("PostgreSQL does not answer") from error
    name = "postgres_wal_waiting_seconds"
    return (
        f"# HELP {name} How long WAL waits for the archive.\n# TYPE {name} gauge\n{name} {waiting}"
    )


def may_stop(asked: instance.Question) -> str:
    """Return why the member must not be stopped; "" if it may. Raises OSError."""
    if why := other_programs(asked):
        return why
    # The scheduler lets a service return to any former definition.
    has_moved = wal_volume.VOLUME.is_dir() and wal_volume.WAL.is_symlink()
    if has_moved and asked.action == "restart" and "wal" not in asked.query:
        return "the WAL is on a volume of its own, which the update removes. Set WAL_DISK again"
    told = ask_patroni("cluster")
    streaming = streamed_to(told) - {asked.pod}
    standbys = (each for each in told["members"] if each["name"] in streaming)
    current = {each["name"] for each in standbys if has_replayed(each["host"])}
    return obstacle(told, asked.pod, len(asked.others), current)


def other_programs(asked: instance.Question) -> str:
    """Return why the member would not start with the programs of an update; "" if it would."""
    return programs.obstacle(asked.query, DATABASE) if asked.action == "restart" else ""


def has_replayed(host: str) -> bool:
    """Return whether a standby has applied almost all that the leader wrote. Raises OSError.

    The `lag` in Patroni's list of members counts what it has received.
    """
    try:
        ask_patroni(f"replica?lag={MOST_BEHIND}", host)
    except HTTPError:
        return False
    return True


def obstacle(cluster: Mapping[str, Any], name: str, others: int, streaming: Collection[str]) -> str:
    """Return why the cluster cannot do without a member now; "" if it can.

    `cluster` is what Patroni tells. It should have so many `others` besides that member.
    `streaming` has the names of those that the leader streams to, and that apply it.
    """
    known = [member for member in cluster["members"] if member["name"] != name]
    timeline = max((member.get("timeline", 0) for member in cluster["members"]), default=0)
    behind = [member["name"] for member in known if not follows(member, timeline, streaming)]
    if len(known) < others:
        return f"only {len(known)} of {others} other members run"
    if behind:
        return f"{', '.join(behind)} does not follow the leader closely"
    if any(member["role"] == "standby_leader" for member in cluster["members"]):
        return ""  # it acknowledges no writes
    if not any(member["role"] in ("leader", "sync_standby") for member in known):
        return "no other member is sure to have all acknowledged writes"
    return ""


def follows(member: Mapping[str, Any], timeline: int, streaming: Collection[str]) -> bool:
    """Return whether it leads, or replicates and has almost all that the leader wrote."""
    if member["state"] not in ("running", "streaming"):
        return False
    if member["role"] in LEADING:
        return True
    if member["name"] not in streaming:
        return False
    lag = member["lag"]  # may be "unknown"
    return member.get("timeline") == timeline and isinstance(lag, int) and lag <= MOST_BEHIND


if __name__ == "__main__":
    # libpq looks for files in the home folder, and that of the agent's user may be closed.
    os.environ["HOME"] = os.getcwd()
    commands: Dict[str, Callable[..., None]] = {
        "create": create,
        "users": users,
        "run": run,
        "watch": watch,
        "ready": ready,
        "replica": replica,
    }
    if len(sys.argv) < 2 or sys.argv[1] not in commands:
        sys.exit(f"usage: python3 member.py {'|'.join(commands)}")
    commands[sys.argv[1]](*sys.argv[2:])
