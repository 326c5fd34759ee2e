"""Backs up and restores the database of a member, and prunes the archive of its WAL.

Usage: python3 backups.py backup|prune|check TIME|restore TIME

backup   writes a base backup to its output, once all that it needs is in the archive
prune    deletes archived WAL that no backup needs
check    fails, and says why, if the backup cannot be restored to that time
restore  reads a backup into an empty volume, and repeats what the archive has up to that time

With pgBackRest, the output and input are only a receipt: see backrest/sets.py.
TIME may be empty for the backup itself, or `latest` for the end of the archive.

It needs Python 3.8 or later and nothing else.
"""

import json
import locale
import os
import re
import shutil
import subprocess
import sys
import tempfile
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager, suppress
from datetime import datetime, timezone
from functools import lru_cache
from importlib import import_module
from itertools import islice
from pathlib import Path
from typing import (
    Any,
    Callable,
    ContextManager,
    Dict,
    Iterator,
    List,
    Mapping,
    Optional,
    Sequence,
    Tuple,
)

import alone
import catch_up
import damage
import instance
import libraries
import outside
import patroni_settings
import programs
import upgrade_record
import wal
import wal_rules
from backrest import archives, info_files, sets
from backrest.repository import OWN, Broken, Failed, Repository
from backrest.rules import LABEL
from database import DATABASE, here, leader, program, psql_command
from instance import say
from member import (
    DAMAGED,
    HAS_SITES,
    RESTORED,
    WAITING,
    become_user,
    forget_members,
    psql,
    replay_lag,
)
from serving import NO_TIMEOUTS
from store import Store
from wal_rules import LATEST, Refused

ARCHIVE_SECONDS = 600.0
RETRY_SECONDS = 5.0
WITHOUT_ARCHIVE = "WITHOUT_ARCHIVE"  # the note of a backup whose service archived no WAL
CHECK_SECONDS = 60.0  # the whole check has five minutes
LABEL_BYTES = 2048
ON_TRIAL = bool(os.environ.get("RESTORE_TRIAL"))
WITH_WARNINGS = "options='-c client_min_messages=warning -c lc_messages=C'"
LAST_WRITE = "last completed transaction was at log time"
LAST_RECORD = "redo done at"
LOG_ENDS = "recovery ended before configured recovery target was reached"
WAL_IS_GONE = re.compile(r"WAL segment \w+ has already been removed|could not find (any )?WAL file")
TOO_EARLY = "requested recovery stop point is before consistent recovery point"
LOCALES = (
    "SELECT string_agg(DISTINCT name, ' ') FROM pg_database,"
    " unnest(ARRAY[datcollate::text, datctype::text]) AS name"
)


def backup() -> None:
    """Make a backup, and write its notes."""
    if os.environ.get("UPGRADE_FROM"):
        programs.use_for(DATABASE)
    version = psql(here(), "SHOW server_version").split()[0]
    locales = psql(here(), LOCALES)
    system = wal.system_of(DATABASE)
    require_own_archive()
    writes = not patroni_settings.follows(DATABASE)  # pgBackRest needs a primary
    with open(os.environ["BACKUP_NOTES"], "a") as file:  # before a change of user
        notes = with_pgbackrest(OWN, system) if OWN and writes else with_basebackup()
        notes = {"VERSION": version, "SYSTEM_ID": system, "LOCALES": locales, **notes}
        if not archives.ENABLED:
            notes[WITHOUT_ARCHIVE] = "yes"
        file.writelines(f"{name}={value}\n" for name, value in notes.items())
    if archives.ENABLED and writes:
        wait_for_archive()


def require_own_archive() -> None:
    if HAS_SITES:
        import_module("standby.setup").require_unbarred(patroni_settings.saved(DATABASE))


def with_basebackup() -> Dict[str, str]:
    """Write a base backup to the output. It can be restored without the archive, too."""
    copy = ("--pgdata=-", "--format=tar", "--wal-method=fetch", "--checkpoint=fast")
    catch_up.before_backup(lambda: replay_lag(here(), leader(), for_backup=True))
    with keeping_wal():
        return pass_on((program("pg_basebackup"), *copy, f"--dbname={here()} {WITH_WARNINGS}"))


def with_pgbackrest(repository: Repository, system: str) -> Dict[str, str]:
    as_owner()
    with archive_of(os.environ["FRAMEWORK_NAME"], system, repository) as archive:
        return sets.make(repository, archive, ARCHIVE_SECONDS)


