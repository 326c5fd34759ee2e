"""Puts the role and the lag of a site into words, warnings and metrics. It does no I/O."""

from datetime import datetime, timezone
from typing import Iterator, NamedTuple, Optional

from alert_rules import LONGEST, MINUTE, NOTE, Alert
from wal_rules import MOST_BEHIND

from standby import history
from standby.history import History
from standby.rules import COMMAND, STANDBY, Server, Settings, can_follow, has_all, site

QUIET_SECONDS = 15 * MINUTE  # a leader with an archive commits at least every five minutes


class Sight(NamedTuple):
    """The leader here, and the best server of the source. `silence` tells why there is none; it
    is empty without SOURCE_HOSTS. `archived` is the source's present history by its archive, and
    `archive_error` says why the last attempt to read it has failed."""

    service: str
    settings: Settings
    own: Server
    other: Optional[Server]
    silence: str
    now: float
    archived: Optional[History] = None
    archive_error: str = ""

    @property
    def needs_archive(self) -> bool:
        """Whether this is a standby that can learn its source's history only from the archive."""
        follows = bool(self.settings.get(STANDBY)) and "stopped_at" not in site(self.settings)
        return follows and not (self.other and self.other.writes)

    @property
    def divergence(self) -> Optional[str]:
        """Why this standby cannot follow its source; None if it can, or if that is not known."""
        if self.other and self.other.writes:
            if can_follow(self.settings, self.own, self.other):
                return None
            return history.why_diverged(self.own, self.other) or "both sites have taken writes"
        if self.archived and self.needs_archive:
            return history.why_diverged_from_archive(self.own, self.archived)
        return None

    @property
    def lag_bytes(self) -> Optional[int]:
        if not self.other or not has_all(self.other, self.own):
            return None
        return self.other.position - self.own.position

    @property
    def lag_seconds(self) -> Optional[float]:
        if self.lag_bytes == 0:
            return 0
        return max(self.now - self.own.last_commit, 0) if self.own.last_commit else None

    @property
    def last_commit(self) -> str:
        if not self.own.last_commit:
            return "an unknown time"
        return f"{datetime.fromtimestamp(self.own.last_commit, timezone.utc):%Y-%m-%d %H:%M:%S} UTC"


def summary(sight: Sight) -> str:
    if not sight.settings.get(STANDBY):
        return "this site takes writes" if sight.own.writes else "this site is being promoted"
    if "stopped_at" in site(sight.settings):
        return "this site is READ-ONLY: its writes were stopped, and it follows no other site"
    if sight.divergence:
        return f"this site is READ-ONLY and CANNOT FOLLOW, with commits up to {sight.last_commit}"
    if sight.other and sight.lag_bytes is not None:
        lag = f"{sight.lag_bytes >> 20} MB behind"
        since = f", with commits up to {sight.last_commit}" if sight.lag_bytes >> 20 else ""
        return f"this site is a READ-ONLY standby of {sight.other.host}, {lag}{since}"
    return f"this site is a READ-ONLY standby, with commits up to {sight.last_commit}"


def loss(sight: Sight) -> str:
    """Return what a forced promotion gives up."""
    known = f" (at least {sight.lag_bytes} bytes of WAL)" if sight.lag_bytes else ""
    abandoned = f", on an ABANDONED history: {sight.divergence}" if sight.divergence else ""
    return (
        f"The last commit here is from {sight.last_commit}{abandoned}. A forced promotion LOSES all"
        f" later commits of the source{known}, and cannot stop a source that does not answer"
    )


def alerts(sight: Sight) -> Iterator[Alert]:
    own, other, state = sight.own, sight.other, site(sight.settings)
    if not sight.settings.get(STANDBY):
        if other and other.writes and other.system == own.system:
            text = (
                f"TWO SITES take writes: this one and {other.host}. Their data diverges. At the"
                f" site that is to give way, type `{COMMAND} demote SERVICE`"
            )
            yield Alert("two writers", 0, text)
        elif other and other.writes:
            text = (
                "this service has a database of its own, and does not follow SOURCE_HOSTS. Remove"
                f" that setting. Or DELETE all data here: `{COMMAND} demote {sight.service}`, and"
                " then `follow --discard`"
            )
            yield Alert("own database", 0, text)
        return
    yield Alert("role", 0, NOTE + summary(sight))
    if "switch" in state:
        text = "a switch to this site is unfinished, so perhaps NO site takes writes. Type"
        yield Alert("switch", MINUTE, f"{text} `{COMMAND} promote`, or `{COMMAND} cancel`")
    elif sight.divergence:
        text = (
            f"{sight.divergence}. This site has WAL that the source lacks, and cannot follow it."
            " Save the rows that you need. Then DELETE all data here:"
            f" `{COMMAND} follow --discard {sight.service}`"
        )
        yield Alert("diverged", MINUTE / 2, text)
    elif "stopped_at" in state:
        text = (
            "writes were stopped here, and no other site is seen to take them. Finish or cancel the"
            " switch at the other site. To follow it, check SOURCE_HOSTS and SOURCE_CA here"
        )
        yield Alert("stopped", MINUTE, text)
    else:
        yield from _of_lag(sight)


def _of_lag(sight: Sight) -> Iterator[Alert]:
    if sight.archive_error:
        text = "it is not known whether this site still follows its source. Check SOURCE_ARCHIVE:"
        yield Alert("archive unread", 3 * MINUTE, f"{text} {sight.archive_error}"[:LONGEST])
    if sight.other and not sight.own.streams:
        text = (
            "this site gets no changes from its source. `holdfast logs` says why. If the source"
            f" has removed the WAL, copy it again: `{COMMAND} follow --discard {sight.service}`"
        )
        yield Alert(("no stream", sight.own.position), MINUTE, text)
    if sight.other and not sight.other.writes:
        text = "no server of SOURCE_HOSTS takes writes. Repair the source, or add its leader there"
        yield Alert("no writer", 2 * MINUTE, text)
    if (sight.lag_bytes or 0) > MOST_BEHIND:
        text = (
            f"this site has been over {MOST_BEHIND >> 20} MB behind its source for five minutes."
            " The loss of the source would lose these commits. Check the network and the disks"
        )
        yield Alert("lag", 5 * MINUTE, text)
    if not sight.other and sight.silence:
        text = f"the source does not answer. If it is lost, see `{COMMAND} promote`."
        yield Alert("silent", MINUTE, f"{text} {sight.silence}")
    elif not sight.other:
        text = "this site gets no recent commits. Check the source, and its archive"
        if sight.lag_seconds is None:
            yield Alert("old", QUIET_SECONDS, text)
        elif sight.lag_seconds > QUIET_SECONDS:
            yield Alert("old", MINUTE, text)


def metrics(sight: Sight) -> str:
    is_standby = bool(sight.settings.get(STANDBY))
    rows = (
        ("standby", "1 if this site takes no writes.", int(is_standby)),
        ("lag_bytes", "WAL of the source that is not replayed here.", sight.lag_bytes),
        ("lag_seconds", "Age of the last replayed commit; 0 if none is due.", sight.lag_seconds),
    )
    return "".join(
        f"\n# HELP postgres_site_{name} {meaning}\n# TYPE postgres_site_{name} gauge"
        f"\npostgres_site_{name} {value}"
        for name, meaning, value in (rows if is_standby else rows[:1])
        if value is not None
    )
