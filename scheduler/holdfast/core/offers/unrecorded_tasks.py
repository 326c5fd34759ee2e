"""Keeps an instance from starting beside, or right after, a task that no record knows."""

from holdfast.core.instances.requirement import Requirement
from holdfast.core.offers.unexpected_resources import UnknownResource
from holdfast.core.records.ledger import Ledger
from holdfast.core.records.unrecorded import WAY_BACK


def unrecorded_task(ledger: Ledger, wanted: Requirement, now: float) -> UnknownResource | None:
    """Return where such a task runs, or has just ended and may have left newer volumes."""
    unrecorded, prefix = ledger.observed.unrecorded, ledger.task_prefix
    if unrecorded.tasks and (found := unrecorded.instance(wanted.name, prefix)):
        return UnknownResource(
            unrecorded.tasks[found],
            f"{found} runs there, but no record knows it: the records are older than the task."
            f" To keep it, {WAY_BACK}. To kill it, type `holdfast orphans --free {found}`",
        )
    agent = unrecorded.releasing(wanted.name, prefix, now)
    if agent is None or not wanted.spec.volumes:
        return None
    pod = ledger.pods.get(wanted.name)
    if pod and pod.reservation and pod.reservation.agent_id == agent:
        return None  # the instance waits for an offer of that agent anyway
    why = "a task that no record knew has just ended there, and may have left newer volumes"
    return UnknownResource(agent, why)
