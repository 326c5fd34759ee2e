"""Prepares a member before its Patroni starts: its login, and the first copy of the source."""

import json
import os
import shutil
import signal
import subprocess
import sys
import time
from contextlib import suppress
from pathlib import Path
from typing import Any, Callable, Dict, Optional, Sequence, Tuple

import patroni_settings
import pg_hba
import programs
import wal
from alert_rules import NOT_ARCHIVED
from backrest.archives import PYTHON
from backrest.repository import OWN, Repository
from backrest.rules import CLASS_ANNOTATION, Backup
from database import BOOTSTRAP, BUSY, DATABASE, NEW, SETTINGS, program, put, sandbox
from instance import NAME, in_own_group, say
from store import Store, parsed
from wal_rules import Refused

from standby import archive, checks, plain, rules, source, source_rules, timelines
from standby.rules import STANDBY, Settings, site

PARTIAL, COPY = Path("data/site-partial"), Path("data/site-copy")
"""Patroni itself moves the COPY into place. If it found it there, it would take it for a crashed
leader, and write to it."""
FIRST_SETTINGS = Path("data/site-bootstrap.yml")
AUTHORITIES = Path("sites.ca")
OF_FORMER_DATA = ("history", "status", "optime/leader", "sync", "failsafe")
RETRY_SECONDS = 10.0
ALLOW_STOP = (sys.executable, "-c", "import instance; instance.watch(lambda asked: '')")
"""Answers the disruption check while no member has data, so that an update can fix a setting."""
BARRED = (
    "NO WAL is archived, and no backup is made: the archive has the WAL of the other site, or of"
    " discarded data. Give this site a new archive, and make a backup"
)


def change(store: Store, how: Callable[[Settings], Settings]) -> Settings:
    """Change Patroni's settings atomically, and return them. Raises OSError."""
    while settings := parsed(seen := store.read("config")):
        wanted = how(settings)
        if wanted == settings or store.swap({"config": (seen, json.dumps(wanted))}):
            return wanted
    raise OSError("Patroni has no settings in ZooKeeper yet")


def own_rules() -> Dict[str, str]:
    """Return what the other site compares with its own."""
    former = f"{wal.ARCHIVE.rstrip('/')}/{os.environ['FRAMEWORK_NAME']}" if wal.ARCHIVE else ""
    return {"archive": str(OWN or former), "data_class": os.environ.get("DATA_CLASS", "")}


def is_barred(settings: Settings) -> bool:
    return own_rules()["archive"] in site(settings).get("barred", ())


def require_unbarred(settings: Settings) -> None:
    if is_barred(settings):
        raise Refused(BARRED)


def write_local(settings: Settings) -> bool:
    """Write what this member's Patroni needs in the site's role. Return whether that changed."""
    move = f"sh -c '[ -d {COPY} ] && mv -T {COPY} {DATABASE}'"
    # This file overrides the shared settings, so ours runs the operator's pre_promote.
    operators = (settings.get("postgresql") or {}).get("pre_promote") or ""
    own: Dict[str, Any] = {
        "pre_promote": f"{PYTHON} standby.timelines {operators}",
        "parameters": {},
        "first_copy": {"command": move, "no_params": True, "no_leader": COPY.exists()},
    }
    standby = settings.get(STANDBY) or {}
    put(source.READS_ARCHIVE, "yes" if standby and source.ARCHIVE else "")
    if standby:  # Patroni would discard the commits that the source lacks
        own["use_pg_rewind"] = False
    if standby.get("host"):
        # Patroni has one login for the source and for members, and the source would refuse their
        # certificates. Without the file of authorities libpq verifies nothing.
        login = {"username": source.USER, "sslmode": source.SSLMODE, "sslcert": None}
        files = {"sslkey": None, "sslrootcert": os.environ["SITE_AUTHORITIES"]}
        own["authentication"] = {"replication": {**login, **files}}
    elif standby and source.ARCHIVE and not source.HOSTS:  # each try starts pgBackRest
        own["parameters"]["wal_retrieve_retry_interval"] = "5s"
    if is_barred(settings):
        own["parameters"]["archive_command"] = NOT_ARCHIVED
        own["recovery_conf"] = rules.NO_SOURCE
    return put(SETTINGS / "site.yml", json.dumps({"postgresql": own}))


