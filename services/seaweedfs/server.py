"""One instance of SeaweedFS: a volume server with objects on ./objects, and an S3 gateway.

The first three instances also have a master, and a member of etcd, both on ./data. etcd has the
names of all objects, and tells where the masters are.

Usage: python3 server.py create|replace|etcd|master|volume|gateway|ready|refill
       python3 server.py keep-deleted|backup|list-names|free-deleted    (see weed_backup.py)
       python3 server.py restore    (see weed_restore.py)

create   hook of a first instance, and replace: that of an instance that takes over from a lost
         one; its etcd joins the others
gateway  after a move it first removes the master at the former address, and lets its own lead
refill   removes the lost master, and makes the copies that objects lack after a replacement
         or a restore
ready    readiness check of the instance

seaweedfs_alerts.py runs `watch`, which answers the disruption check, and tells backups whether
etcd has its database file.

It needs Python 3.8 or later and nothing else.
"""

import json
import os
import re
import signal
import subprocess
import time
from glob import glob
from typing import Any, Dict, List, Mapping, Sequence

import instance
import weed_backup
import weed_restore
from weed_cluster import (
    DATABASE,
    FILES,
    KEEPS_MASTER,
    MASTERS,
    OBJECTS,
    administer,
    ask,
    ask_any,
    current_member,
    has_master,
    is_healthy,
    listed,
    masters,
    room_mb,
    set_etcd_variables,
    volume_mb,
    volumes,
)

LEAD_TRIES = 10


# create, replace, etcd ----------------------------------------------------------------------


def member(command: str) -> None:
    """Become the program of services/etcd, with certificates."""
    set_etcd_variables()
    os.execvp("sh", ["sh", "member.sh", command])


def hook(command: str) -> None:
    if KEEPS_MASTER:
        member(command)


def etcd() -> None:
    idle_without_master()
    instance.require("the package etcd-server", "etcd")
    # A connection may come from another address of the machine than the one in the certificate.
    os.environ[any_address_variable(subprocess.check_output(["etcd", "--version"]))] = "true"
    member("run")


def any_address_variable(version: bytes) -> str:
    """Return the variable with which that etcd accepts peers from any address. 3.6 renamed it."""
    release = tuple(map(int, re.findall(rb"\d+", version)[:2]))
    prefix = "ETCD" if release >= (3, 6) else "ETCD_EXPERIMENTAL"
    return f"{prefix}_PEER_SKIP_CLIENT_SAN_VERIFICATION"


def idle_without_master() -> None:
    if not KEEPS_MASTER:
        instance.say(f"the first {MASTERS} instances do this: there is nothing to do here")
        signal.pause()


# master, volume, gateway --------------------------------------------------------------------


def weed(*words: str) -> None:
    """Become this server of SeaweedFS."""
    os.environ["GOMEMLIMIT"] = f"{int(os.environ['MEMORY_MB']) * 8 // 10}MiB"
    os.execv("./weed", ["weed", "-logtostderr", *words, f"-ip={instance.HOST}"])


def if_known(server: str, option: str) -> Sequence[str]:
    """Return the option, or none if this release is from before it."""
    usage = subprocess.run(["./weed", server, "-h"], capture_output=True, text=True)
    return [option] if option.partition("=")[0] in (usage.stdout + usage.stderr).split() else []


def known_masters() -> List[str]:
    """Wait until there are all masters, and return their addresses, that of this instance last.

    It starts now, too, and servers wait for seconds after they have asked one that does not answer.
    """
    found: List[str] = []

    def missing() -> str:
        # A master that leads removes every master that it was not started with.
        found[:] = masters([current_member()])
        if len(found) < MASTERS:
            return f"There are {len(found)} of {MASTERS} masters."
        if KEEPS_MASTER and instance.HOST not in found:
            return "etcd of this instance does not vote yet."
        return ""

    instance.wait_until_allowed(missing, float("inf"))
    return sorted(found, key=lambda host: host == instance.HOST)


def ports(kind: str) -> Sequence[str]:
    return (
        f"-port={os.environ[f'{kind}_PORT']}",
        f"-port.grpc={os.environ[f'{kind}_GRPC_PORT']}",
        f"-metricsPort={os.environ['METRICS_PORT']}",
    )


