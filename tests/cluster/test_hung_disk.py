"""The disk of a server does not answer, so that not even SIGKILL ends it."""

import os
from pathlib import Path

import pytest

from holdfast_playground.cluster import Cluster, ClusterSpec
from holdfast_playground.fixtures import ClusterFactory
from tests.cluster.hung_disk import hung_disk
from tests.cluster.running_service import Scheduler, wait_until
from tests.cluster.small_service import small_service

pytestmark = pytest.mark.skipif(
    os.geteuid() != 0 or not os.access("/dev/fuse", os.W_OK), reason="mounts a file system"
)


@pytest.fixture
def cluster(cluster_factory: ClusterFactory) -> Cluster:
    return cluster_factory(ClusterSpec(agents=1))


@pytest.mark.slow
def test_a_server_that_cannot_be_killed_keeps_its_volume(cluster: Cluster, tmp_path: Path) -> None:
    """Its successor waits, and operators are told for what."""
    svc_yml, disk, hang = tmp_path / "svc.yml", tmp_path / "disk", tmp_path / "hang"
    waits = f"while [ ! -e {hang} ]; do sleep 0.1; done; echo hangs > {hang}; exec stat {disk}/file"
    svc_yml.write_text(small_service(of_task={"cmd": waits, "kill-grace-period": 1}))
    with hung_disk(disk) as server, Scheduler(cluster, svc_yml, tmp_path).start() as scheduler:
        scheduler.wait_well()
        before = scheduler.task_ids()
        hang.touch()
        wait_until("it hangs", hang.read_text)
        hang.unlink()
        scheduler.post("pod/app-0/restart")
        wait_until(
            "its operator is told",
            lambda: "SIGKILL has not ended" in scheduler.instances()["app-0"]["reason"],
        )
        assert scheduler.task_ids() == before
        server.kill()
        wait_until("another one runs", lambda: scheduler.task_ids() != before)
        scheduler.wait_well()
