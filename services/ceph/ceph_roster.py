"""Records in Ceph which OSD belongs to which instance, and purges those that no instance has.

A replacement is a new OSD with an id of its own. The former one is out, but stays in the cluster
until Ceph confirms that all its data has all copies elsewhere. Until then it can still come back.

It needs Python 3.8 or later and nothing else.
"""

import json
from typing import Any, Dict, List, NamedTuple, Optional, Tuple

import ceph_places
import instance
from ceph_client import Cluster

PREFIX = "holdfast/instances/"

Osd = Dict[str, Any]
"""An entry of `osd dump`."""


class Entry(NamedTuple):
    """The OSDs of an instance, by their UUIDs: Ceph gives the id of a purged one to the next."""

    current: str = ""
    former: Tuple[str, ...] = ()


def entries(ceph: Cluster) -> Dict[str, Entry]:
    """Return the entries by the name of the instance."""
    stored = ceph.monitor("config-key dump", key=PREFIX)
    fields = {key[len(PREFIX) :]: json.loads(value) for key, value in stored.items()}
    return {name: Entry(each["current"], tuple(each["former"])) for name, each in fields.items()}


def osds(ceph: Cluster) -> Dict[str, Osd]:
    return {each["uuid"]: each for each in ceph.monitor("osd dump")["osds"]}


def osd_of(ceph: Cluster, name: str) -> Optional[Osd]:
    return osds(ceph).get(entries(ceph).get(name, Entry()).current)


def former_osds(ceph: Cluster, name: str = "") -> List[Osd]:
    """Return the OSDs that this instance had, or any, and that are not purged yet."""
    known = osds(ceph)
    chosen = (entry for each, entry in entries(ceph).items() if name in ("", each))
    return [known[uuid] for entry in chosen for uuid in entry.former if uuid in known]


def claim(ceph: Cluster, uuid: str, weight: float) -> None:
    """Make it this instance's OSD, and let the data leave all others that the instance had."""
    entry, known = entries(ceph).get(instance.NAME, Entry()), osds(ceph)
    if entry.current == uuid:
        return
    former = tuple(each for each in (*entry.former, entry.current) if each in known)
    for each in former:
        if each == uuid:  # its retired volume was restored
            set_weight(ceph, known[each]["osd"], weight)
            ceph.monitor("osd in", ids=[str(known[each]["osd"])])
        else:
            instance.say(f"takes over from osd.{known[each]['osd']}, which is marked out")
            ceph.monitor("osd out", ids=[str(known[each]["osd"])])
            set_weight(ceph, known[each]["osd"], 0)  # otherwise data moves again at the purge
    _write(ceph, Entry(uuid, tuple(each for each in former if each != uuid)))


def release(ceph: Cluster) -> None:
    """Give up this instance's OSD, which is purged when it has stopped."""
    entry = entries(ceph).get(instance.NAME, Entry())
    if entry.current:
        _write(ceph, Entry("", (*entry.former, entry.current)))


def _write(ceph: Cluster, entry: Entry) -> None:
    ceph.monitor("config-key set", key=PREFIX + instance.NAME, val=json.dumps(entry._asdict()))


def set_weight(ceph: Cluster, id_: int, weight: float) -> None:
    """An OSD that has never started is not in the CRUSH map, and has no weight."""
    if ceph_places.above(ceph.monitor("osd tree"), id_):
        ceph.monitor("osd crush reweight", name=f"osd.{id_}", weight=float(weight))


def is_spare(ceph: Cluster, id_: int) -> bool:
    """Return whether Ceph confirms that no data needs the OSD.

    The manager ignores what an OSD that is `out` stores (ClusterState.cc, `ingest_pgstats`). So it
    calls a running one safe to destroy while its successors are still being filled.
    """
    if id_ not in ceph.manager("osd safe-to-destroy", ids=[str(id_)])["safe_to_destroy"]:
        return False
    told = ceph.manager("pg stat")
    states = (each["name"].split("+") for each in told["pg_summary"]["num_pg_by_state"])
    return told["pg_ready"] and all("active" in state and "clean" in state for state in states)


def purge_former(ceph: Cluster) -> None:
    for osd in former_osds(ceph):
        if not osd["up"] and not osd["in"] and is_spare(ceph, osd["osd"]):
            host = ceph_places.above(ceph.monitor("osd tree"), osd["osd"]).get("host", "")
            ceph.manager("osd purge", id=osd["osd"])  # without `force` it checks that again
            instance.say(f"has purged osd.{osd['osd']}: all its data has all copies elsewhere")
            drop_empty_host(ceph, host)


def drop_empty_host(ceph: Cluster, host: str) -> None:
    if ceph_places.is_empty_bucket(ceph.monitor("osd tree"), host):
        ceph.monitor("osd crush rm", name=host)
