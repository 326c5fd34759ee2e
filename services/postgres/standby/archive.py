"""Reads the present history of the source from its archive, and keeps a standby on that history.

Functions raise wal.Unreachable if the archive fails.
"""

from pathlib import Path
from typing import Optional, Tuple

import wal
import wal_rules
from backrest.repository import DATA, Repository
from backrest.rules import Backup
from wal_rules import Refused

from standby import history, timelines
from standby.history import History, Received


def present_history(repository: Repository) -> History:
    """Return the history that the source writes now. Raises Refused if the archive is empty."""
    last_writes = repository.last_writes()
    if not last_writes:
        raise Refused(
            "SOURCE_ARCHIVE has no sound backup of the service SOURCE_NAME."
            f" {history.MAKE_BACKUP}, with BACKUP_TOOL=pgbackrest"
        )
    system = history.present_system(last_writes)
    return _history(repository, system, _newest_timeline(repository, system))


def backup_to_copy(repository: Repository) -> Tuple[str, Backup]:
    """Return the stanza and the backup with which a new copy begins. Raises Refused."""
    present = present_history(repository)
    backups = repository.backups(present.system)  # first, so that their WAL is in the next list
    archived = wal_rules.whole_segments(repository.files(present.system))
    return present.system, history.backup_to_copy(present, backups, archived)


def fetch(repository: Repository, system: str, name: str, file: Path) -> Optional[int]:
    """Answer PostgreSQL's request for a file where the source's present history decides it.
    Return the exit code, or None to fetch the file as any standby does.

    PostgreSQL looks for a newer timeline only at its start, and when a segment is missing. So a
    standby that is before a fork is denied the abandoned segments, and gets the history files that
    lead past the fork. One that is beyond the fork gets no such file, or it would not start again.
    """
    newest, wanted = _newest_timeline(repository, system), int(name[:8], 16)
    target = History(system, *wal.own_history(DATA))
    is_history = name.endswith(".history")
    if is_history and wanted > newest:
        return 1
    if is_history and wanted <= target.timeline:  # it cannot change the standby's course
        return None
    if not is_history and wanted >= newest:  # that timeline is not abandoned
        return None
    present, received = _history(repository, system, newest), last_received(DATA)
    point = timelines.minimum_recovery_point(DATA) if is_history else None
    if not present.allows_start(point):
        return 1
    if received is None:
        return None
    if not history.is_on_course(present, target, received):
        if not is_history:
            return None
        if history.has_left(present, received):
            return 1
        text = (repository.read(system, name) or b"").decode(errors="replace")
        if History(system, wanted, text).allows_start(point):
            return None
        if not wal_rules.continues(present.text, target.timeline):
            return 1
        file.write_bytes(wal.RESERVED)  # PostgreSQL goes on to the present timeline
        return 0
    if not is_history:
        return None if present.has_segment(wal_rules.segment_named(name)) else 1
    content = repository.read(system, name) if wanted in present.beginnings else None
    file.write_bytes(content or wal.RESERVED)
    return 0


def last_received(database: Path) -> Optional[Received]:
    """Return where the WAL of a standby ends. A backup that has none yet is at its beginning."""
    names = [file.name for file in (database / "pg_wal").iterdir()]
    for segment in reversed(wal_rules.whole_segments(names)):
        try:
            beginning = wal.first_page(database / "pg_wal" / segment.name)
        except FileNotFoundError:  # a restartpoint has removed it
            continue
        if wal_rules.is_begun(segment, beginning):
            return Received.up_to(segment)
    label = database / "backup_label"
    if not label.exists():
        return None
    notes = wal_rules.notes_of(label.read_bytes())
    position = wal_rules.offset(notes["FIRST_POSITION"])
    return Received(int(notes["TIMELINE"]), position, position)


def _newest_timeline(repository: Repository, system: str) -> int:
    names = repository.files(system, "--filter=history$")
    return max((int(name[:8], 16) for name in names), default=1)


def _history(repository: Repository, system: str, timeline: int) -> History:
    if timeline == 1:
        return History(system, timeline, "")
    name = f"{timeline:08X}.history"
    content = repository.read(system, name)
    if not content:
        raise wal.Unreachable(f"{name} in the source's archive is empty")
    return History(system, timeline, content.decode(errors="replace"))
