"""Tells tests whether the agents of a playground limit CPU and memory on this machine."""

from holdfast_playground import builds, cgroups
from holdfast_playground.launchers import obstacle_to_linux
from holdfast_playground.spec import ClusterSpec


def obstacle_to_limits():
    """Return why tasks have no limits; None if they have."""
    programs = builds.installed(builds.with_defaults(ClusterSpec()))
    supports_v2 = builds.supports_cgroups_v2(programs)
    if not cgroups.available(supports_v2).enforce_limits:
        return "this machine lacks the cgroups with which this Mesos limits CPU and memory"
    return obstacle_to_linux(supports_v2)
