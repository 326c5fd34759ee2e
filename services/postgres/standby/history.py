"""Compares the history of a standby site with the present history of its source. It does no I/O.

Each failover, restore and undoing of a restore begins a timeline with a higher number than all
earlier ones. So the newest timeline in the source's archive is the present one, and its history
file says where it has left each ancestor. All other WAL in the archive is abandoned. PostgreSQL
cannot take replayed WAL back: a standby that has passed such a fork needs a new copy.
"""

import sys
from typing import Collection, Dict, Mapping, NamedTuple, Optional, Sequence

import wal_rules
from backrest import rules as backrest_rules
from backrest.rules import Backup
from wal_rules import SEGMENT_MB, Refused, Segment, number_at

from standby.rules import Server, has_all

MAKE_BACKUP = "At the source, type `holdfast backup now nightly --watch`"


class RecoveryPoint(NamedTuple):
    """The minimum recovery point in pg_control: how far a standby has changed its files."""

    timeline: int
    position: int


class History(NamedTuple):
    """A timeline of the database `system`, and the `text` of its history file."""

    system: str
    timeline: int
    text: str

    @property
    def beginnings(self) -> Dict[int, int]:
        return wal_rules.beginnings(self.timeline, self.text)

    def has_position(self, timeline: int, position: int) -> bool:
        """Return whether all WAL of a timeline up to that position is part of this history."""
        ends = {each.parent: each.position for each in wal_rules.switches(self.text)}
        return timeline == self.timeline or (timeline in ends and position <= ends[timeline])

    def allows_start(self, point: Optional[RecoveryPoint]) -> bool:
        """Return whether PostgreSQL starts along this history with that minimum recovery point."""
        return point is None or self.has_position(point.timeline, point.position)

    def has_segment(self, segment: Segment) -> bool:
        """Return whether recovery along this history reads that file. The segment with a fork
        comes from the new timeline, because the file of the old one goes on beyond the fork."""
        return segment == wal_rules.segment_in_history(self.beginnings, segment.number)

    def as_server(self) -> Server:
        """Return a source with this history. An archive does not say where its WAL ends."""
        switches = wal_rules.switches(self.text)
        return Server("", self.system, True, self.timeline, sys.maxsize, switches)


class Received(NamedTuple):
    """The positions between which the WAL of a standby ends, as far as its files show."""

    timeline: int
    at_least: int
    at_most: int

    @classmethod
    def up_to(cls, segment: Segment) -> "Received":
        size = SEGMENT_MB << 20
        return cls(segment.timeline, segment.number * size, (segment.number + 1) * size)


def present_system(last_writes: Mapping[str, float]) -> str:
    """Return the database that has archived last. The newest database need not be the present
    one, because a restore or the undoing of an upgrade can bring an older one back."""
    return max(last_writes, key=lambda system: (last_writes[system], system))


def why_diverged(own: Server, source: Server) -> Optional[str]:
    """Return why a standby can never follow that source; None if it can."""
    if has_all(source, own):
        return None
    if own.system != source.system:
        return "the source is another database now, as after a new installation or an upgrade"
    if any(each not in own.history for each in wal_rules.restores(source.history)):
        return "the source was restored"
    return "the source has another history"


def why_diverged_from_archive(own: Server, present: History) -> Optional[str]:
    """Do the same by the source's archive, which can lag behind what was streamed."""
    if own.system == present.system and own.timeline > present.timeline:
        return None
    return why_diverged(own, present.as_server())


def is_on_course(present: History, target: History, received: Received) -> bool:
    """Return whether a standby is sure to reach the present timeline, if it gets no other WAL.

    `target` is the newest timeline that the standby knows. While PostgreSQL runs, it changes only
    to a descendant of that timeline.
    """
    known = wal_rules.switches(target.text)
    is_ancestor = target.timeline == 1 or target.timeline in present.beginnings
    return (
        is_ancestor
        and wal_rules.switches(present.text)[: len(known)] == known
        and present.has_position(received.timeline, received.at_most)
    )


def has_left(present: History, received: Received) -> bool:
    """Return whether a standby is sure to have abandoned WAL."""
    return not present.has_position(received.timeline, received.at_least)


def backup_to_copy(
    present: History, backups: Sequence[Backup], archived: Collection[Segment]
) -> Backup:
    """Return the newest undamaged backup from which the archive leads to the source's present
    data. Raises Refused."""
    if all(each["error"] for each in backups):
        raise Refused(
            "SOURCE_ARCHIVE has no sound backup of the source's present database."
            f" {MAKE_BACKUP}, with BACKUP_TOOL=pgbackrest"
        )
    begins = present.beginnings
    ends = [each.number + 1 for each in archived if present.has_segment(each)]
    end = max([number_at(begins[present.timeline]), *ends])
    backup = backrest_rules.for_standby(backups, begins, archived, end)
    if backup is None or not set(backrest_rules.own_wal(backup)) <= set(archived):
        raise Refused(
            "no backup in SOURCE_ARCHIVE leads to the source's present data: a restore has"
            f" abandoned the backups, or later WAL is missing. {MAKE_BACKUP}"
        )
    return backup
