"""Decides which copy of WAL is archived, which WAL a restore needs, and which no backup needs.
It does no I/O.

It needs Python 3.8 or later and nothing else.
"""

import re
import struct
from datetime import datetime, timedelta, timezone
from functools import partial
from typing import (
    Any,
    Callable,
    Collection,
    Dict,
    Iterable,
    Iterator,
    List,
    Mapping,
    NamedTuple,
    Optional,
    Sequence,
)

SEGMENT_MB = 16
MOST_BEHIND = 16 << 20
"""A standby that lacks more bytes of WAL does not follow closely."""
PER_LOG = (1 << 32) // (SEGMENT_MB << 20)
"""The last part of a segment's name counts up to this."""

FILE = re.compile(r"([0-9A-F]{24})(\.partial)?(?:\.gz|\.bz2|\.snappy)?")
"""The name of a segment in the archive. History files of timelines and backups do not match."""

LABEL = re.compile(r"START WAL LOCATION: ([0-9A-F]+/[0-9A-F]+) \(file ([0-9A-F]{24})\)")

PAGE, SHORT_HEADER, LONG_HEADER, RECORD_HEADER = 8192, 24, 40, 24
PAGE_BEGINS = struct.Struct("=HHIQI")
"""The version, flags, timeline and position of a page, and what is left of an unfinished record."""
RECORD_BEGINS = struct.Struct("=I4xQ")
"""The length of a record, and the position of the one before it."""

PROMOTED = "no recovery target specified"
"""The reason in the history of a timeline that continues all of the former one."""

LATEST = datetime.max.replace(tzinfo=timezone.utc)
"""The wanted time of a restore to the end of the archive."""

IN_USE = timedelta(hours=1)
"""A database that runs archives a commit every few minutes."""


class Segment(NamedTuple):
    """A file of WAL. Its `number` is its place in the log, on whichever timeline."""

    timeline: int
    number: int

    @property
    def name(self) -> str:
        return "{:08X}{:08X}{:08X}".format(self.timeline, *divmod(self.number, PER_LOG))


Commits = Callable[[Segment], Sequence[datetime]]
"""Returns the times of the transactions that end in a segment of the archive."""


class Record(NamedTuple):
    """A record of WAL. It has a `time` if it ends a transaction, or `prepares` one."""

    position: int
    previous: int
    time: Optional[datetime] = None
    prepares: bool = False


class Stop(NamedTuple):
    """The positions of the `last` commit up to a time, and of the first `later` one, if there are
    such. `reached` is the latest time of the commits up to these."""

    last: Optional[int]
    later: Optional[int]
    reached: Optional[datetime]


class Switch(NamedTuple):
    """A line of a history file: where a timeline was left, and why."""

    parent: int
    position: int
    reason: str


class Refused(Exception):
    """The text has the cause and a way out."""


def segment_named(name: str) -> Segment:
    return Segment(int(name[:8], 16), int(name[8:16], 16) * PER_LOG + int(name[16:24], 16))


def offset(position: str) -> int:
    """Return the bytes before a position in the log, such as 0/3000028."""
    high, low = (int(half, 16) for half in position.split("/"))
    return (high << 32) + low


def lsn(position: int) -> str:
    """Return a position as PostgreSQL writes it."""
    return "{:X}/{:X}".format(*divmod(position, 1 << 32))


def is_all_one_record(beginning: bytes) -> bool:
    """Return whether a record from before the segment with that beginning goes on after it."""
    room = (SEGMENT_MB << 20) // PAGE * (PAGE - SHORT_HEADER) - (LONG_HEADER - SHORT_HEADER)
    return len(beginning) >= PAGE_BEGINS.size and PAGE_BEGINS.unpack_from(beginning)[4] > room


def is_begun(segment: Segment, beginning: bytes) -> bool:
    """Return whether a file in pg_wal has WAL of its segment. PostgreSQL prepares later files by
    renaming old ones, whose first page still names the old position."""
    if len(beginning) < PAGE_BEGINS.size:
        return False
    position: int = PAGE_BEGINS.unpack_from(beginning)[3]
    return position == segment.number * (SEGMENT_MB << 20)


