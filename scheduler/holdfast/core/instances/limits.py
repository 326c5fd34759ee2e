"""The resource limits that only Mesos can raise for a pod instance."""

from holdfast.service.model import PodSpec, RLimitSpec

_RESTRICTED = frozenset({"RLIMIT_MEMLOCK", "RLIMIT_MSGQUEUE", "RLIMIT_NICE", "RLIMIT_RTPRIO"})
"""Limits of which agents themselves have next to nothing, so that they cannot pass it on."""


def raised_limits(pod: PodSpec) -> list[RLimitSpec]:
    """Return what Mesos, which is root, must let the executor have for its tasks.

    It is not asked for others, such as that of open files: what the agent has is enough as a rule,
    and a container does not start at all where Mesos may not raise a limit (CAP_SYS_RESOURCE).
    """
    return [
        RLimitSpec(limit.name, limit.hard, limit.hard)
        for limit in pod.rlimits
        if limit.name in _RESTRICTED and limit.hard != 0 and not pod.image
    ]
