"""A cluster for all tests of a file, and a service of its own for each test."""

import pytest

from holdfast_playground.cluster import ClusterSpec, running


@pytest.fixture(scope="module")
def cluster(tmp_path_factory):
    spec = ClusterSpec(agents=2, ping_timeout_seconds=2, max_ping_timeouts=5)
    with running(tmp_path_factory.mktemp("stamps") / "cluster", spec, keep_logs=True) as shared:
        yield shared
