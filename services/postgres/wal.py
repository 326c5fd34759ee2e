"""The archive of write-ahead log (WAL): a folder, or an object store with the help of barman-cloud.

Usage, for a folder: python3 wal.py archive FOLDER FILE
                     python3 wal.py restore FOLDER NAME FILE    exit code 1: it has no such file

It needs Python 3.8 or later and nothing else.
"""

import gzip
import os
import re
import shlex
import shutil
import subprocess
import sys
import zlib
from datetime import datetime, timezone
from pathlib import Path
from shlex import quote
from typing import Callable, Dict, List, NamedTuple, Optional, Sequence

from wal_rules import Segment, number_at, offset

ARCHIVE = os.environ.get("WAL_ARCHIVE", "")
OPTIONS = os.environ.get("WAL_ARCHIVE_OPTIONS", "")
LIST_SECONDS = 90.0
DELETE_SECONDS = 3600.0
PROMOTED = "no recovery target specified"
"""The reason in the history of a timeline that continues all of the former one."""

MARK = """SET synchronous_commit = local;
SELECT CASE WHEN NOT pg_is_in_recovery() THEN pg_current_xact_id() END;
"""
"""Writes the time to the log of a leader. An idle database can only be restored to times that are
followed by a write: so it is known that nothing is missing before."""

TIME = re.compile(r"(\d{4}-\d\d-\d\d \d\d:\d\d:\d\d)(?:\.(\d+))?(?: UTC|\+00)")
ENDED = re.compile(r"desc: (COMMIT|ABORT)")
"""The records at which recovery can stop for a time, as pg_waldump prints them."""


def archive_command(service: str) -> str:
    return f"{_command('archive', service)} %p"


def restore_command(service: str, system: str = "") -> str:
    """Return a command that ends with 1 if the archive has no such file, and above if it fails."""
    return f"{_command('restore', service, system)} %f %p"


def strict_restore_command(service: str) -> str:
    """Return one that ends recovery if it fails: PostgreSQL would take that for the end of the
    log."""
    return f"{restore_command(service)}; code=$?; [ $code -lt 2 ] || code=255; exit $code"


def _command(action: str, service: str, system: str = "") -> str:
    """Return a command for the archive of that service, to run in the folder of the database.

    The archive's folder has the identifier of the database, too, which pg_control begins with:
    another one of that name cannot overwrite it. With that identifier as `system`, the command
    runs in any folder.
    """
    system = system or "$(od -An -tu8 -N8 global/pg_control | tr -d ' ')"
    folder = f"{service}-{system}"
    if ARCHIVE.startswith("/"):
        program = f"{sys.executable} {quote(os.path.abspath(__file__))}"
        return f"{program} {action} {quote(ARCHIVE)}/{folder}"
    compress = "--gzip " if action == "archive" else ""
    return f"barman-cloud-wal-{action} {compress}{OPTIONS} {ARCHIVE} {folder}"


def system_of(database: Path) -> str:
    """Return the system identifier of the database in that folder."""
    with (database / "global/pg_control").open("rb") as control:
        return str(int.from_bytes(control.read(8), sys.byteorder))


def archive(folder: str, file: str) -> None:
    """Copy a file to the folder, whole or not at all. Other members do the same."""
    target = Path(folder, f"{Path(file).name}.gz")
    target.parent.mkdir(mode=0o700, exist_ok=True)  # the archive itself is there, or not mounted
    packed = gzip.compress(Path(file).read_bytes(), 1, mtime=0)
    if target.exists() and target.read_bytes() == packed:
        return
    partial = target.with_name(f"{target.name}.{os.environ['POD_INSTANCE']}")
    with partial.open("wb") as copy:
        copy.write(packed)
        copy.flush()
        os.fsync(copy.fileno())
    partial.replace(target)
    directory = os.open(target.parent, os.O_RDONLY)
    os.fsync(directory)
    os.close(directory)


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
        """Return the paths of all its files."""
        if not ARCHIVE.startswith("/"):
            return self._ask_store("list", "", LIST_SECONDS).splitlines()
        try:
            return [str(file) for file in Path(ARCHIVE, self._folder).iterdir()]
        except OSError as error:
            raise Unreachable(str(error)) from error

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
        """Return the timeline that the database was on at that time: this one, or a later one.

        A restore begins a new one, and what it took back remains on the former one. PostgreSQL by
        itself follows the newest.
        """
        while True:
            history = self.history(timeline + 1)
            if not history or self._begins_later(timeline + 1, history, wanted):
                return timeline
            timeline += 1

    def history(self, timeline: int) -> str:
        """Return the history file of a timeline; "" without one."""
        file = self._fetch(f"{timeline:08X}.history")
        return file.read_text() if file else ""

    def commits(self, segment: Segment) -> List[datetime]:
        """Return the times of the transactions that end in a segment."""
        return self._times(segment, ENDED, "--rmgr=Transaction")

    @property
    def _folder(self) -> str:
        return f"{self.service}-{self.system}"

    def _begins_later(self, timeline: int, history: str, wanted: datetime) -> bool:
        """Return whether a restore after that time began the timeline."""
        _, position, reason = history.strip().splitlines()[-1].split("\t")
        if reason == PROMOTED:
            return False
        first = Segment(timeline, number_at(offset(position)))
        times = self._times(first, TIME, f"--start={position}")
        return not times or times[0] > wanted

    def _times(self, segment: Segment, kind: "re.Pattern[str]", option: str) -> List[datetime]:
        """Return the times in one kind of records; none if the archive lacks the segment."""
        file = self._fetch(segment.name)
        if file is None:
            return []
        command = (f"{os.environ['POSTGRES_BIN']}/pg_waldump", option, str(file))
        # Its exit code tells nothing: it fails at a record that goes on in the next segment.
        with subprocess.Popen(
            command, stdout=subprocess.PIPE, errors="replace", env={**os.environ, "TZ": "UTC"}
        ) as dump:
            assert dump.stdout is not None
            times = [read_time(line) for line in dump.stdout if kind.search(line)]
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
            raise Unreachable("this agent lacks barman-cli-cloud")
        with open(barman) as script:
            python = script.readline()[len("#!") :].split()
        program = str(Path(__file__).with_name("wal_store.py"))
        command = (*python, program, action, *shlex.split(OPTIONS), ARCHIVE, self._folder)
        return _run(command, text, seconds, (0,)).stdout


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
    commands: Dict[str, Callable[..., None]] = {"archive": archive, "restore": restore}
    try:
        commands[sys.argv[1]](*sys.argv[2:])
    except (OSError, EOFError, zlib.error) as error:
        print(f"wal.py: {error}", file=sys.stderr)
        sys.exit(2)
