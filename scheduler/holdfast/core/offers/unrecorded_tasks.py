"""Keeps a pod instance from starting while Mesos has a task of it that the records lack.

The scheduler stores each task before it launches the task. So a running task without a record means
that the records are outdated, for example after ZooKeeper was restored from a backup. That task may
have the instance's newest data. A start from the old records would run the instance twice, or on
older volumes.

The instance also waits for some seconds after such a task has ended. In that time the agent offers
the task's volumes, and these then block the start in turn (see `unexpected_resources.py`).
"""

from holdfast.core.instances.requirement import Requirement
from holdfast.core.offers.unexpected_resources import UnrecordedResource
from holdfast.core.records.ledger import Ledger
from holdfast.core.records.unrecorded import OUTDATED_RECORDS_ADVICE


def unrecorded_task(ledger: Ledger, wanted: Requirement, now: float) -> UnrecordedResource | None:
    """Return the agent of such a task with the reason to wait, or None if the instance may start.

    The `ledger` holds the service's records, and `wanted` is the instance that should start.
    """
    unrecorded = ledger.observed.unrecorded
    if unrecorded.tasks:  # the agent id of each running task without a record, by task id
        running_id = unrecorded.running_task_of(wanted.name, ledger.task_prefix)
        if running_id:
            return UnrecordedResource(
                unrecorded.tasks[running_id],
                f"{running_id} runs there, but no record knows it: the records are older than the"
                f" task. To keep it, {OUTDATED_RECORDS_ADVICE}. To kill it, type `holdfast"
                " orphans --free"
                f" {running_id}`",
            )

    agent_of_ended_task = unrecorded.agent_of_ended_task(wanted.name, ledger.task_prefix, now)
    if agent_of_ended_task is None or not wanted.spec.volumes:
        return None
    pod = ledger.pods.get(wanted.name)
    if pod and pod.reservation and pod.reservation.agent_id == agent_of_ended_task:
        return None  # the instance waits for an offer of that agent anyway
    why = "a task that no record knew has just ended there, and may have left newer volumes"
    return UnrecordedResource(agent_of_ended_task, why)
