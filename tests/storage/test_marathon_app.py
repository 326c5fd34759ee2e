"""PostgreSQL's image runs from a Marathon app on a replicated volume, and fails over."""

import time
from contextlib import closing

import pytest

from holdfast_playground.ceph import Ceph, obstacle
from holdfast_playground.cluster import ClusterSpec
from tests.cluster.running_service import wait_until
from tests.images import postgres
from tests.images.apps import marathon_app, needs_images, running_site, sync_access_rules
from tests.storage.failovers import history
from tests.storage.failovers.clients import PASSWORD, PostgresList, Writers

OBSTACLE = obstacle()
pytestmark = [needs_images, pytest.mark.skipif(OBSTACLE is not None, reason=str(OBSTACLE))]


@pytest.mark.timeout(600)
def test_postgres_outlives_its_agent_with_all_acknowledged_rows(tmp_path):
    def wait_for_writes():
        now = time.monotonic()
        wait_until("rows are acknowledged", lambda: len(writers.since(now)) >= 50)

    env = {"POSTGRES_PASSWORD": PASSWORD}
    app = marathon_app("postgres", "postgres:17", "/var/lib/postgresql/data", 5432, 5432, env=env)
    with running_site(tmp_path, ClusterSpec(agents=3, ping_timeout_seconds=2)) as site:
        ceph = Ceph.beside(site.cluster)
        ceph.up()
        ceph.add_class(site.cluster)
        postgres("17").push(site.registry, "postgres:17")
        service = site.add(app, "STORAGE=ceph")
        sync_access_rules(service)
        first = service.agent()
        with closing(PostgresList(first.ip)) as table:
            table.create()

        with Writers("postgres", (agent.ip for agent in site.cluster.agents)) as writers:
            wait_for_writes()
            site.cluster.agent_cut_power(first.number)
            wait_until("Mesos misses the agent", lambda: "UNREACHABLE" in str(service.state()))
            service.watch("pod", "failover", "postgres-0")
            wait_for_writes()
            writes = writers.since(0)

        second, _ = service.address()
        assert writes[0].host == first.ip != second == writes[-1].host
        assert "automatic recovery in progress" in service.log()
        with closing(PostgresList(second)) as table:
            assert history.lost(writes, table.read()) == []
        assert history.overlaps(writes) == []
