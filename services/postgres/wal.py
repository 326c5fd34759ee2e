"""The archive of write-ahead log (WAL): a folder, or an object store with the help of barman-cloud.

Usage, for a folder: python3 wal.py archive FOLDER FILE
                     python3 wal.py restore FOLDER NAME FILE    exit code 1: it has no such file
       for a store:  python3 wal.py upload SERVICE SYSTEM FILE
       for both:     python3 wal.py history SERVICE SYSTEM NAME FILE

It needs Python 3.8 or later and nothing else.
"""

import errno
import fcntl
import gzip
import os
import re
import shlex
import shutil
import subprocess
import sys
import tempfile
import zlib
from contextlib import suppress
from datetime import datetime, timezone
from pathlib import Path
from shlex import quote
from typing import Callable, Dict, Iterator, List, NamedTuple, Optional, Sequence, Set, Tuple

from wal_rules import (
    PAGE,
    Record,
    Refused,
    Segment,
    adds_to,
    continues,
    is_all_one_record,
    lsn,
    number_at,
    offset,
    switches,
    timeline_at,
)

ARCHIVE = os.environ.get("WAL_ARCHIVE", "")
OPTIONS = shlex.join(shlex.split(os.environ.get("WAL_ARCHIVE_OPTIONS", "")))
LIST_SECONDS = 90.0
DELETE_SECONDS = UPLOAD_SECONDS = 3600.0
PROGRAM = f"{sys.executable} {quote(os.path.abspath(__file__))}"
SYSTEM = "$(od -An -tu8 -N8 global/pg_control | tr -d ' ')"
"""The identifier of the database, in its folder. It is part of the name of the archive's folder:
another database of the same name cannot write there."""

FSTAB = Path("/etc/fstab")
USED = Path("holdfast_archive")
"""In the folder of the database, and so in its copies: the folder to which it has archived."""

LAST_ERROR = Path(__file__).with_name("archive-error")
"""Why the last try to archive a file has failed, for survey.py."""

GET_FLAGS, ENCRYPTED = 0x80086601, 0x800  # FS_IOC_GETFLAGS and FS_ENCRYPT_FL

NO_LINKS = (errno.EPERM, errno.ENOTSUP, errno.ENOSYS)
RESERVED = b"# The archive has this timeline. It is no part of the history of this database.\n"
"""Stands in for a history file in pg_wal, and is never archived. PostgreSQL looks for newer
timelines, and for a free number, up to the first file that is missing. It cannot follow this one.
The true file would lead a standby into the data of a restore that was undone."""

MARK = """SET synchronous_commit = local;
SELECT CASE WHEN NOT pg_is_in_recovery() THEN pg_current_xact_id() END;
"""
"""Writes the time to the log of a leader. An idle database can only be restored to times that are
followed by a write: so it is known that nothing is missing before."""

TIME = re.compile(r"(\d{4}-\d\d-\d\d \d\d:\d\d:\d\d)(?:\.(\d+))?(?: UTC|\+00)")
ENDED = re.compile(r"desc: (COMMIT|ABORT)")
"""The records at which recovery can stop for a time, as pg_waldump prints them."""
RECORD = re.compile(
    r"rmgr: [^:]+:[^:]+: +\d+, lsn: (\S+), prev (\S+), desc: (COMMIT|ABORT|PREPARE )?"
)


def archive_command(service: str) -> str:
    """Return a command to run in the folder of the database."""
    if ARCHIVE.startswith("/"):
        return f"{PROGRAM} archive {quote(ARCHIVE)}/{service}-{SYSTEM} %p"
    return f"{PROGRAM} upload {service} {SYSTEM} %p"


def restore_command(service: str, system: str = SYSTEM) -> str:
    """Return a command that ends with 1 if the archive has no such file, and above if it fails.
    With the identifier of the database as `system`, it runs in any folder."""
    if ARCHIVE.startswith("/"):
        return f"{PROGRAM} restore {quote(ARCHIVE)}/{service}-{system} %f %p"
    return f"barman-cloud-wal-restore {OPTIONS} {quote(ARCHIVE)} {service}-{system} %f %p"


