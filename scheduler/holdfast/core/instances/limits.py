"""Selects the POSIX resource limits (rlimits) that Mesos must raise for a pod's executor.

Without an image, a task is a child process of Holdfast's executor, and cannot get a higher hard
limit than that executor has. The Mesos agent runs as root, and can raise the limits of the
executor's container. `launch/containers.py` puts the result into the executor's ContainerInfo.
"""

from holdfast.service.model import PodSpec, RLimitSpec

_NEAR_ZERO_ON_AGENTS = frozenset(
    {"RLIMIT_MEMLOCK", "RLIMIT_MSGQUEUE", "RLIMIT_NICE", "RLIMIT_RTPRIO"}
)
"""The limits that are very low for the agent itself, so that inheriting them is not enough."""


def raised_limits(pod: PodSpec) -> list[RLimitSpec]:
    """Return the limits to request for the executor; none if the pod has an image.

    Other limits, such as the number of open files, are not requested. The agent's own value is
    usually enough. And a container does not start at all if Mesos lacks the capability to raise a
    requested limit (CAP_SYS_RESOURCE).
    """
    if pod.image:
        return []
    return [
        RLimitSpec(limit.name, limit.hard, limit.hard)  # the soft limit equals the hard limit
        for limit in pod.rlimits
        if limit.name in _NEAR_ZERO_ON_AGENTS and limit.hard != 0
    ]
