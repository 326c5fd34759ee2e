"""Writes transactions to ZooKeeper, each exactly once and fenced by the leader's epoch.

Each transaction first rewrites the node `epoch`, on condition that it has the version that this
leader wrote last. So a former leader cannot write, and a transaction that is repeated after a lost
connection is applied at most once.
"""

from collections.abc import Iterator
from typing import Any

import orjson
from kazoo.exceptions import (
    BadVersionError,
    KazooException,
    NoAuthError,
    NoNodeError,
    SessionExpiredError,
)

from holdfast.releases import BASE_FORMAT
from holdfast.state.election import MOST_BYTES
from holdfast.state.format import SCHEMA_PATH, Schema
from holdfast.state.reader import FOLDER
from holdfast.state.seal import Seal
from holdfast.state.session import SESSION_ENDED, Session
from holdfast.state.store import Fenced, Nodes, RecordTooLarge, SessionLost, StoreError, decode
from holdfast.zookeeper.client import DISCONNECTED, NotSent

TRANSACTION_BYTES = MOST_BYTES

_NODE_OVERHEAD_BYTES = 100
_MAX_REPAIRS = 3
_MAX_DROPS = 10
_SURELY_TAKEN_BYTES = 1 << 16
"""Bytes. Smaller transactions are never too large for ZooKeeper: if they fail, it is slow."""