def wait_for_archive() -> None:
    """End the program unless a leader archives all in time. A failover must not cost the backup."""
    deadline = time.monotonic() + ARCHIVE_SECONDS
    while (left := deadline - time.monotonic()) > 0:
        try:
            if archive_all(left):
                return
        except subprocess.SubprocessError:
            say("no leader answers, so it is not known yet whether all WAL is archived")
            time.sleep(RETRY_SECONDS)
    sys.exit(f"no leader has archived its WAL in {ARCHIVE_SECONDS:g} s. `holdfast status` says why")


def pass_on(command: Sequence[str]) -> Dict[str, str]:
    """Copy the output of pg_basebackup, and return the notes on where its WAL begins.

    Damaged data fails the backup, so that another member makes it: each has files of its own.
    """
    messages: List[str] = []

    def listen(descriptor: int) -> None:
        with open(descriptor, errors="replace") as lines:
            for line in lines:
                messages.append(line.strip())
                with suppress(OSError):  # a log that takes nothing must not hide damage
                    print(line, end="", file=sys.stderr, flush=True)

    with subprocess.Popen(command, stdout=subprocess.PIPE, stderr=subprocess.PIPE) as copy:
        assert copy.stdout is not None
        assert copy.stderr is not None
        # With a file of its own: `copy` could not close one that this thread still reads.
        own = os.dup(copy.stderr.fileno())
        listener = threading.Thread(target=listen, args=(own,), daemon=True)
        listener.start()
        beginning = copy.stdout.read(LABEL_BYTES)
        sys.stdout.buffer.write(beginning)
        shutil.copyfileobj(copy.stdout, sys.stdout.buffer, 1 << 20)
        sys.stdout.buffer.flush()
        listener.join()
    if found := damage.in_backup(messages, DATABASE):
        with suppress(OSError):  # the failure of the backup names it, too
            DAMAGED.write_text(found)
        sys.exit(
            f"DAMAGED data: {found}. If others are sound, type"
            f" `holdfast pod replace {instance.NAME}`"
        )
    if copy.returncode and any(map(WAL_IS_GONE.search, messages)):
        sys.exit(
            "more WAL than max_slot_wal_keep_size was written during the backup. Raise NODE_DISK"
            " (WAL_DISK if it is set), or set BACKUP_SCHEDULE to a quieter time"
        )
    if copy.returncode:
        errors = [line for line in messages if "error: " in line] or messages[-1:]
        sys.exit(f"pg_basebackup ended with exit code {copy.returncode}: {' '.join(errors)}")
    DAMAGED.unlink(missing_ok=True)
    return wal_rules.notes_of(beginning)


@contextmanager
def keeping_wal() -> Iterator[None]:
    """Have this member keep all WAL from now on: the backup ends with it.

    PostgreSQL keeps at most max_slot_wal_keep_size.
    """
    slot = f"SELECT pg_create_physical_replication_slot('backup_{os.getpid()}', true, true);\n"
    pipe = subprocess.PIPE
    with subprocess.Popen(psql_command(here()), stdin=pipe, stdout=pipe, text=True) as session:
        assert session.stdin is not None
        assert session.stdout is not None
        session.stdin.write(f"{NO_TIMEOUTS}{slot}")
        session.stdin.flush()
        if not session.stdout.readline():
            sys.exit("no replication slot could be made for the backup")
        yield  # the slot is gone with the session


def archive_all(seconds: float) -> bool:
    """Have the leader archive all that was written until now. Return whether it did in time.

    Raises SubprocessError if no leader answers.
    """
    deadline = time.monotonic() + seconds
    psql(leader(), wal.MARK, seconds)
    last = psql(leader(), "SELECT pg_walfile_name(pg_switch_wal())", seconds)
    while int(psql(leader(), f"SELECT count(*) {WAITING} AND name <= '{last}.ready'", seconds)):
        if time.monotonic() > deadline:
            return False
        time.sleep(0.3)
    return True


@contextmanager
def archive_of(
    service: str, system: str, repository: Optional[Repository] = None
) -> Iterator[wal.Archive]:
    """Yield an archive, whose files are fetched into the sandbox. Where that cannot be encrypted
    like the volume, a command has only memory for one segment there: they go into the volume."""
    volume = DATABASE.parent
    is_secret = volume.is_dir() and wal.is_encrypted(volume)
    above = volume if is_secret and not wal.is_encrypted(Path()) else Path()
    with tempfile.TemporaryDirectory(prefix="wal-", dir=above) as place:
        yield archives.opened(service, system, Path(place), repository)


