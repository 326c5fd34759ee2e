"""Runs the guides on storage classes and replicated volumes, with real Mesos and real Ceph."""

import pytest

from holdfast_playground.ceph import Ceph, Host, obstacle
from holdfast_playground.cluster import ClusterSpec, running
from holdfast_playground.storage import agent_settings
from tests.guides import Terminal, block

pytestmark = [pytest.mark.timeout(900), pytest.mark.skipif(bool(obstacle()), reason="needs Ceph")]

TASKS = """\
    tasks:
      server: {goal: RUNNING, cmd: exec sleep 100000, cpus: 0.1, memory: 64}
name: db
"""
LOCAL = "pods:\n  db:\n    count: 1\n    volume: {path: data, type: ROOT, size: 512}\n"


def test_from_a_new_pool_to_a_restored_snapshot(tmp_path):
    spec = ClusterSpec(agents=2, launcher="linux")
    with (
        running(tmp_path / "cluster", spec, keep_logs=True) as cluster,
        Terminal.beside(cluster, tmp_path) as terminal,
    ):
        hosts = tuple(Host(f"host-{n}", f"zone-{n}") for n in (1, 2, 3))
        ceph = Ceph(cluster.layout.ceph, hosts)  # it ends with the cluster
        ceph.up()
        ceph.ceph("osd", "pool", "rm", "holdfast", "holdfast", "--yes-i-really-really-mean-it")
        ceph.ceph("osd", "crush", "rule", "rm", "holdfast")
        ceph.ceph("auth", "rm", "client.holdfast")
        agent = cluster.agents[0]
        terminal.variables |= agent_settings(cluster.layout, agent.number, agent.ip)
        terminal.variables["CEPH_CONF"] = str(ceph.conf)
        where = f"--folder {cluster.layout.drivers} --agent-pid {agent.pid}"
        terminal.own |= {each: f"{each} {where}" for each in ("storage install", "storage check")}

        terminal.paste("storage-classes", "pool create")
        terminal.until("ceph pg stat", r"(\d{3}) pgs: \1 active\+clean;")
        terminal.write("svc.yml", LOCAL + TASKS)
        terminal.paste("storage-classes", "--service db")
        terminal.paste("storage-classes", "storage install")
        terminal.paste("storage-classes", "storage check")
        terminal.settle()

        def inside(command):
            return terminal.run(f"holdfast exec db-0 -- sh -c '{command}'")

        inside("echo first > data/state")
        terminal.write("svc.yml", block("replicated-volumes", "type: REPLICATED").text + TASKS)
        terminal.run("holdfast update start svc.yml")
        terminal.settle()
        terminal.paste("maintenance", "--storage fast")
        local = terminal.until("holdfast volumes list", r"(\w+) +retired")[1]
        terminal.run(f"holdfast volumes destroy {local} --confirm {local}")
        measured = rf"(?s)\A(?!.*{local}).*\n(\w+) +in-use.*%.*healthy"
        terminal.own["ID@"] = terminal.until("holdfast volumes list", measured)[1] + "@"
        terminal.paste("replicated-volumes", "volumes list")

        terminal.paste("replicated-volumes", "volumes grow", answer="y")
        assert "20G" in inside("df -h data")
        terminal.paste("replicated-volumes", "volumes snapshot")
        inside("echo second > data/state")
        terminal.paste("replicated-volumes", "volumes restore", answer="y")
        assert inside("cat data/state") == "first\n"

        assert "holdfast storage install" in terminal.paste("storage-classes", "--renew")
        assert "client.holdfast2" in terminal.read("fast.keyring")
