"""The isolators that real agents add to their `--isolation`, or know under other names."""

import re

import pytest

from holdfast.core.offers.agent_features import isolators_of
from holdfast_playground.cluster import ClusterSpec
from tests.cluster.limits import obstacle_to_limits

# With `cgroups` as its only isolator of that kind, Mesos 1.11 aborts (cgroups.cpp:155).
# Without any of that kind, clusterd does.
FLAGS = (
    "filesystem/linux,docker/runtime,cgroups,cgroups/cpu",
    "filesystem/linux,docker/runtime,process,posix/disk,cgroups/mem",
)


@pytest.mark.slow
@pytest.mark.skipif(obstacle_to_limits() is not None, reason="needs the isolators of cgroups")
def test_the_scheduler_expects_the_isolators_that_an_agent_logs(cluster_factory):
    settings = tuple({"MESOS_ISOLATION": flag} for flag in FLAGS)
    cluster = cluster_factory(ClusterSpec(agents=2, launcher="linux", agent_settings=settings))
    for number, flag in enumerate(FLAGS, 1):
        log = (cluster.directory / "logs" / f"agent-{number}.log").read_text()
        (used,) = re.findall(r"Using isolation \{ (.*) \}", log)
        assert isolators_of(frozenset(flag.split(","))) == set(used.split(", "))
