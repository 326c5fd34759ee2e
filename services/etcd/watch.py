"""Answers the disruption check from etcd's own list of members, tells whether this member leads,
and looks for its faults. Usage: python3 watch.py PARENT_PID

It runs beside the member, and ends with it. It needs Python 3.8 or later and nothing else.
"""

import os
import sys
import time
from http.client import HTTPException
from typing import Optional

import alerts
import instance
from etcd_alerts import Faults
from etcd_members import known_members, own_metrics, probe

ELECTION_SECONDS = 10.0
"""An election is over after this time. Members that still have no quorum need a repair."""

REMEMBER_SECONDS = 120.0
"""The scheduler repeats a check after a minute at most. An older failure was another one."""


class Check:
    """Refuses the stop that would cost the cluster its quorum."""

    def __init__(self) -> None:
        self._no_quorum_since: Optional[float] = None

    def may_stop(self, question: instance.Question) -> str:
        try:
            cluster, members = known_members()
        except (OSError, HTTPException, ValueError) as error:
            if question.pod == instance.NAME:
                return ""  # it is down already
            return f"{instance.NAME} does not tell the members of etcd: {error}"
        voters = [each for each in members if not each.is_learner]
        if len(voters) <= 2:
            return ""  # each is needed for the quorum, so waiting would not help
        running, serving = probe(cluster, voters)
        stuck = self._is_stuck(bool(serving))
        quorum = len(voters) // 2 + 1
        if len(running) < quorum or stuck or all(each.name != question.pod for each in running):
            return ""  # the quorum is lost already, or this member adds nothing to it
        left = [each for each in serving or running if each.name != question.pod]
        if len(left) >= quorum:
            return ""
        why = f"etcd needs {quorum} of its {len(voters)} voters, and {len(left)} would be left"
        if not serving:
            return f"{why}. It may be electing a leader: try again in {ELECTION_SECONDS:.0f} s"
        # The scheduler shows 200 characters, so name one: first one that is no pod instance.
        down = [each for each in voters if each not in serving and each.name != question.pod]
        first = min(down, key=lambda each: each.is_ours)
        return (
            f"{why}. {first.label} is down: start it, or if Holdfast does"
            f" not run it, type `holdfast connect -- member remove {first.id}`"
        )

    def _is_stuck(self, has_quorum: bool) -> bool:
        """Note the result, and return whether the quorum is missing for longer than an election."""
        now, since = time.monotonic(), self._no_quorum_since
        if has_quorum:
            self._no_quorum_since = None
        elif since is None or now - since > REMEMBER_SECONDS:
            self._no_quorum_since = now
        else:
            return now - since >= ELECTION_SECONDS
        return False


def leader() -> str:
    """Return the name of this member if it leads. Raises OSError if it does not."""
    if not own_metrics().get("etcd_server_is_leader"):
        raise ConnectionError("it does not lead")
    return instance.NAME


if __name__ == "__main__":
    instance.end_with_parent()
    if os.getppid() == int(sys.argv[1]):  # otherwise the member has ended already
        alerts.start(Faults())
        instance.watch(Check().may_stop, {"/leader": leader})
