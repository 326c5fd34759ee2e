"""Answers the disruption check from etcd's own list of members. Usage: python3 watch.py PARENT_PID

It runs beside the member, and ends with it. Its requests need no user.
It needs Python 3.8 or later and nothing else.
"""

import json
import os
import sys
import time
import urllib.request
from concurrent.futures import ThreadPoolExecutor
from http.client import HTTPException
from typing import List, NamedTuple, Optional, Sequence, Set, Tuple
from urllib.error import HTTPError

import instance

ELECTION_SECONDS = 10.0
"""An election is over after this time. Members that still have no quorum need a repair."""

REMEMBER_SECONDS = 120.0
"""The scheduler repeats a check after a minute at most. An older failure was another one."""

OPENER = urllib.request.build_opener(urllib.request.ProxyHandler({}))


class Voter(NamedTuple):
    """A member that counts for the quorum. Until its first start it has no name or client URL."""

    id: str
    name: str
    peer_url: str
    client_url: str


def voters_at(peer_url: str) -> Tuple[str, List[Voter]]:
    """Return the cluster's id and voters, as that member knows them also without a quorum."""
    with OPENER.open(f"{peer_url}/members", timeout=instance.SECONDS) as answer:
        return answer.headers["X-Etcd-Cluster-ID"], [
            Voter(
                f"{each['id']:x}",
                each.get("name", ""),
                each["peerURLs"][0],
                (each.get("clientURLs") or [""])[0],
            )
            for each in json.load(answer)
            if not each.get("isLearner")
        ]


def runs(voter: Voter, cluster: str) -> bool:
    try:
        return bool(voter.name) and voters_at(voter.peer_url)[0] == cluster
    except (OSError, HTTPException, ValueError):
        return False


def reaches_quorum(voter: Voter) -> bool:
    """Try a linearizable read. etcd asks a quorum first, and only then looks at the user."""
    try:
        url = f"{voter.client_url}/v3/kv/range"
        with OPENER.open(url, b'{"key": "aGVhbHRo"}', instance.SECONDS):
            return True
    except HTTPError as error:
        return b"user name is empty" in error.read(4096)
    except (OSError, HTTPException, ValueError):
        return False


def probe(cluster: str, voters: Sequence[Voter]) -> Tuple[Set[Voter], Set[Voter]]:
    """Return the voters that run, and those of them that serve."""
    with ThreadPoolExecutor(2 * len(voters)) as pool:
        asked = [(v, pool.submit(runs, v, cluster), pool.submit(reaches_quorum, v)) for v in voters]
    running = {voter for voter, run, _ in asked if run.result()}
    return running, {voter for voter, _, read in asked if read.result()} & running


class Check:
    """Refuses the stop that would cost the cluster its quorum."""

    def __init__(self) -> None:
        self._no_quorum_since: Optional[float] = None

    def may_stop(self, question: instance.Question) -> str:
        try:
            cluster, voters = voters_at(f"http://{instance.HOST}:{os.environ['PEER_PORT']}")
        except (OSError, HTTPException, ValueError) as error:
            if question.pod == instance.NAME:
                return ""  # it is down already
            return f"{instance.NAME} does not tell the members of etcd: {error}"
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
        pod_type = question.pod.rpartition("-")[0]
        first = min(down, key=lambda each: each.name.rpartition("-")[0] == pod_type)
        return (
            f"{why}. {(first.name or first.peer_url)[:30]} is down: start it, or if Holdfast does"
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


if __name__ == "__main__":
    instance.end_with_parent()
    if os.getppid() == int(sys.argv[1]):  # otherwise the member has ended already
        instance.watch(Check().may_stop)
