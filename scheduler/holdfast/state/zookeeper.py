"""Elects the leading scheduler, and stores its records in ZooKeeper.

Nodes under the root: `schema`, `epoch`, `election/`, `backup/`, and the records.
"""

import contextlib
import time
from collections.abc import Callable, Mapping, Sequence
from threading import Event, Lock
from typing import Any

from kazoo.exceptions import NoAuthError, NoNodeError, NotEmptyError
from kazoo.protocol.states import ZnodeStat

from holdfast.releases import BASE_FORMAT
from holdfast.state.election import Election
from holdfast.state.format import SCHEMA_PATH, OldestReader, Schema, check_features, read_schema
from holdfast.state.ownership import protect
from holdfast.state.process_lock import ProcessLock
from holdfast.state.reader import NodeReader
from holdfast.state.seal import Handover, Seal, Sealer, read_seal
from holdfast.state.session import POLL_SECONDS, Session
from holdfast.state.store import (
    LAST_RECORD,
    Nodes,
    Record,
    StoreError,
    Uninstalled,
    Writes,
    decode,
    latest,
)
from holdfast.state.warm import Prepare, WarmRecords
from holdfast.state.writer import FencedWriter
from holdfast.zookeeper.client import DISCONNECTED, ZkTls, connect_problem, new_client

_WAITING_LINE_SECONDS = 10.0
_MAX_COPIES = 20


def service_root(service: str, path: str = "/") -> str:
    """Return the root of a service's records below `path`, with `__` for slashes, as in
    dcos-commons.
    """
    return f"{path.rstrip('/')}/holdfast/{service.strip('/').replace('/', '__')}"