def source_archive(system: str) -> ContextManager[wal.Archive]:
    """Open the archive of the service that made the backup. A restore only reads it."""
    return archive_of(os.environ["RESTORE_FROM"], system, archives.of_backup())


def has_source_archive() -> bool:
    return bool(wal.ARCHIVE or archives.of_backup())


def prune() -> None:
    """Delete pgBackRest's expired backups, and the WAL before the backups that `keep` asks for."""
    if os.environ.get("UPGRADE_FROM"):
        programs.use_for(DATABASE)
        note_backup(json.loads(os.environ["BACKUPS_KEPT"]))
    if not archives.ENABLED:
        return
    as_owner()
    require_own_archive()
    kept, system = json.loads(os.environ["BACKUPS_KEPT"]), wal.system_of(DATABASE)
    if OWN:
        sets.expire(OWN, kept)
    with archive_of(os.environ["FRAMEWORK_NAME"], system, OWN) as archive:
        present = archive.files()
        files = wal_rules.unneeded(present, kept, system)
        if files:
            timeline = wal_rules.whole_segments(os.listdir(DATABASE / "pg_wal"))[-1].timeline
            wal_rules.require_alone(
                datetime.now(timezone.utc),
                wal_rules.beginnings(timeline, archive.history(timeline)),
                wal_rules.whole_segments(present),
                lru_cache(maxsize=8)(archive.commits),
            )
            archive.delete(files)
    say(f"{len(files)} segments of the WAL archive have expired")


def note_backup(kept: Sequence[Mapping[str, Any]]) -> None:
    """Note it if the repository has a backup from after the upgrade."""
    store = Store()
    system = upgrade_record.read(store).new_system
    if system in ((each["notes"] or {}).get("SYSTEM_ID") for each in kept):
        upgrade_record.note(store, upgrade_record.UPGRADED, has_backup=True)


def as_owner() -> None:
    """Continue as the user to whom the database and the archive belong."""
    if os.geteuid() == 0:
        become_user()


def check(until: str) -> None:
    """Raise Refused or Unreachable if `restore` would fail. Backups of earlier releases have no
    notes, and are taken for backups of the database that runs."""
    notes = archives.notes()
    if "VERSION" in notes:
        programs.use_for_backup(major_in(notes))
    for name in notes.get("LOCALES", "").split():
        try:
            locale.setlocale(locale.LC_COLLATE, name)
        except locale.Error:
            raise Refused(
                f"this agent has no locale {name}, which the backup needs. Add it with localedef"
            ) from None
    until = reachable_time(until)
    as_owner()
    libraries.require(settings_in_force(), DATABASE)
    if repository := archives.of_backup():
        require_stanza(repository, notes.get("SYSTEM_ID") or wal.system_of(DATABASE))
    with ThreadPoolExecutor(1) as thread:
        of_archive = thread.submit(check_archive, until, notes)
        if LABEL in notes:
            sets.require(notes, major_in(notes))
    if times := of_archive.result():
        print(f"RESTORABLE: {times}")


def check_archive(until: str, notes: Mapping[str, str]) -> str:
    """Raise like `check`. Return which times the archive leads to, if the notes tell enough."""
    if not has_source_archive():
        return "only the backup itself, because there is no WAL archive"
    with source_archive(notes.get("SYSTEM_ID") or wal.system_of(DATABASE)) as archive:
        if until:
            await_reached(archive, notes, time_of(until))
        else:
            archive.history(2)  # each restore asks it for a timeline that is not used yet
        return restorable(archive, notes) if "FIRST_POSITION" in notes else ""


def require_stanza(repository: Repository, system: str) -> None:
    """Raise Refused if recovery could not read the stanza. Only this service's own is repaired."""
    try:
        if str(repository) == str(OWN):
            info_files.repair(repository, system)
        else:
            repository.backups(system)
    except Broken as broken:
        raise Refused(f"{broken.problem}, and the restore needs its key. Put it back") from None


def major_in(notes: Mapping[str, str]) -> int:
    return int(re.split(r"\D", notes["VERSION"])[0])


