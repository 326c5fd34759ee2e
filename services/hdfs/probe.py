"""The probe of failure drills: it writes a file for each number, and closes it.

It needs Python 3.8 or later and nothing else.
"""

import os
import time
from contextlib import suppress
from typing import Iterable, Iterator, List, Set, Tuple

import hdfs_wire
import probing
from hdfs_wire import CLIENT, Broken, Message, address_of, decode, encode

TOP = b"/holdfast-probe"
FOLDER = TOP + b"/" + probing.ID.encode()
CREATE = 0x81
"""A new file, which is replicated also where its folder has a policy of erasure coding."""
NAME_SECONDS, DATA_SECONDS = 20.0, 6.0


class NameNode(probing.Client):
    """The standby refuses all calls, so the other one is tried."""

    def __init__(self, address: str) -> None:
        self._node = hdfs_wire.NameNode(address, int(os.environ["NAME_PORT"]), NAME_SECONDS)
        self._defaults = decode(self._node.ask("getServerDefaults")[1][0])
        self._failed: Set[Tuple[str, int]] = set()

    def write(self, number: int) -> None:
        """Each try has another name: a name node may still have the file of the last one open."""
        path = FOLDER + f"/{number}-{os.urandom(4).hex()}".encode()
        self._node.ask(
            "create",
            (1, path),
            (2, encode((1, 0o600))),
            (3, CLIENT),
            (4, CREATE),
            (5, True),
            (6, self._defaults[4][0]),
            (7, self._defaults[1][0]),  # copies, size of blocks
        )
        try:
            block = self._fill(path, b"%d" % number)
        except OSError:
            with suppress(OSError):  # an open file would keep a data node from leaving
                self._node.ask("delete", (1, path), (2, False))
            raise
        # The file is closed once enough data nodes have reported the block.
        while self._node.ask("complete", (1, path), (2, CLIENT), (3, block))[1] != [True]:
            time.sleep(0.02)

    def _fill(self, path: bytes, content: bytes) -> bytes:
        """Write the block, and return it. After a data node has failed, it takes others."""
        excluded: List[Tuple[int, bytes]] = []
        while True:
            located = decode(self._node.ask("addBlock", (1, path), (2, CLIENT), *excluded)[1][0])
            try:
                return hdfs_wire.write_block(located, content, DATA_SECONDS)
            except Broken as error:
                excluded.append((4, located[3][error.index]))
            self._node.ask("abandonBlock", (1, located[1][0]), (2, path), (3, CLIENT))

    def _files(self) -> Iterator[bytes]:
        after = b""
        while True:
            told = self._node.ask("getListing", (1, FOLDER), (2, after), (3, False))[1]
            part = decode(b"".join(told))  # there is none without the folder
            for file in map(decode, part[1]):
                after = file[2][0]
                yield after
            if not any(part[2]):
                return

    def _content(self, name: bytes, located: Message) -> bytes:
        why = ""
        for node in sorted(located[3], key=lambda each: address_of(each) in self._failed):
            try:
                return hdfs_wire.read_block(located, node, DATA_SECONDS)
            except OSError as error:
                self._failed.add(address_of(node))
                why = str(error)
        raise OSError(f"the file {name.decode()} cannot be read: {why}")

    def read(self) -> Iterable[int]:
        """An empty or open file was never acknowledged. One whose block no node has is lost.

        Unlike a listing, getBlockLocations fails while data nodes may yet report the block.
        """
        for name in self._files():
            told = self._node.ask("getBlockLocations", (1, FOLDER + b"/" + name), (2, 0), (3, 1))
            blocks = decode(b"".join(told[1]))
            located = decode(b"".join(blocks[2]))
            if blocks[3] == [False] and located[3]:
                yield int(self._content(name, located))

    def clean(self) -> None:
        self._node.ask("delete", (1, TOP), (2, True))

    def close(self) -> None:
        self._node.close()


if __name__ == "__main__":
    name_nodes = list(probing.instances("name").values())
    probing.main(NameNode, name_nodes, seconds=8, every=0.3, read_seconds=100)