def strict_restore_command(service: str) -> str:
    """Return one that ends recovery if it fails: PostgreSQL would take that for the end of the
    log."""
    return f"{restore_command(service)}; code=$?; [ $code -lt 2 ] || code=255; exit $code"


def standby_restore_command(service: str, system: str) -> str:
    """Return one for a standby, which Patroni tells to follow the newest timeline."""
    history = f"exec {PROGRAM} history {service} {system} %f %p"
    return f"case %f in *.history) {history};; *) exec {restore_command(service, system)};; esac"


def history(service: str, system: str, name: str, file: str) -> None:
    with tempfile.TemporaryDirectory(prefix="wal-", dir=Path(__file__).parent) as place:
        fetch_history(Archive(service, system, Path(place)), name, file)


def fetch_history(source: "Archive", name: str, file: str) -> None:
    """Fetch a history file, unless it leads away from the database in the current folder."""
    own, wanted = own_history(Path())[0], int(name[:8], 16)
    text = source.history(wanted)
    if text and (wanted <= own or continues(text, own)):
        Path(file).write_text(text)
    elif text and any(continues(each, own) for each in source.histories(wanted).values()):
        Path(file).write_bytes(RESERVED)
    else:
        sys.exit(1)


def _history_file(database: Path, timeline: int) -> Path:
    return database / f"pg_wal/{timeline:08X}.history"


def _is_reservation(file: Path) -> bool:
    return file.suffix == ".history" and file.read_bytes() == RESERVED


def own_history(database: Path) -> Tuple[int, str]:
    """Return the newest timeline of the database in that folder, and its history."""
    files = [each for each in database.glob("pg_wal/*.history") if not _is_reservation(each)]
    return (int(max(files).stem, 16), max(files).read_text()) if files else (1, "")


def reserve_timelines(database: Path, source: "Archive") -> None:
    """Have the next promotion skip the timelines of the archive. Raises Unreachable."""
    for timeline in source.histories(own_history(database)[0]):
        if not _history_file(database, timeline).exists():
            replace_file(_history_file(database, timeline), RESERVED)


def drop_reservations(database: Path) -> None:
    """Remove those that no promotion has followed: PostgreSQL would not start."""
    newest = _history_file(database, own_history(database)[0])
    for file in database.glob("pg_wal/*.history"):
        if file > newest:
            file.unlink()


def date_restore(database: Path) -> None:
    """Add the time to the reason in the history: two restores of one backup must differ."""
    timeline, text = own_history(database)
    dated = f"{text.rstrip()}, restored at {datetime.now(timezone.utc).isoformat()}\n"
    replace_file(_history_file(database, timeline), dated.encode())


def replace_file(file: Path, content: bytes) -> None:
    """Write a file whole or not at all."""
    partial = file.with_name("holdfast.tmp")
    with partial.open("wb") as copy:
        copy.write(content)
        copy.flush()
        os.fsync(copy.fileno())
    partial.replace(file)
    sync(file.parent)


def system_of(database: Path) -> str:
    """Return the system identifier of the database in that folder."""
    with (database / "global/pg_control").open("rb") as control:
        return str(int.from_bytes(control.read(8), sys.byteorder))


def archive(folder: str, file: str) -> None:
    """Copy a file to the folder, whole or not at all. Other members do the same. Raises Refused."""
    if _is_reservation(Path(file)):
        return
    name, offered = Path(file).name, Path(file).read_bytes()
    target = Path(folder, f"{name}.gz")
    is_known = USED.exists() and USED.read_text() == folder
    _make_folder(target.parent, is_known)
    is_stored = not target.exists() and _store(target, offered, replace=False)
    if not is_stored and _is_improved(target, name, offered):
        _store(target, offered, replace=True)
    sync(target.parent)  # also if the member that has stored it did not get so far
    if not is_known:
        try:
            USED.write_text(folder)
        except OSError as error:  # a full disk gets room only if archiving succeeds
            print(f"wal.py: {error}", file=sys.stderr)


