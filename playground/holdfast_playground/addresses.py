"""Gives each cluster a block of addresses, so that every server has its own IP and the usual port.

Linux answers on all of 127.0.0.0/8 without configuration (RFC 1122 section 3.2.1.3), also for
ordinary users. Clusters with their own network use 198.18.0.0/15, which is reserved for tests (RFC
2544), so it does not conflict with the machine's networks. A claim is a file named after the block
in a directory of the user, and contains the cluster's directory. It is valid while that cluster
also uses the block. Both are written before another process can choose.
"""

import fcntl
import os
import socket
import stat
import tempfile
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path
from typing import Final, Self

from holdfast_playground.errors import PlaygroundError

ZOOKEEPER_PORT: Final = 2181
REGISTRY_PORT: Final = 8182
MASTER_PORT: Final = 5050
AGENT_PORT: Final = 5051
FIRST_MASTER: Final = 2
FIRST_AGENT: Final = 11
MOST_MASTERS: Final = FIRST_AGENT - FIRST_MASTER
FIRST_CLIENT: Final = 251
MOST_AGENTS: Final = FIRST_CLIENT - FIRST_AGENT
CLIENTS: Final = 2
HOST: Final = 254
# Resolvers and container tools use 127.0 and 127.1; clusters use the rest.
SECOND_BYTES: Final = range(100, 250)
LOOPBACK: Final = 127
BENCHMARK: Final = 198
BENCHMARK_SECOND_BYTES: Final = range(18, 20)
SOCKETS: Final = (Path("/proc/net/tcp"), Path("/proc/net/tcp6"))
LISTENS: Final = "0A"


@dataclass(frozen=True, slots=True)
class Block:
    """The addresses of one cluster: 127.X.Y.0/24 or 198.X.Y.0/24. Servers are counted from 1."""

    x: int
    y: int
    first: int = LOOPBACK

    @classmethod
    def parse(cls, text: str) -> Self:
        """Return the block "127.X.Y" or "198.X.Y". Raises ValueError."""
        first, x, y = map(int, text.split("."))
        if first not in (LOOPBACK, BENCHMARK):
            raise ValueError(f"invalid block {text!r}: expected {LOOPBACK}.X.Y or {BENCHMARK}.X.Y")
        return cls(x, y, first)

    def __str__(self) -> str:
        return f"{self.first}.{self.x}.{self.y}"

    @property
    def zookeeper(self) -> str:
        """Return the address of the ZooKeeper server."""
        return f"{self}.1"

    def master(self, number: int) -> str:
        """Return the address of a master."""
        return f"{self}.{FIRST_MASTER + number - 1}"

    def agent(self, number: int) -> str:
        """Return the address of an agent."""
        return f"{self}.{FIRST_AGENT + number - 1}"

    def client(self, number: int) -> str:
        """Return the address of a network namespace for a scheduler."""
        return f"{self}.{FIRST_CLIENT + number - 1}"

    @property
    def host(self) -> str:
        """Return this machine's own address in a cluster with its own network."""
        return f"{self}.{HOST}"


ALL_ADDRESSES: Final = "0.0.0.0"
LOOPBACK_BLOCKS: Final = tuple(Block(x, y) for x in SECOND_BYTES for y in range(256))
BENCHMARK_BLOCKS: Final = tuple(
    Block(x, y, BENCHMARK) for x in BENCHMARK_SECOND_BYTES for y in range(256)
)


def is_free(block: Block) -> bool:
    """Return True if nothing listens on the block's addresses, and its first servers could.

    A scheduler that is left from an earlier cluster would answer instead of the new one's.
    """
    if any(ip.startswith(f"{block}.") for ip, _ in _listening()):
        return False
    doors = (
        (block.zookeeper, ZOOKEEPER_PORT),
        (block.master(1), MASTER_PORT),
        (block.agent(1), AGENT_PORT),
    )
    return all(_can_bind(ip, port) for ip, port in doors)


