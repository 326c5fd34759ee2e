"""Stores records in ZooKeeper. Each commit is one transaction, fenced by the leader's epoch.

Nodes under the root: `schema`, `epoch`, `election/`, `backup/`, and the records. Each commit first
rewrites `epoch`, on condition that it has the version that this leader wrote last. So a former
leader cannot write, and a commit repeated after a lost connection is applied at most once.
"""

import contextlib
import logging
import threading
import time
from collections.abc import Callable, Iterator, Mapping, Sequence
from threading import Event, Thread
from typing import Any, NoReturn

import orjson
from kazoo.exceptions import (
    BadVersionError,
    KazooException,
    NoAuthError,
    NoNodeError,
    NotEmptyError,
    SessionExpiredError,
)
from kazoo.protocol.states import KazooState

from holdfast.releases import BASE_FORMAT
from holdfast.state.election import MOST_BYTES, Election
from holdfast.state.format import SCHEMA_PATH, OldestReader, Schema, check_features, read_schema
from holdfast.state.ownership import explained, protect
from holdfast.state.reader import FOLDER, NodeReader
from holdfast.state.store import (
    LAST_RECORD,
    Fenced,
    LeadershipLost,
    Nodes,
    Record,
    RecordTooLarge,
    SessionLost,
    StoreError,
    StoreUnavailable,
    Uninstalled,
    Writes,
    decode,
    latest,
)
from holdfast.zookeeper.client import DISCONNECTED, NotSent, ZkTls, connect_problem, new_client

TRANSACTION_BYTES = MOST_BYTES

_NODE_OVERHEAD_BYTES = 100
_TELL_SECONDS = 10.0
_POLL_SECONDS = 0.2
_MOST_REPAIRS = 3
_MOST_COPIES = 20
_MOST_DROPS = 10
_SURELY_TAKEN_BYTES = 1 << 16
"""Bytes. Smaller transactions are never too large for ZooKeeper: if they fail, it is slow."""

_log = logging.getLogger(__name__)


def service_root(service: str, path: str = "/") -> str:
    """Return the root of a service's records below `path`, with `__` for slashes, as in
    dcos-commons.
    """
    return f"{path.rstrip('/')}/holdfast/{service.strip('/').replace('/', '__')}"


