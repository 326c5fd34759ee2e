"""Another user of the machine tries to have the playground run commands."""

from pathlib import Path

import pytest
import requests

from holdfast_playground.cluster import Cluster, ClusterSpec
from holdfast_playground.fixtures import ClusterFactory
from tests.cluster.running_service import Scheduler
from tests.cluster.small_service import small_service

COMMAND = {"value": "id > /tmp/holdfast-was-here"}
CONTAINER = {"container_id": {"value": "evil"}, "command": COMMAND}
FRAMEWORK = {"user": "root", "name": "evil", "roles": ["evil"]}


@pytest.fixture
def cluster(cluster_factory: ClusterFactory) -> Cluster:
    return cluster_factory(ClusterSpec(agents=1, zones=("a",), credentials=True))


@pytest.mark.slow
def test_only_who_has_its_credentials_gets_something_run(cluster: Cluster, tmp_path: Path) -> None:
    assert not cluster.layout.access.stat().st_mode & 0o077, "others can read them"
    (agent,) = cluster.agents
    at_agent, at_master = f"http://{agent.ip}:{agent.port}", cluster.leader()
    subscribe = {"type": "SUBSCRIBE", "subscribe": {"framework_info": FRAMEWORK}}
    for url, call in (
        (f"{at_agent}/api/v1", {"type": "LAUNCH_CONTAINER", "launch_container": CONTAINER}),
        (f"{at_agent}/api/v1/executor", {"type": "SUBSCRIBE"}),
        (f"{at_master}/api/v1/scheduler", subscribe),
    ):
        assert requests.post(url, json=call, timeout=10).status_code == 401, url

    svc_yml = tmp_path / "svc.yml"
    svc_yml.write_text(small_service())
    with Scheduler(cluster, svc_yml, tmp_path, environment=cluster.variables) as scheduler:
        token = cluster.variables["HOLDFAST_TOKEN"]
        scheduler.session.headers["Authorization"] = f"Bearer {token}"
        scheduler.start().wait_well()
        order = f"{scheduler.url}/v1/configurations/target"
        assert requests.put(order, data=small_service(), timeout=10).status_code == 401
        assert "records in ZooKeeper are unprotected" not in scheduler.log