def check_ports() -> None:
    """Raise PlaygroundError if a server has one of a cluster's ports on all addresses."""
    servers = {ZOOKEEPER_PORT: "ZooKeeper", MASTER_PORT: "Mesos master", AGENT_PORT: "Mesos agent"}
    for ip, port in _listening():
        if ip == ALL_ADDRESSES and port in servers:
            raise PlaygroundError(
                f"A server, probably a {servers[port]}, listens on port {port} of all addresses, so"
                " the playground cannot use that port. Bind that server to one address, or use"
                " another machine."
            )


def _listening() -> Iterator[tuple[str, int]]:
    """Return the IPv4 address and port of every listening socket (proc(5), /proc/net/tcp)."""
    for path in SOCKETS:
        lines = path.read_text().splitlines()[1:] if path.exists() else []
        for _, local, _, state, *_ in map(str.split, lines):
            if state == LISTENS:
                # In the byte order of the machine; the last part of an IPv6 address can be an IPv4
                # address.
                address, _, port = local.partition(":")
                yield socket.inet_ntoa(bytes.fromhex(address[-8:])[::-1]), int(port, 16)


def _can_bind(ip: str, port: int) -> bool:
    with socket.socket() as door:
        door.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        try:
            door.bind((ip, port))
            door.listen(1)
        except OSError:
            return False
    return True


def claims_directory() -> Path:
    """Return the user's directory of claims. Raises PlaygroundError if it is not safe."""
    runtime = os.environ.get("XDG_RUNTIME_DIR")
    if runtime and os.access(runtime, os.W_OK):
        directory = Path(runtime) / "holdfast-playground"
    else:
        directory = Path(tempfile.gettempdir()) / f"holdfast-playground-{os.getuid()}"
    directory.mkdir(mode=0o700, parents=True, exist_ok=True)
    facts = directory.lstat()
    if not stat.S_ISDIR(facts.st_mode) or facts.st_uid != os.getuid():
        raise PlaygroundError(
            f"{directory} belongs to another user, so it is not safe to choose addresses there. "
            "Set XDG_RUNTIME_DIR to a directory of your own and try again."
        )
    return directory


def claim(
    owner: Path,
    directory: Path,
    holds: Callable[[Path, Block], bool],
    note: Callable[[Block], None],
    free: Callable[[Block], bool] = is_free,
    blocks: Sequence[Block] = LOOPBACK_BLOCKS,
) -> Block:
    """Choose a free block for the cluster at `owner`; other processes wait meanwhile.

    `holds(other, block)` returns whether the cluster at `other` still uses the block; if not, its
    claim is removed. `note` records the block in this cluster before another process can choose.
    Raises PlaygroundError if every block is in use.
    """
    with _locked(directory):
        taken = set(_live_claims(directory, holds))
        for block in _candidates(blocks):
            if block not in taken and free(block):
                (directory / str(block)).write_text(str(owner))
                note(block)
                return block
    raise PlaygroundError(
        f"All blocks of addresses from {blocks[0]} to {blocks[-1]} are in use. End a playground "
        "with `holdfast playground down`."
    )


def release(block: Block, owner: Path, directory: Path) -> None:
    """Release the block, if the cluster at `owner` claimed it."""
    with _locked(directory):
        path = directory / str(block)
        if path.exists() and path.read_text() == str(owner):
            path.unlink()


def _candidates(blocks: Sequence[Block]) -> Iterator[Block]:
    # Start at the process id, because claims of other users are invisible.
    start = os.getpid() % len(blocks)
    yield from blocks[start:]
    yield from blocks[:start]


def _live_claims(directory: Path, holds: Callable[[Path, Block], bool]) -> Iterator[Block]:
    for path in directory.glob("[0-9]*.*.*"):
        block = Block.parse(path.name)
        if holds(Path(path.read_text()), block):
            yield block
        else:
            path.unlink()


@contextmanager
def _locked(directory: Path) -> Iterator[None]:
    with (directory / "lock").open("w") as file:
        fcntl.flock(file, fcntl.LOCK_EX)
        yield
