"""Finds the faults of a SeaweedFS instance that serves. The leader tells those of the cluster.

As a program it is the instance's watch. It needs Python 3.8 or later and nothing else.
"""

import json
import os
import re
from collections import Counter
from pathlib import Path
from typing import Any, Iterable, Iterator, Mapping, Optional, Sequence, Tuple

import alerts
import instance
import server
from alerts import NEAR, Alert, of_files
from weed_backup import Servers
from weed_cluster import DATABASE, FILES, KEEPS_MASTER, MASTERS, OBJECTS, ask, masters, volumes

EVERY_SECONDS = 10.0
README = "see 'Monitoring' in SeaweedFS's README"

Volume = Mapping[str, Any]


class Faults:
    """Looks at this instance's servers."""

    def __init__(self) -> None:
        self._etcd: Optional[Servers] = None

    def __call__(self) -> Iterator[Alert]:
        if KEEPS_MASTER:
            yield from self.of_etcd()
        own = ask(instance.HOST, "VOLUME_PORT", "status")  # it listens once all masters are known
        known = masters()
        if len(known) < MASTERS:
            return
        leader = leader_of(known)
        if not leader:
            text = (
                "it knows of no leader among the masters, so no object can be written. Two of the"
                " first three instances must run, and reach each other at MASTER_GRPC_PORT:"
                " `holdfast logs seaweedfs-0 master`"
            )
            yield Alert("no leader", text, 120, tells=KEEPS_MASTER)
            return
        found = volumes([leader])
        yield from of_last_copies(own["Volumes"] or (), found)
        places = ask(leader, "MASTER_PORT", "dir/status")["Topology"]
        for alert in (*of_copies(found), *of_places(places, os.environ["REPLICATION"])):
            yield alert._replace(tells=leader == instance.HOST)

    def of_etcd(self) -> Iterator[Alert]:
        url = f"https://{instance.HOST}:{os.environ['CLIENT_PORT']}/metrics"
        metrics = instance.get(url, *FILES)
        yield from of_files(DATABASE, "data/etcd/member/wal/*.wal")
        yield from of_quota(metrics)
        if re.search(r"^etcd_server_has_leader 1", metrics, re.MULTILINE):
            self._etcd = self._etcd or Servers("CLIENT_PORT")
            _, told = self._etcd.ask(instance.HOST, "/v3/maintenance/alarm", '{"action": "GET"}')
            leads = bool(re.search(r"^etcd_server_is_leader 1", metrics, re.MULTILINE))
            yield from (each._replace(tells=leads) for each in of_alarms(json.loads(told)))


def leader_of(known: Sequence[str]) -> str:
    """Return the address of the leader, as the own master or else another one tells; or ""."""
    for host in sorted(known, key=lambda host: host != instance.HOST):
        try:
            leader = ask(host, "MASTER_PORT", "cluster/status").get("Leader")
        except OSError:
            continue  # without a leader a master may keep the question waiting
        if leader:
            return str(leader.partition(":")[0])
    return ""


def of_quota(metrics: str) -> Iterator[Alert]:
    names = "etcd_mvcc_db_total_size_in_bytes", "etcd_server_quota_backend_bytes"
    told = dict(re.findall(rf"^({'|'.join(names)}) (\S+)", metrics, re.MULTILINE))
    size, quota = (float(told[name]) for name in names)
    if size > NEAR * quota > 0:
        text = (
            f"the names of objects take over {NEAR:.0%} of etcd's quota, at which all writes fail."
            " Update the service with a larger META_DISK"
        )
        yield Alert("quota", text, 10)


def of_alarms(told: Mapping[str, Any]) -> Iterator[Alert]:
    for alarm in sorted({each["alarm"] for each in told.get("alarms", ())}):
        remedy = (
            f"Increase META_DISK, and end the alarm: {README}"
            if alarm == "NOSPACE"
            else "See 'Alarms' in etcd's README; `holdfast connect etcdctl` runs its commands"
        )
        yield Alert(alarm, f"etcd has the alarm {alarm}, so no object can be written. {remedy}", 10)


