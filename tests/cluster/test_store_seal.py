"""The proof that records are current, on a real ZooKeeper whose records go back."""

import shutil
from pathlib import Path
from threading import Thread
from typing import Any

import orjson
import pytest
from kazoo.client import KazooClient

from holdfast.core.records.handover import why_records_unproven
from holdfast.state.store import Fenced
from holdfast.state.zookeeper import ZooKeeperStore, service_root
from tests.cluster import test_store
from tests.cluster.test_store import Relay, Schedulers, ZooKeeperServer, until
from tests.cluster.test_store_takeover import Standby

server, schedulers, relay = test_store.server, test_store.schedulers, test_store.relay
operator, service = test_store.operator, test_store.service

SESSION = 30.0


def sealed(schedulers: Schedulers, service: str, **options: Any) -> tuple[ZooKeeperStore, Standby]:
    """Return a leader that has answered the request of its standby."""
    leader = schedulers.leader(service, session_timeout=SESSION)
    leader.load()
    leader.commit([("framework", {"id": "one"}), ("db:pods/db-0", {"volume": "old"})])
    assert not leader.seal(current=True)
    Thread(target=leader.follow, args=(schedulers.stop, lambda *_: None), daemon=True).start()
    standby = Standby(schedulers, service, session_timeout=SESSION, **options)
    standby.waits()
    until(lambda: leader._election.request == standby.store._election.asked)
    assert leader.seal(current=True)
    leader.commit(())
    assert not leader.seal(current=True)
    return leader, standby


def doubt(leader: ZooKeeperStore, standby: Standby) -> str | None:
    leader.close()
    standby.load()
    return why_records_unproven(standby.store.handover)


def test_the_standby_has_a_proof(schedulers: Schedulers, service: str) -> None:
    leader, standby = sealed(schedulers, service)
    leader.commit([("db:pods/db-0", None), ("db:retired/a", {}), ("framework", {"id": "two"})])
    assert doubt(leader, standby) is None
    standby.store.commit([("framework", {"id": "restored"})])
    standby.store.load()
    assert "differ" in str(why_records_unproven(standby.store.handover))


def test_a_seal_is_taken_back(schedulers: Schedulers, service: str) -> None:
    leader, standby = sealed(schedulers, service)
    assert leader.seal(current=False)
    leader.commit(())
    assert "not confirmed" in str(doubt(leader, standby))


def test_a_leader_without_a_seal_ends_the_former_one(schedulers: Schedulers, service: str) -> None:
    leader, standby = sealed(schedulers, service)
    third = Standby(schedulers, service)
    third.waits()
    leader.commit(())
    assert doubt(leader, standby) is None
    assert "not confirmed" in str(doubt(standby.store, third))


@pytest.mark.parametrize(
    ("nodes", "why"), [(["db:pods/db-0"], "differ"), (["db:pods/db-0", "epoch"], "a copy")]
)
def test_a_copy_by_hand(
    schedulers: Schedulers, service: str, operator: KazooClient, nodes: list[str], why: str
) -> None:
    leader, standby = sealed(schedulers, service)
    paths = [f"{service_root(service)}/{node}" for node in nodes]
    copy = {path: operator.get(path)[0] for path in paths}
    leader.commit([("db:pods/db-0", {"volume": "new"})])
    for path, raw in copy.items():
        operator.set(path, raw)
    assert why in str(doubt(leader, standby))


def test_a_new_node_with_the_same_version(
    schedulers: Schedulers, service: str, operator: KazooClient
) -> None:
    leader, standby = sealed(schedulers, service)
    path = f"{service_root(service)}/epoch"
    raw, _ = operator.get(path)
    operator.delete(path)
    operator.create(path, raw)
    for _ in range(orjson.loads(raw)["seal"]["version"]):
        operator.set(path, raw)
    assert "a copy" in str(doubt(leader, standby))


@pytest.mark.parametrize("answers", [False, True])
def test_a_standby_asks_again_on_a_new_connection(
    schedulers: Schedulers, service: str, relay: Relay, answers: bool
) -> None:
    leader, standby = sealed(schedulers, service, hosts=relay.hosts)
    relay.cut()
    relay.mend()
    until(lambda: leader.seal(current=True))
    if answers:
        leader.commit(())
    assert (doubt(leader, standby) is None) == answers


@pytest.mark.slow
def test_a_snapshot_with_the_same_sessions(tmp_path: Path, service: str) -> None:
    folder, snapshot = tmp_path / "zookeeper", tmp_path / "snapshot"
    folder.mkdir()
    own = ZooKeeperServer(folder)
    own.start()
    schedulers = Schedulers(own.hosts)
    try:
        leader, standby = sealed(schedulers, service)
        standby.waits()
        shutil.copytree(folder, snapshot)
        leader.commit([("db:pods/db-0", {"volume": "new"})])
        own.kill()
        shutil.rmtree(folder)
        snapshot.rename(folder)
        own.start()
        for number in range(3):  # it refuses clients that have seen later transactions
            schedulers.leader(f"other-{number}")
        until(lambda: leader.seal(current=True))
        with pytest.raises(Fenced):
            leader.commit(())
        assert "connected" in str(doubt(leader, standby))
        handover = standby.store.handover
        assert handover is not None
        assert handover.seal == handover.found
        assert standby.store.load()["db:pods/db-0"] == {"volume": "old"}
    finally:
        schedulers.close()
        own.kill()
