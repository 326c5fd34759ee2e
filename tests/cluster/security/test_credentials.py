"""A scheduler started by hand makes its credentials, and nobody comes to its records without."""

import shutil
import subprocess
from collections.abc import Iterator
from pathlib import Path

import pytest
import requests
from kazoo.client import KazooClient
from kazoo.exceptions import NoAuthError

from holdfast.engine.exit import EXIT_RECORDS
from holdfast.state.zookeeper import service_root
from holdfast_playground.cluster import ClusterSpec
from holdfast_playground.fixtures import ClusterFactory
from tests.cluster.running_service import Scheduler, wait_until
from tests.cluster.small_service import small_service
from tests.cluster.test_store import Schedulers, ZooKeeperServer
from tests.guides import script

ZKCLI = Path("/usr/share/zookeeper/bin/zkCli.sh")


def test_the_first_start_by_hand(cluster_factory: ClusterFactory, tmp_path: Path) -> None:
    """A stranger reads neither the API nor the records; without the folder there is no way back."""
    cluster = cluster_factory(ClusterSpec(agents=1, zones=("a",)))
    (tmp_path / "svc.yml").write_text(small_service())
    folder = tmp_path / "credentials"
    options = ["--credentials-dir", str(folder)]
    with Scheduler(cluster, tmp_path / "svc.yml", tmp_path, options=options).start() as scheduler:
        wait_until("the credentials are made", folder.exists)
        token = (folder / "token").read_text().strip()
        scheduler.session.headers["Authorization"] = f"Bearer {token}"
        scheduler.wait_well()
        tasks = scheduler.task_ids()
        assert requests.get(f"{scheduler.url}/v1/pod", timeout=10).status_code == 401
        stranger = KazooClient(cluster.zookeeper_address)
        stranger.start()
        try:
            with pytest.raises(NoAuthError):
                stranger.set(f"{service_root('demo')}/framework", b"{}")
        finally:
            stranger.stop()
            stranger.close()
        assert "records in ZooKeeper are unprotected" not in scheduler.log

        scheduler.end()
        kept = folder.rename(tmp_path / "kept")
        assert scheduler.start().exit_code() == EXIT_RECORDS
        assert "New credentials are in" in scheduler.log
        assert "the records belong to another user" in scheduler.log
        shutil.rmtree(folder)
        kept.rename(folder)
        scheduler.start()
        scheduler.wait_well()
        assert scheduler.task_ids() == tasks


@pytest.fixture
def server(tmp_path: Path) -> Iterator[ZooKeeperServer]:
    """One with a superuser, as the page on security says."""
    running = ZooKeeperServer(tmp_path)
    line = subprocess.check_output(["bash", "-ec", script("security", "superDigest")], text=True)
    name, _, value = line.strip().partition("=")
    running.settings = {name: value}
    running.start()
    yield running
    running.kill()


@pytest.mark.skipif(not ZKCLI.exists(), reason="needs zkCli.sh")
def test_a_superuser_opens_records_whose_password_is_lost(server: ZooKeeperServer) -> None:
    schedulers = Schedulers(server.hosts)
    try:
        former = schedulers.leader("demo", auth="holdfast:lost")
        former.commit([("pods/a-0", {"n": 1})])
        former.close()
        typed = script("security", "setAcl").replace("etcd", "demo")
        subprocess.run(
            [str(ZKCLI), "-server", server.hosts],
            input=typed,
            text=True,
            capture_output=True,
            timeout=60,
            check=True,
        )
        after = schedulers.leader("demo", auth="holdfast:new")
        assert after.load() == {"pods/a-0": {"n": 1}}
    finally:
        schedulers.close()
