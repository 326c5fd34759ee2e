"""Removes data nodes from HDFS when DATA_COUNT becomes smaller.

Usage: python3 shrinking.py note-count|leave

note-count  writes DATA_COUNT to ZooKeeper. The watch of each name node has it decommission the data
            nodes beyond that count, and takes that back when the count grows again
leave       ends when HDFS has enough copies of all blocks without this data node, and it has no
            block that is being written

It needs Python 3.8 or later and nothing else.
"""

import json
import os
import time
from http.client import HTTPException
from typing import Any, Dict, List, Mapping, Optional, Set

import addresses
import hadoop_state
import instance
import launch
import name_rpc
from zookeeper_client import ZooKeeper

EVERY_SECONDS = 5.0
WATCH_SECONDS = 2.0  # the scheduler waits five for the whole check
# A name node that becomes active first looks for blocks with too few copies. It tells no end.
COUNTING_SECONDS, BLOCKS_A_SECOND = 30, 50_000
LACKING = ("UnderReplicatedBlocks", "PendingReplicationBlocks")

DataNodes = Dict[str, Dict[str, Any]]
"""What a name node tells of data nodes, by IP:PORT."""


def note_count() -> None:
    zookeeper = ZooKeeper(addresses.SERVERS)
    zookeeper.set(addresses.znode(addresses.COUNT.name), os.environ["DATA_COUNT"])


def surplus() -> Set[str]:
    """Return the addresses of the data nodes beyond the count. One that stays may have got the
    address of one that has left."""
    count = addresses.COUNT.read_text()
    if not count:
        return set()
    data = {name: ip for name, ip in addresses.by_name().items() if name.startswith("data-")}
    staying = {ip for name, ip in data.items() if addresses.index_of(name) < int(count)}
    return {*data.values()} - staying


def data_nodes(name_node: str) -> DataNodes:
    return {
        **hadoop_state.name_info(name_node, "DeadNodes"),
        **hadoop_state.name_info(name_node, "LiveNodes"),
    }


def ip_of(address: str) -> str:
    return address.rpartition(":")[0]


# The watch of a name node -------------------------------------------------------------------


def excluded() -> List[str]:
    """Return the surplus data nodes as this name node knows them: by where they connect from."""
    leaving = surplus()
    known = data_nodes(instance.NAME) if leaving else {}
    return sorted(each["xferaddr"] for address, each in known.items() if ip_of(address) in leaving)


def keep_excluded() -> None:
    """Have this name node decommission the surplus data nodes, and no others, for ever."""
    applied: Optional[List[str]] = None
    told = ""
    while True:
        time.sleep(EVERY_SECONDS)
        try:
            wanted = excluded()
            if wanted != applied:
                applied = None
                addresses.write(launch.EXCLUDED, "".join(f"{each}\n" for each in wanted))
                name_rpc.refresh_nodes(addresses.IP, int(os.environ["NAME_PORT"]))
                applied, told = wanted, ""
        except (OSError, HTTPException, TypeError, ValueError) as error:  # or a broken answer
            if str(error) != told:
                told = str(error)
                instance.say(f"cannot tell the name node yet which data nodes leave: {told}")


# The proof ----------------------------------------------------------------------------------


def may_leave(name: str) -> str:
    """Return why that data node must not be removed yet; "" if it may. Raises OSError."""
    leader = hadoop_state.active()
    if not leader:
        return "no name node is active"
    # These come before the numbers of blocks, so that those are not older.
    known, total = data_nodes(leader), hadoop_state.name_attribute(leader, "Total")
    if why := obstacle(
        name, known, {**hadoop_state.name_node(leader), "Total": total}, time.time()
    ):
        return why
    down = hadoop_state.first_down([each["xferaddr"] for each in staying_of(known).values()])
    return f"the data node at {down} does not answer. Bring it back, or replace it" if down else ""


def staying_of(known: DataNodes) -> DataNodes:
    ips = addresses.by_name().values()  # a replaced node stays among the dead ones
    serving = {at: each for at, each in known.items() if hadoop_state.is_in_service(each)}
    return {at: each for at, each in serving.items() if ip_of(at) in ips}


