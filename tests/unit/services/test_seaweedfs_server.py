"""Decisions of services/seaweedfs/server.py."""

import json
import re
from types import ModuleType
from typing import Any
from unittest.mock import Mock
from urllib.parse import urlsplit

import pytest

from holdfast import ready_made
from holdfast.core.launch.secrets import certificates
from holdfast.core.records.reservations import Reservation
from holdfast.service.load import load
from tests.unit.services.conftest import Program

HOSTS = {"node-0": "10.0.0.5", "node-1": "10.0.0.6", "node-2": "10.0.0.7"}


@pytest.fixture
def server(program: Program) -> ModuleType:
    return program("seaweedfs", "server")


@pytest.fixture
def cluster(program: Program) -> ModuleType:
    return program("seaweedfs", "weed_cluster")


def volumes(*ids: int) -> list[dict[str, Any]]:
    """Return volumes with two copies, as a master lists them."""
    return [{"Id": id_, "ReplicaPlacement": {"node": 1}} for id_ in ids]


def question(server: ModuleType, pod: str, **hosts: str) -> Any:
    return server.instance.Question(pod, "restart", hosts or HOSTS)


def test_an_instance_may_stop_while_all_volumes_are_complete(server: ModuleType) -> None:
    found = {"10.0.0.5": volumes(1, 2), "10.0.0.6": volumes(1, 3), "10.0.0.7": volumes(2, 3)}
    assert server.obstacle(found, question(server, "node-1")) == ""


def test_no_instance_may_stop_while_a_volume_lacks_a_copy(server: ModuleType) -> None:
    found = {"10.0.0.5": volumes(1, 2), "10.0.0.6": volumes(1), "10.0.0.7": []}
    assert "1 volumes lack a copy, such as 2" in server.obstacle(found, question(server, "node-1"))


def test_no_instance_may_stop_while_another_volume_server_is_down(server: ModuleType) -> None:
    found = {"10.0.0.5": volumes(1), "10.0.0.6": volumes(1)}
    assert "volume server of node-2" in server.obstacle(found, question(server, "node-1"))


def test_an_instance_that_is_down_may_have_the_missing_copies(server: ModuleType) -> None:
    """Otherwise it could not be replaced."""
    found = {"10.0.0.5": volumes(1, 2), "10.0.0.7": volumes(2, 3)}
    others = {name: host for name, host in HOSTS.items() if name != "node-1"}
    assert server.obstacle(found, question(server, "node-1", **others)) == ""
    assert server.obstacle(found, question(server, "node-1")) == "", "only its server is down"


