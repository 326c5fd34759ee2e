"""A takeover on a real ZooKeeper: the records that a standby has kept, and a leader that ended."""

import os
import random
import signal
import subprocess
import sys
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any

import orjson
import pytest
from kazoo.client import KazooClient
from kazoo.security import make_acl, make_digest_acl

from holdfast.state import warm
from holdfast.state.ownership import AccessDenied
from holdfast.state.process_lock import ProcessLock
from holdfast.state.store import CorruptRecord, Fenced, Record, SchemaMismatch, encode
from holdfast.state.zookeeper import ZooKeeperStore, service_root
from holdfast.zookeeper.multi_read import MultiRead
from tests.cluster import test_store
from tests.cluster.test_store import DEADLINE, Relay, Schedulers, ZooKeeperServer, until
from tests.cluster.test_store_read_only import SERVERS, Ensemble

server, schedulers, relay = test_store.server, test_store.schedulers, test_store.relay
operator, service = test_store.operator, test_store.service

LONG_SESSION = 100.0
"""Longer than any deadline here."""

RECORDS: dict[str, Record] = {
    "framework": {"id": "one"},
    **{f"db:pods/db-{n}": {"index": n, "executor": {"command": "run"}} for n in range(650)},
    "db:intents/volume": {"destroy": True},
}


class Standby:
    """A store that waits for the lead in a thread. `prepared` are the records that it has kept."""

    def __init__(self, schedulers: Schedulers, service: str, **options: Any) -> None:
        self.prepared: dict[str, Record] = {}
        self.looks = 0
        self.store = schedulers.open(service, address="standby:1", prepare=self._prepare, **options)
        pool = ThreadPoolExecutor(1)
        self.elected = pool.submit(self.store.elect, schedulers.stop, lambda _: None, self._look)
        pool.shutdown(wait=False)

    def _prepare(self, path: str, record: Record) -> Record:
        self.prepared[path] = record
        return record

    def _look(self) -> None:
        self.looks += 1

    def waits(self) -> None:
        """Return when it has looked several more times, and still does not lead."""
        enough = self.looks + 5
        until(lambda: self.looks >= enough or self.elected.done())
        assert not self.elected.done()

    def load(self) -> dict[str, Record]:
        assert self.elected.result(DEADLINE)
        return self.store.load()


def leading(schedulers: Schedulers, service: str, **options: Any) -> ZooKeeperStore:
    leader = schedulers.leader(service, **options)
    leader.load()
    leader.commit(list(RECORDS.items()))
    return leader


def warm_standby(schedulers: Schedulers, service: str, **options: Any) -> Standby:
    standby = Standby(schedulers, service, **options)
    until(lambda: standby.prepared.keys() >= RECORDS.keys())
    return standby


def as_zookeeper_has_them(client: KazooClient, root: str) -> dict[str, bytes]:
    """Read the records with none of the store's code."""
    top = set(client.get_children(root)) - {"backup", "election", "epoch", "schema"}
    paths = [
        *top,
        *(f"{each}/{name}" for each in top for name in client.get_children(f"{root}/{each}")),
    ]
    reads = {path: client.get_async(f"{root}/{path}") for path in paths}
    return {path: raw for path, read in reads.items() if (raw := read.get()[0]) != b"-"}


def encoded(records: dict[str, Record]) -> dict[str, bytes]:
    return {path: encode(record) for path, record in records.items()}


@pytest.fixture
def reads_once(monkeypatch: pytest.MonkeyPatch) -> None:
    """A standby misses all that happens after its first refresh."""
    monkeypatch.setattr(warm, "LEAST_PAUSE_SECONDS", 3600.0)


