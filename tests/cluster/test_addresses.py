"""Addresses other than host:port on a real cluster: an IPv6 --host, a path in ZooKeeper."""

from pathlib import Path

import pytest
from kazoo.client import KazooClient

from holdfast_playground.cluster import ClusterSpec
from holdfast_playground.fixtures import ClusterFactory
from tests.cluster.running_service import Scheduler, wait_until
from tests.cluster.small_service import small_service
from tests.ports import free_port


@pytest.mark.slow
def test_agents_fetch_from_an_ipv6_address_and_records_are_below_the_path(
    cluster_factory: ClusterFactory, tmp_path: Path
) -> None:
    cluster = cluster_factory(ClusterSpec(agents=1))
    svc_yml = tmp_path / "svc.yml"
    svc_yml.write_text(small_service())
    zookeeper = f"{cluster.zookeeper_address}/team/a"
    service = Scheduler(cluster, svc_yml, tmp_path, port=free_port("::1"), zookeeper=zookeeper)
    service.host, service.url = "::1", f"http://[::1]:{service.port}"
    with service.start():
        wait_until("it is deployed", service.is_well)
        client = KazooClient(cluster.zookeeper_address)
        client.start()
        try:
            assert client.exists("/team/a/holdfast/demo")
            assert not client.exists("/holdfast")
        finally:
            client.stop()
            client.close()
        before = service.task_ids()
        service.end()
        service.start()
        wait_until("it is well again", service.is_well)
        assert service.task_ids() == before, "it found its records"
