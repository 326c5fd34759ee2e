"""Uses etcd like its users: with etcdctl, and by the processes on this machine."""

import base64
import itertools
import json
import os
import subprocess
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import Final

from holdfast_playground.demo.checks import NotYet
from holdfast_playground.processes import ProcessRecord, all_processes, boot_id

CLIENT_PORT: Final = 2379
# etcd refuses transactions with more operations (--max-txn-ops).
LARGEST_TRANSACTION: Final = 128


@dataclass(frozen=True, slots=True)
class Member:
    """A member in the cluster's list. `id` is hexadecimal."""

    id: str
    name: str
    started: bool
    learner: bool


def client_url(ip: str) -> str:
    """Return the URL for clients of the member at that address."""
    return f"http://{ip}:{CLIENT_PORT}"


def etcdctl(endpoint: str, *arguments: str, stdin: str = "") -> str:
    """Return the output of etcdctl. Raises NotYet if it fails."""
    done = subprocess.run(
        [
            "etcdctl",
            f"--endpoints={endpoint}",
            "--dial-timeout=2s",
            "--command-timeout=10s",
            *arguments,
        ],
        input=stdin,
        env={**os.environ, "ETCDCTL_API": "3"},
        capture_output=True,
        text=True,
        check=False,
        timeout=30,
    )
    if done.returncode != 0:
        raise NotYet(f"etcdctl {arguments[0]} at {endpoint}: {done.stderr.strip()[-300:]}")
    return done.stdout


def members(endpoint: str) -> tuple[Member, ...]:
    """Return the cluster's members by name, as a quorum knows them. Raises NotYet."""
    found = []
    for line in etcdctl(endpoint, "member", "list").splitlines():
        id_, status, name, _peer, _client, learner = line.split(", ")
        found.append(Member(id_, name, status == "started", learner == "true"))
    return tuple(sorted(found, key=lambda member: member.name))


def put_all(endpoint: str, pairs: Mapping[str, str]) -> None:
    """Write all pairs with `etcdctl txn`, many in one transaction. Raises NotYet."""
    items = list(pairs.items())
    for start in range(0, len(items), LARGEST_TRANSACTION):
        puts = "\n".join(
            f'put {key} "{value}"' for key, value in items[start : start + LARGEST_TRANSACTION]
        )
        # Comparisons, then operations on success, then on failure: each part ends with an empty
        # line.
        answer = etcdctl(endpoint, "txn", stdin=f"\n{puts}\n\n\n")
        if not answer.startswith("SUCCESS"):
            raise NotYet(f"etcdctl txn at {endpoint} said: {answer[:200]}")


def get_all(endpoint: str, prefix: str) -> dict[str, str]:
    """Return every key under the prefix with its value, as confirmed by a quorum. Raises NotYet."""
    body = json.loads(etcdctl(endpoint, "get", prefix, "--prefix", "--write-out=json"))
    return {
        base64.b64decode(pair["key"]).decode(): base64.b64decode(pair["value"]).decode()
        for pair in body.get("kvs", [])
    }


def member_processes(ips: Sequence[str]) -> dict[str, ProcessRecord]:
    """Return the etcd process of each member that serves at one of the addresses, by member
    name.
    """
    urls = {client_url(ip) for ip in ips}
    boot = boot_id()
    found = {}
    for facts in all_processes():
        if facts.state in "ZX":
            continue
        try:
            words = Path(f"/proc/{facts.pid}/cmdline").read_text().split("\0")
        except OSError, UnicodeDecodeError:
            continue  # the process has ended, or is not one of the demo's etcd members
        options = dict(itertools.pairwise(words))
        if Path(words[0]).name == "etcd" and options.get("--advertise-client-urls") in urls:
            found[options["--name"]] = ProcessRecord(facts.pid, facts.started, boot)
    return found