def obstacle(name: str, known: DataNodes, told: Mapping[str, Any], now: float) -> str:
    """The same from what the active name node tells.

    HDFS calls a dead node decommissioned at once, and forgets it with a restart. So no block at all
    may lack a copy.
    """
    again = "set the former DATA_COUNT again"
    if told["State"] != "active" or told["FSState"] != "Operational":
        return "no name node is active and out of safe mode"
    if told["MissingBlocks"]:
        return f"{told['MissingBlocks']} blocks have no copy. To start all data nodes, {again}"
    own = [each for address, each in known.items() if ip_of(address) == addresses.address(name)]
    if any(map(hadoop_state.is_in_service, own)):
        if "dfs.hosts.exclude" in hadoop_state.properties():
            return f"HDFS has not begun to decommission {name}: PROPERTIES has dfs.hosts.exclude"
        return f"HDFS has not begun to decommission {name}. The task note-count of client-0 asks it"
    staying = staying_of(known)
    for address, each in staying.items():
        if each["lastContact"] > hadoop_state.SILENT_SECONDS:  # HDFS may still count its copies
            return f"the data node at {address} does not answer. Bring it back, or replace it"
    if hadoop_state.counts_lost_copies(known.values(), told["Total"]):
        return hadoop_state.LOST_COPIES
    copies = hadoop_state.replication()
    if len(staying) < copies:
        return f"{len(staying)} data nodes would stay, and dfs.replication is {copies}: {again}"
    lacking = max(told[key] for key in LACKING)
    if lacking and told["CorruptBlocks"]:
        return (
            f"{told['CorruptBlocks']} blocks have corrupt copies, and {name} may have the good one."
            " If that lasts, find their files with `holdfast connect -- fsck /`, and replace each"
            " with a copy of itself"
        )
    if not all(map(hadoop_state.has_left, own)):
        return f"HDFS is copying the blocks of {name} to other data nodes"
    if lacking:
        return (
            f"{lacking} blocks have too few copies without {name}. If that lasts, look for files"
            " that ask for more copies than data nodes stay: `holdfast connect -- fsck /`"
        )
    counted = COUNTING_SECONDS + told["BlocksTotal"] / BLOCKS_A_SECOND
    if now - told["LastHATransitionTime"] / 1000 < counted:
        return "the name node has just become active, and still counts the copies"
    return ""


def check(name: str) -> str:
    """Answer the disruption check. It runs in a data node's watch, mostly that of another one."""
    return may_leave(name) or open_file(name, open_blocks_of(name))


def open_blocks_of(name: str) -> List[str]:
    """Ask a data node's watch. Return no blocks if it is down or of an earlier definition: the
    check must not hold up the removal of a lost node."""
    try:
        with hadoop_state.get(name, "WATCH_PORT", "/open-blocks", WATCH_SECONDS) as answer:
            return list(json.load(answer))
    except (OSError, HTTPException):
        return []


def open_file(name: str, blocks: List[str]) -> str:
    """Return why a data node must stay for its open blocks; "" if it need not. Raises OSError.

    HDFS does not copy a block that is being written, and decommissions its data nodes all the same
    (HDFS-17658). A node that it has given up keeps such blocks for ever, so they do not count.
    """
    if not blocks:
        return ""
    live = hadoop_state.name_info(hadoop_state.active(), "LiveNodes")
    if addresses.address(name) not in map(ip_of, live):
        return ""
    return (
        f"it has the last block of an open file, such as {blocks[0]}, which HDFS does not copy. Let"
        " the client close the file: `holdfast connect -- dfsadmin -listOpenFiles`"
    )


def leave() -> None:
    """Wait for the proof, however long it takes. Its watch may be down, so follow the addresses."""
    zookeeper: Optional[ZooKeeper] = None
    told, was_surplus = "", False
    while True:
        try:
            zookeeper = zookeeper or ZooKeeper(addresses.SERVERS)
            addresses.write_hosts(zookeeper)
            if was_surplus and addresses.IP not in surplus():
                instance.say("DATA_COUNT has grown again, so it stays")
                return
            was_surplus = addresses.IP in surplus()
            why = may_leave(instance.NAME) or open_file(instance.NAME, hadoop_state.open_blocks())
        except OSError as error:
            why = f"no answer: {error}"
            if zookeeper:
                zookeeper.close()
            zookeeper = None
        if not why:
            instance.say("all blocks have enough copies without it")
            return
        if why != told:
            instance.say(f"waiting: {why}")
            told = why
        time.sleep(EVERY_SECONDS)


if __name__ == "__main__":
    instance.run_command("shrinking.py", {"note-count": note_count, "leave": leave})
