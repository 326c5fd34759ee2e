"""Warns that a duplicate on another host may be all that is left of a volume."""

from holdfast.core.view import View
from holdfast.core.volumes.duplicate import Duplicate


def last_copy_warning(view: View, duplicate: Duplicate) -> str | None:
    """Return a warning unless a running task shows that the recorded host exists."""
    recorded = duplicate.recorded.agent_id
    is_running = any(
        pod.reservation is not None and pod.reservation.agent_id == recorded and pod.has_live_tasks
        for pod in view.pods.values()
    )
    if not duplicate.volumes or (is_running and recorded not in view.away):
        return None
    return f"It is the LAST COPY of its data if {duplicate.recorded_where} no longer has the volume"
