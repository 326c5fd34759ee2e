"""Compares the data of etcd's voters by their hashes at one revision.

etcd's own periodic check raises the alarm CORRUPT, which stops all writes, and it believes the
leader. This one only warns, and believes the majority. It asks at the peer port, as that check
does, so it needs no user.

As a program it tells a backup whether this member's data differ.

It needs Python 3.8 or later and nothing else.
"""

import json
import os
import re
import sys
import time
from collections import Counter
from http.client import HTTPException
from typing import Collection, Dict, List, Mapping, NamedTuple, Optional, Sequence, Set, Tuple
from urllib.error import HTTPError
from urllib.request import Request

import instance
from alerts import Alert
from etcd_members import OPENER, Member, known_members, reaches_quorum

EVERY_SECONDS = 3600.0
SOON_SECONDS = float(os.environ.get("COMPARE_WAIT_S", "60"))
"""After a start, after a change of the voters, and to confirm a difference."""
REST = 50
"""A hash reads the whole database. So rest at least so many times as long as it took."""
HASH_SECONDS = 60.0
UNCOMPARED_SECONDS = 3 * 3600.0
DIFFERS = 65  # an exit code, for member.sh
README = "'Members that differ' in etcd's README"


class Hash(NamedTuple):
    """Covers the keys and their history from the `compacted` revision up to `revision`."""

    revision: int
    compacted: int
    value: int


class NoSuchRevision(OSError):
    """The member has compacted that revision, or has not reached it."""


def hash_at(member: Member, revision: int = 0) -> Hash:
    """Return the member's hash; without a revision, that of its latest. Raises OSError."""
    asked = json.dumps({"revision": revision}).encode()
    request = Request(f"{member.peer_url}/members/hashkv", asked, method="GET")
    try:
        with OPENER.open(request, timeout=HASH_SECONDS) as answer:
            told = json.load(answer)
    except HTTPError as error:
        kind = NoSuchRevision if b"required revision" in error.read(4096) else OSError
        raise kind(f"{member.label} answers {error.code}") from None
    except (OSError, HTTPException, ValueError) as error:
        raise OSError(f"{member.label}: {error}") from None
    at = revision or told["header"]["revision"]
    return Hash(at, told.get("compact_revision", 0), told.get("hash", 0))


def comparable(member: Member, first: Hash) -> Hash:
    """Return a hash that is `first` unless the data differ. Raises OSError if there is none now.

    The member must have applied all that was committed when `first` was made.
    """
    try:
        found = hash_at(member, first.revision)
        if found.compacted == first.compacted:
            return found
    except NoSuchRevision:
        pass  # the latest hash shows which of both it is
    # If the latest revision is the compacted one, etcd 3.4 refuses it by its number, and later
    # releases may give a hash from before the compaction.
    found = hash_at(member)
    lacks_writes = found.revision < first.revision
    if lacks_writes or (found.revision, found.compacted) == (first.revision, first.compacted):
        return found
    raise OSError(f"{member.label} has compacted another revision")


def latest_revision(member: Member) -> float:
    """Raises OSError."""
    metrics = instance.get(f"{member.client_url}/metrics")
    if found := re.search(r"^etcd_debugging_mvcc_current_revision (\S+)", metrics, re.MULTILINE):
        return float(found[1])
    raise OSError(f"{member.label} does not tell its revision")


def hashes(voters: Collection[Member]) -> Dict[Member, Hash]:
    """Return the hashes of the voters that serve. Raises OSError."""
    # At the revision of a member that has lost the latest writes, all would agree.
    serving = sorted(filter(reaches_quorum, voters), key=latest_revision, reverse=True)
    if not serving:
        raise OSError("no member serves")
    first = hash_at(serving[0])
    # The read of reaches_quorum waits until that member has caught up.
    others = {each: comparable(each, first) for each in serving[1:] if reaches_quorum(each)}
    return {serving[0]: first, **others}


def verdicts(found: Mapping[Member, Hash], voters: int) -> Dict[Member, Optional[Alert]]:
    """Return the fault of each member of which something is proven; None if it is sound."""
    usual, count = Counter(found.values()).most_common(1)[0]
    if 2 * count > voters:
        return {each: None if told == usual else differs(each) for each, told in found.items()}
    text = (
        "the data of etcd's members DIFFER, and no majority has the same. Clients get different"
        f" answers. Replace no member yet: see {README}"
    )
    return dict.fromkeys(found, Alert("no majority", text, 0)) if count < len(found) else {}


def differs(member: Member) -> Alert:
    remedy = f"pod replace {member.name}"
    if not member.is_ours:
        remedy = f"connect -- member remove {member.id}"
    text = (
        f"the data of {member.label} DIFFER from those of the majority. Its clients"
        f" can get wrong values. Keep a copy as in {README}, and type `holdfast {remedy}`"
    )
    return Alert(f"differs {member.id}", text, 0)


class Comparison:
    """Compares now and then. A difference counts once two comparisons in a row have found it."""

    def __init__(self) -> None:
        self._due, self._rested = float("inf"), 0.0
        self._running: Set[Member] = set()
        self._found: Dict[str, Tuple[Alert, bool]] = {}  # by id, with whether it is confirmed
        self._failure = ""

    def alerts(self, voters: Sequence[Member], running: Set[Member], leads: bool) -> List[Alert]:
        """Return what is known. The leader first compares again, if that is due."""
        if running != self._running:
            self._running, self._due = running, min(self._due, time.monotonic() + SOON_SECONDS)
        if leads and len(running) > 1 and time.monotonic() >= max(self._due, self._rested):
            self._compare(len(voters))
        known = (self._found[each.id] for each in voters if each.id in self._found)
        found = list(dict.fromkeys(alert for alert, is_confirmed in known if is_confirmed))
        if self._failure and leads:
            text = (
                "the data of etcd's members could not be compared for hours, so a difference would"
                f" not be found. See {README}. The cause: {self._failure:.100}"
            )
            found.append(Alert("uncompared", text, UNCOMPARED_SECONDS))
        return found

    def _compare(self, voters: int) -> None:
        began = time.monotonic()
        try:
            found = hashes(self._running)
        except (OSError, HTTPException) as error:
            self._failure = str(error)
        else:
            missing = sorted(each.label for each in self._running - found.keys())
            self._failure = f"{missing[0]} does not serve" if missing else ""
            for member, alert in verdicts(found, voters).items():
                before = self._found.pop(member.id, None)
                if alert:
                    self._found[member.id] = (alert, before is not None)
        now = time.monotonic()
        unconfirmed = {key for key, (_, is_confirmed) in self._found.items() if not is_confirmed}
        is_open = self._failure or any(each.id in unconfirmed for each in self._running)
        self._due = now + (SOON_SECONDS if is_open else EVERY_SECONDS)
        self._rested = now + REST * (now - began)


def is_outvoted() -> bool:
    """Return whether a majority has the same data, and this member other data. Raises OSError."""
    voters = [each for each in known_members()[1] if not each.is_learner]
    found = verdicts(hashes(voters), len(voters)) if len(voters) > 2 else {}
    return any(each.name == instance.NAME and found[each] == differs(each) for each in found)


if __name__ == "__main__":
    try:
        sys.exit(DIFFERS if is_outvoted() and is_outvoted() else 0)  # the second one confirms
    except (OSError, HTTPException) as error:
        instance.fail(f"its data are NOT compared with those of the others: {error}")