def _make_folder(folder: Path, is_known: bool) -> None:
    """Make the folder of a new archive. Raises Refused if its disk may not be mounted."""
    point = _unmounted(folder)
    if point:
        raise Refused(f"{point} is in {FSTAB}, but not mounted. Mount it on this agent")
    if folder.is_dir():
        return
    if is_known:
        raise Refused(
            f"{folder} is gone. Mount its disk on this agent. To begin an empty archive, make that"
            " folder for the user of PostgreSQL, and make a backup"
        )
    if Path("standby.signal").exists():
        raise Refused(
            f"{folder} is missing. Mount its disk on this agent, or wait until the leader makes it"
        )
    folder.mkdir(mode=0o700, exist_ok=True)
    sync(folder.parent)


def _unmounted(folder: Path) -> Optional[Path]:
    """Return a folder above it on which this machine should have a disk, and has none."""

    def points(table: Path) -> Set[Path]:
        lines = table.read_text(errors="replace").splitlines() if table.exists() else []
        rows = (line.split() for line in lines)
        return {Path(row[1]) for row in rows if row[1:] and not row[0].startswith("#")}

    real = folder.resolve()
    missing = points(FSTAB) - points(Path("/proc/self/mounts")) - {Path("/")}
    return next((each for each in (real, *real.parents) if each in missing), None)


def _is_improved(target: Path, name: str, offered: bytes) -> bool:
    """Return whether a member's copy is to replace the archived file. Raises Refused."""
    packed = target.read_bytes()
    try:
        if packed:
            return adds_to(name, gzip.decompress(packed), offered)
    except (gzip.BadGzipFile, EOFError, zlib.error) as error:
        target.with_name(f"{target.name}.damaged").write_bytes(packed)
        print(f"wal.py: {target} is stored again: {error}", file=sys.stderr)
    return True


def _store(target: Path, content: bytes, replace: bool) -> bool:
    """Return False if another member was faster, unless its file is to be replaced."""
    partial = target.with_name(f"{target.name}.{os.environ['POD_INSTANCE']}")
    partial.unlink(missing_ok=True)  # after a crash it can be a link to the target
    with partial.open("wb") as copy:
        copy.write(gzip.compress(content, 1, mtime=0))
        copy.flush()
        os.fsync(copy.fileno())
    try:
        if replace:
            partial.replace(target)
        else:
            os.link(partial, target)
    except FileExistsError:
        return False
    except OSError as error:
        if error.errno not in NO_LINKS:
            raise
        if not replace and target.exists():
            return False
        partial.replace(target)
    finally:
        partial.unlink(missing_ok=True)
    return True


def sync(folder: Path) -> None:
    opened = os.open(folder, os.O_RDONLY)
    os.fsync(opened)
    os.close(opened)


def upload(service: str, system: str, file: str) -> None:
    """Copy a file to the object store. Raises Refused and Unreachable."""
    if _is_reservation(Path(file)):
        return
    with tempfile.TemporaryDirectory(prefix="wal-", dir=_place_for_copies()) as place:
        Archive(service, system, Path(place)).upload(Path(file))


def _place_for_copies() -> Path:
    """Return a folder that is encrypted if the database in the current one is. The volume comes
    last: a full one gets room only if archiving succeeds."""
    sandbox = Path(__file__).parent
    if not is_encrypted(Path()):
        return sandbox
    temporary = Path(os.environ.get("TMPDIR") or sandbox)
    return temporary if is_encrypted(temporary) else Path.cwd().parent


def is_encrypted(folder: Path) -> bool:
    opened = os.open(folder, os.O_RDONLY)
    try:
        flags = fcntl.ioctl(opened, GET_FLAGS, bytes(8))
    except OSError as error:
        if error.errno not in (errno.ENOTTY, errno.ENOTSUP, errno.EINVAL, errno.ENOSYS):
            raise
        return False
    finally:
        os.close(opened)
    return bool(int.from_bytes(flags[:4], sys.byteorder) & ENCRYPTED)


