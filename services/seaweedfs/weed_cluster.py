"""Finds the servers of the service, and talks to them.

It needs Python 3.8 or later and nothing else.
"""

import os
import ssl
import subprocess
import sys
import urllib.request
from typing import Any, Callable, Dict, Iterable, List, Mapping, Sequence, Tuple
from urllib.parse import urlsplit

import instance

MASTERS = 3
MB = 1 << 20
LARGEST_VOLUME_MB = 30000
OBJECTS = "objects"
DATABASE = "data/etcd/member/snap/db"
FILES = "server.ca", ("server.crt", "server.key")
KEEPS_MASTER = instance.INDEX < MASTERS


def ask(host: str, port: str, page: str) -> Any:
    """Return what a server of this service tells. Raises OSError."""
    return instance.get_json(f"https://{host}:{os.environ[port]}/{page}", *FILES)


def has_master(name: str) -> bool:
    return int(name.rpartition("-")[2]) < MASTERS


def near_masters() -> Dict[str, str]:
    """Return the instances with a master that were known at the launch, this one first."""
    own = {instance.NAME: instance.HOST} if KEEPS_MASTER else {}
    return {**own, **{name: host for name, host in instance.peers().items() if has_master(name)}}


def first_answer(hosts: Iterable[str], question: Callable[[str], Any]) -> Tuple[str, Any]:
    """Return the first host that answers, and its answer. Raises OSError if there is none."""
    told = "no other instance is known"
    for host in hosts:
        try:
            return host, question(host)
        except OSError as error:
            told = f"{host}: {error}"
    raise OSError(told)


def ask_any(hosts: Sequence[str], port: str, page: str) -> Any:
    """Return the first answer. Raises OSError if there is none."""
    return first_answer(hosts, lambda host: ask(host, port, page))[1]


def read_any_key(host: str) -> None:
    """Make a linearizable read from a member of etcd. Raises OSError."""
    trust = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    trust.load_verify_locations(FILES[0])
    trust.load_cert_chain(*FILES[1])
    opener = urllib.request.build_opener(
        urllib.request.ProxyHandler({}), urllib.request.HTTPSHandler(context=trust)
    )
    url = f"https://{host}:{os.environ['CLIENT_PORT']}/v3/kv/range"
    opener.open(url, b'{"key": "AA=="}', timeout=instance.SECONDS).close()


def current_member() -> str:
    """Return the address of a member of etcd that has applied its whole log. Raises OSError.

    A member that starts replays its log, and meanwhile lists members that have left long ago. It
    answers a read only afterwards. Unlike /health, a read also works during the alarm NOSPACE.
    """
    try:
        return first_answer(near_masters().values(), read_any_key)[0]
    except OSError as error:
        raise OSError(f"no member of etcd reaches a majority ({error})") from None


def masters(asked: Sequence[str] = ()) -> List[str]:
    """Return the addresses of the masters, which are those of etcd's voters. Raises OSError.

    `asked` are the members of etcd that may answer. By default, any member may.
    """
    members = ask_any(asked or list(near_masters().values()), "PEER_PORT", "members")
    # A member that is just starting answers `null`.
    voters = (each for each in members or () if not each.get("isLearner"))
    return sorted(str(urlsplit(each["peerURLs"][0]).hostname) for each in voters)


def volumes(known: Sequence[str]) -> Mapping[str, List[Dict[str, Any]]]:
    """Return the volumes of each volume server by its address, as masters tell. Raises OSError."""
    told = ask_any(known, "MASTER_PORT", "vol/status")["Volumes"]["DataCenters"]
    racks = (rack for center in told.values() for rack in center.values())
    return {server.split(":")[0]: has or [] for rack in racks for server, has in rack.items()}


def listed(hosts: Sequence[str]) -> str:
    ports = f"{os.environ['MASTER_PORT']}.{os.environ['MASTER_GRPC_PORT']}"
    return ",".join(f"{host}:{ports}" for host in hosts)


def is_healthy(host: str) -> bool:
    """Return whether the member of etcd there reaches a majority."""
    try:
        return bool(ask(host, "CLIENT_PORT", "health")["health"] == "true")
    except OSError:
        return False


def has_database(host: str) -> bool:
    """Return whether the member of etcd there is known to have its database file.

    Before 3.6.5 a snapshot without that file hangs, or crashes the member.
    """
    if host == instance.HOST:
        return os.path.isfile(DATABASE)
    try:
        return instance.get_json(f"http://{host}:{os.environ['PEER_WATCH_PORT']}/database") is True
    except OSError as error:
        instance.say(f"{host} does not tell whether its etcd has its database file: {error}")
        return False


def etcd_urls() -> str:
    return ",".join(f"https://{host}:{os.environ['CLIENT_PORT']}" for host in masters())


def room_mb() -> int:
    """Return how much of the disk objects may fill."""
    return int(os.environ["DISK_MB"]) * 9 // 10


def require_room(size: int, room: int) -> None:
    """End the program if a restore needs more bytes than there is room for."""
    if size > room:
        instance.fail(
            f"the objects of this backup have {size // MB} MB. A restore puts them all on one"
            f" instance, which has room for {room // MB} MB. Set NODE_DISK to"
            f" {size * 5 // 4 // MB} or more."
        )


def volume_mb() -> int:
    """Return how large a volume becomes: there is room for about a hundred."""
    return min(max(int(os.environ["DISK_MB"]) // 100, 64), LARGEST_VOLUME_MB)


def restore_names(snapshot: Iterable[bytes]) -> None:
    """Make a new cluster of etcd from the blocks of a snapshot. It changes DISK_MB."""
    set_etcd_variables()
    with subprocess.Popen(["sh", "member.sh", "restore"], stdin=subprocess.PIPE) as member:
        assert member.stdin is not None
        member.stdin.writelines(snapshot)
    if member.returncode != 0:
        sys.exit(member.returncode)  # its last line names the cause


def administer(*lines: str) -> None:
    """Run commands of `weed shell`."""
    text = "".join(f"{each}\n" for each in lines)
    shell = ["./weed", "shell", f"-master={listed(masters())}"]
    subprocess.run(shell, input=text, text=True, check=True, preexec_fn=instance.end_with_parent)


def set_etcd_variables() -> None:
    """Set the variables of etcd, etcdctl and member.sh, above all those of certificates."""
    for kind in ("ETCD", "ETCD_PEER"):
        os.environ[f"{kind}_CERT_FILE"] = "server.crt"
        os.environ[f"{kind}_KEY_FILE"] = "server.key"
        os.environ[f"{kind}_TRUSTED_CA_FILE"] = "server.ca"
        os.environ[f"{kind}_CLIENT_CERT_AUTH"] = "true"
    client = {"API": "3", "CACERT": "server.ca", "CERT": "server.crt", "KEY": "server.key"}
    os.environ.update({f"ETCDCTL_{name}": value for name, value in client.items()})
    os.environ.update(SCHEME="https", DISK_MB=os.environ["META_DISK_MB"])
    peers = (f"{name}={host}" for name, host in near_masters().items() if name != instance.NAME)
    os.environ["POD_PEERS"] = ",".join(peers)
