"""The simulated pool passes the checks that Ceph's passes in `tests/storage`."""

import pytest

from tests.simulation.clock import Clock
from tests.simulation.parts.replicated.pool_contract import CHECKS, Bench
from tests.simulation.parts.replicated.storage import Cluster, Pool, Watch


@pytest.mark.parametrize("check", CHECKS)
def test_the_simulated_pool_keeps_the_contract(check):
    cluster = Cluster(Clock(0), Watch())
    check(Bench(Pool(cluster), cluster.connect, "contract"))
