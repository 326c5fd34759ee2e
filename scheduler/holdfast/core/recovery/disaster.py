"""Detects disasters, in which automatic replacement would make matters worse.

A rack or a network that fails looks like many dead machines, and comes back. The idea is that of
Singularity's disaster detection.
"""

from collections import Counter
from collections.abc import Iterator, Mapping, Sequence

from holdfast.core.recovery.failure import Failure, FailureCause
from holdfast.service.failure_model import DisasterSpec


def disaster(spec: DisasterSpec, failures: Mapping[str, Failure], instances: int) -> str | None:
    """Return what is lost too much, in words; None when it is not. `instances` is how many there
    are.

    Counts what is lost still, by when it was lost: it ends when enough is back, or replaced. What
    was on agents that an operator has marked gone is replaced at once, and no riddle.
    """
    counted = (f for f in failures.values() if f.lost and f.cause is not FailureCause.MARKED_GONE)
    lost = sorted(counted, key=lambda failure: failure.since)
    worst = max(
        (
            (pods, agents)
            for pods, agents in _windows(lost, spec.window)
            if (pods >= 2 and pods * 100 > spec.pods_percent * instances) or agents >= spec.agents
        ),
        default=None,
    )
    if worst is None:
        return None
    return (
        f"{worst[0]} of {instances} pod instances on {worst[1]} agents"
        f" were lost within {spec.window} s"
    )


def _windows(lost: Sequence[Failure], seconds: float) -> Iterator[tuple[int, int]]:
    """Yield the numbers of instances and agents of each window that no other one contains."""
    agents: Counter[str] = Counter()
    times, end = [failure.since for failure in lost], 0
    for first, earliest in enumerate(lost):
        before = end
        while end < len(times) and times[end] - earliest.since <= seconds:
            end += 1
        if end > before:
            agents.update([failure.agent_id for failure in lost[before:end]])
            yield end - first, len(agents)
        if end == len(times):
            return
        agents[earliest.agent_id] -= 1
        if not agents[earliest.agent_id]:
            del agents[earliest.agent_id]