def await_reached(archive: wal.Archive, notes: Mapping[str, str], wanted: datetime) -> None:
    try:
        require_reached(archive, notes, wanted)
    except Refused as refusal:
        say(f"the leader is asked to archive what it has, because {refusal}")
        try:
            archive_all(CHECK_SECONDS)
        except subprocess.SubprocessError:
            say("no leader answers")
            raise refusal from None
        require_reached(archive, notes, wanted)


def time_of(until: str) -> datetime:
    return LATEST if until == "latest" else datetime.fromisoformat(until)


def ends(archive: wal.Archive, notes: Mapping[str, str]) -> List[str]:
    """Return the times of the last commits of the two newest branches that a backup leads to."""
    first, start = int(notes["TIMELINE"]), wal_rules.offset(notes["FIRST_POSITION"])
    histories = {first: archive.history(first), **archive.histories(first)}
    archived = wal_rules.whole_segments(archive.files())
    found = wal_rules.ends(start, histories, archived, archive.commits)
    return [each.isoformat() for each in islice(found, 2)]


def restorable(archive: wal.Archive, notes: Mapping[str, str]) -> str:
    """Return the times that a backup leads to. The backup itself needs no archived segment."""
    try:
        found = " and, from before a restore, up to ".join(ends(archive, notes))
    except wal.Unreachable as error:
        return f"the WAL archive cannot be read: {error}"
    return f"the WAL archive leads up to {found}" if found else "no archived WAL follows it"


def reachable_time(until: str) -> str:
    """Return the time to restore to, which is empty for the backup itself. Raises Refused."""
    if not until or has_source_archive():
        return until
    if until == "latest" and WITHOUT_ARCHIVE in archives.notes():
        return ""  # No setting was forgotten: the service had no archive.
    raise Refused(
        "there is no WAL archive, so only the time of the backup can be restored. Leave out"
        " --time. For later backups, set BACKUP_TOOL=pgbackrest, WAL_FOLDER or WAL_ARCHIVE"
    )


def require_reached(archive: wal.Archive, notes: Mapping[str, str], wanted: datetime) -> None:
    """Raise Refused unless the archive has all WAL from the backup to that time."""
    archived = wal_rules.whole_segments(archive.files())
    commits = lru_cache(maxsize=8)(archive.commits)
    if "FIRST_POSITION" in notes:
        first, position = int(notes["TIMELINE"]), wal_rules.offset(notes["FIRST_POSITION"])
    else:
        began = datetime.fromtimestamp(int(os.environ["RESTORE_BEGAN"]), timezone.utc)
        first, number = wal_rules.written_at(began, archived, commits)
        position = number * (wal_rules.SEGMENT_MB << 20)
    timeline = archive.timeline_at(first, wanted)
    begins = wal_rules.beginnings(timeline, archive.history(timeline))
    may_end = wanted == LATEST or archive.was_left(timeline, wanted)
    wal_rules.require_reached(wanted, first, position, begins, archived, commits, may_end)


def restore(until: str) -> None:
    """Make the database from a backup, as it was at that time, if one is given."""
    until = reachable_time(until)
    as_owner()
    settings = {} if ON_TRIAL else settings_in_force()
    fetch_files()
    if ON_TRIAL and LABEL in archives.notes():
        return  # this command has a network, so trial.py starts the server
    finish_restore(until, settings)


def finish_restore(until: str, settings: Mapping[str, Any]) -> None:
    replay(until, settings)
    # A real restore goes on: damaged data may be all that is left.
    if ON_TRIAL and (found := damage.in_copy(program("pg_checksums"), DATABASE)):
        sys.exit(f"the backup has DAMAGED data: {found}")
    wal.date_restore(DATABASE)
    RESTORED.touch()
    if not ON_TRIAL:
        forget_members(os.environ["FRAMEWORK_NAME"])


def settings_in_force() -> Mapping[str, Any]:
    try:
        settings = patroni_settings.in_zookeeper()
    except OSError as error:
        sys.exit(f"nothing was restored: ZooKeeper has Patroni's settings, and is away: {error}")
    if HAS_SITES and settings.get("standby_cluster"):
        sys.exit("a standby site cannot be restored. Restore its source, or promote it first")
    return settings


def keep_settings(in_force: Mapping[str, Any]) -> None:
    """Give the restored data the settings that are in force. Without any, the backup's stay."""
    of_backup = patroni_settings.saved(DATABASE)
    if not in_force:
        say("Patroni gets the settings of the backup, and MAX_CONNECTIONS")
    elif changed := patroni_settings.differences(in_force, of_backup):
        say(f"Patroni keeps its settings. The backup has other values of {', '.join(changed)}")
    if in_force or of_backup:
        patroni_settings.save(DATABASE, in_force or patroni_settings.without_site(of_backup))


