"""What a ZooKeeper server tells of itself, and the list of members.

It needs Python 3.8 or later and nothing else, and speaks ZooKeeper's protocol itself: starting a
JVM for each check would take seconds.
"""

import os
import re
import socket
import ssl
import struct
from contextlib import suppress
from pathlib import Path
from typing import Dict, NamedTuple

import instance
from zookeeper_client import ZooKeeper, buffer

ID = instance.INDEX + 1
DATA = Path("data/version-2")  # ZooKeeper's own
SETTINGS = Path("data/zoo.cfg")
"""ZooKeeper writes each new list of members next to this file, with its version in the name."""
MEMBERS = Path("data/members")
"""The list of members that a hook has left for the first start."""

SYNC, RECONFIGURE, AUTHENTICATE, CLOSE = 9, 16, 100, -11
CONFIGURATION = "/zookeeper/config"
WORDS = "mntr"
MOST_HEAP_MB = 4096


def connected(host: str) -> ssl.SSLSocket:
    trust = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    trust.load_verify_locations("server.ca")
    trust.load_cert_chain("server.crt", "server.key")
    plain = socket.create_connection((host, int(os.environ["SECURE_PORT"])), instance.SECONDS)
    return trust.wrap_socket(plain, server_hostname=host)


def monitor(host: str) -> Dict[str, str]:
    """Return what the server tells of itself. Raises OSError, also if it does not serve."""
    with connected(host) as connection:
        connection.sendall(WORDS.encode())
        with connection.makefile() as lines:
            told = dict(line.rstrip("\n").partition("\t")[::2] for line in lines)
    if "zk_server_state" not in told:
        raise ConnectionError(f"{host}: {' '.join(told) or 'no answer'}")
    return told


class Session(ZooKeeper):
    """Reads and changes the list of members as the user `super`. Methods raise OSError."""

    def __init__(self, host: str) -> None:
        self._host = host
        self.begin(connected(host))

    def __enter__(self) -> "Session":
        login = f"super:{os.environ['SUPER_PASSWORD']}".encode()
        self._do(AUTHENTICATE, bytes(4) + buffer(b"digest") + buffer(login), xid=-4)
        return self

    def __exit__(self, *_raised: object) -> None:
        with suppress(OSError):  # it ends by itself, too, only later
            self.request(CLOSE, b"")
        self.close()

    def members(self) -> "Members":
        found = Members.read(self.get(CONFIGURATION))
        assert found.version >= 0, found  # without one, a change is never refused
        return found

    def change(self, members: "Members") -> None:
        """Refused if the list has changed since it was read."""
        version = struct.pack(">q", members.version)
        self._do(RECONFIGURE, buffer(None) * 2 + buffer(str(members).encode()) + version)

    def last_commit(self) -> int:
        """Return the zxid of the server, once it has applied all that the leader has committed."""
        answer = self._exchange(struct.pack(">ii", 1, SYNC) + buffer(b"/"))
        zxid, error = struct.unpack_from(">4xqi", answer)
        if error:
            raise ConnectionError(f"{self._host} refused: error {error} of ZooKeeper")
        return int(zxid)

    def _do(self, kind: int, body: bytes, xid: int = 1) -> None:
        error, _ = self.request(kind, body, xid)
        if error:
            raise ConnectionError(f"{self._host} refused: error {error} of ZooKeeper")


class Members(NamedTuple):
    """The servers of the ensemble by id, each as address:port:port:role."""

    by_id: Dict[int, str]
    version: int = -1

    @classmethod
    def read(cls, list_: str) -> "Members":
        found = re.findall(r"^server\.(\d+)=(.*)$", list_, re.MULTILINE)
        version = re.search(r"^version=(\w+)$", list_, re.MULTILINE)
        by_id = {int(id_): member for id_, member in found}
        return cls(by_id, int(version[1], 16)) if version else cls(by_id)

    def host(self, id_: int) -> str:
        """Return the address of that server, "" if it is no member."""
        return self.by_id.get(id_, "").partition(":")[0]

    def __str__(self) -> str:
        return "".join(f"server.{id_}={member}\n" for id_, member in self.by_id.items())


def members_file(version: int) -> Path:
    """Return the file of that list. ZooKeeper reads the version from its name."""
    return SETTINGS.with_name(f"{SETTINGS.name}.dynamic.{version:x}")


def latest_members() -> Path:
    """Return the newest list of members: that of a hook, until ZooKeeper has written one."""
    written = SETTINGS.parent.glob(f"{SETTINGS.name}.dynamic.*")
    whole = (path for path in written if path.suffix not in (".next", ".tmp"))
    lists = {int(path.suffix[1:], 16): path for path in whole}
    return lists[max(lists)].absolute() if lists else MEMBERS.absolute()


def heap_mb() -> int:
    """Return the size of the heap, unless JVM_OPTIONS set another one."""
    return min(int(os.environ["MEMORY_MB"]) * 3 // 4, MOST_HEAP_MB)
