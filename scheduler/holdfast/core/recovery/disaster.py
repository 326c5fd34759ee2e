"""Detects a disaster: the loss of so many agents that automatic replacement would do harm.

A failed rack or network looks like many dead machines, but these machines come back with their
data. A replacement would start their pod instances elsewhere with EMPTY volumes. So there is no
automatic replacement or failover during a disaster. The idea comes from the disaster detection of
the Mesos framework Singularity.

svc.yml sets the limits. By default it is a disaster if, within 10 minutes, three agents were lost,
or more than 33 % of the service's instances (and at least two). `assessment.py` calls this module.
"""

from collections import Counter
from collections.abc import Iterator, Mapping, Sequence
from typing import NamedTuple

from holdfast.core.recovery.failure import FailureCause, InstanceFailure
from holdfast.service.failure_model import DisasterSpec

_MIN_LOST_INSTANCES = 2
"""Fewer lost instances never exceed the percentage, however small the service is."""


class _LossCount(NamedTuple):
    """The losses within one period. Counts compare by instances first."""

    instances: int
    """The number of lost pod instances."""
    agents: int
    """The number of agents that these instances were on."""


def describe_disaster(
    spec: DisasterSpec, failures: Mapping[str, InstanceFailure], instance_count: int
) -> str | None:
    """Return a description of the disaster, or None if the failures are no disaster.

    `failures` are the present failures by instance, and `instance_count` is the size of the
    service.

    The function counts the instances that are still lost, by the time of their loss. So a disaster
    does not end with time, but when enough instances are back or have been replaced. An agent that
    an operator has marked as gone does not count: its loss is certain, and its instances are
    replaced immediately.
    """
    losses = [
        failure
        for failure in failures.values()
        if failure.lost and failure.cause is not FailureCause.MARKED_GONE
    ]
    losses.sort(key=lambda failure: failure.since)
    counts = _counts_per_period(losses, spec.window)
    worst = max(
        (count for count in counts if _is_disaster(count, spec, instance_count)), default=None
    )
    if worst is None:
        return None
    return (
        f"{worst.instances} of {instance_count} pod instances on {worst.agents} agents"
        f" were lost within {spec.window} s"
    )


def _is_disaster(count: _LossCount, spec: DisasterSpec, instance_count: int) -> bool:
    """Return whether the losses of one period are a disaster."""
    if count.agents >= spec.agents:
        return True
    is_over_percentage = count.instances * 100 > spec.pods_percent * instance_count
    return count.instances >= _MIN_LOST_INSTANCES and is_over_percentage


def _counts_per_period(losses: Sequence[InstanceFailure], seconds: float) -> Iterator[_LossCount]:
    """Slide a period of `seconds` over the losses, which are sorted by time, and yield the counts.

    The period begins at each loss in turn, and covers `losses[start:end]`. A period is skipped if
    it has no loss that the previous period lacks. This takes linear time.
    """
    losses_per_agent: Counter[str] = Counter()
    times = [failure.since for failure in losses]
    end = 0
    for start, first_loss in enumerate(losses):
        previous_end = end
        while end < len(times) and times[end] - first_loss.since <= seconds:
            end += 1
        if end > previous_end:
            losses_per_agent.update([failure.agent_id for failure in losses[previous_end:end]])
            yield _LossCount(end - start, len(losses_per_agent))
        if end == len(times):
            return
        # The first loss leaves the period.
        losses_per_agent[first_loss.agent_id] -= 1
        if not losses_per_agent[first_loss.agent_id]:
            del losses_per_agent[first_loss.agent_id]
