"""Asks the members of etcd who they are, and how they do. The requests need no user.

It needs Python 3.8 or later and nothing else.
"""

import json
import os
import urllib.request
from concurrent.futures import ThreadPoolExecutor
from http.client import HTTPException
from typing import Dict, List, NamedTuple, Sequence, Set, Tuple
from urllib.error import HTTPError

import instance

OPENER = urllib.request.build_opener(urllib.request.ProxyHandler({}))


class Member(NamedTuple):
    """A voter, which counts for the quorum, or a learner. Until its first start it has no name or
    client URL."""

    id: str
    name: str
    peer_url: str
    client_url: str
    is_learner: bool = False

    @property
    def is_ours(self) -> bool:
        """Whether it has the name of an instance of this pod."""
        pod, _, index = self.name.rpartition("-")
        return pod == instance.NAME.rpartition("-")[0] and index.isdigit()

    @property
    def label(self) -> str:
        return (self.name or self.peer_url)[:30]


def members_at(peer_url: str) -> Tuple[str, List[Member]]:
    """Return the cluster's id and members, as that member knows them also without a quorum."""
    with OPENER.open(f"{peer_url}/members", timeout=instance.SECONDS) as answer:
        return answer.headers["X-Etcd-Cluster-ID"], [
            Member(
                f"{each['id']:x}",
                each.get("name", ""),
                each["peerURLs"][0],
                (each.get("clientURLs") or [""])[0],
                bool(each.get("isLearner")),
            )
            for each in json.load(answer)
        ]


def known_members() -> Tuple[str, List[Member]]:
    """Return the cluster's id and members, as this instance's member knows them."""
    return members_at(f"http://{instance.HOST}:{os.environ['PEER_PORT']}")


def own_metrics() -> Dict[str, float]:
    """Return the numbers of etcd and its process, by their names with labels. Raises OSError."""
    lines = instance.get(f"http://{instance.HOST}:{os.environ['CLIENT_PORT']}/metrics").splitlines()
    pairs = (line.rpartition(" ") for line in lines if line.startswith(("etcd_", "process_")))
    return {name: float(value) for name, _, value in pairs}


def runs(member: Member, cluster: str) -> bool:
    try:
        return bool(member.name) and members_at(member.peer_url)[0] == cluster
    except (OSError, HTTPException, ValueError):
        return False


def reaches_quorum(voter: Member) -> bool:
    """Try a linearizable read. etcd asks a quorum first, and only then looks at the user."""
    try:
        url = f"{voter.client_url}/v3/kv/range"
        with OPENER.open(url, b'{"key": "aGVhbHRo"}', instance.SECONDS):
            return True
    except HTTPError as error:
        return b"user name is empty" in error.read(4096)
    except (OSError, HTTPException, ValueError):
        return False


def probe(cluster: str, voters: Sequence[Member]) -> Tuple[Set[Member], Set[Member]]:
    """Return the voters that run, and those of them that serve."""
    with ThreadPoolExecutor(2 * len(voters)) as pool:
        asked = [(v, pool.submit(runs, v, cluster), pool.submit(reaches_quorum, v)) for v in voters]
    running = {voter for voter, run, _ in asked if run.result()}
    return running, {voter for voter, _, read in asked if read.result()} & running
