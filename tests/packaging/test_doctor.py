"""`holdfast doctor` on agents like those of DC/OS."""

import os
import signal

import pytest

from holdfast_playground.cluster import ClusterSpec
from tests import runtimes
from tests.cluster.doctor_command import doctor, leftovers, results, start
from tests.cluster.running_service import wait_until

pytestmark = pytest.mark.skipif(os.geteuid() != 0, reason="--like dcos needs root")


def test_stock_agents(cluster_factory):
    served = f"--runtimes={runtimes.folder()}"
    cluster = cluster_factory(ClusterSpec(agents=2, like="dcos", agent_disk_mb=512))
    (cluster.layout.agent_root(2) / "var/tmp").chmod(0o755)

    code, checks, (first, second) = doctor(cluster, served, "--require=encrypt")
    able = {
        "run": "yes",
        "move": "yes",
        "encrypt": "yes",
        "replicate": "no",
        "images": "not checked",
    }
    assert results(first["checks"]) == able, first
    assert results(second["checks"]) == able | {"cache": "warning"}, second
    assert first["facts"]["is_runtime"]
    assert (first["facts"]["memory_limit"], first["facts"]["cpu_quota"]) == (128 << 20, 100_000)
    assert (code, checks["zones"]["result"]) == (11, "warning")
    assert leftovers(cluster) == []

    _, _, (first, _) = doctor(cluster, served, "--user=root")
    assert first["checks"]["images"]["result"] == "yes", first

    for options, remedy in (((), "--runtimes"), (("--user=nosuch",), "Create that user")):
        code, _, (first, _) = doctor(cluster, *options)
        assert remedy in first["checks"]["run"]["text"]
        assert code == 6

    stores = "slaves/*/frameworks/*/executors/*/runs/latest/.doctor/holdfast-runtimes-*"
    with start(cluster, served) as process:
        wait_until("it unpacks", lambda: list(cluster.agents[0].work_dir.glob(stores)), every=0.02)
        process.send_signal(signal.SIGINT)
        assert process.wait(60) == 1
    assert leftovers(cluster) == []
