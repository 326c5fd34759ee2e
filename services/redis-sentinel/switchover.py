"""Hands the lead to a replica, with all writes: the `switchover` of the endpoint `leader`.

The scheduler sends this file to the leader, which may still run an earlier definition. So it
imports no file of the service. It needs Python 3.8 or later and nothing else but Redis.
"""

import os
import subprocess
import sys
import time
from typing import Callable, Dict, List, Sequence

HOST = os.environ["MESOS_CONTAINER_IP"]
CANDIDATES = dict(each.split("=") for each in os.environ["SWITCHOVER_CANDIDATES"].split(","))
GROUP = "redis"
PROMOTABLE, FIRST = "100", "1"  # values of replica-priority

NOTICE_SECONDS = 15.0
"""A Sentinel asks the replicas every 10 s."""
CATCH_UP_SECONDS = 2.0
FAILOVER_SECONDS = 30.0
"""The Sentinels' failover-timeout."""


class Refused(ConnectionError):
    """A server or Sentinel has answered with an error, so it has done nothing."""


def client(host: str, port: str = "REDIS_PORT") -> Sequence[str]:
    trust = ("--tls", "--cacert", "server.ca", "--no-auth-warning", "-e")
    return ("redis-cli", "-h", host, "-p", os.environ[port], *trust)


def ask(command: Sequence[str]) -> List[str]:
    """Return the lines of the answer. Raises OSError."""
    try:
        done = subprocess.run(command, capture_output=True, text=True, timeout=5)
    except subprocess.TimeoutExpired:
        raise ConnectionError(f"{command[2]} does not answer") from None
    if done.returncode:
        why = (done.stderr or done.stdout).strip()
        raise (Refused if why.startswith(("NOGOODSLAVE", "ERR")) else ConnectionError)(why)
    return done.stdout.splitlines()


def server(host: str, *words: str) -> List[str]:
    return ask((*client(host), *words))


def sentinel(*words: str) -> List[str]:
    return ask((*client(HOST, "SENTINEL_PORT"), "sentinel", *words))


def replication(host: str) -> Dict[str, str]:
    lines = (line.partition(":") for line in server(host, "info", "replication"))
    return {name: value for name, _, value in lines}


def wait_until(
    true: Callable[[], bool], seconds: float, otherwise: str, every: float = 0.05
) -> None:
    """Raise OSError with that text if it does not become true in time."""
    deadline = time.monotonic() + seconds
    while not true():
        if time.monotonic() > deadline:
            raise ConnectionError(otherwise)
        time.sleep(every)


def successor() -> str:
    """Return a candidate that follows this server, and lacks no keys. Raises OSError."""
    if replication(HOST)["role"] != "master" or chosen() != HOST:
        raise ConnectionError("this server is not the one that its Sentinel takes for the leader")
    for name, host in CANDIDATES.items():
        told = replication(host)
        follows = (told.get("master_host"), told.get("master_link_status")) == (HOST, "up")
        if follows and told["slave_priority"] in (PROMOTABLE, FIRST):
            return name
    raise ConnectionError(f"{' or '.join(CANDIDATES)} does not follow the leader, or lacks keys")


def chosen() -> str:
    """Return the leader that the Sentinel names to clients."""
    return sentinel("get-master-addr-by-name", GROUP)[0]


def is_preferred(host: str) -> bool:
    """Return whether the Sentinel would choose that replica."""
    lines = sentinel("replicas", GROUP)
    priorities, at = {}, ""
    for key, value in zip(lines[::2], lines[1::2]):
        at = value if key == "ip" else at
        if key == "slave-priority":
            priorities[at] = value
    return [each for each in priorities if priorities[each] == FIRST] == [host]


def replicas_have_all() -> bool:
    told = replication(HOST)
    replicas = (told[f"slave{number}"] for number in range(int(told["connected_slaves"])))
    offsets = {dict(pair.split("=") for pair in each.split(","))["offset"] for each in replicas}
    return offsets == {told["master_repl_offset"]}


def pause_writes(seconds: float) -> None:
    server(HOST, "client", "pause", str(int(seconds * 1000)), "write")


def fail_over() -> None:
    """Have the Sentinel promote a replica that has all writes, and follow it. Raises OSError."""
    pause_writes(5 * CATCH_UP_SECONDS)
    try:
        wait_until(replicas_have_all, CATCH_UP_SECONDS, "a replica is behind; nothing was changed")
    except OSError:
        server(HOST, "client", "unpause")
        raise
    # Once the order may have arrived, no write may follow until this server is a replica.
    pause_writes(2 * FAILOVER_SECONDS)
    try:
        sentinel("failover", GROUP)
    except Refused:
        server(HOST, "client", "unpause")
        raise
    wait_until(lambda: chosen() != HOST, FAILOVER_SECONDS, "the Sentinel has promoted no replica")
    server(HOST, "replicaof", chosen(), os.environ["REDIS_PORT"])
    server(HOST, "client", "kill", "type", "normal")  # they ask a Sentinel again
    server(HOST, "client", "unpause")


def hand_over(name: str) -> None:
    """Raises OSError."""
    host = CANDIDATES[name]
    # Its readiness checks set the priority back, which also cleans up afterwards.
    times = str(int((NOTICE_SECONDS + FAILOVER_SECONDS) / 0.005))
    again = ("-r", times, "-i", "0.005", "config", "set", "replica-priority", FIRST)
    with subprocess.Popen((*client(host), *again), stdout=subprocess.DEVNULL) as preferring:
        try:
            unseen = f"the Sentinel has not noticed that {name} is to lead; nothing was changed"
            wait_until(lambda: is_preferred(host), NOTICE_SECONDS, unseen, every=0.5)
            fail_over()
        finally:
            preferring.kill()


def main() -> None:
    os.environ["REDISCLI_AUTH"] = os.environ["PASSWORD"]
    try:
        hand_over(successor())
    except OSError as error:
        sys.exit(str(error))


if __name__ == "__main__":
    main()