class FencedWriter:
    """Used by one thread at a time; `read_epoch` by any."""

    def __init__(self, session: Session, service: str, address: str) -> None:
        self._session = session
        self._client = session.client
        self._service = service
        self._address = address
        self._commits = 0
        self._version = -1
        self.epoch = 0
        self.known: set[str] = set()
        """The paths of the nodes that exist: they are changed, others are created."""

    @property
    def next_version(self) -> int:
        """The version that the node `epoch` has after the next transaction."""
        return self._version + 1

    def read_epoch(self) -> tuple[dict[str, Any], int | None]:
        """Return the content of the node `epoch` and its version; None if there is no node."""
        path = self._session.at("epoch")
        self._client.sync(self._session.root)
        try:
            raw, stat = self._client.get(path)
        except NoNodeError:
            return {}, None
        return decode(path, raw), stat.version

    def raise_epoch(self, node: str, last: int, version: int | None, *, has_schema: bool) -> bool:
        """Take the epoch after the `last`; return False if its node has another `version` by now.

        Raises NoNodeError if our `node` in the queue is gone.
        """
        transaction = self._client.transaction()
        transaction.check(node, -1)
        mark = self._mark(last + 1, 0)
        if not has_schema:
            transaction.create(self._session.at(SCHEMA_PATH), Schema(BASE_FORMAT).encode())
        if version is None:
            transaction.create(self._session.at("epoch"), mark)
        else:
            transaction.set_data(self._session.at("epoch"), mark, version=version)
        results = transaction.commit()
        if isinstance(results[0], NoNodeError):
            raise results[0]
        if any(isinstance(result, Exception) for result in results):
            return False
        self.epoch, self._commits = last + 1, 0
        self._version = 0 if version is None else results[-1].version
        return True

    def delete_epoch(self) -> None:
        """Delete the nodes `epoch` and `schema`, if they still exist and we still lead."""
        if self._client.exists(self._session.at(SCHEMA_PATH)) is None:
            return
        transaction = self._client.transaction()
        transaction.delete(self._session.at(SCHEMA_PATH))
        transaction.delete(self._session.at("epoch"), version=self._version)
        failed = [r for r in transaction.commit() if isinstance(r, Exception)]
        if failed and self._client.exists(self._session.at("epoch")) is not None:
            raise StoreError(f"ZooKeeper refuses to delete {self._session.root}: {failed!r}")

    def batches(self, changes: Nodes) -> Iterator[Nodes]:
        """Yield the changes in order, as many at once as fit a transaction."""
        sizes = {
            path: len(path.encode())
            + len(raw or b"")
            + _NODE_OVERHEAD_BYTES
            + len(self._session.root)
            for path, raw in changes.items()
        }
        for path, size in sizes.items():
            if size > TRANSACTION_BYTES:
                raise RecordTooLarge(
                    f"The record {path} has {size} bytes; ZooKeeper accepts at most"
                    f" {TRANSACTION_BYTES}."
                )
        batch: dict[str, bytes | None] = {}
        filled = 0
        for path, raw in changes.items():
            if filled + sizes[path] > TRANSACTION_BYTES:
                yield batch
                batch, filled = {}, 0
            batch[path] = raw
            filled += sizes[path]
        if batch:
            yield batch

    def write(self, batch: Nodes, refusable: bool, seal: Seal | None) -> None:
        """Apply one transaction exactly once, or raise.

        After a lost connection the same transaction is sent again. The version of the epoch lets
        only one attempt succeed, and the mark in the epoch shows whether it was ours.
        """
        mark = self._mark(self.epoch, self._commits + 1, seal)
        drops = repairs = 0
        while True:
            self._session.raise_if_lost()
            try:
                results = self._send(mark, batch)
            except NotSent:
                if refusable and not drops:
                    raise self._session.unavailable() from None
                self._session.wait_up()
                continue
            except SessionExpiredError as error:
                self._session.lose(SessionLost(SESSION_ENDED), error)
            except DISCONNECTED:
                drops += 1
                if drops >= _MAX_DROPS:
                    self._give_up_if_large(batch)
                self._session.wait_up()
                continue
            except KazooException as error:
                raise StoreError(f"ZooKeeper refused the transaction: {error!r}") from error
            failed = [result for result in results if isinstance(result, Exception)]
            if not failed:
                self._applied(batch, results[0].version)
                return
            if isinstance(results[0], BadVersionError | NoNodeError):
                self._applied(batch, self._version_if_ours(mark))
                return
            for result in failed:
                if isinstance(result, NoAuthError):
                    raise result
            repairs += 1
            if repairs > _MAX_REPAIRS or not self._repair(batch):
                raise StoreError(f"ZooKeeper refused the transaction: {failed!r}")

    def _mark(self, epoch: int, commit: int, seal: Seal | None = None) -> bytes:
        mark = {"epoch": epoch, "leader": self._address, "commit": commit}
        return orjson.dumps(mark if seal is None else {**mark, "seal": seal})

    def _send(self, mark: bytes, batch: Nodes) -> list[Any]:
        transaction = self._client.transaction()
        transaction.set_data(self._session.at("epoch"), mark, version=self._version)
        created: set[str] = set()
        for path, raw in batch.items():
            folder, slash, _ = path.partition("/")
            if raw is None:
                if path in self.known:
                    transaction.delete(self._session.at(path))
            elif path in self.known or path == SCHEMA_PATH:
                transaction.set_data(self._session.at(path), raw)
            else:
                if slash and folder not in self.known and folder not in created:
                    transaction.create(self._session.at(folder), FOLDER)
                    created.add(folder)
                transaction.create(self._session.at(path), raw)
        results: list[Any] = transaction.commit()
        return results

    def _applied(self, batch: Nodes, version: int) -> None:
        self._version = version
        self._commits += 1
        for path, raw in batch.items():
            if raw is None:
                self.known.discard(path)
            elif path != SCHEMA_PATH:
                self.known |= {path, path.partition("/")[0]}

    def _version_if_ours(self, mark: bytes) -> int:
        """Return the epoch's version if it contains our mark: an earlier attempt was applied."""
        current, version = self._session.retried(self.read_epoch)
        if version is not None and orjson.dumps(current) == mark:
            return version
        self._session.lose(
            Fenced(
                f"Another scheduler of service {self._service!r} took over"
                f" ({current.get('leader', 'its records were removed')}). This one wrote nothing"
                " and stops; tasks keep running."
            )
        )

    def _repair(self, batch: Nodes) -> bool:
        """Read again which nodes exist, because somebody changed them by hand. False if none
        differs.
        """
        before = set(self.known)
        for path in batch:
            for part in {path, path.partition("/")[0]}:
                if self._client.exists(self._session.at(part)) is not None:
                    self.known.add(part)
                else:
                    self.known.discard(part)
        return self.known != before

    def _give_up_if_large(self, batch: Nodes) -> None:
        size = sum(len(raw or b"") for raw in batch.values())
        if size <= _SURELY_TAKEN_BYTES:
            return
        raise StoreError(
            f"ZooKeeper closed the connection {_MAX_DROPS} times during a transaction with "
            f"{len(batch)} records, {size} bytes. Its jute.maxbuffer may be below the default "
            "of 1 MB, or ZooKeeper is overloaded. It is unknown whether the transaction was "
            "applied."
        )