def prepare() -> Sequence[str]:
    """Return the command that starts Patroni, as soon as it may start."""
    os.environ["PATRONI_REPLICATION_PASSWORD"] = os.environ["SITE_PASSWORD"]
    os.environ["SITE_AUTHORITIES"] = f"{sandbox()}/{AUTHORITIES}"
    if source.SSLMODE == "verify-ca":
        files = (each for each in (Path("member.ca"), source.AUTHORITY) if each.exists())
        put(AUTHORITIES, "\n".join(each.read_text() for each in files))
    store, settings = Store(), {}
    with suppress(OSError):  # keeper.py starts the member again if it has missed an order
        settings = store.object("config")
    # Until the copier leads, an empty member could copy one that still has the former data.
    while NAME in site(settings).get("discard", ()) or site(settings).get("copier", NAME) != NAME:
        put(BUSY, f"its data is discarded, and {site(settings).get('copier', NAME)} makes a copy")
        if NAME in site(settings).get("discard", ()):
            discard(store)
        time.sleep(1)
        settings = store.object("config")
    if "copier" in site(settings) or (NEW.exists() and (source.HOSTS or source.ARCHIVE)):
        put(BUSY, "the source is being checked")
        signal.signal(signal.SIGINT, signal.SIG_DFL)  # a stop needs no traceback
        allowing = subprocess.Popen(ALLOW_STOP, preexec_fn=in_own_group)
        await_copy(store)
        allowing.kill()
        allowing.wait()
    BUSY.unlink(missing_ok=True)
    if NEW.exists() and FIRST_SETTINGS.exists():
        for file in (BOOTSTRAP, FIRST_SETTINGS):
            shutil.copy(file, SETTINGS)
        settings = settings or json.loads(FIRST_SETTINGS.read_text())["bootstrap"]["dcs"]
    settings = settings or patroni_settings.saved(DATABASE)
    if settings.get(STANDBY):
        timelines.drop_foreign_histories(DATABASE)
    write_local(settings)
    return (*python_of_patroni(), "-I", "standby/renamed.py")


def python_of_patroni() -> Sequence[str]:
    script = Path(shutil.which("patroni") or "patroni")
    first = script.read_text(errors="replace").partition("\n")[0]
    of_runtime = script.parent.parent / "python/bin/python3"
    return first[2:].split() if "python" in first else [str(of_runtime)]


def discard(store: Store) -> None:
    say("the data is deleted, as `follow --discard` has ordered")
    for folder in filter(Path.exists, (DATABASE, COPY)):
        shutil.rmtree(folder)
    wal.sync(DATABASE.parent)
    change(store, lambda s: rules.noting(s, discard=sorted({*site(s).get("discard", ())} - {NAME})))


def await_copy(store: Store) -> None:
    """Return when this member has the source's data. The readiness check tells what hinders it."""
    if (DATABASE / "backup_label").exists():  # PostgreSQL has never started with it
        DATABASE.rename(COPY)
    while not (DATABASE / "PG_VERSION").exists():
        try:
            if not COPY.exists():
                copy()
            store.make()
            records = {name: (store.read(name), None) for name in OF_FORMER_DATA}
            system = (store.read("initialize"), wal.system_of(COPY))
            present = {name: each for name, each in records.items() if each[0]}
            if store.swap({**present, "initialize": system, "leader": (None, None)}):
                break
            why = "a member still leads with the former data"
        except (Refused, OSError, wal.Unreachable) as error:
            why = f"the source cannot be copied: {error}"
        if put(BUSY, why):
            say(why)
        time.sleep(RETRY_SECONDS)


