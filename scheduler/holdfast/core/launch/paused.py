"""What a paused task runs."""

from dataclasses import replace

from holdfast.service.model import KillSignal, ReadinessCheckSpec, TaskSpec

SLEEP = "echo 'This task is PAUSED until it is resumed'; while true; do sleep 3600; done"
"""What a paused task runs, unless PAUSE_OVERRIDE_CMD says otherwise. Tools of dcos-commons look for
the first four words."""

_NEVER_READY = ReadinessCheckSpec(cmd="exit 1", interval=5, delay=0, timeout=5)


def as_paused(spec: TaskSpec, command: str) -> TaskSpec:
    """Return the task as it is launched while it is paused."""
    return replace(
        spec,
        cmd=command,
        health_check=None,
        readiness_check=_NEVER_READY,
        kill_signal=KillSignal.SIGTERM,
    )