class ZooKeeperStore:
    """Call `start`, `elect`, `load`, then `commit`, from one thread at a time.

    `hosts` is "a:2181,b:2181", `path` the parent of all records. `address` ("host:port") of the
    leader's API is shown to other schedulers. `start` describes how this scheduler was started;
    `follow` passes it to the leader. `on_lost` is called once, in a separate thread, when the
    leader's session ends.
    """

    def __init__(
        self,
        hosts: str,
        service: str,
        *,
        address: str,
        path: str = "/",
        start: Record | None = None,
        on_lost: Callable[[str], None] = lambda reason: None,
        session_timeout: float = 10.0,
        auth: str | None = None,
        tls: ZkTls | None = None,
    ) -> None:
        self.hosts = hosts
        self.where = f"{hosts}{path.rstrip('/')}"
        self._tls = tls
        self._user = auth.partition(":")[0] if auth else None
        self._service = service
        self._root = service_root(service, path)
        self._address = address
        self._on_lost = on_lost
        self._client = new_client(hosts, session_timeout=session_timeout, auth=auth, tls=tls)
        self._client.add_listener(self._session_changed)
        self._election = Election(self._client, self._root, address, start)
        self._reader = NodeReader(self._client, self._root)
        self._up = Event()
        self._sessions_lost = 0
        self._guard = threading.Lock()
        self._closing = threading.Lock()
        self._leading = False
        self._lost: LeadershipLost | None = None
        self._known: set[str] = set()
        self._epoch = 0
        self._commits = 0
        self._version = -1
        self._stood_by = False
        self._readers = OldestReader()
        self.schema = Schema(BASE_FORMAT)
        """The format of the records, as it was last read or written."""
        self.wiped = False
        """True after the service was uninstalled: there is nothing left to lead."""

    @property
    def connected(self) -> bool:
        """Return True if ZooKeeper answers. If not, `commit` raises StoreUnavailable at once."""
        return self._up.is_set()

    @property
    def epoch(self) -> int:
        """Return the number of this leadership; 0 before `elect`."""
        return self._epoch

    def wait_connected(self, timeout: float) -> bool:
        """Wait until ZooKeeper answers again, at most `timeout` seconds."""
        return self._up.wait(timeout)

    def start(self, stop: Event, tell: Callable[[str], None]) -> bool:
        """Connect, however long it takes; return False if `stop` is set before.

        `tell` gets a line after one second and then every ten: what the scheduler waits for, and
        why.
        """
        self._client.start_async()
        next_line = time.monotonic() + 1.0
        while not stop.is_set():
            if self._up.wait(_POLL_SECONDS):
                return True
            if time.monotonic() >= next_line:
                next_line = time.monotonic() + _TELL_SECONDS
                tell(
                    f"Waiting for ZooKeeper at {self.hosts}:"
                    f" {connect_problem(self.hosts, tls=self._tls)}. Until it answers, nothing"
                    " starts or changes; tasks keep running."
                )
        return False

    def elect(self, stop: Event, tell: Callable[[str], None]) -> bool:
        """Wait to lead the service and take its epoch; return False if `stop` is set before.

        `tell` gets a line when another scheduler leads. Raises SchemaMismatch, AccessDenied,
        CorruptRecord if the epoch is damaged, and Uninstalled if the service was uninstalled
        meanwhile.
        """

        def standby(leader: str) -> None:
            self._stood_by = True
            tell(
                f"Another scheduler of service {self._service!r} leads: {leader}. This one "
                "waits as a standby."
            )

        with explained(self._root, self._user):
            while not stop.is_set():
                losses = self._sessions_lost
                if not self._protected(stop):
                    return False
                with contextlib.suppress(*DISCONNECTED):  # it is read again before the epoch
                    self._check_schema()  # a standby that can never lead must not seem to be one
                node = self._election.campaign(stop, standby)
                if node is None:
                    return False
                if self._take_epoch(node, stop) and self._begin(losses):
                    return True
        return False

    @property
    def since(self) -> float:
        """Return when this scheduler joined the queue, by ZooKeeper's clock; 0 before `elect`."""
        return self._election.since

    def follow(self, stop: Event, tell: Callable[[float, Any], None]) -> None:
        """While leading, report each new standby: since when it waits, and its node.

        Returns when `stop` is set or the service is uninstalled.
        """
        self._election.follow(stop, tell)

    def peek(self, path: str) -> Record | None:
        """Return the current value of one record; None if it is missing, or has a former format.
        The leader can change it at any time.
        """
        try:
            with explained(self._root, self._user):
                if not self._check_schema() or not self.schema.is_current:
                    return None
                raw, _ = self._client.get(self._at(path))
        except NoNodeError:
            return None
        except DISCONNECTED as error:
            raise self._unavailable() from error
        return decode(path, raw)

    def leader_hint(self) -> str | None:
        """Return the address of the leading scheduler, if any. Raises StoreUnavailable."""
        try:
            return self._election.leader()
        except DISCONNECTED as error:
            raise self._unavailable() from error

    def standbys(self) -> list[str]:
        """Return the addresses of the schedulers that wait. For the leader."""
        while True:
            self._raise_if_lost()
            try:
                with explained(self._root, self._user):
                    return self._election.others()
            except DISCONNECTED:
                self._wait_up()

    def load(self) -> dict[str, Record]:
        """Return all records; see `Store`. While leading it waits if the connection is interrupted.

        They have the format that `schema` names. Before it raises CorruptRecord, it copies the
        record to `backup/`.
        """
        while True:
            self._raise_if_lost()
            try:
                with explained(self._root, self._user):
                    self._check_schema()
                    nodes = self._reader.records()
                break
            except DISCONNECTED as error:
                if not self._leading:
                    raise self._unavailable() from error
                self._wait_up()
        self._known = set(nodes)
        records = {path: record for path, record in nodes.items() if record is not None}
        check_features(records, f"at {self._root}")
        self._readers = OldestReader(list(records.items()))
        return records

    def kept(self) -> dict[str, bytes]:
        """Return the nodes in `backup/` by path. For the leader, after `load`."""
        while True:
            self._raise_if_lost()
            try:
                with explained(self._root, self._user):
                    found = self._reader.kept()
                break
            except DISCONNECTED:
                self._wait_up()
        if found is not None:
            self._known |= {"backup", *found}
        return found or {}

    def migrate(self, steps: Sequence[Nodes], records: Mapping[str, Record]) -> None:
        """Write the steps of a migration in their order; the store has `records` afterwards.

        Waits while ZooKeeper is unreachable. Raises Fenced, SessionLost, and RecordTooLarge before
        it writes anything.
        """
        batches = [batch for step in steps for batch in self._batches(step)]
        with explained(self._root, self._user):
            for batch in batches:
                self._write(batch, refusable=False)
        self._readers = OldestReader(list(records.items()))

    def copy(self) -> dict[str, Record]:
        """Return all records as they are at one moment. Thread-safe. Raises StoreError."""
        for _ in range(_MOST_COPIES):
            try:
                with explained(self._root, self._user):
                    before = self._read_epoch()
                    nodes = self._reader.records()
                    if self._read_epoch() == before:
                        return {path: each for path, each in nodes.items() if each is not None}
            except DISCONNECTED as error:
                raise self._unavailable() from error
        raise StoreError("the records change too often to be copied")

    def keep_copy(self, path: str) -> str:
        """Copy a record that has wrong content to `backup/`; return a sentence on where it is."""
        return self._reader.keep_copy(path)

    def commit(self, writes: Writes) -> None:
        """See `Store`. If the connection is interrupted, return only when the result is known."""
        self._raise_if_lost()
        if not self._leading:
            raise StoreError("commit before this scheduler was elected")
        if not self.schema.is_current:
            raise StoreError("commit before the records were converted")
        changes = latest(writes)
        if (needed := self._readers.during(writes)) > self.schema.number:
            changes = {SCHEMA_PATH: Schema(needed).encode(), **changes}
        refusable = True
        with explained(self._root, self._user):
            for batch in self._batches(changes):
                self._write(batch, refusable)
                refusable = False
            self._readers.note(writes)
            if self._readers.format < self.schema.number:
                self._write({SCHEMA_PATH: Schema(self._readers.format).encode()}, refusable)

    def wipe(self) -> None:
        """See `Store`. Afterwards this store cannot write any more, and does not report its end.

        It also leaves the queue and deletes the root, unless another scheduler waits in the queue.
        """
        self.kept()
        inner_first = sorted(self._known - {LAST_RECORD}, key=lambda path: "/" not in path)
        own = dict.fromkeys(path for path in inner_first if path.partition("/")[0] == "backup")
        self.commit([(path, None) for path in inner_first if path not in own])
        self.migrate([own], {})
        self.commit([(LAST_RECORD, None)])
        while True:
            self._raise_if_lost()
            try:
                self._delete_own()
                break
            except SessionExpiredError as error:
                self._end(SessionLost(_SESSION_ENDED), error)
            except DISCONNECTED:
                self._wait_up()
        with self._guard:
            self._leading = False
            self._lost = LeadershipLost(
                "The service is uninstalled: no records can be stored any more."
            )
        self.wiped = True

    def close(self) -> None:
        """Give up leadership and end the session; the next scheduler in the queue leads at once.

        Thread-safe, and can be repeated: returns when the session has ended.
        """
        with self._guard:
            self._leading = False
            self._lost = self._lost or LeadershipLost("This scheduler gave up its leadership.")
        with self._closing:  # kazoo cannot close while another thread still stops it
            self._client.stop()
            self._client.close()

    def _delete_own(self) -> None:
        """Delete our nodes that are not records, if they still exist and we still lead."""
        if self._client.exists(self._at(SCHEMA_PATH)) is not None:
            transaction = self._client.transaction()
            transaction.delete(self._at(SCHEMA_PATH))
            transaction.delete(self._at("epoch"), version=self._version)
            failed = [r for r in transaction.commit() if isinstance(r, Exception)]
            if failed and self._client.exists(self._at("epoch")) is not None:
                raise StoreError(f"ZooKeeper refuses to delete {self._root}: {failed!r}")
        self._election.withdraw()
        with contextlib.suppress(NoNodeError, NotEmptyError):
            self._client.delete(self._root)

    # -- leadership

    def _protected(self, stop: Event) -> bool:
        while not stop.is_set():
            try:
                protect(self._client, self._root)
                return True
            except DISCONNECTED:
                stop.wait(_POLL_SECONDS)
        return False

    def _take_epoch(self, node: str, stop: Event) -> bool:
        """Raise the epoch, on condition that our node in the queue still exists."""
        while not stop.is_set():
            try:
                has_schema = self._check_schema()
                current, version = self._read_epoch()
                if version is None and self._stood_by:
                    raise Uninstalled(
                        f"Service {self._service!r} was uninstalled while this scheduler was a"
                        " standby, so this scheduler stops. To install the service again, start the"
                        " scheduler again."
                    )
                transaction = self._client.transaction()
                transaction.check(node, -1)
                epoch = current.get("epoch", 0) + 1
                mark = self._mark(epoch, 0)
                if not has_schema:
                    transaction.create(self._at(SCHEMA_PATH), Schema(BASE_FORMAT).encode())
                if version is None:
                    transaction.create(self._at("epoch"), mark)
                else:
                    transaction.set_data(self._at("epoch"), mark, version=version)
                results = transaction.commit()
            except DISCONNECTED:
                stop.wait(_POLL_SECONDS)
                continue
            if isinstance(results[0], NoNodeError):
                return False
            if not any(isinstance(result, Exception) for result in results):
                self._epoch, self._commits = epoch, 0
                self._version = 0 if version is None else results[-1].version
                return True
        return False

    def _begin(self, losses: int) -> bool:
        with self._guard:
            self._leading = self._sessions_lost == losses
            return self._leading

    def _session_changed(self, state: str) -> None:
        """Handle a session event in kazoo's connection thread, which must not wait for itself."""
        if state == KazooState.CONNECTED:
            self._up.set()
            return
        self._up.clear()
        if state != KazooState.LOST:
            return
        with self._guard:
            self._sessions_lost += 1
            if not self._leading or self._lost is not None:
                return
            self._lost = SessionLost(_SESSION_ENDED)
        Thread(target=self._on_lost, args=(_SESSION_ENDED,), daemon=True).start()

    def _check_schema(self) -> bool:
        """Return True if records were ever written. Raises SchemaMismatch for an unknown format."""
        try:
            raw, _ = self._client.get(self._at(SCHEMA_PATH))
        except NoNodeError:
            self.schema = Schema(BASE_FORMAT)
            return False
        self.schema = read_schema(bytes(raw), f"at {self._root}")
        return True

    def _read_epoch(self) -> tuple[dict[str, Any], int | None]:
        path = self._at("epoch")
        self._client.sync(self._root)
        try:
            raw, stat = self._client.get(path)
        except NoNodeError:
            return {}, None
        return decode(path, raw), stat.version

    def _mark(self, epoch: int, commit: int) -> bytes:
        return orjson.dumps({"epoch": epoch, "leader": self._address, "commit": commit})

    # -- writing

    def _batches(self, changes: Nodes) -> Iterator[dict[str, bytes | None]]:
        sizes = {
            path: len(path.encode()) + len(raw or b"") + _NODE_OVERHEAD_BYTES + len(self._root)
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

    def _write(self, batch: dict[str, bytes | None], refusable: bool) -> None:
        """Apply one transaction exactly once, or raise.

        After a lost connection the same transaction is sent again. The version of the epoch lets
        only one attempt succeed, and the mark in the epoch shows whether it was ours.
        """
        mark = self._mark(self._epoch, self._commits + 1)
        drops = repairs = 0
        while True:
            self._raise_if_lost()
            try:
                results = self._send(mark, batch)
            except NotSent:
                if refusable and not drops:
                    raise self._unavailable() from None
                self._wait_up()
                continue
            except SessionExpiredError as error:
                self._end(SessionLost(_SESSION_ENDED), error)
            except DISCONNECTED:
                drops += 1
                if drops >= _MOST_DROPS:
                    self._give_up_if_large(batch)
                self._wait_up()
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
            if repairs > _MOST_REPAIRS or not self._repair(batch):
                raise StoreError(f"ZooKeeper refused the transaction: {failed!r}")

    def _send(self, mark: bytes, batch: dict[str, bytes | None]) -> list[Any]:
        transaction = self._client.transaction()
        transaction.set_data(self._at("epoch"), mark, version=self._version)
        created: set[str] = set()
        for path, raw in batch.items():
            folder, slash, _ = path.partition("/")
            if raw is None:
                if path in self._known:
                    transaction.delete(self._at(path))
            elif path in self._known or path == SCHEMA_PATH:
                transaction.set_data(self._at(path), raw)
            else:
                if slash and folder not in self._known and folder not in created:
                    transaction.create(self._at(folder), FOLDER)
                    created.add(folder)
                transaction.create(self._at(path), raw)
        results: list[Any] = transaction.commit()
        return results

    def _applied(self, batch: dict[str, bytes | None], version: int) -> None:
        self._version = version
        self._commits += 1
        for path, raw in batch.items():
            if raw is None:
                self._known.discard(path)
            elif path == SCHEMA_PATH:
                self.schema = read_schema(raw, f"at {self._root}")
            else:
                self._known |= {path, path.partition("/")[0]}

    def _version_if_ours(self, mark: bytes) -> int:
        """Return the epoch's version if it contains our mark: an earlier attempt was applied."""
        while True:
            self._raise_if_lost()
            try:
                current, version = self._read_epoch()
                break
            except SessionExpiredError as error:
                self._end(SessionLost(_SESSION_ENDED), error)
            except DISCONNECTED:
                self._wait_up()
        if version is not None and orjson.dumps(current) == mark:
            return version
        self._end(
            Fenced(
                f"Another scheduler of service {self._service!r} took over"
                f" ({current.get('leader', 'its records were removed')}). This one wrote nothing"
                " and stops; tasks keep running."
            )
        )

    def _repair(self, batch: dict[str, bytes | None]) -> bool:
        """Read again which nodes exist, because somebody changed them by hand. False if none
        differs.
        """
        before = set(self._known)
        for path in batch:
            for part in {path, path.partition("/")[0]}:
                if self._client.exists(self._at(part)) is not None:
                    self._known.add(part)
                else:
                    self._known.discard(part)
        return self._known != before

    def _give_up_if_large(self, batch: dict[str, bytes | None]) -> None:
        size = sum(len(raw or b"") for raw in batch.values())
        if size <= _SURELY_TAKEN_BYTES:
            return
        raise StoreError(
            f"ZooKeeper closed the connection {_MOST_DROPS} times during a transaction with "
            f"{len(batch)} records, {size} bytes. Its jute.maxbuffer may be below the default "
            "of 1 MB, or ZooKeeper is overloaded. It is unknown whether the transaction was "
            "applied."
        )

    # -- the connection

    def _at(self, path: str) -> str:
        return f"{self._root}/{path}"

    def _wait_up(self) -> None:
        while not self._up.wait(_POLL_SECONDS):
            self._raise_if_lost()

    def _raise_if_lost(self) -> None:
        if self._lost is not None:
            raise self._lost

    def _end(self, lost: LeadershipLost, cause: Exception | None = None) -> NoReturn:
        with self._guard:
            self._lost = self._lost or lost
        raise self._lost from cause

    def _unavailable(self) -> StoreUnavailable:
        return StoreUnavailable(
            f"ZooKeeper at {self.hosts} does not answer. Nothing was written. Until it answers, "
            "nothing starts or changes; tasks keep running."
        )


_SESSION_ENDED = (
    "ZooKeeper ended this scheduler's session, so another scheduler may lead. This one stops; "
    "tasks keep running."
)