def fetch_files() -> None:
    if DATABASE.exists():  # left by an interrupted run
        shutil.rmtree(DATABASE)
    DATABASE.mkdir(mode=0o700)
    if LABEL in (notes := archives.notes()):
        sys.stdin.buffer.read()  # the receipt, of which the notes have all that is needed
        programs.use_for_backup(major_in(notes))
        sets.fetch(notes, major_in(notes), with_wal=ON_TRIAL)
    else:
        subprocess.run(("tar", "--extract", "--directory", str(DATABASE)), check=True)


def replay(until: str, settings: Mapping[str, Any]) -> None:
    """Repeat what was written during and after the backup. `settings` are Patroni's."""
    programs.use_for_backup(programs.of_data(DATABASE))
    (DATABASE / "standby.signal").unlink(missing_ok=True)
    (DATABASE / "recovery.signal").touch()
    keep_settings(settings)
    is_copy = not ON_TRIAL and os.environ["RESTORE_FROM"] != os.environ["FRAMEWORK_NAME"]
    if is_copy:
        outside.drop_settings()
    libraries.drop_missing(DATABASE)
    if not ON_TRIAL:
        archives.reserve_timelines(DATABASE)
    notes = wal_rules.notes_of((DATABASE / "backup_label").read_bytes())
    result = repeat_log(until, notes) if until else only_backup(notes)
    alone.finish(os.environ["SUPERUSER_PASSWORD"])
    outside.disable_subscriptions(is_copy)
    patroni_settings.make_room_for_origins(DATABASE)
    print(result, flush=True)


def only_backup(notes: Mapping[str, str]) -> str:
    """Recover to the end of the backup. Return the result, which says if the archive has more."""
    last, _ = finish_backup("current")  # PostgreSQL would want a way to the newest timeline
    whole = "RESTORED: It has all commits up to the end of the backup"
    if ON_TRIAL or not has_source_archive():
        return whole
    try:
        with source_archive(wal.system_of(DATABASE)) as archive:
            archived = wal_rules.whole_segments(archive.files())
            newest, reached = wal_rules.last_commit(archived, archive.commits), ends(archive, notes)
    except wal.Unreachable as error:
        return f"RESTORED PARTLY: The WAL archive may have later commits, but fails: {error}"
    if newest is None or (last is not None and newest <= last):
        return whole
    until = newest.isoformat()
    way = f"restore {'again' if until in reached else 'another backup'} with --time {until}"
    return f"RESTORED PARTLY: The WAL archive has later commits. To get them, {way}"


def finish_backup(timeline: str) -> Tuple[Optional[datetime], str]:
    """Repeat the log only up to the end of the backup. Return the same as `recover`."""
    try:
        return recover(recovery_target="immediate", recovery_target_timeline=timeline)
    except LogEnds as error:
        # It sees that target only at the next record, which a standby's backup may lack. It still
        # refuses to stop before the end of the backup.
        if not error.position:
            sys.exit("nothing was restored: the backup lacks its WAL")
        return recover(recovery_target_lsn=error.position, recovery_target_timeline=timeline)


def repeat_log(until: str, notes: Mapping[str, str]) -> str:
    """Repeat what the archive has up to that time. Return the result for the operator."""
    wanted = time_of(until)
    start = wal_rules.offset(notes["FIRST_POSITION"])
    with source_archive(wal.system_of(DATABASE)) as archive:
        timeline = archive.timeline_at(int(notes["TIMELINE"]), wanted)
        say(f"the database was on timeline {timeline} at {until}")
        begins = wal_rules.beginnings(timeline, archive.history(timeline))
        files = archive.files()
        segments = wal_rules.unbroken(start, begins, wal_rules.whole_segments(files))
        commits = lru_cache(maxsize=8)(archive.commits)
        stop = wal_rules.stop_for(wanted, start, segments, commits, archive.records)
        may_end = wanted == LATEST or archive.was_left(timeline, wanted)
        if stop.reached is None or (stop.reached < wanted and not may_end):
            sys.exit(str(LogEnds(stop.reached, "")))
        if stop.reached < wanted:
            require_reached(archive, notes, wanted)  # a gap is not the end
        other = ends(archive, notes)[1:] if wanted == LATEST else []
    recover_to(stop, timeline, wanted)
    if stop.reached >= wanted:
        return f"RESTORED: It has all commits up to {until}, and no later ones"
    end = f"Its last commit is of {stop.reached:%FT%TZ}"
    if wal_rules.has_rest(files, segments[-1]):
        return f"RESTORED PARTLY: {end}. The next WAL segment is incomplete, and was not replayed"
    if other:
        return f"RESTORED PARTLY: {end}. For what an earlier restore left out: --time {other[0]}"
    return f"RESTORED{'' if wanted == LATEST else ' PARTLY'}: {end}, where the archived WAL ends"


