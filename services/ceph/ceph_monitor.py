"""One monitor of Ceph on the volume ./data, and the manager beside it.

Usage: python3 ceph_monitor.py create|join|run|ready|manager|serves|watch

create   hook of a first instance: only the first of all makes a cluster, the others join it
join     hook of an instance that replaces a lost one, or has moved
run      the monitor; ready: its readiness check
manager  the manager; serves: its readiness check
watch    answers the disruption check, writes warnings, and purges replaced OSDs

It needs Python 3.8 or later and nothing else.
"""

import os
import shutil
import subprocess
import tempfile
import uuid
from pathlib import Path
from typing import Any, Mapping, Sequence

import ceph_alerts
import ceph_client
import ceph_keys
import ceph_node
import ceph_roster
import instance
from ceph_client import Cluster, Refused
from ceph_keys import ADMIN, MONITOR, key_of, keyring
from ceph_node import Known
from instance import HOST, NAME

STORE = Path("data/monitor")
NEW_STORE = Path("data/monitor.new")
FORMER_STORE = Path("data/monitor.former")
"""The store from before it has joined again. It is kept until the new one is in the quorum."""
ADDRESS = Path("data/address")
"""The address that STORE was made for. Written last."""
SOCKET = "monitor.asok"
MANAGER = Path("manager")
ALL = "allow *"

Quorum = Mapping[str, Any]
"""The answer to `quorum_status`."""


def create() -> None:
    if ADDRESS.exists():
        return
    if instance.INDEX == 0 and not instance.peers():
        begin_cluster()
    else:
        join()


def begin_cluster() -> None:
    """Make a cluster of this monitor alone, unless one of this service's name runs."""
    known = Known(str(uuid.uuid4()), (HOST,))
    former = ceph_node.published()
    if former and answers(former):
        instance.fail(
            f"the cluster {former.fsid} of a service with this name runs at"
            f" {', '.join(former.monitors)}. No second one was made. If the scheduler has lost its"
            " records, rebuild them; otherwise choose another FRAMEWORK_NAME"
        )
    ceph_node.remember(known)
    make_store(known.fsid, {NAME: HOST})
    ceph_node.publish(known)
    use_new_store()


def answers(known: Known) -> bool:
    """Return whether monitors are in a quorum at these addresses, with whatever keys."""
    try:
        with ceph_client.connected(known.mon_host, ADMIN, key_of(ADMIN)):
            return True
    except Refused:
        return True
    except ConnectionError:
        return False


def key_types(folder: str) -> Sequence[str]:
    """Return the option that allows our keys, if this release has it. It is tried in the folder.

    Releases with the type aes256k allow no other by default, and most kernels know only aes.
    """
    option = "--auth-allowed-ciphers=aes,aes256k"
    trial = ("monmaptool", "--create", option, f"{folder}/trial")
    return () if subprocess.run(trial, capture_output=True).returncode else (option,)


def make_store(fsid: str, monitors: Mapping[str, str]) -> None:
    """Make NEW_STORE. A monitor that is not among `monitors` copies their data before it votes."""
    if NEW_STORE.exists():
        shutil.rmtree(NEW_STORE)
    with tempfile.TemporaryDirectory(dir=".") as folder:
        keys, monmap = Path(folder, "keyring"), f"{folder}/monmap"
        of_admin = keyring(ADMIN, key_of(ADMIN), mon=ALL, osd=ALL, mgr=ALL, mds=ALL)
        ceph_keys.write_private(keys, keyring(MONITOR, key_of(MONITOR), mon=ALL) + of_admin)
        members = (("--addv", name, ceph_node.addresses(host)) for name, host in monitors.items())
        words = (word for member in members for word in member)
        ceph_node.call("monmaptool", "--create", *key_types(folder), "--fsid", fsid, *words, monmap)
        ceph_node.call(
            "ceph-mon",
            "--mkfs",
            "--conf",
            str(ceph_node.CONFIG),
            "--id",
            NAME,
            f"--mon_data={NEW_STORE}",
            "--monmap",
            monmap,
            "--keyring",
            str(keys),
        )
    ceph_node.call("sync", "--file-system", str(NEW_STORE))


def use_new_store() -> None:
    if STORE.exists():
        if FORMER_STORE.exists():  # so this one has never been in the quorum
            shutil.rmtree(STORE)
        else:
            STORE.rename(FORMER_STORE)
    NEW_STORE.rename(STORE)
    ceph_node.write_durably(ADDRESS, HOST)


def has_store() -> bool:
    return ADDRESS.exists() and ADDRESS.read_text() == HOST and STORE.exists()


def join() -> None:
    """Prepare to join the others at this address. It never makes a cluster."""
    if not has_store():
        ceph_node.until_done(take_place, instance.JOIN_SECONDS)


def members(quorum: Quorum) -> Mapping[str, str]:
    return {each["name"]: ceph_node.host_of(each) for each in quorum["monmap"]["mons"]}


