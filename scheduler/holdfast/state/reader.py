"""Reads the nodes of one framework from ZooKeeper, and copies damaged records to `backup/`."""

import hashlib
from collections.abc import Callable, Iterator
from typing import Any

from kazoo.exceptions import KazooException, NodeExistsError, NoNodeError

from holdfast.state.store import RESERVED_PATHS, CorruptRecord, Record, decode, with_shared_parts
from holdfast.zookeeper.client import DISCONNECTED, FailFastClient

FOLDER = b"-"
"""The data of a folder's node; an emptied record looks different."""

_READS_IN_FLIGHT = 500


class NodeReader:
    """Thread-safe. Its reads raise kazoo's exceptions."""

    def __init__(self, client: FailFastClient, root: str) -> None:
        self._client = client
        self._root = root

    def records(self) -> dict[str, Record | None]:
        """Return path -> record for every node up to two levels below the root, except our own
        nodes.

        None for a folder. Records are decoded one by one, so that they are not in memory twice.
        """
        self._client.sync(self._root)
        try:
            children = self._client.get_children(self._root)
        except NoNodeError:
            return {}
        top = sorted(set(children) - RESERVED_PATHS)
        paths = list(top)
        for folder, below in self._many(self._client.get_children_async, top):
            paths += [f"{folder}/{name}" for name in sorted(below)]
        nodes = self._many(self._client.get_async, paths)
        return with_shared_parts((path, self._decoded(path, bytes(n[0]))) for path, n in nodes)

    def kept(self) -> dict[str, bytes] | None:
        """Return the nodes in `backup/` by path; None without that folder."""
        try:
            names = self._client.get_children(self._at("backup"))
        except NoNodeError:
            return None
        found = self._many(self._client.get_async, [f"backup/{name}" for name in sorted(names)])
        return {path: bytes(node[0]) for path, node in found}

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

    def _many(self, read: Callable[[str], Any], paths: list[str]) -> Iterator[tuple[str, Any]]:
        """Send many reads without waiting for each; return the answers, without missing nodes."""
        for start in range(0, len(paths), _READS_IN_FLIGHT):
            some = paths[start : start + _READS_IN_FLIGHT]
            pending = [read(self._at(path)) for path in some]
            for path, request in zip(some, pending, strict=True):
                try:
                    answer = request.get()
                except NoNodeError:
                    continue
                yield path, answer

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
