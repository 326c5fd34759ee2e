"""One OSD of Ceph, with BlueStore in a file on the volume ./data.

Usage: python3 ceph_osd.py create|move|run|ready|watch|refill|drain

create  hook of a first instance, and of one that replaces a lost one: makes a new OSD
move    hook of an instance that has moved: gives its OSD the new place in the CRUSH map
run     the OSD; ready: its readiness check
watch   answers the disruption check, and writes warnings
refill  after a replacement: ends when no data needs the former OSD
drain   before the instance is removed: ends when no data needs its OSD

It needs Python 3.8 or later and nothing else.
"""

import itertools
import json
import os
import shutil
import time
import uuid
from pathlib import Path
from typing import Any, Collection, Dict, Iterator, List, Mapping, Sequence

import alerts
import ceph_client
import ceph_keys
import ceph_node
import ceph_places
import ceph_roster
import instance
from ceph_client import Cluster, Refused
from instance import HOST, NAME

STORE = Path("data/osd")
BLOCK = STORE / "block"
UUID = Path("data/uuid")
"""Written before the cluster learns of the OSD."""
SIZE = Path("data/size")
"""The bytes that BlueStore and the CRUSH map know of. Written when the store is complete."""
DRAINING = Path("data/draining")
KEYRING = Path("osd.keyring")
SOCKET = "osd.asok"
LEAST_TARGET = 896 << 20
"""Ceph refuses a smaller osd_memory_target."""
REPLACE = f"If the other OSDs are up, type `holdfast pod replace {NAME}`"


