"""Handles agents whose disks cannot encrypt a volume: leaves them, and avoids them for a while.

An offer does not show whether a disk can encrypt. The executor finds that out during the launch,
before it starts a task, and fails the launch. The pod instance then has no data on that agent. So
it gives up its reservation and takes another agent, and other instances of its type avoid the
agent.

The `ledger` holds the service's records. The list of avoided agents is only in memory.
"""

from collections.abc import Callable
from dataclasses import replace

from holdfast.core.instances.encryption import cannot_encrypt, unencryptable_volumes
from holdfast.core.offers.unused_reservations import give_up_reservation
from holdfast.core.placement.constraints import Refusal
from holdfast.core.placement.pool import AgentPool
from holdfast.core.records.external_writers import may_write
from holdfast.core.records.ledger import Ledger
from holdfast.core.records.pods import Pod
from holdfast.core.records.retired_contents import destroy_disposable_volumes
from holdfast.service.model import PodSpec

AVOID_SECONDS = 300.0
"""How long an agent is avoided. No event shows that its disk was fixed, so it is tried again."""


def avoid_agent_for_encryption(
    ledger: Ledger, agent_id: str, pod_type: str, why: str, now: float
) -> None:
    """Place no new encrypted instance of the pod type on the agent for AVOID_SECONDS."""
    # The value is the time until which the agent is avoided, and the reason.
    ledger.observed.cannot_encrypt[agent_id, pod_type] = now + AVOID_SECONDS, why


def encryption_refusal(
    ledger: Ledger, spec: PodSpec, pool: AgentPool, now: float
) -> Refusal | None:
    """Return a refusal if the pod has an encrypted volume, and the offering agent is avoided."""
    avoided_until, why = ledger.observed.cannot_encrypt.get((pool.agent_id, spec.type), (0.0, ""))
    if now >= avoided_until or not any(volume.encryption for volume in spec.volumes):
        return None
    return Refusal("encryption", f"{why}. The agent is tried again every few minutes")


def must_leave_agent(pod: Pod) -> bool:
    """Return whether the instance's launch has failed and ended because a disk cannot encrypt."""
    return cannot_encrypt(pod) and all(task.dead for task in pod.tasks)


def leave_agent(ledger: Ledger, new_id: Callable[[], str], pod: Pod, now: float) -> str | None:
    """Give up the instance's reservation, avoid its agent, and return a line for the log.

    Return None and change nothing while the failed container may still mount an external volume.

    The volumes are destroyed if they are known to be empty. A MOUNT disk is kept, because it may
    have come with files on it. After an earlier launch on this reservation all volumes are kept,
    unless the executor has found each of them empty.
    """
    if may_write(ledger, pod):  # to an external volume
        return None
    reservation = pod.reservation
    assert reservation is not None
    why = _latest_failure_text(pod)
    avoid_agent_for_encryption(ledger, reservation.agent_id, pod.type, why, now)
    # The executor reports a volume as unencryptable only if it has found the volume empty.
    found_empty = unencryptable_volumes(pod)
    if len(found_empty) == len(reservation.volumes):
        # `used` means that an earlier launch may have written data. Clear it, because the volumes
        # would otherwise be kept.
        pod = replace(pod, reservation=replace(reservation, used=False))
    cause = f"agent {reservation.hostname} cannot encrypt it: {why}"
    retired = give_up_reservation(ledger, new_id, pod, cause, now)
    destroy_disposable_volumes(ledger, retired, now)  # marks the empty volumes for DESTROY
    return f"{pod.name} leaves {reservation.hostname}, where nothing of it has run: {why}"


def _latest_failure_text(pod: Pod) -> str:
    failures = [task.last_failure for task in pod.tasks if task.last_failure is not None]
    if not failures:
        return "its disk cannot encrypt"
    return max(failures, key=lambda failure: failure.at).text
