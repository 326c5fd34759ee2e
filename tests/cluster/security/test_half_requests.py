"""Half-sent requests to the API of a running scheduler, while ZooKeeper restarts."""

import contextlib
import resource
import socket
from pathlib import Path

import pytest

from holdfast_playground.cluster import ClusterSpec
from holdfast_playground.fixtures import ClusterFactory
from tests.cluster.running_service import Scheduler
from tests.cluster.small_service import small_service

HALF = b"GET /v1/plans HTTP/1.1\r\nHost: 127.0.0.1\r\nX: "
FILES = 256
"""The usual soft limit is 1024; with less, fewer connections do."""


@pytest.mark.slow
def test_half_sent_requests_take_nothing_from_the_scheduler(
    cluster_factory: ClusterFactory, tmp_path: Path
) -> None:
    cluster = cluster_factory(ClusterSpec(agents=1))
    (tmp_path / "svc.yml").write_text(small_service())
    scheduler = Scheduler(cluster, tmp_path / "svc.yml", tmp_path)
    before = resource.getrlimit(resource.RLIMIT_NOFILE)
    resource.setrlimit(resource.RLIMIT_NOFILE, (FILES, before[1]))
    try:
        scheduler.start()
    finally:
        resource.setrlimit(resource.RLIMIT_NOFILE, before)
    with scheduler, contextlib.ExitStack() as held:
        scheduler.wait_well()
        written = len(scheduler.log)
        for _ in range(FILES + 50):
            client = socket.create_connection((scheduler.host, scheduler.port), 10)
            held.enter_context(client).sendall(HALF)
        assert scheduler.answers()
        cluster.zookeeper_stop()
        cluster.zookeeper_start()
        scheduler.wait_well()
        scheduler.post("pod/app-0/restart")  # which is written to ZooKeeper
        assert len(scheduler.log) - written < 5000