def obstacle(quorum: Quorum) -> str:
    """Return why this instance's former monitor cannot be removed; "" if it can."""
    others = members(quorum).keys() - {NAME}
    voting = others & set(quorum["quorum_names"])
    if 2 * len(voting) <= len(others):
        return f"Only {len(voting)} of the {len(others)} other monitors are in the quorum."
    return ""


def take_place(ceph: Cluster) -> str:
    """Remove this instance's former monitor, and make an empty store. Return why it must wait."""
    quorum = ceph.monitor("quorum_status")
    if why := obstacle(quorum):
        return why
    others = dict(members(quorum))
    if former := others.pop(NAME, ""):
        ceph.monitor("mon rm", name=NAME)
        return f"Its former monitor at {former} is being removed."
    make_store(ceph.fsid, others)
    use_new_store()
    return ""


def was_removed(known: Known) -> bool:
    """Return whether a quorum says that this monitor is no member, as after `volumes restore`."""
    others = Known(known.fsid, tuple(each for each in known.monitors if each != HOST))
    if not others.monitors:
        return False
    try:
        with ceph_node.cluster(others) as ceph:
            return members(ceph.monitor("quorum_status")).get(NAME) != HOST
    except OSError as error:
        instance.say(f"starts with its own list of monitors: {error}")
        return False


def run() -> None:
    if not ADDRESS.exists() or not (STORE.exists() or FORMER_STORE.exists()):
        instance.fail(
            "the store of the monitor is gone from its volume. Nothing was started. If the other"
            f" monitors have a quorum, type `holdfast pod replace {NAME}`"
        )
    known = ceph_node.located().with_more(instance.peers().values())
    ceph_node.remember(known)
    if not has_store() or was_removed(known):
        ceph_node.until_done(take_place)
    ceph_node.become(
        "ceph-mon",
        NAME,
        mon_data=STORE,
        admin_socket=SOCKET,
        public_addrv=ceph_node.addresses(HOST),
        mon_memory_target=ceph_node.memory(0.6),
        mon_osd_cache_size_min=ceph_node.memory(0.1),
        rocksdb_cache_size=ceph_node.memory(0.2),
    )


def state() -> str:
    return str(ceph_client.ask_daemon(SOCKET, "mon_status")["state"])


def ready() -> None:
    found = state()
    votes = found in ("leader", "peon")
    why = f"the monitor is not in a quorum, but {found}. A quorum needs most monitors"
    ceph_node.require_ready("ceph-mon", lambda: "" if votes else why)
    if votes and FORMER_STORE.exists():
        shutil.rmtree(FORMER_STORE)


def manager() -> None:
    def get_key(ceph: Cluster) -> str:
        rights = ["mon", "allow profile mgr", "osd", ALL, "mds", ALL]
        (entry,) = ceph.monitor("auth get-or-create", entity=f"mgr.{NAME}", caps=rights)
        MANAGER.mkdir(exist_ok=True)
        ceph_keys.write_private(MANAGER / "keyring", keyring(f"mgr.{NAME}", entry["key"]))
        return ""

    ceph_node.until_done(get_key)
    first, last = ceph_node.port_range()
    ceph_node.become(
        "ceph-mgr",
        NAME,
        mgr_data=MANAGER.absolute(),
        admin_socket="manager.asok",
        public_addr=HOST,
        ms_bind_port_min=first,
        ms_bind_port_max=last,
    )


def serves() -> None:
    ceph_client.ask_daemon("manager.asok", "version")  # the monitors may still list a former one
    ceph_node.require_ready("ceph-mgr", why_no_manager)


def why_no_manager() -> str:
    with ceph_node.cluster() as ceph:
        told = ceph.monitor("mgr dump")
    standbys: Sequence[Mapping[str, Any]] = told["standbys"]
    is_active = told["active_name"] == NAME and told["available"]
    if not is_active and all(each["name"] != NAME for each in standbys):
        return "the manager is neither active nor a standby"
    return ""


def may_stop(question: instance.Question) -> str:
    with ceph_node.cluster() as ceph:
        try:
            ceph.monitor("mon ok-to-stop", ids=[question.pod])
        except Refused as error:
            return str(error)
    return ""


def chore(ceph: Cluster, known: Known) -> None:
    if state() == "leader":
        try:
            ceph_roster.purge_former(ceph)
        finally:
            if ceph_node.published() != known:
                ceph_node.publish(known)


def watch() -> None:
    files = os.path.join(STORE, "store.db", "CURRENT")
    ceph_node.watch(may_stop, lambda: ceph_alerts.of_monitor(state(), files), chore)


if __name__ == "__main__":
    programs = ("ceph-mon", "ceph-mgr", "monmaptool", "rbd")
    instance.require("the packages ceph-mon, ceph-mgr and ceph-common", *programs)
    commands = (create, join, run, ready, manager, serves, watch)
    instance.run_command("ceph_monitor.py", {each.__name__: each for each in commands})
