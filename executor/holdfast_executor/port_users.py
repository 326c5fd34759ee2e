"""Finds the programs that use given ports, from /proc (proc(5))."""

from __future__ import annotations

import _socket
import contextlib
import os
import struct
from collections.abc import Collection, Iterator, Mapping
from typing import Any

from holdfast_executor.proctree import name_of

LISTENS = {"tcp": b"0A", "udp": b"07"}
"""The state of a listening socket, as the kernel writes it."""
MOST_SHOWN = 5


def ports_of(task: Mapping[str, Any]) -> tuple[int, ...]:
    """Return the agent's ports in a TaskInfo."""
    return tuple(
        port
        for resource in task.get("resources", ())
        if resource["name"] == "ports"
        for span in resource["ranges"].get("range", ())
        for port in range(span["begin"], span["end"] + 1)
    )


def used(ports: Collection[int], address: str) -> str:
    """Return which of the ports are in use at the address, and by which program if visible; "" if
    none is.
    """
    sockets = dict(_sockets(ports, address)) if ports else {}
    if not sockets:
        return ""
    owners = dict(_owners(sockets))
    hidden = "another program (`ss -ltnup` on the agent names it)"
    told = {port: owners.get(inode, hidden) for inode, port in sockets.items()}
    return "; ".join(f"port {port} is used by {owner}" for port, owner in sorted(told.items()))


def listening() -> str:
    """Return where programs of the executor's session accept TCP connections, as `127.0.0.1:80`;
    "" if nowhere.
    """
    own = {inode for pid in _session() for inode in _inodes(pid)}
    found = {
        f"{_readable(address)}:{port}"
        for protocol, inode, address, port in _listeners()
        if protocol == "tcp" and inode in own
    }
    shown = sorted(found)[:MOST_SHOWN]
    return ", ".join(shown if len(shown) == len(found) else [*shown, "..."])


def _session() -> Iterator[int]:
    """Return the processes that the agent would find as those of this executor."""
    session = os.getsid(0)
    for name in filter(str.isdigit, os.listdir("/proc")):
        with contextlib.suppress(ProcessLookupError):  # it has ended
            if os.getsid(int(name)) == session:
                yield int(name)


def _sockets(ports: Collection[int], address: str) -> Iterator[tuple[bytes, int]]:
    """Return the inodes of sockets that listen on one of the ports, at this or every address."""
    try:
        own = _socket.inet_aton(address)[::-1].hex().upper().encode()
    except OSError:  # for a host name or IPv6, every program that listens on the port counts
        own = b""
    for _, inode, where, port in _listeners():
        if port in ports and (not where.strip(b"0") or where.endswith(own)):
            yield inode, port


def _listeners() -> Iterator[tuple[str, bytes, bytes, int]]:
    """Return the protocol, inode, address as in /proc, and port of each socket that listens."""
    for protocol, state in LISTENS.items():
        for table in (protocol, f"{protocol}6"):
            try:
                with open(f"/proc/self/net/{table}", "rb") as stream:
                    lines = stream.read().splitlines()[1:]
            except FileNotFoundError:  # the kernel does not support IPv6
                continue
            for fields in map(bytes.split, lines):
                if fields[3] == state:
                    where, _, number = fields[1].rpartition(b":")
                    yield protocol, fields[9], where, int(number, 16)


def _readable(address: bytes) -> str:
    """Return an address of /proc/net/tcp or tcp6, which has words of the machine's byte order."""
    numbers = bytes.fromhex(address.decode())
    words = struct.unpack(f">{len(numbers) // 4}I", numbers)
    packed = struct.pack(f"={len(words)}I", *words)
    if len(packed) == 4:
        return _socket.inet_ntop(_socket.AF_INET, packed)
    return f"[{_socket.inet_ntop(_socket.AF_INET6, packed)}]"


def _owners(inodes: Collection[bytes]) -> Iterator[tuple[bytes, str]]:
    """Return the owners of those sockets, among the processes whose files are visible."""
    for pid in map(int, filter(str.isdigit, os.listdir("/proc"))):
        for inode in _inodes(pid):
            if inode in inodes:
                yield inode, f"{name_of(pid)} (process {pid})"


def _inodes(pid: int) -> Iterator[bytes]:
    """Return the sockets of a process; none if it has ended or belongs to another user."""
    folder = f"/proc/{pid}/fd"
    with contextlib.suppress(OSError):
        for name in os.listdir(folder):
            with contextlib.suppress(FileNotFoundError):  # it was just closed
                link = os.readlink(os.path.join(folder, name))
                if link.startswith("socket:["):
                    yield link[len("socket:[") : -1].encode()