def number_at(position: int) -> int:
    return position // (SEGMENT_MB << 20)


def adds_to(name: str, archived: bytes, offered: bytes) -> bool:
    """Return whether a member's copy of a file has all that the archived one has, and more.
    Raises Refused if each has something that the other lacks.

    When a timeline ends, members archive as much of its last segment as each has received.
    """
    if archived == offered:
        return False
    there, here = _written(archived), _written(offered)
    if there and here and (there.startswith(here) or here.startswith(there)):
        return len(here) > len(there)
    raise Refused(
        f"the archive has another {name}, which is kept. If another database writes there, give"
        f" that one an archive of its own. Then move the files of timeline {name[:8]} and later"
        " ones out of the archive, and make a backup"
    )


def _written(segment: bytes) -> bytes:
    """Return a segment without its unused end, which has zeros or older WAL; nothing for another
    kind of file."""
    if len(segment) != SEGMENT_MB << 20:
        return b""
    version, _, timeline, start, unfinished = PAGE_BEGINS.unpack_from(segment)
    page = 0
    for following in range(PAGE, len(segment), PAGE):
        its_version, _, its_timeline, position, _ = PAGE_BEGINS.unpack_from(segment, following)
        if (its_version, position) != (version, start + following) or its_timeline < timeline:
            break
        page, timeline = following, its_timeline
    left = PAGE_BEGINS.unpack_from(segment, page)[4]
    end = page + (SHORT_HEADER if page else LONG_HEADER) + _aligned(left)
    is_first = unfinished >= page // PAGE * (PAGE - SHORT_HEADER) - (LONG_HEADER - SHORT_HEADER)
    before = range(0 if is_first else start, start + end)
    while end + RECORD_BEGINS.size <= page + PAGE:
        length, previous = RECORD_BEGINS.unpack_from(segment, end)
        if length < RECORD_HEADER or previous not in before:
            break
        before, end = range(start + end, start + end + 1), end + _aligned(length)
    return segment[: min(end, page + PAGE)]


def _aligned(length: int) -> int:
    return (length + 7) // 8 * 8


def whole_segments(files: Collection[str]) -> List[Segment]:
    """Return the segments among the files of an archive, in the order of their writing."""
    found = (FILE.fullmatch(file.rpartition("/")[2]) for file in files)
    return sorted({segment_named(each[1]) for each in found if each and not each[2]})


def notes_of(beginning: bytes) -> Dict[str, str]:
    """Return the notes on a base backup, which begins with its label. Raises Refused."""
    found = LABEL.search(beginning.decode("ascii", "replace"))
    if found is None:
        raise Refused("the output of pg_basebackup does not begin with backup_label")
    timeline = segment_named(found[2]).timeline
    return {"TIMELINE": str(timeline), "FIRST_WAL": found[2], "FIRST_POSITION": found[1]}


def unneeded(files: Collection[str], kept: Sequence[Mapping[str, Any]], system: str) -> List[str]:
    """Return the files in the archive of the database `system` that are before all backups that
    `keep` asks for. `kept` is $BACKUPS_KEPT. Raises Refused if a backup does not tell its needs.

    As in pg_archivecleanup the timeline does not count. After a restore a later backup can begin
    earlier in the log, so the oldest backup is not always the first one there.
    """
    for backup in kept:
        if not {"SYSTEM_ID", "FIRST_WAL"} <= set(backup["notes"] or ()):
            raise Refused(
                f"no WAL was removed: backup {backup['id']} does not tell which it needs. When you"
                f" can do without it, type `holdfast backup delete {backup['id']}`"
            )
    firsts = [
        segment_named(backup["notes"]["FIRST_WAL"]).number
        for backup in kept
        if backup["by_keep"] and backup["notes"]["SYSTEM_ID"] == system
    ]
    first = min(firsts, default=0)
    found = ((file, FILE.fullmatch(file.rpartition("/")[2])) for file in sorted(files))
    return [file for file, name in found if name and segment_named(name[1]).number < first]


