"""Leaves out agents whose disks cannot encrypt. Only a launch finds that out: Mesos does not."""

from collections.abc import Callable
from dataclasses import replace

from holdfast.core.instances.encryption import cannot_encrypt, refused_volumes
from holdfast.core.offers.unused import give_up
from holdfast.core.placement.constraints import Refusal
from holdfast.core.placement.pool import AgentPool
from holdfast.core.records.contents import discard
from holdfast.core.records.ledger import Ledger
from holdfast.core.records.pods import Pod
from holdfast.core.records.writers import may_write
from holdfast.service.model import PodSpec

AGAIN_SECONDS = 300.0
"""After so long such an agent is tried again: nothing tells when its disk was changed."""


def leave_out(ledger: Ledger, agent_id: str, pod_type: str, why: str, now: float) -> None:
    """Place no new instance of that type on the agent for a while."""
    ledger.observed.cannot_encrypt[agent_id, pod_type] = now + AGAIN_SECONDS, why


def left_out(ledger: Ledger, spec: PodSpec, pool: AgentPool, now: float) -> Refusal | None:
    """Return why the agent gets no new encrypted volume of the pod; None if it may."""
    until, why = ledger.observed.cannot_encrypt.get((pool.agent_id, spec.type), (0.0, ""))
    if now >= until or not any(volume.encryption for volume in spec.volumes):
        return None
    return Refusal("encryption", f"{why}. The agent is tried again every few minutes")


def must_leave(pod: Pod) -> bool:
    """Return whether its launch was refused there before anything ran, and has ended."""
    return cannot_encrypt(pod) and all(task.dead for task in pod.tasks)


def leave_agent(ledger: Ledger, new_id: Callable[[], str], pod: Pod, now: float) -> str:
    """Give up the place that it must leave, and say so; "" while the container of that launch may
    still have an external volume.

    Its volumes are empty, and go. A whole disk came with what is on it, and is kept. So are
    all after an earlier launch, unless the executor has seen that each is empty.
    """
    held = pod.reservation
    if may_write(ledger, pod):
        return ""
    assert held is not None
    failures = [task.failed for task in pod.tasks if task.failed is not None]
    why = max(failures, key=lambda each: each.at).text if failures else "its disk cannot encrypt"
    leave_out(ledger, held.agent_id, pod.type, why, now)
    if len(refused_volumes(pod)) == len(held.volumes):
        pod = replace(pod, reservation=replace(held, used=False))
    left = give_up(ledger, new_id, pod, f"agent {held.hostname} cannot encrypt it: {why}", now)
    discard(ledger, left, now)
    return f"{pod.name} leaves {held.hostname}, where nothing of it has run: {why}"