def wanted_size() -> int:
    """Return the bytes for BlueStore. The file system needs the rest of the volume."""
    megabytes = int(os.environ["DISK_MB"])
    if os.environ["DISK_TYPE"] == "MOUNT":
        megabytes = shutil.disk_usage("data").total >> 20
    return (megabytes - min(megabytes // 10, 1024 + megabytes // 16)) << 20


def weight(size: int) -> float:
    return size / 2**40


def location() -> List[str]:
    return ceph_places.location(os.environ.get("POD_HOSTNAME", HOST), os.environ.get("ZONE", ""))


def own_osd(ceph: Cluster) -> ceph_roster.Osd:
    """Return the OSD of this volume. End the program if it was purged."""
    osd = ceph_roster.osds(ceph).get(UUID.read_text())
    if osd is None:
        instance.fail(
            f"the OSD on this volume was purged from the cluster, and cannot return. {REPLACE}"
        )
    return osd


def write_keyring(ceph: Cluster, id_: int) -> None:
    key = ceph.monitor("auth get-key", entity=f"osd.{id_}")["key"]
    ceph_keys.write_private(KEYRING, ceph_keys.keyring(f"osd.{id_}", key))


def create() -> None:
    if not SIZE.exists():
        if not UUID.exists():
            ceph_node.write_durably(UUID, str(uuid.uuid4()))
        ceph_node.until_done(make_osd, instance.JOIN_SECONDS)


def free_id(taken: Collection[int]) -> int:
    """Return an id that tells the instance: osd-1 has osd.1, and its replacement osd.101."""
    return next(each for each in itertools.count(instance.INDEX, 100) if each not in taken)


def make_osd(ceph: Cluster) -> str:
    own, size = UUID.read_text(), wanted_size()
    ceph_roster.claim(ceph, own, weight(size))
    if own not in (known := ceph_roster.osds(ceph)):
        # Ceph chooses the type of the key. Releases with aes256k rate aes as an error for an OSD.
        key = json.dumps({"cephx_secret": ceph_node.output_of("ceph-authtool", "--gen-print-key")})
        ceph.monitor("osd new", key, uuid=own, id=free_id({each["osd"] for each in known.values()}))
    osd = own_osd(ceph)
    if osd["up_from"]:
        instance.fail(f"osd.{osd['osd']} has served from this volume, which is not formatted again")
    write_keyring(ceph, osd["osd"])
    if STORE.exists():  # left by an interrupted run
        shutil.rmtree(STORE)
    STORE.mkdir()
    ceph_node.call(
        "ceph-osd",
        "--mkfs",
        "--conf",
        str(ceph_node.CONFIG),
        "--id",
        str(osd["osd"]),
        "--osd-uuid",
        own,
        f"--osd_data={STORE}",
        f"--keyring={KEYRING}",
        "--no-mon-config",
        "--osd_objectstore=bluestore",
        f"--bluestore_block_size={size}",
    )
    ceph_node.call("sync", "--file-system", str(STORE))
    ceph_node.write_durably(SIZE, str(size))
    return ""


def move() -> None:
    def relocate(ceph: Cluster) -> str:
        id_ = own_osd(ceph)["osd"]
        size = weight(int(SIZE.read_text()))  # counts only if it has no place yet
        ceph.monitor("osd crush create-or-move", id=id_, weight=size, args=location())
        ceph_roster.drop_empty_host(ceph, ceph_places.crush_name(os.environ["MOVED_FROM_HOSTNAME"]))
        return ""

    ceph_node.until_done(relocate, instance.JOIN_SECONDS)


def prepare(ceph: Cluster) -> str:
    """Take the instance's place, and use all of a volume that has grown."""
    osd, size = own_osd(ceph), int(SIZE.read_text())
    ceph_roster.claim(ceph, osd["uuid"], weight(size))
    write_keyring(ceph, osd["osd"])
    if (wanted := max(wanted_size(), BLOCK.stat().st_size)) > size:
        os.truncate(BLOCK, wanted)
        ceph_node.call(
            "ceph-bluestore-tool",
            "bluefs-bdev-expand",
            "--path",
            str(STORE),
            f"--conf={ceph_node.CONFIG}",
        )
        ceph_roster.set_weight(ceph, osd["osd"], weight(wanted))
        ceph_node.write_durably(SIZE, str(wanted))
    return ""


def memory_options() -> Dict[str, object]:
    """Return the limits of its caches. An OSD exceeds its target, above all in a recovery."""
    if ceph_node.memory(0.7) >= LEAST_TARGET:
        return {"osd_memory_target": ceph_node.memory(0.7)}
    return {"bluestore_cache_autotune": "false", "bluestore_cache_size": ceph_node.memory(0.25)}


def class_folder() -> Path:
    """Return the folder of the classes that RBD needs. Since Debian 13 it is relative to /."""
    question = (f"--conf={ceph_node.CONFIG}", "--show-config-value", "osd_class_dir")
    return Path("/", ceph_node.output_of("ceph-conf", *question))


def run() -> None:
    if not all(each.exists() for each in (UUID, SIZE, BLOCK, STORE / "whoami")):
        instance.fail(f"files of the OSD are gone from its volume. Nothing was started. {REPLACE}")
    ceph_node.until_done(prepare)
    first, last = ceph_node.port_range()
    ceph_node.become(
        "ceph-osd",
        (STORE / "whoami").read_text().strip(),
        osd_data=STORE,
        osd_class_dir=class_folder(),
        keyring=KEYRING,
        admin_socket=SOCKET,
        public_addr=HOST,
        cluster_addr=HOST,
        ms_bind_port_min=first,
        ms_bind_port_max=last,
        crush_location=" ".join(location()),
        **memory_options(),
    )


def why_not_ready(osd: ceph_roster.Osd, groups: Sequence[Mapping[str, Any]]) -> str:
    """Return what an OSD that runs lacks; "" if nothing."""
    name = f"osd.{osd['osd']}"
    if not osd["up"]:
        return f"the monitors have marked {name} down"
    if not osd["in"] and not DRAINING.exists():
        return f"{name} is out, and gets no data. Type `holdfast connect -- osd in {osd['osd']}`"
    states = ((each, set(each["state"].split("+"))) for each in groups)
    idle = [each for each, state in states if "active" not in state or "stale" in state]
    if idle:
        return (
            f"{len(idle)} placement groups of {name} are not active, such as {idle[0]['pgid']},"
            f" which is {idle[0]['state']}"
        )
    return ""


def ready() -> None:
    state = ceph_client.ask_daemon(SOCKET, "status")["state"]
    if state != "active":
        instance.fail(f"the OSD is not up, but in the state {state}")
    ceph_node.require_ready("ceph-osd", why_not_serving)


def why_not_serving() -> str:
    with ceph_node.cluster() as ceph:
        osd = own_osd(ceph)
        told = ceph.manager("pg ls-by-osd", osd=osd["osd"])
    if not told["pg_ready"]:
        return "the manager has just started, and does not know the placement groups yet"
    return why_not_ready(osd, told.get("pg_stats", ()))


def why_needed(ceph: Cluster, id_: int) -> str:
    """Return why the other OSDs have no place for all copies; "" if they have."""
    tree = ceph.monitor("osd tree")
    rules = {each["rule_id"]: each for each in ceph.monitor("osd crush rule dump")}
    for pool in ceph.monitor("osd dump")["pools"]:
        kind = ceph_places.domain_of(rules[pool["crush_rule"]])
        left = ceph_places.taking_data(tree, [id_])
        places = len(left if kind == "osd" else ceph_places.domains(tree, kind, [id_]))
        if places < pool["size"]:
            return (
                f"the pool {pool['pool_name']} needs {pool['size']} {kind}s, and has {places}"
                f" without osd.{id_}. Increase OSD_COUNT again, or move another OSD to its {kind}"
            )
    return ""


def may_stop(question: instance.Question) -> str:
    with ceph_node.cluster() as ceph:
        osd = ceph_roster.osd_of(ceph, question.pod)
        if osd is None or not osd["up"]:
            return ""
        try:
            told = ceph.manager("osd ok-to-stop", ids=[str(osd["osd"])])
        except Refused as error:
            return str(error)
    return "" if told["ok_to_stop"] else f"Ceph does not confirm that osd.{osd['osd']} may stop"


def faults() -> Iterator[alerts.Alert]:
    ceph_client.ask_daemon(SOCKET, "status")
    yield from alerts.of_files(str(BLOCK), rescue="Look at `holdfast connect -- status`")
    if DRAINING.exists():
        with ceph_node.cluster() as ceph:
            osd = ceph_roster.osds(ceph).get(UUID.read_text())
        if osd and osd["in"]:
            DRAINING.unlink()
        elif osd:
            text = (
                f"osd.{osd['osd']} is out, because its instance was to be removed. If it shall"
                f" stay, type `holdfast connect -- osd in {osd['osd']}`"
            )
            yield alerts.Alert("draining", text, 600)


def watch() -> None:
    ceph_node.watch(may_stop, faults)


def until_spare(ceph: Cluster, ids: Sequence[int]) -> str:
    """Return which of the OSDs is still needed, after a pause; "" if none is."""
    for id_ in ids:
        if not ceph_roster.is_spare(ceph, id_):
            time.sleep(3)
            return (
                f"The data of osd.{id_} does not have all copies on other OSDs yet."
                " `holdfast connect -- status` shows the progress."
            )
    return ""


def refill() -> None:
    ceph_node.until_done(
        lambda ceph: until_spare(
            ceph, [each["osd"] for each in ceph_roster.former_osds(ceph, NAME)]
        )
    )


def drain() -> None:
    def step(ceph: Cluster) -> str:
        osd = ceph_roster.osds(ceph).get(UUID.read_text())
        if osd is None:
            return ""
        if osd["in"]:
            if why := why_needed(ceph, osd["osd"]):
                instance.fail(f"it is not removed: {why}")
            ceph.monitor("osd out", ids=[str(osd["osd"])])
        DRAINING.touch()
        if why := until_spare(ceph, [osd["osd"]]):
            return why
        ceph_roster.release(ceph)
        return ""

    ceph_node.until_done(step)


if __name__ == "__main__":
    instance.require("the packages ceph-osd and ceph-common", "ceph-osd", "ceph-conf")
    commands = (create, move, run, ready, watch, refill, drain)
    instance.run_command("ceph_osd.py", {each.__name__: each for each in commands})
