"""Changes a task so that it is launched *paused*, for `holdfast pod pause`.

A paused task has its container and its volumes, but only sleeps. An operator can then inspect or
repair the data without the server running.
"""

from dataclasses import replace

from holdfast.service.model import KillSignal, ReadinessCheckSpec, TaskSpec

SLEEP = "echo 'This task is PAUSED until it is resumed'; while true; do sleep 3600; done"
"""The shell command of a paused task, unless the scheduler's PAUSE_OVERRIDE_CMD sets another.
The tools of dcos-commons search a task's command for "This task is PAUSED"."""

_NEVER_READY = ReadinessCheckSpec(cmd="exit 1", interval=5, delay=0, timeout=5)


def as_paused(spec: TaskSpec, command: str) -> TaskSpec:
    """Return the task with the given command, no health check, and a readiness check that fails.

    So Mesos does not kill the task as unhealthy, and the instance never counts as serving.
    """
    return replace(
        spec,
        cmd=command,
        health_check=None,
        readiness_check=_NEVER_READY,
        kill_signal=KillSignal.SIGTERM,
    )