def master() -> None:
    idle_without_master()
    os.environ["WEED_MASTER_SEQUENCER_SEQUENCER_SNOWFLAKE_ID"] = str(instance.INDEX + 1)
    weed(
        "master",
        *ports("MASTER"),
        f"-peers={listed(known_masters())}",
        "-mdir=data/master",
        "-raftHashicorp",
        "-heartbeatInterval=1s",
        "-electionTimeout=2s",
        "-telemetry=false",
        f"-defaultReplication={os.environ['REPLICATION']}",
        f"-volumeSizeLimitMB={volume_mb()}",
    )


def volume() -> None:
    # SeaweedFS acknowledges objects that are in memory alone. With this, the kernel writes them to
    # the disk first.
    instance.require("the package e2fsprogs", "chattr")
    subprocess.run(["chattr", "+S", OBJECTS], check=True)
    most = room_mb() // volume_mb()
    place = [f"-dataCenter={os.environ.get('REGION', '')}", f"-rack={os.environ.get('ZONE', '')}"]
    near = os.environ["REPLICATION"].startswith("00")  # copies may be in one zone, or in several
    weed(
        "volume",
        *ports("VOLUME"),
        f"-master={listed(known_masters())}",
        f"-dir={OBJECTS}",
        f"-max={most}",
        "-preStopSeconds=3",
        *([] if near else place),
        # Otherwise it refuses to copy from some addresses, such as those of a playground. Whoever
        # asks it to needs a certificate of this service.
        *if_known("volume", "-volume.allowUntrustedRemoteEndpoints"),
    )


def informed_masters() -> List[str]:
    """Wait until most masters know the highest id of a volume; return the addresses of all.

    After a restore the masters are new, and the first instance has all volumes. A write before
    they know of them would create a second volume with the id of a restored one.
    """
    known = known_masters()

    def uninformed() -> str:
        if sum(map(knows_highest_id, known)) > MASTERS // 2:
            return ""
        if instance.INDEX == 0 and is_reported(volumes(known)):
            # The leader tells the other masters an id only when it creates a volume. This one
            # stays empty, and master.toml has it deleted after a day.
            ask_any(known, "MASTER_PORT", "vol/grow?count=1&replication=000&collection=UNUSED")
        return "The masters have no leader, or do not know the volumes of the first instance yet."

    instance.wait_until_allowed(uninformed, float("inf"))
    return known


def knows_highest_id(host: str) -> bool:
    try:
        return "MaxVolumeId" in ask(host, "MASTER_PORT", "cluster/status")
    except OSError:
        return False


def is_reported(found: Mapping[str, Sequence[object]]) -> bool:
    """Return whether the masters list all volumes of this instance."""
    return instance.HOST in found and len(found[instance.HOST]) >= len(glob(f"{OBJECTS}/*.dat"))


def remove_master(former: str, known: Sequence[str]) -> None:
    """Remove this instance's master at its former address, if it had one.

    A master's id is its address. The former one would count, and there would be no majority while
    another one restarts.
    """
    # After a restore another master may have that address.
    if KEEPS_MASTER and former and former not in known:
        administer(f"cluster.raft.remove -id={former}:{os.environ['MASTER_PORT']}")


def without_master(former: str) -> str:
    """Remove the former master until the leader no longer lists it. Return why it still does."""
    known = masters()
    if former in known:
        return ""
    leader = str(ask_any(known, "MASTER_PORT", "cluster/status").get("Leader", ""))
    if not leader:
        return "The masters have no leader."
    peers = ask(leader.partition(":")[0], "MASTER_PORT", "cluster/status").get("Peers") or ()
    if all(peer.partition(":")[0] != former for peer in peers):
        return ""
    try:
        remove_master(former, known)
    except subprocess.CalledProcessError as error:
        return f"The master at {former} cannot be removed: {error}"
    return f"The master at {former} is being removed."


def take_lead() -> None:
    """Let this master lead while the others restart.

    One that leads for the first time brings back the masters of its own start, so the former one.
    """
    id_, at = (f"{instance.HOST}:{os.environ[p]}" for p in ("MASTER_PORT", "MASTER_GRPC_PORT"))
    why = "it was not elected"
    for _ in range(LEAD_TRIES):
        try:
            if ask(instance.HOST, "MASTER_PORT", "cluster/status").get("IsLeader"):
                return
            administer(f"cluster.raft.transferLeader -id={id_} -address={at}")
        except (OSError, subprocess.CalledProcessError) as error:
            why = str(error)
        time.sleep(1)
    instance.say(f"its master does not lead, so writes may fail while the others restart: {why}")