def test_masters_are_on_the_first_instances(
    cluster: ModuleType, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("POD_PEERS", "node-0=10.0.0.5,node-2=10.0.0.7,node-3=10.0.0.8")
    assert cluster.near_masters() == {
        "node-1": "127.0.0.1",
        "node-0": "10.0.0.5",
        "node-2": "10.0.0.7",
    }


def test_a_member_that_is_starting_knows_no_masters(
    cluster: ModuleType, monkeypatch: pytest.MonkeyPatch
) -> None:
    """It answers `null`, and the volume server ended with an error."""
    monkeypatch.setattr(cluster, "ask_any", lambda *_question: None)
    assert cluster.masters() == []


def test_no_server_starts_with_the_masters_of_a_member_that_replays_its_log(server, monkeypatch):
    """Such a member lists former members, and answers no read."""
    monkeypatch.setenv("POD_PEERS", "node-0=10.0.0.5,node-2=10.0.0.7")
    monkeypatch.setenv("CLIENT_PORT", "2379")
    monkeypatch.setenv("PEER_PORT", "2380")
    sleep = Mock()
    monkeypatch.setattr("time.sleep", sleep)

    def has_replayed(host):
        return sleep.called and host == "10.0.0.7"

    def read_any_key(host):
        if not has_replayed(host):
            raise TimeoutError("timed out")

    def get(url, *_files):
        first = "10.0.0.5" if has_replayed(urlsplit(url).hostname) else "10.0.0.99"
        hosts = (first, "127.0.0.1", "10.0.0.7")
        return json.dumps([{"peerURLs": [f"https://{host}:2380"]} for host in hosts])

    monkeypatch.setitem(server.current_member.__globals__, "read_any_key", read_any_key)
    monkeypatch.setattr(server.instance, "get", get)
    assert server.known_masters() == ["10.0.0.5", "10.0.0.7", "127.0.0.1"]


def test_new_masters_create_no_volume_before_they_know_the_restored_ones(
    server: ModuleType, monkeypatch: pytest.MonkeyPatch
) -> None:
    """It would get the id of a restored one."""
    reports = Mock(side_effect=[{}, {"127.0.0.1": volumes(1)}, {"127.0.0.1": volumes(1, 2)}])
    create = Mock()
    monkeypatch.setattr("time.sleep", Mock())
    monkeypatch.setattr(server.instance, "INDEX", 0)
    monkeypatch.setattr(server, "glob", lambda _: ["1.dat", "2.dat"])
    monkeypatch.setattr(server, "known_masters", lambda: ["leader", "second", "third"])
    monkeypatch.setattr(server, "knows_highest_id", lambda host: host == "leader" or create.called)
    monkeypatch.setattr(server, "volumes", reports)
    monkeypatch.setattr(server, "ask_any", create)
    server.informed_masters()
    assert (reports.call_count, create.call_count) == (3, 1)


@pytest.mark.parametrize(("former", "removed"), [("10.0.0.9", True), ("10.0.0.5", False)])
def test_a_master_at_the_address_of_the_replaced_one_is_not_removed(
    server: ModuleType, monkeypatch: pytest.MonkeyPatch, former: str, removed: bool
) -> None:
    """Instances swap agents in a restore."""
    monkeypatch.setenv("REPLACED_IP", former)
    monkeypatch.setenv("MASTER_PORT", "9333")
    for name in ("masters", "informed_masters"):
        monkeypatch.setattr(server, name, HOSTS.values)
    monkeypatch.setattr(server, "volumes", lambda _: {})
    monkeypatch.setattr(server, "administer", Mock())
    server.refill()
    assert ("raft.remove" in str(server.administer.call_args_list)) is removed


def test_a_moved_instance_removes_its_former_master_before_it_serves(
    server: ModuleType, monkeypatch: pytest.MonkeyPatch
) -> None:
    for name in ("MASTER", "MASTER_GRPC", "CLIENT", "S3", "S3_GRPC"):
        monkeypatch.setenv(f"{name}_PORT", "9333")
    monkeypatch.setenv("WEED_ETCD_SERVERS", "")
    monkeypatch.setenv("MOVED_FROM_IP", "10.0.0.9")
    calls = Mock()
    monkeypatch.setattr(server, "informed_masters", HOSTS.values)
    monkeypatch.setattr(server, "is_healthy", lambda _host: True)
    monkeypatch.setattr(server, "ports", lambda _kind: ())
    monkeypatch.setattr(server, "administer", calls.administer)
    monkeypatch.setattr(server, "weed", calls.weed)
    monkeypatch.setattr(server, "if_known", lambda _server, option: [option])

    def status(*_where):
        """The first removal has no effect, as when the leader changes meanwhile."""
        done = calls.administer.call_count
        peers = [f"{host}:9333" for host in (*HOSTS.values(), *["10.0.0.9"] * (done < 2))]
        return {"Leader": "10.0.0.5:9333.19333", "Peers": peers, "IsLeader": done > 2}

    monkeypatch.setattr(server, "masters", HOSTS.values)
    monkeypatch.setattr(server, "ask", status)
    monkeypatch.setattr(server, "ask_any", status)
    monkeypatch.setattr(server.time, "sleep", lambda _seconds: None)
    server.gateway()
    assert [name for name, _, _ in calls.mock_calls] == [*["administer"] * 3, "weed"]
    assert [call.args[0] for call in calls.administer.call_args_list] == [
        *["cluster.raft.remove -id=10.0.0.9:9333"] * 2,
        "cluster.raft.transferLeader -id=127.0.0.1:9333 -address=127.0.0.1:9333",
    ]


def test_the_address_for_backups_is_in_the_certificate_of_each_gateway() -> None:
    folder = ready_made.SERVICES / "seaweedfs"
    spec = load(folder / "svc.yml", {"FRAMEWORK_ZOOKEEPER": "zk1:2181"})
    (pod,) = spec.pods
    (gateway,) = (task for task in pod.tasks if task.name == "gateway")
    held = Reservation("r", "agent", "host", "10.0.0.5", None, None, {}, 1.0, 32, (), ())
    (certificate,) = certificates(spec, pod, 0, gateway, held, 0.0)
    (address,) = re.findall("s3:https://(.+?):8333/", (folder / "README.md").read_text())
    assert address in certificate.names


@pytest.mark.parametrize(("release", "is_experimental"), [("3.4.23", True), ("3.6.5", False)])
def test_etcd_gets_the_variable_of_its_release(
    server: ModuleType, release, is_experimental
) -> None:
    variable = server.any_address_variable(f"etcd Version: {release}\nGit SHA: 1\n".encode())
    assert ("EXPERIMENTAL" in variable) is is_experimental


def test_an_instance_whose_master_follows_no_leader_is_not_ready(
    server: ModuleType, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    monkeypatch.setenv("S3_PORT", "8333")
    monkeypatch.setattr(server, "masters", lambda: ["10.0.0.5", "127.0.0.1", "10.0.0.7"])
    monkeypatch.setattr(server, "is_healthy", lambda _host: True)
    monkeypatch.setattr(server, "volumes", lambda _known: {"127.0.0.1": []})
    monkeypatch.setattr(server.instance, "get", Mock())
    monkeypatch.setattr(server, "ask", Mock(side_effect=[{"Leader": "10.0.0.5:9333"}, {}]))
    server.ready()
    with pytest.raises(SystemExit):
        server.ready()
    assert "follows no leader" in capsys.readouterr().err