def restore(folder: str, name: str, file: str) -> None:
    """Copy a file from the folder."""
    source = Path(folder, f"{name}.gz")
    if not source.exists() and source.parent.is_dir():
        sys.exit(1)
    Path(file).write_bytes(gzip.decompress(source.read_bytes()))


def read_time(text: str) -> Optional[datetime]:
    """Return the first time in what PostgreSQL writes."""
    found = TIME.search(text)
    if found is None:
        return None
    whole = datetime.strptime(found[1], "%Y-%m-%d %H:%M:%S")
    return whole.replace(microsecond=int((found[2] or "0").ljust(6, "0")), tzinfo=timezone.utc)


class Unreachable(Exception):
    """The archive did not do what it was asked. The text is the cause."""


class Archive(NamedTuple):
    """The archive of the database `system` of a service. Files are fetched to the folder `place`.

    All methods raise Unreachable.
    """

    service: str
    system: str
    place: Path

    def files(self) -> List[str]:
        """Return the paths of all its files, except empty ones: recovery cannot pass those."""
        if not ARCHIVE.startswith("/"):
            return self._ask_store("list", "", LIST_SECONDS).splitlines()
        try:
            return [str(file) for file in Path(ARCHIVE, self._folder).iterdir() if _has_bytes(file)]
        except OSError as error:
            raise Unreachable(str(error)) from error

    def upload(self, file: Path) -> None:
        """Add a file to an object store. barman-cloud itself would overwrite any of that name."""
        archived = self._fetch(file.name)
        if archived is None or adds_to(file.name, archived.read_bytes(), file.read_bytes()):
            command = f"exec barman-cloud-wal-archive --gzip {OPTIONS} {quote(ARCHIVE)}"
            command += f" {self._folder} {quote(str(file))}"
            _run(("sh", "-c", command), "", UPLOAD_SECONDS, (0,))

    def delete(self, files: Sequence[str]) -> None:
        if not ARCHIVE.startswith("/"):
            self._ask_store("delete", "\n".join(files), DELETE_SECONDS)
            return
        try:
            for file in files:
                Path(file).unlink(missing_ok=True)
        except OSError as error:
            raise Unreachable(str(error)) from error

    def timeline_at(self, timeline: int, wanted: datetime) -> int:
        """Return the timeline that the database was on at that time: this one, or a later one."""
        return timeline_at(wanted, timeline, self.histories(timeline), self._began)

    def was_left(self, timeline: int, after: datetime) -> bool:
        """Return whether the next timeline began after that time, so that this one has ended."""
        following = switches(self.history(timeline + 1))
        began = self._began(timeline + 1, following[-1].position) if following else None
        return began is not None and began > after

    def histories(self, after: int) -> Dict[int, str]:
        """Return the history files of the timelines after that one."""
        found: Dict[int, str] = {}
        while text := self.history(after + len(found) + 1):
            found[after + len(found) + 1] = text
        return found

    def history(self, timeline: int) -> str:
        """Return the history file of a timeline; "" without one."""
        file = self._fetch(f"{timeline:08X}.history")
        return file.read_text() if file else ""

    def commits(self, segment: Segment) -> List[datetime]:
        """Return the times of the transactions that end in a segment."""
        return self._times(segment, ENDED, "--rmgr=Transaction")

    def records(self, segments: Sequence[Segment]) -> Iterator[Record]:
        """Yield the records of segments that follow each other, as far as they can be read."""
        files: List[Path] = []
        for index, segment in enumerate(segments):
            # A record can end in a later segment. pg_waldump wants one timeline in all names.
            while len(files) < 2 or is_all_one_record(first_page(files[-1])):
                following = segments[index + len(files) :]
                file = self._fetch(following[0].name) if following else None
                if file is None:
                    break
                files.append(file.replace(file.with_name(Segment(1, following[0].number).name)))
            if not files:
                return
            for line in _dump(str(files[0]), str(files[-1])):
                found = RECORD.match(line)
                if found and number_at(offset(found[1])) == segment.number:
                    time = read_time(line) if found[3] else None
                    yield Record(offset(found[1]), offset(found[2]), time, found[3] == "PREPARE ")
            files.pop(0).unlink()

    @property
    def _folder(self) -> str:
        return f"{self.service}-{self.system}"

    def _began(self, timeline: int, position: int) -> Optional[datetime]:
        """Return the first time on a timeline that begins at that position."""
        start = f"--start={lsn(position)}"
        return next(iter(self._times(Segment(timeline, number_at(position)), TIME, start)), None)

    def _times(self, segment: Segment, kind: "re.Pattern[str]", option: str) -> List[datetime]:
        """Return the times in one kind of records; none if the archive lacks the segment."""
        file = self._fetch(segment.name)
        if file is None:
            return []
        times = [read_time(line) for line in _dump(option, str(file)) if kind.search(line)]
        file.unlink()
        return [each for each in times if each]

    def _fetch(self, name: str) -> Optional[Path]:
        """Return a file of the archive; None if it has none of that name."""
        file = (self.place / name).absolute()
        command = restore_command(self.service, self.system)
        command = command.replace("%f", name).replace("%p", quote(str(file)))
        done = _run(("sh", "-c", f"exec {command}"), "", LIST_SECONDS, (0, 1))
        return None if done.returncode else file

    def _ask_store(self, action: str, text: str, seconds: float) -> str:
        barman = shutil.which("barman-cloud-wal-restore")
        if barman is None:
            raise Unreachable(
                "this agent has no barman-cloud. Install the package barman-cli-cloud"
            )
        with open(barman) as script:
            python = script.readline()[len("#!") :].split()
        program = str(Path(__file__).with_name("wal_store.py"))
        command = (*python, program, action, *shlex.split(OPTIONS), ARCHIVE, self._folder)
        return _run(command, text, seconds, (0,)).stdout


