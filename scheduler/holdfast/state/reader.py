"""Reads the nodes of one framework from ZooKeeper, and copies damaged records to `backup/`."""

import hashlib
from collections.abc import Callable, Iterator, Mapping

from kazoo.exceptions import KazooException, NodeExistsError, NoNodeError
from kazoo.protocol.states import ZnodeStat

from holdfast.state.seal import digest_of
from holdfast.state.store import RESERVED_PATHS, CorruptRecord, Record, decode, share_parts
from holdfast.state.warm import Kept, kept_record
from holdfast.zookeeper.client import DISCONNECTED, FailFastClient

FOLDER = b"-"
"""The data of a folder's node; an emptied record looks different."""


class NodeReader:
    """Thread-safe. Its reads raise kazoo's exceptions."""

    def __init__(self, client: FailFastClient, root: str) -> None:
        self._client = client
        self._root = root

    def nodes(self) -> Iterator[tuple[str, bytes]]:
        """Yield the path and the content of every node up to two levels below the root, except our
        own nodes. The server first catches up with its ensemble.
        """
        self._client.sync(self._root)
        try:
            children = self._client.get_children(self._root)
        except NoNodeError:
            return
        folders = []
        for path, raw, stat in self._read(sorted(set(children) - RESERVED_PATHS)):
            yield path, raw
            if stat.numChildren:
                folders.append(self._at(path))
        below = [
            f"{folder.removeprefix(self._at(''))}/{name}"
            for folder, names in self._client.get_children_of_each(folders)
            for name in sorted(names)
        ]
        for path, raw, _ in self._read(below):
            yield path, raw

    def records(
        self,
        kept: Mapping[str, Kept] | None = None,
        seen: Callable[[str, int], None] | None = None,
    ) -> dict[str, Record | None]:
        """Return path -> record for the `nodes`; None for a folder.

        Records are decoded one by one, so that they are not in memory twice. A `kept` one is not
        decoded again if its node has the same content. `seen` gets the digest of each record.
        """
        found: dict[str, Record | None] = {}
        previous = None
        for path, raw in self.nodes():
            record = kept_record(kept, path, raw) if kept else None
            digest = kept[path].digest if kept and record is not None else None
            if record is None and (record := self._decoded(path, raw)) is not None:
                share_parts(record, previous)
            if seen is not None and record is not None:
                seen(path, digest or digest_of(path, raw))
            found[path] = previous = record
        return found

    def epoch_node(self) -> ZnodeStat | None:
        """Return the versions and transactions of the node `epoch`; None if there is none."""
        return self._client.exists(self._at("epoch"))

    def last_write(self) -> int | None:
        """Return a number that each transaction of a leader changes; None before the first."""
        stat = self.epoch_node()
        return None if stat is None else int(stat.mzxid)

    def kept(self) -> dict[str, bytes] | None:
        """Return the nodes in `backup/` by path; None without that folder."""
        try:
            names = self._client.get_children(self._at("backup"))
        except NoNodeError:
            return None
        found = self._read([f"backup/{name}" for name in sorted(names)])
        return {path: raw for path, raw, _ in found}

    def keep_copy(self, path: str) -> str:
        """Copy a record that is valid JSON but has wrong content to `backup/`; return where that
        is.
        """
        try:
            raw, _ = self._client.get(self._at(path))
        except NoNodeError:
            return f"{self._at(path)} does not exist."
        except (*DISCONNECTED, KazooException) as error:
            return f"Cannot copy {self._at(path)}: {error!r}"
        return self._back_up(path, bytes(raw))

    def _read(self, paths: list[str]) -> Iterator[tuple[str, bytes, ZnodeStat]]:
        """Yield the nodes that exist."""
        root = self._at("")
        for path, (raw, stat) in self._client.get_each([root + path for path in paths]):
            yield path.removeprefix(root), raw or b"", stat

    def _decoded(self, path: str, raw: bytes) -> Record | None:
        if raw == FOLDER and "/" not in path:
            return None
        try:
            return decode(f"{self._root}/{path}", raw)
        except CorruptRecord as error:
            kept = self._back_up(path, raw)
            raise CorruptRecord(error.path, raw, error.problem, kept) from error

    def _back_up(self, path: str, raw: bytes) -> str:
        """Copy a damaged record once; return a sentence that says where the copy is."""
        digest = hashlib.sha256(raw).hexdigest()[:16]
        copy = self._at(f"backup/{path.replace('/', '__')}-{digest}")
        try:
            self._client.make_path(self._at("backup"))
            self._client.create(copy, raw)
        except NodeExistsError:  # copied by an earlier start
            pass
        except (*DISCONNECTED, KazooException) as error:
            return f"Cannot copy it to {copy}: {error!r}"
        return f"A copy is at {copy}."

    def _at(self, path: str) -> str:
        return f"{self._root}/{path}"
