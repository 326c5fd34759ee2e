"""Decisions of services/mariadb-galera/mariadb.py after all servers were down."""

import socket
from pathlib import Path
from types import ModuleType
from typing import Any

import pytest

from tests.unit.services.conftest import Program

CLUSTER = "de8b27d9-6d6b-11f0-8b0c-1b0e1c1f0a01"
FORMER = "aa8b27d9-6d6b-11f0-8b0c-1b0e1c1f0a02"


@pytest.fixture
def server(program: Program) -> ModuleType:
    return program("mariadb-galera", "mariadb")


def waiting(server: ModuleType, index: int, seqno: int, cluster: str = CLUSTER) -> Any:
    return server.State(number=index, cluster=cluster, seqno=seqno, waits=True)


def test_the_server_with_the_newest_data_begins(server: ModuleType) -> None:
    """Instance 0 began although others had more (kubeblocks-addons 2996)."""
    own, others = waiting(server, 1, 9), {"node-0": waiting(server, 0, 7)}
    assert server.obstacle(own, others, []) == ""
    others["node-2"] = waiting(server, 2, 10)
    assert "node-2 has the newest data" in server.obstacle(own, others, [])
    others = {"node-0": waiting(server, 0, 9)}
    assert "node-0 has the newest data" in server.obstacle(own, others, []), "one of two equals"


def test_nobody_begins_while_a_server_is_missing(server: ModuleType) -> None:
    own, others = waiting(server, 1, 9), {"node-0": waiting(server, 0, 7)}
    assert "node-2 does not answer" in server.obstacle(own, others, ["node-2"])
    others["node-2"] = server.State(number=2, cluster=CLUSTER)
    assert "node-2 has lost the majority" in server.obstacle(own, others, [])


def test_a_server_joins_a_cluster_that_runs(server: ModuleType) -> None:
    """Two servers began clusters of their own (kubeblocks-addons 2731)."""
    others = {"node-0": server.State(number=0, cluster=CLUSTER, has_majority=True)}
    assert server.obstacle(waiting(server, 1, 9), others, ["node-2"]) == ""
    assert server.obstacle(server.State(number=1, waits=True), others, ["node-2"]) == ""


def test_data_of_another_cluster_is_kept(server: ModuleType) -> None:
    """Servers that joined another cluster lost their data (mariadb-operator 1108)."""
    others = {"node-0": server.State(number=0, cluster=FORMER, has_majority=True)}
    assert "data of another cluster" in server.obstacle(waiting(server, 1, 9), others, [])
    others = {"node-0": waiting(server, 0, 7, FORMER)}
    assert "not known which" in server.obstacle(waiting(server, 1, 9), others, [])


def test_a_server_without_complete_data_never_begins(server: ModuleType) -> None:
    """One that was killed while it copied the data was chosen (mariadb-operator 1701)."""
    own, others = server.State(number=1, waits=True), {"node-0": waiting(server, 0, 1)}
    assert "node-0 has the newest data" in server.obstacle(own, others, [])
    empty = {"node-0": server.State(number=0, waits=True)}
    assert "not known which" in server.obstacle(own, empty, [])


def test_a_server_that_starts_is_not_taken_for_lost_data(
    server: ModuleType,
    monkeypatch: pytest.MonkeyPatch,
    tmp_path: Path,
    capsys: pytest.CaptureFixture[str],
) -> None:
    monkeypatch.chdir(tmp_path)

    def told() -> str:
        with pytest.raises(SystemExit):
            server.ready()
        return capsys.readouterr().err

    assert told() == "node-1: is still starting\n"
    server.DATABASE.mkdir(parents=True)
    assert told() == "node-1: is still starting\n"
    with socket.socket(socket.AF_UNIX) as former:  # left by a server that was killed
        former.bind("data/mysql/mysqld.sock")
    assert told() == "node-1: is still starting\n"
    (server.DATABASE / "sst_in_progress").touch()
    assert told() == "node-1: copies the data of another server\n"


def test_operators_can_set_any_setting(server: ModuleType, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("SETTINGS", "max_connections=500 init_connect='SET @a=1'")
    assert server.instance.settings() == {"max_connections": "500", "init_connect": "SET @a=1"}


def test_long_names_are_shortened_for_galera_and_stay_distinct(server: ModuleType) -> None:
    assert server.cluster_name("x" * 32) == "x" * 32, "running clusters keep their names"
    names = {server.cluster_name("x" * 32 + ending) for ending in "ab"}
    assert [len(name) for name in names] == [32, 32]


def test_a_server_is_not_ready_while_an_operator_has_desynced_it(server, monkeypatch, capsys):
    told = {"wsrep_desync": "OFF"}
    monkeypatch.setattr(server, "own_state", lambda: server.State(0, CLUSTER, serves=True))
    monkeypatch.setattr(server, "ask", lambda statement: told)
    server.ready()  # a donor
    told["wsrep_desync"] = "ON"
    with pytest.raises(SystemExit):
        server.ready()
    assert "SET GLOBAL wsrep_desync=OFF" in capsys.readouterr().err