def gateway() -> None:
    known = informed_masters()
    if KEEPS_MASTER and (former := os.environ.get("MOVED_FROM_IP")):
        instance.wait_until_allowed(lambda: without_master(former))
        take_lead()
    # It does not start if the first member does not answer.
    members = sorted(known, key=lambda host: not is_healthy(host))
    port = os.environ["CLIENT_PORT"]
    os.environ["WEED_ETCD_SERVERS"] = ",".join(f"{host}:{port}" for host in members)
    weed(
        "filer",
        *ports("FILER"),
        f"-master={listed(known)}",
        "-localSocket=filer.sock",
        "-s3",
        f"-s3.port={os.environ['S3_PORT']}",
        "-s3.localSocket=s3.sock",
        f"-s3.port.grpc={os.environ['S3_GRPC_PORT']}",
        "-s3.port.iceberg=0",
        *if_known("filer", "-s3.port.lance=0"),
        "-s3.cert.file=server.crt",
        "-s3.key.file=server.key",
    )


def ready() -> None:
    known = masters()
    if KEEPS_MASTER and not (instance.HOST in known and is_healthy(instance.HOST)):
        instance.fail("etcd does not vote yet")
    if len(known) < MASTERS:
        return  # a new service: the next instance may follow, with which all of them start
    if KEEPS_MASTER and not ask(instance.HOST, "MASTER_PORT", "cluster/status").get("Leader"):
        instance.fail("its master follows no leader yet")
    if instance.HOST not in volumes(known):
        instance.fail("the masters do not know this volume server yet")
    instance.get(f"https://{instance.HOST}:{os.environ['S3_PORT']}/healthz", *FILES)


# refill, watch ------------------------------------------------------------------------------


def refill() -> None:
    known = informed_masters()
    former = os.environ.get("REPLACED_IP", "")
    remove_master(former, known)
    # A replacement always asks for copies: the masters may still count those of the lost instance.
    lacking = former or incomplete(volumes(known))
    while lacking:
        administer("lock", "volume.fix.replication -apply", "unlock")
        lacking = incomplete(volumes(masters()))
        instance.say(f"{len(lacking)} volumes still lack a copy")


def incomplete(found: Mapping[str, Sequence[Mapping[str, Any]]], lost: int = 0) -> List[int]:
    """Return the volumes that lack more copies than `lost`."""
    lacks: Dict[int, int] = {}
    for each in (each for has in found.values() for each in has):
        wanted = 1 + sum(each["ReplicaPlacement"].values())
        lacks[each["Id"]] = lacks.get(each["Id"], wanted) - 1
    return sorted(id_ for id_, missing in lacks.items() if missing > lost)


def may_stop(question: instance.Question) -> str:
    others = question.others
    silent = [name for name, host in others.items() if has_master(name) and not is_healthy(host)]
    if silent:
        return f"etcd of {', '.join(silent)} does not reach a majority"
    return obstacle(volumes(masters()), question)


def obstacle(found: Mapping[str, Sequence[Mapping[str, Any]]], question: instance.Question) -> str:
    """Return why the volume server is needed; "" if it is not."""
    absent = [name for name, host in question.others.items() if host not in found]
    if absent:
        return f"the masters do not know the volume server of {', '.join(absent)}"
    # One that does not run may have the copies that are missing.
    lacking = incomplete(found, lost=0 if question.hosts.get(question.pod) in found else 1)
    return f"{len(lacking)} volumes lack a copy, such as {lacking[0]}" if lacking else ""


def watch() -> None:
    instance.watch(may_stop, {"/database": lambda: json.dumps(os.path.isfile(DATABASE))})


if __name__ == "__main__":
    instance.run_command(
        "server.py",
        {
            **{"create": lambda: hook("create"), "replace": lambda: hook("replace")},
            **{"etcd": etcd, "master": master, "volume": volume, "gateway": gateway},
            **{"ready": ready, "refill": refill},
            **{"keep-deleted": weed_backup.keep_deleted, "free-deleted": weed_backup.free_deleted},
            **{"backup": weed_backup.back_up, "list-names": weed_backup.list_names},
            "restore": weed_restore.restore,
        },
    )
