"""Warns that a duplicate may be the last copy of a volume, before an operator destroys it.

A *duplicate* is a reservation, perhaps with persistent volumes, that Mesos offers from another host
than the one in the records. This happens when a machine's disk is cloned, or moved to another
machine. In the second case the recorded host no longer has the data.
"""

from holdfast.core.view import View
from holdfast.core.volumes.duplicate import Duplicate


def last_copy_warning(view: View, duplicate: Duplicate) -> str | None:
    """Return the warning. None if the duplicate has no volumes, or the recorded host exists.

    The recorded host is known to exist if its agent is reachable and runs a task of the service.
    """
    recorded_agent_id = duplicate.recorded.agent_id
    runs_task = any(
        pod.reservation is not None
        and pod.reservation.agent_id == recorded_agent_id
        and pod.has_live_tasks
        for pod in view.pods.values()
    )
    recorded_host_exists = runs_task and recorded_agent_id not in view.unreachable_agents
    if not duplicate.volumes or recorded_host_exists:
        return None
    return (
        f"It is the LAST COPY of its data if {duplicate.recorded_host_label} no longer has the"
        " volume"
    )