class ZooKeeperStore:
    """Call `start`, `elect`, `load`, then `commit`, from one thread at a time.

    `hosts` is "a:2181,b:2181", `path` the parent of all records. `address` ("host:port") of the
    leader's API is shown to other schedulers. `on_lost` is called once, in a separate thread, when
    the leader's session ends. With a `lock`, schedulers on one machine do not wait for the session
    of one that has ended. A standby passes each record that it reads to `prepare`.
    """

    def __init__(
        self,
        hosts: str,
        service: str,
        *,
        address: str,
        path: str = "/",
        on_lost: Callable[[str], None] = lambda reason: None,
        session_timeout: float = 10.0,
        auth: str | None = None,
        tls: ZkTls | None = None,
        lock: ProcessLock | None = None,
        prepare: Prepare = lambda path, record: record,
    ) -> None:
        self.hosts = hosts
        self.where = f"{hosts}{path.rstrip('/')}"
        self._tls = tls
        self._service = service
        self._root = service_root(service, path)
        self._client = new_client(
            hosts, session_timeout=session_timeout, auth=auth, tls=tls, reads_many=True
        )
        user = auth.partition(":")[0] if auth else None
        self._session = Session(self._client, self._root, hosts=hosts, user=user, on_lost=on_lost)
        self._election = Election(self._session, address, lock)
        self._warm = WarmRecords(prepare)
        self._reader = NodeReader(self._client, self._root)
        self._writer = FencedWriter(self._session, service, address)
        self._sealer = Sealer()
        self._former: tuple[Seal | None, ZnodeStat | None] = None, None
        """The node `epoch` as the former leader has left it."""
        self._seen = 0
        self._closing = Lock()
        self.stood_by = False
        self._required = OldestReader()
        self.schema = Schema(BASE_FORMAT)
        """The format of the records, as it was last read or written."""
        self.wiped = False
        """True after the service was uninstalled: there is nothing left to lead."""
        self.handover: Handover | None = None
        """The evidence that the records of the last `load` are current, if there is any."""

    @property
    def connected(self) -> bool:
        """Return True if ZooKeeper answers. If not, `commit` raises StoreUnavailable at once."""
        return self._session.up.is_set()

    @property
    def epoch(self) -> int:
        """Return the number of this leadership; 0 before `elect`."""
        return self._writer.epoch

    def start(self, stop: Event, tell: Callable[[str], None]) -> bool:
        """Connect, however long it takes; return False if `stop` is set before.

        `tell` gets a line after one second and then every ten: what the scheduler waits for, and
        why.
        """
        self._client.start_async()
        next_line = time.monotonic() + 1.0
        while not stop.is_set():
            if self._session.up.wait(POLL_SECONDS):
                return True
            if time.monotonic() >= next_line:
                next_line = time.monotonic() + _WAITING_LINE_SECONDS
                tell(
                    f"Waiting for ZooKeeper at {self.hosts}:"
                    f" {connect_problem(self.hosts, tls=self._tls)}. Until it answers, nothing"
                    " starts or changes; tasks keep running."
                )
        return False

    def announce(self, start: Record) -> None:
        """Tell the leader's `follow` how this scheduler was started. Call it before `elect`."""
        self._election.announce(start)

    def elect(
        self,
        stop: Event,
        tell: Callable[[str], None],
        meanwhile: Callable[[], object] = lambda: None,
    ) -> bool:
        """Wait to lead the service and take its epoch; return False if `stop` is set before.

        `tell` gets a line when another scheduler leads, and `meanwhile` is called again and again
        while it does. Raises SchemaMismatch, AccessDenied, CorruptRecord if the epoch is damaged,
        and Uninstalled if the service was uninstalled meanwhile.
        """

        def standby(leader: str) -> None:
            self.stood_by = True
            tell(
                f"Another scheduler of service {self._service!r} leads: {leader}. This one "
                "waits as a standby."
            )

        def stand_by() -> None:
            meanwhile()
            with contextlib.suppress(NoAuthError):  # `load` reports it, if it lasts
                self._warm.refresh(self._last_write, self._reader.nodes)

        with self._session.explained():
            while not stop.is_set():
                expirations = self._session.expirations
                if not self._protected(stop):
                    return False
                with contextlib.suppress(*DISCONNECTED):  # it is read again before the epoch
                    self._check_schema()  # a standby that can never lead must not seem to be one
                node = self._election.campaign(stop, standby, stand_by)
                if node is None:
                    return False
                if self._take_epoch(node, stop) and self._session.lead(expirations):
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

    @property
    def waiting(self) -> tuple[str, ...]:
        """The addresses of the standbys, as `follow` has seen them last."""
        return self._election.waiting

    def peek(self, path: str) -> Record | None:
        """Return the current value of one record; None if it is missing, or has a former format.
        The leader can change it at any time.
        """

        def read() -> Record | None:
            if not self._check_schema() or not self.schema.is_current:
                return None
            return decode(path, self._client.get(self._session.at(path))[0])

        try:
            return self._session.once(read)
        except NoNodeError:
            return None

    def standbys(self) -> list[str]:
        """Return the addresses of the schedulers that wait. For the leader."""
        return self._session.retried(self._election.others)

    def load(self) -> dict[str, Record]:
        """Return all records; see `Store`. While leading it waits if the connection is interrupted.

        They have the format that `schema` names. Before it raises CorruptRecord, it copies the
        record to `backup/`.
        """
        kept = self._warm.take()

        def read() -> dict[str, Record | None]:
            self._check_schema()
            epoch = self._reader.epoch_node()
            sealer = Sealer(epoch.czxid if epoch else 0)
            found = self._reader.records(kept if self.schema.is_current else None, sealer.loaded)
            self._sealer = sealer
            return found

        self._session.raise_if_lost()
        nodes = self._session.retried(read) if self._session.leading else self._session.once(read)
        self._writer.known = set(nodes)
        seal, former = self._former
        if former is not None:
            found = self._sealer.seal(former.version)
            self.handover = Handover(seal, found, former.mzxid, self._election.asked, self._seen)
        records = {path: record for path, record in nodes.items() if record is not None}
        check_features(records, f"at {self._root}")
        self._required = OldestReader(list(records.items()))
        return records

    def kept(self) -> dict[str, bytes]:
        """Return the nodes in `backup/` by path. For the leader, after `load`."""
        found = self._session.retried(self._reader.kept)
        if found is not None:
            self._writer.known |= {"backup", *found}
        return found or {}

    def migrate(self, steps: Sequence[Nodes], records: Mapping[str, Record]) -> None:
        """Write the steps of a migration in their order; the store has `records` afterwards.

        Waits while ZooKeeper is unreachable. Raises Fenced, SessionLost, and RecordTooLarge before
        it writes anything.
        """
        batches = [batch for step in steps for batch in self._writer.batches(step)]
        with self._session.explained():
            for batch in batches:
                self._write(batch, refusable=False)
        self._required = OldestReader(list(records.items()))

    def copy(self) -> dict[str, Record]:
        """Return all records as they are at one moment. Thread-safe. Raises StoreError."""

        def read() -> dict[str, Record]:
            for _ in range(_MAX_COPIES):
                before = self._writer.read_epoch()
                nodes = self._reader.records()
                if self._writer.read_epoch() == before:
                    return {path: each for path, each in nodes.items() if each is not None}
            raise StoreError("the records change too often to be copied")

        return self._session.once(read)

    def keep_copy(self, path: str) -> str:
        """Copy a record that has wrong content to `backup/`; return a sentence on where it is."""
        return self._reader.keep_copy(path)

    def seal(self, current: bool) -> bool:
        """Say whether the next leader may take the records of the next commits for current.

        Return True if a commit is needed for that, even one without records. For the leader.
        """
        return self._sealer.want(current, self._election.request)

    def commit(self, writes: Writes) -> None:
        """See `Store`. If the connection is interrupted, return only when the result is known."""
        self._session.raise_if_lost()
        if not self._session.leading:
            raise StoreError("commit before this scheduler was elected")
        if not self.schema.is_current:
            raise StoreError("commit before the records were converted")
        changes = latest(writes)
        if (needed := self._required.during(writes)) > self.schema.number:
            changes = {SCHEMA_PATH: Schema(needed).encode(), **changes}
        refusable = True
        with self._session.explained():
            for batch in self._writer.batches(changes) if changes else [changes]:
                self._write(batch, refusable)
                refusable = False
            self._required.note(writes)
            if self._required.format < self.schema.number:
                self._write({SCHEMA_PATH: Schema(self._required.format).encode()}, refusable)

    def wipe(self) -> None:
        """See `Store`. Afterwards this store cannot write any more, and does not report its end.

        It also leaves the queue and deletes the root, unless another scheduler waits in the queue.
        """
        self.kept()
        inner_first = sorted(self._writer.known - {LAST_RECORD}, key=lambda path: "/" not in path)
        own = dict.fromkeys(path for path in inner_first if path.partition("/")[0] == "backup")
        self.commit([(path, None) for path in inner_first if path not in own])
        self.migrate([own], {})
        self.commit([(LAST_RECORD, None)])
        self._session.retried(self._delete_own)
        self._session.resign("The service is uninstalled: no records can be stored any more.")
        self.wiped = True

    def close(self) -> None:
        """Give up leadership and end the session; the next scheduler in the queue leads at once.

        Thread-safe, and can be repeated: returns when the session has ended.
        """
        self._session.resign("This scheduler gave up its leadership.")
        with self._closing:  # kazoo cannot close while another thread still stops it
            self._client.stop()
            self._client.close()

    def _last_write(self) -> int | None:
        written = self._reader.last_write()
        self._seen = max(self._seen, written or 0)
        return written

    def _delete_own(self) -> None:
        """Delete our nodes that are not records, if they still exist and we still lead."""
        self._writer.delete_epoch()
        self._election.withdraw()
        with contextlib.suppress(NoNodeError, NotEmptyError):
            self._client.delete(self._root)

    def _protected(self, stop: Event) -> bool:
        while not stop.is_set():
            try:
                protect(self._client, self._root)
                return True
            except DISCONNECTED:
                stop.wait(POLL_SECONDS)
        return False

    def _take_epoch(self, node: str, stop: Event) -> bool:
        """Raise the epoch, on condition that our node in the queue still exists."""
        while not stop.is_set():
            try:
                has_schema = self._check_schema()
                current, version = self._writer.read_epoch()
                if version is None and self.stood_by:
                    raise Uninstalled(
                        f"Service {self._service!r} was uninstalled while this scheduler was a"
                        " standby, so this scheduler stops. To install the service again, start the"
                        " scheduler again."
                    )
                self._former = read_seal(current.get("seal")), self._reader.epoch_node()
                last = current.get("epoch", 0)
                if self._writer.raise_epoch(node, last, version, has_schema=has_schema):
                    return True
            except NoNodeError:
                return False
            except DISCONNECTED:
                stop.wait(POLL_SECONDS)
        return False

    def _check_schema(self) -> bool:
        """Return True if records were ever written. Raises SchemaMismatch for an unknown format."""
        try:
            raw, _ = self._client.get(self._session.at(SCHEMA_PATH))
        except NoNodeError:
            self.schema = Schema(BASE_FORMAT)
            return False
        self.schema = read_schema(bytes(raw), f"at {self._root}")
        return True

    def _write(self, batch: Nodes, refusable: bool) -> None:
        with self._sealer.transaction(batch, self._writer.next_version) as seal:
            self._writer.write(batch, refusable, seal)
        if (raw := batch.get(SCHEMA_PATH)) is not None:
            self.schema = read_schema(raw, f"at {self._root}")
