"""The backup of services/zookeeper with three real servers, without a cluster."""

import shutil
import socket
import subprocess
from contextlib import ExitStack, suppress

import pytest
from zookeeper_client import ZooKeeper

from tests.cluster.running_service import wait_until
from tests.ports import free_port
from tests.services import zookeeper_software
from tests.services.harness import needs
from tests.unit.services.conftest import program  # noqa: F401

pytestmark = [pytest.mark.slow, needs("java")]


@pytest.fixture
def ensemble(tmp_path):
    """Yield the client port and the process of each server."""
    members = [f"server.{n}=127.0.0.1:{free_port()}:{free_port()}" for n in range(3)]
    jars = ":".join(map(str, zookeeper_software.jars()))
    java = ("java", "-Xmx64m", "-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC", "-cp", jars)
    main = ("org.apache.zookeeper.server.quorum.QuorumPeerMain", "./zoo.cfg")
    found = []
    with ExitStack() as stack:
        for number in range(3):
            folder, port = tmp_path / str(number), free_port()
            (folder / "data").mkdir(parents=True)
            (folder / "data/myid").write_text(str(number))
            lines = ["dataDir=./data", "initLimit=30", "syncLimit=5", "preAllocSize=64"]
            lines += [f"clientPort={port}", "clientPortAddress=127.0.0.1"]
            lines += ["admin.enableServer=false", *members]
            (folder / "zoo.cfg").write_text("\n".join(lines))
            process = stack.enter_context(subprocess.Popen((*java, *main), cwd=folder))
            stack.callback(process.kill)
            found.append((port, process))
        yield found


def test_a_backup_needs_the_last_commit_in_its_own_log(
    program,  # noqa: F811
    ensemble,
    tmp_path,
    monkeypatch,
    capfdbinary,
):
    server = program("zookeeper", "server")
    hosts = (server.instance.HOST, *server.instance.peers().values())
    ports = {host: port for host, (port, _) in zip(hosts, ensemble, strict=True)}
    monkeypatch.setattr(
        "ensemble.connected", lambda host: socket.create_connection(("127.0.0.1", ports[host]), 2)
    )
    monkeypatch.setenv("SUPER_PASSWORD", "any")
    monkeypatch.setenv("BACKUP_NOTES", str(tmp_path / "notes"))
    monkeypatch.chdir(tmp_path / "0")

    def writes(number, value):
        with suppress(OSError):
            client = ZooKeeper(f"127.0.0.1:{ensemble[number][0]}")
            client.set("/key", value)
            client.close()
            return True

    for number in range(3):
        wait_until("it serves", lambda number=number: writes(number, "early"), 120)
    assert writes(1, "just committed")
    server.backup()
    assert b"just committed" in capfdbinary.readouterr().out
    assert not (tmp_path / "notes").exists()

    # A server that answers, but whose disk is behind.
    shutil.copytree(tmp_path / "0", tmp_path / "slow")
    monkeypatch.chdir(tmp_path / "slow")
    assert writes(1, "later")
    monkeypatch.setattr(server.catch_up, "SECONDS", 1.0)
    with pytest.raises(SystemExit):
        server.backup()
    assert b"its log ends before zxid" in capfdbinary.readouterr().err

    # A server outside the quorum.
    monkeypatch.chdir(tmp_path / "0")
    ensemble[0][1].kill()
    wait_until("the others go on", lambda: writes(1, "without it") and writes(2, "without it"))
    with pytest.raises(SystemExit):
        server.backup()

    ensemble[1][1].kill()
    server.backup()
    assert b"later" in capfdbinary.readouterr().out
    assert "MAY_LACK_WRITES=no leader" in (tmp_path / "notes").read_text()
