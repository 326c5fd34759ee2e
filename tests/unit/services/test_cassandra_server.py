"""The settings of services/cassandra, above all for the releases that no test can run."""

import os
import subprocess
from pathlib import Path
from types import ModuleType
from unittest.mock import Mock

import pytest
import yaml

from holdfast.service.load import load
from tests.unit.services.conftest import Program

SERVICES = Path(__file__).parents[3] / "services"

KNOWN = {
    *("authenticator", "authorizer", "cdc_raw_directory", "client_encryption_options"),
    *("cluster_name", "commit_failure_policy", "commitlog_directory", "commitlog_sync"),
    *("commitlog_sync_period", "data_file_directories", "disk_failure_policy", "endpoint_snitch"),
    *("hints_directory", "listen_address", "native_transport_port", "rpc_address"),
    *("saved_caches_directory", "seed_provider", "server_encryption_options", "storage_port"),
}
"""Keys of cassandra.yaml that Cassandra 4.1 and 5.0 have. They do not start with any other key."""

RELEASE = """\
# The name of the cluster.
cluster_name: 'Test Cluster'
commitlog_sync: periodic
commitlog_sync_period: 10000ms
seed_provider:
  # Addresses of hosts
  - class_name: org.apache.cassandra.locator.SimpleSeedProvider
    parameters:
      - seeds: "127.0.0.1:7000"

concurrent_reads: 32
"""


@pytest.fixture
def server(program: Program, monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> ModuleType:
    """The program of node 1, which has not joined the ring yet."""
    variables = {"FRAMEWORK_NAME": "shop", "STORAGE_PORT": "7000", "CLIENT_PORT": "9042"}
    for name, value in variables.items():
        monkeypatch.setenv(name, value)
    module = program("cassandra", "server")
    monkeypatch.setattr(module, "JOINED", tmp_path / "joined")
    return module


def test_current_releases_know_all_settings(server: ModuleType) -> None:
    assert server.settings().keys() <= KNOWN


def test_other_settings_are_those_of_the_release(server: ModuleType) -> None:
    found = yaml.safe_load(server.merged(RELEASE, server.settings()))
    assert found["cluster_name"] == "shop"
    assert found["concurrent_reads"] == 32
    assert found["authenticator"] == "PasswordAuthenticator"
    # Cassandra does not start with both.
    assert found["commitlog_sync"] == "batch"
    assert "commitlog_sync_period" not in found


def test_operators_set_any_line(server: ModuleType, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("CASSANDRA_YAML_COMMITLOG_SYNC", "periodic")
    monkeypatch.setenv("CASSANDRA_YAML_COMMITLOG_SYNC_PERIOD", "1s")
    found = yaml.safe_load(server.merged(RELEASE, server.settings()))
    assert (found["commitlog_sync"], found["commitlog_sync_period"]) == ("periodic", "1s")


def test_a_node_that_joins_is_never_its_own_seed(server: ModuleType) -> None:
    """It would join without its data (CASSANDRA-14463)."""
    assert server.seeds() == ["10.0.0.5", "10.0.0.7"]


def test_nodes_find_each_other_after_a_loss_of_all(server: ModuleType) -> None:
    """Each would wait for another one that has started (casskop 384)."""
    server.JOINED.touch()
    assert server.seeds() == ["127.0.0.1", "10.0.0.5", "10.0.0.7"]


STATUS = """Datacenter: datacenter1
Status=Up/Down
--  Address    Load       Tokens  Owns (effective)  Host ID   Rack
UN  127.0.0.1  104.3 KiB  16      100.0%            6d194555  rack1
{}  10.0.0.5   98.1 KiB   16      100.0%            0b1f4a7e  rack1
"""


def test_a_node_that_reaches_none_of_the_running_nodes_is_not_ready(
    server: ModuleType, monkeypatch: pytest.MonkeyPatch, tmp_path: Path
) -> None:
    nodetool = Mock(side_effect=[STATUS.format(state) for state in ("DN", "UN", "DN", "DN")])
    monkeypatch.chdir(tmp_path)
    monkeypatch.setattr(server, "serves", Mock())
    monkeypatch.setattr(server, "nodetool", nodetool)
    monkeypatch.setattr(server.cql, "Connection", Mock(side_effect=ConnectionError))
    server.ready()
    assert not nodetool.called, "the first node after a loss of all does not wait"

    monkeypatch.setattr(server, "another_one_answers", lambda: True)
    with pytest.raises(SystemExit):
        server.ready()
    server.ready()
    server.ready()
    assert nodetool.call_count == 2, "no JVM is started for some minutes after a success"

    os.utime(server.MET, (0, 0))
    for others_answer in (True, False):
        monkeypatch.setattr(server, "another_one_answers", lambda told=others_answer: told)
        with pytest.raises(SystemExit):
            server.ready()


def test_the_first_node_notices_that_it_is_cut_off_once_it_has_met_others(
    server, monkeypatch, tmp_path
):
    nodetool = Mock(side_effect=[STATUS.format(state) for state in ("DN", "UN", "DN")])
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("POD_PEERS", "")
    monkeypatch.setattr(server, "serves", Mock())
    monkeypatch.setattr(server, "nodetool", nodetool)
    server.ready()
    server.ready()
    assert not nodetool.called
    monkeypatch.setattr(server, "LOOK_SECONDS", -1.0)
    server.ready()  # after a restore it knows the others before they start
    server.ready()
    with pytest.raises(SystemExit):
        server.ready()


@pytest.mark.parametrize(
    ("status", "variables", "prints", "runs", "told"),
    [
        (STATUS.format("UN"), {}, "", True, ""),
        *((STATUS.format(s), {}, "", False, f"10.0.0.5 is {s}") for s in ("UL", "UJ", "DN", "?N")),
        ("", {}, "", False, "it shows none"),
        (STATUS.format("UN"), {"CASSANDRA_YAML_AUTO_BOOTSTRAP": "false"}, "", False, "may lack"),
        (
            STATUS.format("UN"),
            {"JVM_OPTIONS": "-Dcassandra.auto_bootstrap=false"},
            "",
            False,
            "lack",
        ),
        (STATUS.format("UN"), {}, "Aborted cleaning up for at least one table", True, "aborted"),
    ],
)
def test_a_cleanup_needs_a_settled_ring_and_counts_only_if_whole(
    tmp_path: Path, status: str, variables: dict[str, str], prints: str, runs: bool, told: str
) -> None:
    """The task has only the files that svc.yml gives it."""
    service = load(SERVICES / "cassandra/svc.yml", {"CLEANUP_AFTER_GROWTH": "true"})
    task = service.pod("cassandra").task("cleanup")
    for config in task.configs:
        (tmp_path / config.dest).write_text(config.content)
    programs = tmp_path / "release/bin"
    programs.mkdir(parents=True)
    (programs / "cassandra").touch()
    (programs / "nodetool").write_text('#!/bin/sh\ncat "$3" && touch "$3.ran"\n')
    (programs / "nodetool").chmod(0o755)
    (tmp_path / "status").write_text(status)
    (tmp_path / "cleanup").write_text(prints)
    own = {"POD_INSTANCE": "node-1", "POD_INSTANCE_INDEX": "1", "MESOS_CONTAINER_IP": "127.0.0.1"}
    environment = {"PATH": os.environ["PATH"], **task.env, **own, **variables}
    done = subprocess.run(
        task.cmd, shell=True, cwd=tmp_path, env=environment, capture_output=True, text=True
    )
    assert told in done.stderr
    assert (done.returncode, done.stdout) == (int(bool(told)), prints)
    assert (tmp_path / "cleanup.ran").exists() == runs