@pytest.fixture
def reads_always(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(warm, "LEAST_PAUSE_SECONDS", 0.0)
    monkeypatch.setattr(warm, "PAUSE_FACTOR", 0)


@pytest.fixture(params=["multiRead", "single reads"])
def knows_multi_read(request: pytest.FixtureRequest, monkeypatch: pytest.MonkeyPatch) -> bool:
    """The server treats a request of an unknown type as one before 3.6 treats `multiRead`."""
    if request.param == "single reads":
        monkeypatch.setattr(MultiRead, "type", 77)
    return bool(request.param == "multiRead")


class TestKeptRecords:
    def test_unchanged_ones_are_not_decoded_again(
        self, schedulers: Schedulers, service: str, knows_multi_read: bool
    ) -> None:
        leader = leading(schedulers, service)
        standby = warm_standby(schedulers, service)
        cold = leader.load()
        leader.close()
        records = standby.load()
        assert list(records.items()) == list(cold.items())
        assert records == RECORDS
        assert all(record is standby.prepared[path] for path, record in records.items())
        assert standby.store._client.has_multi_read is knows_multi_read

    @pytest.mark.usefixtures("reads_once", "knows_multi_read")
    def test_no_change_is_missed(
        self, schedulers: Schedulers, service: str, operator: KazooClient
    ) -> None:
        leader, root = leading(schedulers, service), service_root(service)
        standby = warm_standby(schedulers, service)
        leader.commit([("db:pods/db-0", {"index": -1}), ("db:pods/db-1", None), ("new/a", {})])
        # By hand, which leaves the node `epoch` alone: the same length, then the same version.
        operator.set(f"{root}/framework", b'{"id":"two"}')
        operator.delete(f"{root}/db:pods/db-2")
        operator.create(f"{root}/db:pods/db-2", b'{"index":7,"executor":{"command":"run"}}')
        # Equal for Python.
        operator.set(f"{root}/db:pods/db-3", b'{"index":3.0,"executor":{"command":"run"}}')
        operator.delete(f"{root}/db:intents", recursive=True)
        operator.create(f"{root}/framework/below", b"{}")
        leader.close()
        records = standby.load()
        assert encoded(records) == as_zookeeper_has_them(operator, root)
        assert standby.prepared["framework"] == {"id": "one"}
        assert records["db:pods/db-4"] is standby.prepared["db:pods/db-4"]
        standby.store.commit([("db:pods/db-1", {}), ("db:intents/volume", {}), ("new/a", None)])
        assert encoded(standby.store.load()) == as_zookeeper_has_them(operator, root)

    @pytest.mark.usefixtures("reads_always")
    def test_the_standby_follows_the_leader(self, schedulers: Schedulers, service: str) -> None:
        leader = leading(schedulers, service)
        standby = warm_standby(schedulers, service)
        leader.commit([("db:pods/db-0", {"index": -1})])
        until(lambda: standby.prepared["db:pods/db-0"] == {"index": -1})
        leader.close()
        assert standby.load()["db:pods/db-0"] is standby.prepared["db:pods/db-0"]

    @pytest.mark.usefixtures("reads_always")
    @pytest.mark.parametrize("seed", range(3))
    def test_writes_and_lost_connections_while_it_reads(
        self, schedulers: Schedulers, service: str, operator: KazooClient, relay: Relay, seed: int
    ) -> None:
        chance, root = random.Random(seed), service_root(service)
        leader = leading(schedulers, service)
        standby = warm_standby(schedulers, service, hosts=relay.hosts, session_timeout=20.0)
        for _ in range(12):
            paths = chance.sample(sorted(RECORDS), 40)
            leader.commit(
                [(p, chance.choice([None, RECORDS[p], {"n": chance.random()}])) for p in paths]
            )
            if chance.random() < 0.4:
                relay.lose_answer()
            seen = standby.looks
            until(lambda seen=seen: standby.looks > seen)  # type: ignore[misc]
        leader.close()
        assert encoded(standby.load()) == as_zookeeper_has_them(operator, root)

    def test_after_the_session_of_the_standby_has_expired(
        self, schedulers: Schedulers, service: str, operator: KazooClient, relay: Relay
    ) -> None:
        leader, root = leading(schedulers, service), service_root(service)
        standby = warm_standby(schedulers, service, hosts=relay.hosts, session_timeout=2.0)
        relay.cut()
        until(lambda: not leader.standbys())
        leader.close()
        between = schedulers.leader(service)
        between.load()
        between.commit([("framework", {"id": "two"}), ("db:intents/volume", None)])
        between.close()
        relay.mend()
        records = standby.load()
        assert records["framework"] == {"id": "two"}
        assert encoded(records) == as_zookeeper_has_them(operator, root)

    @pytest.mark.usefixtures("reads_once")
    @pytest.mark.parametrize(
        ("node", "content", "error"),
        [
            ("db:pods/db-5", b"{", CorruptRecord),
            ("db:pods/db-5", b"", CorruptRecord),
            ("db:pods/db-5", b'{"requires":["time-travel"]}', SchemaMismatch),
        ],
    )
    def test_a_kept_record_does_not_hide_a_damaged_node(
        self,
        schedulers: Schedulers,
        service: str,
        operator: KazooClient,
        node: str,
        content: bytes,
        error: type[Exception],
    ) -> None:
        leader = leading(schedulers, service)
        standby = warm_standby(schedulers, service)
        operator.set(f"{service_root(service)}/{node}", content)
        leader.close()
        with pytest.raises(error, match="db-5"):
            standby.load()

    @pytest.mark.usefixtures("knows_multi_read")
    def test_a_node_that_may_not_be_read_is_not_taken_for_missing(
        self, schedulers: Schedulers, service: str, operator: KazooClient
    ) -> None:
        leader = leading(schedulers, service)
        closed = [make_digest_acl("other", "secret", all=True)]
        operator.set_acls(f"{service_root(service)}/db:pods/db-5", closed)
        standby = Standby(schedulers, service)
        standby.waits()
        leader.close()
        with pytest.raises(AccessDenied):
            standby.load()

    def test_a_standby_neither_stops_nor_writes_for_a_damaged_node(
        self, schedulers: Schedulers, service: str, operator: KazooClient
    ) -> None:
        leader, root = leading(schedulers, service), service_root(service)
        operator.create(f"{root}/damaged", b"{")
        standby = warm_standby(schedulers, service)
        assert operator.exists(f"{root}/backup") is None
        operator.delete(f"{root}/damaged")
        leader.close()
        assert standby.load() == RECORDS

    @pytest.mark.slow
    def test_on_a_follower_that_lags(self, tmp_path: Path) -> None:
        ensemble = Ensemble(tmp_path)
        ensemble.start(*SERVERS)
        schedulers = Schedulers("")

        def first(mode: str) -> int:
            until(lambda: any(ensemble.has_mode(n, mode) for n in SERVERS), 2 * DEADLINE)
            return next(n for n in SERVERS if ensemble.has_mode(n, mode))

        try:
            head, lagging = ensemble.address_of(first("leader")), first("follower")
            leader = leading(schedulers, "db", hosts=head, session_timeout=20.0)
            hosts = ensemble.address_of(lagging)
            standby = warm_standby(schedulers, "db", hosts=hosts, session_timeout=40.0)
            ensemble.send_signal(lagging, signal.SIGSTOP)
            for number in range(20):
                leader.commit([(path, {"n": number}) for path in RECORDS])
            leader.close()
            ensemble.send_signal(lagging, signal.SIGCONT)
            assert standby.load() == {path: {"n": 19} for path in RECORDS}
        finally:
            schedulers.close()
            ensemble.close()


LEADER = """
import sys, threading
from pathlib import Path
from holdfast.state.process_lock import ProcessLock
from holdfast.state.zookeeper import ZooKeeperStore
hosts, service, folder, auth, session = sys.argv[1:]
lock, never = ProcessLock(Path(folder), service), threading.Event()
store = ZooKeeperStore(
    hosts, service, address="leader:1", lock=lock, auth=auth or None, session_timeout=float(session)
)
assert store.start(never, str) and store.elect(never, str)
store.load()
store.commit([("framework", {"id": "one"})])
print("leads", flush=True)
sys.stdin.read()
"""

Lead = Callable[..., subprocess.Popen[bytes]]


@pytest.fixture
def lead(server: ZooKeeperServer, service: str, tmp_path: Path) -> Iterator[Lead]:
    """Starts a process that leads, with a session that outlasts the test."""
    started: list[subprocess.Popen[bytes]] = []

    def start(auth: str = "") -> subprocess.Popen[bytes]:
        arguments = [server.hosts, service, str(tmp_path), auth, str(LONG_SESSION)]
        process = subprocess.Popen(
            [sys.executable, "-c", LEADER, *arguments],
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
        )
        started.append(process)
        assert process.stdout is not None
        assert process.stdout.readline() == b"leads\n"
        return process

    yield start
    for process in started:
        with process:
            process.kill()


@pytest.fixture
def lock(tmp_path: Path, service: str) -> Iterator[ProcessLock]:
    held = ProcessLock(tmp_path, service)
    yield held
    held.close()


class TestEndedLeader:
    def test_a_standby_takes_over_from_a_killed_process_but_not_from_a_stopped_one(
        self, schedulers: Schedulers, service: str, lead: Lead, lock: ProcessLock
    ) -> None:
        leader = lead("db:secret")
        standby = Standby(schedulers, service, lock=lock, auth="db:secret")
        os.kill(leader.pid, signal.SIGSTOP)
        standby.waits()
        leader.kill()
        assert standby.load() == {"framework": {"id": "one"}}
        assert standby.store.epoch == 2

    def test_a_restarted_scheduler_does_not_wait_for_its_former_session(
        self, schedulers: Schedulers, service: str, lead: Lead, lock: ProcessLock
    ) -> None:
        former = lead()
        former.kill()
        former.wait()
        restarted = Standby(schedulers, service, lock=lock)
        assert restarted.load() == {"framework": {"id": "one"}}
        assert restarted.looks == 0

    def test_it_lets_a_standby_on_another_machine_lead(
        self, schedulers: Schedulers, service: str, lead: Lead, lock: ProcessLock, tmp_path: Path
    ) -> None:
        former = lead()
        (tmp_path / "elsewhere").mkdir()
        its_lock = ProcessLock(tmp_path / "elsewhere", service)
        remote = Standby(schedulers, service, lock=its_lock)
        former.kill()
        former.wait()
        remote.waits()
        restarted = Standby(schedulers, service, lock=lock)
        assert remote.load() == {"framework": {"id": "one"}}
        restarted.waits()
        its_lock.close()

    @pytest.mark.parametrize(
        "node", [b"old:1", orjson.dumps({"address": "old:1", "version": "0.15.0", "start": None})]
    )
    def test_an_earlier_release_keeps_its_place(
        self,
        schedulers: Schedulers,
        service: str,
        operator: KazooClient,
        lock: ProcessLock,
        node: bytes,
    ) -> None:
        leading(schedulers, service).close()
        queue = f"{service_root(service)}/election"
        old = operator.create(f"{queue}/old-", node, ephemeral=True, sequence=True)
        standby = Standby(schedulers, service, lock=lock)
        standby.waits()
        operator.delete(old)
        assert standby.load() == RECORDS

    def test_it_waits_if_it_may_not_delete_the_node(
        self,
        schedulers: Schedulers,
        service: str,
        operator: KazooClient,
        lead: Lead,
        lock: ProcessLock,
    ) -> None:
        leader, queue = lead(), f"{service_root(service)}/election"
        operator.set_acls(queue, [make_acl("world", "anyone", read=True, create=True)])
        standby = Standby(schedulers, service, lock=lock)
        leader.kill()
        leader.wait()
        standby.waits()
        assert len(operator.get_children(queue)) == 2

    def test_the_epoch_fences_a_leader_if_the_proof_is_wrong(
        self, schedulers: Schedulers, service: str, lock: ProcessLock, tmp_path: Path
    ) -> None:
        lost = ProcessLock(tmp_path, service)
        leader = leading(schedulers, service, lock=lost)
        os.close(lost._file)
        standby = Standby(schedulers, service, lock=lock)
        assert standby.load() == RECORDS
        with pytest.raises(Fenced):
            leader.commit([("framework", None)])
        assert standby.store.load() == RECORDS