def _dump(*words: str) -> Iterator[str]:
    """Yield the lines of pg_waldump. Its exit code tells nothing: it fails at a record that goes on
    in the next segment."""
    command = (f"{os.environ['POSTGRES_BIN']}/pg_waldump", *words)
    with subprocess.Popen(
        command, stdout=subprocess.PIPE, errors="replace", env={**os.environ, "TZ": "UTC"}
    ) as dump:
        assert dump.stdout is not None
        yield from dump.stdout


def first_page(file: Path) -> bytes:
    with file.open("rb") as segment:
        return segment.read(PAGE)


def _has_bytes(file: Path) -> bool:
    try:
        return file.stat().st_size > 0
    except FileNotFoundError:  # a member has renamed its partial copy, or pruned it
        return False


def _run(
    command: Sequence[str], text: str, seconds: float, good: Sequence[int]
) -> "subprocess.CompletedProcess[str]":
    """Run a program on the archive. Raises Unreachable unless it ends with a `good` code."""
    try:
        done = subprocess.run(command, input=text, capture_output=True, text=True, timeout=seconds)
    except subprocess.TimeoutExpired:
        raise Unreachable(f"no answer in {seconds:g} s") from None
    sys.stderr.write(done.stderr)
    if done.returncode not in good:
        raise Unreachable(done.stderr.strip().rpartition("\n")[2] or f"exit code {done.returncode}")
    return done


if __name__ == "__main__":
    commands: Dict[str, Callable[..., None]] = {
        "archive": archive,
        "history": history,
        "restore": restore,
        "upload": upload,
    }
    archives = sys.argv[1] in ("archive", "upload")
    try:
        commands[sys.argv[1]](*sys.argv[2:])
    except (OSError, EOFError, zlib.error, Refused, Unreachable) as error:
        print(f"wal.py: {error}", file=sys.stderr)
        if archives:
            with suppress(OSError):  # the log has it
                LAST_ERROR.write_text(str(error))
        sys.exit(2)
    if archives:
        with suppress(OSError):  # the file is archived all the same
            LAST_ERROR.unlink()