def checked_source(has_copy: bool = False) -> Tuple[str, Settings]:
    """Return the server to copy ("" for the archive), and its parameters. Raises if this service
    cannot follow it."""
    if source.ARCHIVE:
        rules.require_same_rules(own_rules(), {"archive": str(source.ARCHIVE)})
        if not source.HOSTS:
            checked_backup(source.ARCHIVE)
            return "", {}
    host = plain.host() if source.IS_PLAIN else source.writer().host
    if not source.IS_PLAIN:
        rules.require_same_rules(own_rules(), site(source.settings(host)))
    return host, checks.check(host, has_copy)


def checked_backup(repository: Repository) -> Tuple[str, Backup]:
    """Return the stanza and the backup to copy. Raises Refused, wal.Unreachable."""
    system, backup = archive.backup_to_copy(repository)
    own = programs.major_of(os.environ["POSTGRES_BIN"])
    checks.require_none(
        source_rules.of_version(repository.major_of(system), own, programs.setting_name())
    )
    rules.require_same_rules(own_rules(), {"data_class": data_class_of(backup)})
    return system, backup


def data_class_of(backup: Backup) -> Optional[str]:
    """Return the DATA_CLASS that a backup is annotated with; None for an older backup."""
    annotation = (backup.get("annotation") or {}).get(CLASS_ANNOTATION)
    return None if annotation is None else str(json.loads(annotation))


def copy() -> None:
    """Make the COPY, and the FIRST_SETTINGS for it. Raises Refused, OSError."""
    host, parameters = checked_source()
    put(BUSY, f"the source is being copied from {host or 'its archive'}")
    if source.ARCHIVE and not host:
        copy_backup(source.ARCHIVE)
    else:
        copy_server(host)
    theirs = plain.adopt(PARTIAL, parameters) if source.IS_PLAIN else inherited(PARTIAL)
    first = rules.following(theirs, source.for_patroni(host))
    (PARTIAL / patroni_settings.FILE).unlink(missing_ok=True)  # it has the role of the source
    wal.replace_file(FIRST_SETTINGS, json.dumps({"bootstrap": {"dcs": first}}).encode())
    PARTIAL.rename(COPY)


def copy_server(host: str) -> None:
    if PARTIAL.exists():
        shutil.rmtree(PARTIAL)
    slot = [f"--slot={plain.prepare()}"] if source.IS_PLAIN else []
    options = (f"--pgdata={PARTIAL}", "--checkpoint=fast", f"--dbname={source.connection(host)}")
    done = subprocess.run(
        (program("pg_basebackup"), *options, *slot),
        env=source.environment(),
        stderr=subprocess.PIPE,
        errors="replace",
        preexec_fn=in_own_group,
    )
    if done.returncode:
        raise Refused(" ".join(done.stderr.split()))


def copy_backup(repository: Repository) -> None:
    """Check the backup by its settings, too. If it does not fit, only those are kept."""
    if (PARTIAL / "PG_VERSION").exists():
        require_fitting_backup()
    system, backup = checked_backup(repository)
    repository.restore(system, backup["label"], PARTIAL)
    require_fitting_backup()


def require_fitting_backup() -> None:
    try:
        with suppress(ValueError):  # the file is empty after an interruption
            programs.use_for(PARTIAL)
        rules.require_same_rules(own_rules(), site(patroni_settings.saved(PARTIAL)))
    except Refused:
        for folder in filter(Path.is_dir, PARTIAL.iterdir()):
            shutil.rmtree(folder)
        raise


def inherited(folder: Path) -> Settings:
    """Return what a new standby takes over from the Patroni of a copied database."""
    theirs = patroni_settings.saved(folder)
    parameters = patroni_settings.parameters(theirs)
    for name in ("max_connections", "wal_keep_size"):  # they follow from the service's settings
        parameters.pop(name, None)
    kept = {"postgresql": {"parameters": parameters}, pg_hba.DECLARED: theirs.get(pg_hba.DECLARED)}
    barred = str(source.ARCHIVE or site(theirs).get("archive", ""))
    return rules.barring({key: value for key, value in kept.items() if value}, barred)
