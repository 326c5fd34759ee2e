"""Decides the role of a site, and when that may change. It does no I/O.

The role is in Patroni's settings, so it outlasts restarts, failovers and updates. A site takes
writes unless they have STANDBY. Under SITE they have:

switch       this standby has begun the switch with that id; with `cancelled` it may not end it
stop_for     the ids of the switches that ask this site to take no writes
stopped_at   the position of the checkpoint with which it has then shut down
synchronous  the synchronous_mode to go back to
discard      the members that must still delete their data; `copier` then copies the source
archive      where this site archives its WAL; `barred` lists where it must not
data_class   its DATA_CLASS

Only the standby that has asked for a stop takes it back, and first stores `cancelled`. Its
promotion changes the same record, so at most one of the two happens.
"""

from typing import Any, Dict, Mapping, NamedTuple, Optional, Sequence, Set

from patroni_settings import without_site
from wal_rules import Refused, Switch

STANDBY, SITE = "standby_cluster", "holdfast_site"
COMMAND = "holdfast connect site --"
NO_SOURCE = {"restore_command": "false"}
"""The least that makes a standby cluster."""

Settings = Mapping[str, Any]


class Server(NamedTuple):
    """A running PostgreSQL. `position` is the end of the WAL that it has written or replayed."""

    host: str
    system: str
    writes: bool
    timeline: int
    position: int
    history: Sequence[Switch] = ()
    streams: bool = False
    last_commit: Optional[float] = None


def site(settings: Settings) -> Settings:
    return settings.get(SITE) or {}


def noting(settings: Settings, **changed: object) -> Dict[str, Any]:
    """Return the settings with these keys of SITE changed. None removes a key."""
    merged = {**site(settings), **changed}
    return {**settings, SITE: {key: value for key, value in merged.items() if value is not None}}


def switching(settings: Settings, fresh: str) -> Settings:
    """Begin a switch with that id, or continue the unfinished one."""
    begun = noting(settings, switch=site(settings).get("switch", fresh))
    require_switch(begun, site(begun)["switch"])
    return begun


def require_switch(settings: Settings, switch: str) -> None:
    if not settings.get(STANDBY):
        raise Refused("this site is promoted already")
    if site(settings).get("switch") != switch or site(settings).get("cancelled"):
        raise Refused(f"the switch is being cancelled. To complete that, type `{COMMAND} cancel`")


def cancelling(settings: Settings) -> Settings:
    if not settings.get(STANDBY):
        raise Refused(f"this site is promoted. To go back, type `{COMMAND} promote` at the other")
    if "stopped_at" in site(settings):
        raise Refused("this site was stopped. Only the site that takes over can cancel a switch")
    return noting(settings, cancelled=True) if "switch" in site(settings) else settings


def cancelled(settings: Settings, switch: Optional[str]) -> Settings:
    is_same = site(settings).get("switch") == switch
    return noting(settings, switch=None, cancelled=None) if is_same else settings


def demoting(settings: Settings) -> Settings:
    return noting(settings, stop_for={**site(settings).get("stop_for", {}), "demote": True})


def stops(settings: Settings) -> Set[str]:
    """Patroni stores a null if a request is taken back that has never arrived."""
    return {switch for switch, asked in site(settings).get("stop_for", {}).items() if asked}


def must_stop(settings: Settings) -> bool:
    return bool(stops(settings)) and not settings.get(STANDBY)


def may_resume(settings: Settings) -> bool:
    return "stopped_at" in site(settings) and not stops(settings)


def stopped(settings: Settings, checkpoint: int) -> Settings:
    """It keeps synchronous_mode, so that a member with all commits leads if it writes again."""
    return {**noting(settings, stopped_at=checkpoint), STANDBY: NO_SOURCE}


def following(settings: Settings, source: Settings) -> Settings:
    """With synchronous_mode, Patroni 3.0 would never hand the lead of a standby cluster over."""
    mode = site(settings).get("synchronous", settings.get("synchronous_mode", True))
    noted = noting(settings, synchronous=mode, stop_for=None, stopped_at=None)
    standby = {**(settings.get(STANDBY) or {}), **source}
    return {**noted, "synchronous_mode": False, STANDBY: standby}


def writing(settings: Settings) -> Settings:
    lasting = {k: v for k, v in site(settings).items() if k in ("archive", "barred", "data_class")}
    return {**without_site(settings), SITE: lasting}


def barring(settings: Settings, archive: Optional[str]) -> Settings:
    barred = site(settings).get("barred", ())
    return noting(settings, barred=sorted({*barred, archive})) if archive else settings


def best(servers: Sequence[Server]) -> Optional[Server]:
    """Return the server with the latest data."""
    return max(servers, key=lambda s: (s.timeline, s.writes, s.position), default=None)


def end_of_timeline(own: Server, other: Server) -> Optional[int]:
    """Return how far `other` has the timeline of `own`; None if it has another history."""
    shared = len(own.history)
    if own.system != other.system or list(other.history[:shared]) != list(own.history):
        return None
    if own.timeline == other.timeline:
        return other.position
    left = other.history[shared : shared + 1]
    return left[0].position if left and left[0].parent == own.timeline else None


def has_all(holder: Server, of: Server) -> bool:
    end = end_of_timeline(of, holder)
    return end is not None and of.position <= end


def can_follow(settings: Settings, own: Server, other: Server) -> bool:
    """A stopped site follows only a successor that has begun exactly at its end. Two sites that
    have both written can have the same history, and different data."""
    if "stopped_at" not in site(settings):
        return has_all(other, own)
    return other.timeline > own.timeline and end_of_timeline(own, other) == own.position


def require_same_rules(own: Settings, other: Settings) -> None:
    """Raise Refused unless a site may get the data of the other. Both are keys of SITE."""
    if other.get("data_class") and own.get("data_class") != other["data_class"]:
        raise Refused(f"the source has DATA_CLASS={other['data_class']}. Set the same class here")
    if own.get("archive") and own["archive"] == other.get("archive"):
        raise Refused(
            f"both sites would write to the archive {own['archive']}. Give this site another one"
        )


def stop_obstacle(switch: str, source: Settings, servers: Sequence[Server]) -> str:
    """Return why the source is not proven to have stopped for that switch. Raises Refused if
    waiting cannot help. `servers` were asked after `source`, its settings."""
    if stops(source) != {switch}:
        raise Refused("the source was stopped by `demote`, or for another standby")
    if "stopped_at" not in site(source) or not source.get(STANDBY):
        return "the source has not shut down yet"
    if not servers or any(each.writes for each in servers):
        return "the source has not come back read-only yet"
    return ""


def replay_obstacle(
    end: int, source: Sequence[Server], leader: Server, standbys: Sequence[Server]
) -> str:
    """Return why a promotion could lose a commit of a stopped source, whose WAL reaches `end`."""
    if leader.position < end or not all(has_all(leader, each) for each in source):
        return "the leader here has not replayed all WAL of the source"
    if not any(has_all(each, leader) for each in standbys):
        return "no second member here has replayed all WAL of the source"
    return ""