def of_copies(found: Mapping[str, Sequence[Volume]]) -> Iterator[Alert]:
    """The masters make copies every 17 minutes. While they do, the grace time begins again."""
    lacking = server.incomplete(found)
    if lacking:
        text = (
            f"{len(lacking)} volumes lack a copy, such as {lacking[0]}, and may be lost with one"
            " more disk. Bring back or replace instances that are down. If all run, they may lack"
            " room: increase NODE_DISK or NODE_COUNT"
        )
        yield Alert(f"copies {len(lacking)}", text, 2400)


def of_last_copies(own: Sequence[Volume], found: Mapping[str, Sequence[Volume]]) -> Iterator[Alert]:
    """Find the files that were deleted, which the own volume server still keeps open.

    If the masters know of the loss and of another copy, they make a new one. But they forget a
    volume whose files were all deleted, and releases such as 4.18 go on counting a deleted file.
    """
    listed = {each["Id"] for has in found.values() for each in has}
    only_elsewhere = listed - {each["Id"] for each in found.get(instance.HOST, ())}
    local = (each for each in own if not each.get("RemoteStorageName"))  # not moved to a cloud tier
    files = (file_of(each) for each in local if each["Id"] not in only_elsewhere)
    gone = [file for file in files if not file.exists()]
    if gone:
        more = f" and {len(gone) - 1} more" if len(gone) > 1 else ""
        text = (
            f"the file {gone[0]}{more} is GONE, and may have been the last copy. Do not"
            f" restart it: the objects may end with its next stop. To save them, {README}"
        )
        yield Alert("last copy", text, 60)


def file_of(volume: Volume) -> Path:
    prefix = f"{volume['Collection']}_" if volume["Collection"] else ""
    return Path(OBJECTS, f"{prefix}{volume['Id']}.dat")


def of_places(topology: Mapping[str, Any], replication: str) -> Iterator[Alert]:
    located = {
        (center["Id"], rack["Id"], node["Url"]): node
        for center in topology["DataCenters"] or ()
        for rack in center["Racks"] or ()
        for node in rack["DataNodes"] or ()
    }
    nodes = located.values()
    free = [at for at, node in located.items() if node["Volumes"] < node["Max"]]
    remedy = "Delete buckets that you do not need, or increase NODE_DISK or NODE_COUNT"
    no_place = (
        "there is no place for a new volume: writes fail in new buckets, and in those whose volumes"
        " are full"
    )
    if not can_place(located, replication):
        if len(nodes) >= MASTERS:  # otherwise instances are down, which their checks report
            text = (
                f"{no_place}. REPLICATION={replication} needs more zones or regions than its"
                " instances run in. Bring back those that are down, or add one elsewhere"
            )
            yield Alert("zones", text, 120)
    elif not can_place(free, replication):
        yield Alert("places", f"{no_place}. {remedy}", 120)
    elif sum(node["Volumes"] for node in nodes) > NEAR * sum(node["Max"] for node in nodes):
        text = f"over {NEAR:.0%} of the places for volumes are taken. Without a free one, writes"
        yield Alert("places", f"{text} fail when the volumes of a bucket are full. {remedy}", 120)


def can_place(nodes: Iterable[Tuple[str, str, str]], replication: str) -> bool:
    """Return whether servers at these regions, zones and addresses can take all copies of a volume.

    One digit of `replication` is not 0: so many more regions, zones of one region, or servers of
    one zone have a copy.
    """
    level = len(replication) - len(replication.lstrip("0"))
    apart = {at[: level + 1] for at in nodes}
    return any(
        count > int(replication[level]) for count in Counter(at[:-1] for at in apart).values()
    )


if __name__ == "__main__":
    alerts.start(Faults(), EVERY_SECONDS)
    server.watch()