def require_alone(
    now: datetime, begins: Mapping[int, int], archived: Sequence[Segment], commits: Commits
) -> None:
    """Raise Refused if another database writes to the archive, whose backups are not known here:
    one that began with a backup of this one under the same name, or the original of this one.

    `begins` are the `beginnings` of this database's timeline, and `archived` the `whole_segments`.
    What a restore has taken back is not in its history either, but ends before its timeline begins.
    """
    foreign = [each for each in archived if each != segment_in_history(begins, each.number)]
    for timeline in sorted({each.timeline for each in foreign}):
        last = last_commit([each for each in foreign if each.timeline == timeline], commits)
        if last is None or last < now - IN_USE:
            continue
        own = (commits(each) for each in archived if each.timeline == max(begins))
        if last > next((max(times) for times in own if times), now):
            raise Refused(
                f"no WAL was removed: another database writes timeline {timeline} to this archive."
                " Stop it, or give it an archive of its own"
            )


def segment_in_history(begins: Mapping[int, int], number: int) -> Segment:
    """Return the segment that recovery reads at that place of the log."""
    return Segment(max(t for t in begins if number_at(begins[t]) <= number), number)


def switches(history: str) -> List[Switch]:
    """Return the lines of a history file."""
    lines = (line for line in history.splitlines() if line.strip() and not line.startswith("#"))
    rows = ([*line.split(None, 2), ""] for line in lines)
    return [Switch(int(row[0]), offset(row[1]), row[2].strip()) for row in rows]


def restores(history: Sequence[Switch]) -> List[Switch]:
    return [each for each in history if each.reason != PROMOTED]


def continues(history: str, timeline: int) -> bool:
    """Return whether only failovers lead from that timeline to the one with this history."""
    later = [each for each in switches(history) if each.parent >= timeline]
    return bool(later) and later[0].parent == timeline and not restores(later)


def skips(timeline: int, history: str) -> bool:
    """Return whether other timelines are between this one and its parent, as after an undo."""
    return switches(history)[-1].parent != timeline - 1


def timeline_at(
    wanted: datetime,
    first: int,
    histories: Mapping[int, str],
    began: Callable[[int, int], Optional[datetime]],
) -> int:
    """Return the timeline that the database was on at that time: the `first`, or a later one.

    A restore and its undoing each begin a timeline, and what they took back remains on the former
    one. `histories` are those of all later timelines. `began` returns the time of a timeline that
    begins at a position, if the archive has it. Otherwise an earlier one is chosen, whose WAL ends
    before that time.
    """
    found = last = max(histories, default=first)
    for timeline in range(last, first, -1):
        switch = switches(histories[timeline])[-1]
        if switch.reason != PROMOTED or skips(timeline, histories[timeline]):
            time = began(timeline, switch.position)
            if time is not None and time <= wanted:
                break
            found = timeline - 1
    return found


def beginnings(timeline: int, history: str) -> Dict[int, int]:
    """Return where a timeline and each of its ancestors begin, by its history file."""
    found, position = {}, 0
    for switch in switches(history):
        found[switch.parent], position = position, switch.position
    return {**found, timeline: position}


def require_reached(
    wanted: datetime,
    timeline: int,
    position: int,
    begins: Mapping[int, int],
    archived: Collection[Segment],
    commits: Commits,
    may_end: bool = False,
) -> None:
    """Raise Refused unless the archive leads from a backup, which begins at that `position` of
    that `timeline`, to the wanted time. `begins` are the `beginnings` of the timeline of that time.
    With `may_end`, the archive may end earlier, but not at a gap.
    """
    if not _passes(begins, timeline, position):
        raise Refused(
            "a restore, or its undoing, has abandoned the timeline of this backup. Choose an older"
            " or a newer one from `holdfast backup list`"
        )

    read_by_recovery = partial(segment_in_history, begins)
    present, segments = set(archived), unbroken(position, begins, archived)
    end = number_at(position) + len(segments)
    last = last_commit(segments, commits)
    if last is not None and last >= wanted:
        return
    way = f"Use --time {last.isoformat()} or earlier" if last else "Leave out --time"
    if any(each.number > end and each == read_by_recovery(each.number) for each in present):
        raise Refused(
            f"the WAL archive lacks segment {read_by_recovery(end).name}. {way}, or a later backup"
        )
    if may_end and last is not None:
        return
    raise Refused(
        f"the WAL archive does not reach that time. {way}, or wait until the leader has archived"
        " more: its `holdfast logs` tell what hinders it"
    )


