"""Lets the Sentinels forget the address that a server had before its move.

They would keep it for ever, and make any Redis that gets it a replica. They learn the new address
by themselves.

It needs Python 3.8 or later and nothing else but Redis.
"""

import os
from pathlib import Path
from typing import Collection, List, Mapping

import instance
from redis_client import GROUP, by_name, entries, name_of, sentinel
from redis_leader import ask_sentinels

FORGOTTEN = Path("forgotten")
"""In the sandbox: nothing is left to do. A task keeps MOVED_FROM_IP until it ends."""


def is_former_address(host: str) -> bool:
    """Return whether this instance has moved away from there, and no instance is there now."""
    placed = (instance.HOST, *instance.peers().values())
    return host == os.environ.get("MOVED_FROM_IP") and host not in placed


def forget_former_address() -> str:
    """Reset the next Sentinel that has it. Return what is left to wait for. Raises OSError.

    After a reset a Sentinel cannot vote until it has found the others, so one follows the other.
    """
    if "MOVED_FROM_IP" not in os.environ or FORGOTTEN.exists():
        return ""
    hosts = [instance.HOST, *instance.peers().values()]
    found = ask_sentinels(hosts).found
    if len(found) < len(hosts):
        # A reset would forget that Sentinel, too, and too few would count as a majority.
        instance.say("the Sentinels keep its former address, because one of them does not answer")
    elif len({each.host for each in found}) > 1:
        # A Sentinel that is reset during a failover names the former leader for ever.
        return "the Sentinels do not agree on the leader yet"
    elif searching := [each.told_by for each in found if each.sentinels < len(hosts)]:
        return f"the Sentinel of {name_of(searching[0])} has not found all others yet"
    elif len(hosts) > 1 and (blank := [host for host in hosts if not replicas(host)]):
        # That takes up to 10 s after a reset. Without its leader it would never find any.
        return f"the Sentinel of {name_of(blank[0])} has not found the replicas yet"
    elif stale := next((host for host in hosts if has_stale_replica(host, hosts)), ""):
        if by_name(sentinel(stale, "master", GROUP))["flags"] != "master":
            return f"the Sentinel of {name_of(stale)} misses the leader, or runs a failover"
        sentinel(stale, "reset", GROUP)
        return f"the Sentinel of {name_of(stale)} was reset, to forget the address before the move"
    FORGOTTEN.touch()
    return ""


def replicas(host: str) -> List[Mapping[str, str]]:
    """Return the replicas that the Sentinel there knows."""
    return list(entries(sentinel(host, "replicas", GROUP)))


def has_stale_replica(host: str, placed: Collection[str]) -> bool:
    """Return whether the Sentinel there lists a replica that is no instance, and is not there.

    An address that drops packets does not count as disconnected, only as down.
    """
    flags = (each["flags"].split(",") for each in replicas(host) if each["ip"] not in placed)
    return any("disconnected" in each or "s_down" in each for each in flags)