def recover_to(stop: wal_rules.Stop, timeline: int, wanted: datetime) -> None:
    """End the recovery right after the last commit up to the wanted time.

    With recovery_target_time PostgreSQL would go on to just before the next commit. If that is the
    one of DROP DATABASE, the files are gone by then.
    """
    if stop.last is not None:
        target = wal_rules.lsn(stop.last)
        try:
            recover(recovery_target_timeline=str(timeline), recovery_target_lsn=target)
        except TooEarly:
            say("the last commit up to that time is within the backup, so recovery goes to its end")
        except LogEnds as error:
            sys.exit(str(error))
        else:
            return
    last, position = finish_backup(str(timeline))
    is_past = stop.later is not None and wal_rules.offset(position) > stop.later
    if is_past or (last is not None and last > wanted):
        sys.exit(
            "nothing was restored: the backup has changes from after that time. Use an earlier"
            " backup, or leave out --time"
        )


class TooEarly(Exception):
    """The target is before the end of the backup. Recovery can be repeated with a later one."""


class LogEnds(Exception):
    """The log has no write after the wanted time, so that later ones may be missing.

    `last` is the time of its last write, and `position` that of its last record.
    """

    def __init__(self, last: Optional[datetime], position: str) -> None:
        self.last, self.position = last, position
        time = f" --time {last.isoformat()}" if last else ""
        super().__init__(  # `holdfast explain` shows up to 240 characters
            "FATAL: the archive has nothing after that time, so earlier changes may be missing,"
            f" too. It is tried again. For all that is there, type `holdfast restore BACKUP{time}`"
        )


def recover(**target: str) -> Tuple[Optional[datetime], str]:
    """Have PostgreSQL repeat the log up to a target, and end.

    Return the time of the last write, and the position of the last record that it has read.
    Raises LogEnds and TooEarly. In single-user mode it would keep all WAL, and fill the volume.
    """
    # On trial there is no network. Otherwise the archive tells which timelines there are, too.
    fetch = "false"
    if not ON_TRIAL:
        fetch = archives.prepare_recovery(os.environ["RESTORE_FROM"], wal.system_of(DATABASE))
    settings = {"recovery_target_action": "promote", "restore_command": fetch, **target}
    told: Dict[str, str] = {}

    def read(line: str) -> None:
        for words in (LAST_WRITE, LAST_RECORD, LOG_ENDS, TOO_EARLY):
            if words in line:
                told[words] = line.partition(words)[2].strip()

    with alone.running(settings, read) as is_recovered:
        last = wal.read_time(told.get(LAST_WRITE, ""))
        position = told.get(LAST_RECORD, "").partition(" ")[0]
    if LOG_ENDS in told:
        raise LogEnds(last, position)
    if TOO_EARLY in told:
        raise TooEarly
    if not is_recovered:
        sys.exit("nothing was restored: PostgreSQL tells why")
    return last, position


def main(*words: str) -> None:
    commands: Dict[str, Callable[..., None]] = {
        "backup": backup,
        "prune": prune,
        "check": check,
        "restore": restore,
    }
    if not words or words[0] not in commands:
        sys.exit(f"usage: python3 backups.py {'|'.join(commands)}")
    try:
        commands[words[0]](*words[1:])
    except (Refused, Failed) as refusal:
        sys.exit(str(refusal))
    except wal.Unreachable as error:  # the cause comes last: a long line is cut
        sys.exit(f"the WAL archive does not answer. Mend it or its setting, and try again: {error}")


if __name__ == "__main__":
    # libpq looks for files in the home folder, and that of the agent's user may be closed.
    os.environ["HOME"] = os.getcwd()
    main(*sys.argv[1:])