def _passes(begins: Mapping[int, int], timeline: int, position: int) -> bool:
    """Return whether the history with these `beginnings` has that position of that timeline."""
    return timeline in begins and all(begins[t] > position for t in begins if t > timeline)


def ends(
    position: int, histories: Mapping[int, str], archived: Collection[Segment], commits: Commits
) -> Iterator[datetime]:
    """Yield the last commit of each branch that a backup leads to, the newest branch first.

    Each restore begins a branch. `histories` are those of the backup's timeline and all later ones.
    """
    for timeline in sorted(histories, reverse=True):
        begins = beginnings(timeline, histories[timeline])
        is_tip = not any(continues(each, timeline) for each in histories.values())
        leads_there = is_tip and _passes(begins, min(histories), position)
        if leads_there and (last := last_commit(unbroken(position, begins, archived), commits)):
            yield last


def has_rest(files: Collection[str], last: Segment) -> bool:
    """Return whether the archive has a part of the segment after the `last` one that was replayed.
    A failover leaves that, until the new leader has archived the whole segment."""
    following = Segment(last.timeline, last.number + 1).name
    return any(following in file for file in files)


def unbroken(
    position: int, begins: Mapping[int, int], archived: Collection[Segment]
) -> List[Segment]:
    """Return the segments that recovery reads from that position, up to the first missing one."""
    present, found = set(archived), []
    number = number_at(position)
    while (segment := segment_in_history(begins, number)) in present:
        found.append(segment)
        number += 1
    return found


def stop_for(
    wanted: datetime,
    position: int,
    segments: Sequence[Segment],
    commits: Commits,
    records: Callable[[Sequence[Segment]], Iterable[Record]],
) -> Stop:
    """Return where recovery must end for that time. The backup begins at that `position`.

    `segments` are the `unbroken` ones. Only a few are read: `commits` finds those near the time,
    but misses a commit that lies across two. `records` returns all records of some segments.
    The log ends where a record is missing, because that one may be a commit.
    """
    low, high = 0, len(segments)
    while low < high:
        middle = (low + high) // 2
        time = last_commit(segments[low : middle + 1], commits)
        low, high = (low, middle) if time and time > wanted else (middle + 1, high)
    first = next((index for index in reversed(range(low)) if commits(segments[index])), 0)

    last: Optional[int] = None
    previous: Optional[int] = None
    reached: Optional[datetime] = None
    for record in records(segments[first:]):
        if previous is None:
            is_next = record.position <= position or (
                first > 0 and number_at(record.position) == segments[first].number
            )
        else:
            is_next = record.previous == previous
        if not is_next:
            break
        previous = record.position
        if record.time is None or record.position < position:
            continue
        if record.time <= wanted:
            last = record.position
        if not record.prepares:
            reached = max(record.time, reached or record.time)
            if record.time > wanted:
                return Stop(last, record.position, reached)
    return Stop(last, None, reached)


def written_at(began: datetime, archived: Sequence[Segment], commits: Commits) -> Segment:
    """Return the segment in which a backup without notes began, or one shortly before. `archived`
    are the `whole_segments`. Raises Refused if the archive lacks it."""
    low, high = 0, len(archived)
    while low < high:
        middle = (low + high) // 2
        last = last_commit(archived[: middle + 1], commits)
        low, high = (low, middle) if last and last >= began else (middle + 1, high)
    found = archived[low] if low < len(archived) else None
    while found is not None and found in archived:
        if any(time <= began for time in commits(found)):
            return found
        found = Segment(found.timeline, found.number - 1)
    raise Refused(
        "the WAL archive has nothing from the time of the backup. Leave out --time, or use a later"
        " backup"
    )


def last_commit(segments: Sequence[Segment], commits: Commits) -> Optional[datetime]:
    return next((max(times) for times in map(commits, reversed(segments)) if times), None)
