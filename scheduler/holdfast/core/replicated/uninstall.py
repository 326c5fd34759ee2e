"""Destroys the service's replicated volumes (images in Ceph) during an uninstall.

`core/uninstall.py` calls `destroy_all`, which only marks the volumes' records. The storage runner
then removes each image from Ceph, and drops its record. The uninstall waits until no volume
remains. This module also describes that work as a phase of the uninstall plan.

If Ceph refuses or stays unreachable, an operator can force the phase complete. The volumes are then
*forgotten*: their records are dropped, and their images may stay in Ceph. A *foreign* volume is not
destroyed. It belongs to another installation, or an operator has forgotten it earlier.
"""

from collections.abc import Iterator
from dataclasses import replace

from holdfast.agent.ceph.rules.faults import Fault
from holdfast.core.errors import Conflict
from holdfast.core.records.ledger import Ledger
from holdfast.core.records.plan import Phase, PlanStatus, Step
from holdfast.core.records.replicated import ReplicatedVolume, StorageFailure
from holdfast.core.records.uninstall import ForgottenReservation, UntouchedResource
from holdfast.service.model import Strategy

DESTROY_PHASE = "destroy-replicated-volumes"
"""The name of the phase in the uninstall plan."""

STORAGE_PREFIX = "storage "
"""A replicated volume has no host. Reports show this prefix and its storage class instead."""

BLOCKED_SECONDS = 120.0
"""How long a destruction may fail before the uninstall counts as blocked."""

_FORCE_ADVICE = (
    f"To leave the volumes there, type `holdfast plan force-complete deploy {DESTROY_PHASE}`"
)


def remaining_volumes(ledger: Ledger) -> list[ReplicatedVolume]:
    """Return the volumes that the uninstall must still destroy."""
    all_volumes = ledger.replicated.volumes.values()
    volumes = [volume for volume in all_volumes if volume.destroy or not volume.foreign]
    return sorted(volumes, key=lambda volume: (volume.pod, volume.id))


def destroy_all(ledger: Ledger) -> None:
    """Mark all remaining volumes for destruction."""
    for volume in remaining_volumes(ledger):
        ledger.replicated.put(replace(volume, destroy=True))


def forget_all(ledger: Ledger, now: float) -> str:
    """Forget all remaining volumes, and return the reply. Raise `Conflict` if none remains.

    The record of the uninstall lists the forgotten volumes for the final report.
    """
    uninstall = ledger.uninstalling
    volumes = remaining_volumes(ledger)
    if uninstall is None or not volumes:
        raise Conflict("the service has no replicated volume any more; nothing was changed")
    forgotten = [
        ForgottenReservation(volume.pod, STORAGE_PREFIX + volume.storage, (volume.id,), now)
        for volume in volumes
    ]
    ledger.put_uninstalling(replace(uninstall, forgotten=(*uninstall.forgotten, *forgotten)))
    for volume in volumes:
        ledger.replicated.drop(volume.id)
    volume_ids = ", ".join(volume.id for volume in volumes)
    return f"{volume_ids} were forgotten, and may still be in their storage"


def untouched_images(ledger: Ledger) -> Iterator[UntouchedResource]:
    """Yield the images that stay in Ceph under the service's name, for the final report.

    The volumes that this uninstall has forgotten are skipped, because the report has them already.
    An image's owner is given only if its claim in Ceph names another framework.
    """
    forgotten_ids: set[str] = set()
    if ledger.uninstalling is not None:
        for forgotten in ledger.uninstalling.forgotten:
            forgotten_ids.update(forgotten.volumes)
    for storage, observed in sorted(ledger.replicas.storages.items()):
        for volume_id, image in sorted((observed.images or {}).items()):
            # An image without a size does not exist.
            if image.size_mb is None or image.claim is None or volume_id in forgotten_ids:
                continue
            framework_id = image.claim.owner.framework_id
            owner = None if framework_id in ledger.framework.all else f"framework {framework_id}"
            yield UntouchedResource(
                volume_id, "volume", image.size_mb, STORAGE_PREFIX + storage, owner
            )


def destroy_phases(ledger: Ledger) -> list[Phase]:
    """Return the plan's phase with one step for each remaining volume; no phase if none remains."""
    steps = []
    for volume in remaining_volumes(ledger):
        message = _describe_wait(volume, _failure_of(ledger, volume))
        steps.append(Step(f"destroy-{volume.id}", volume.pod, (), PlanStatus.IN_PROGRESS, message))
    return [Phase(DESTROY_PHASE, Strategy.PARALLEL, tuple(steps))] if steps else []


def blocker_messages(ledger: Ledger, now: float) -> list[str]:
    """Return messages about destructions that Ceph refuses, or that have failed for long."""
    messages = set()
    for volume in remaining_volumes(ledger):
        failure = _failure_of(ledger, volume)
        if failure is None:
            continue
        if failure.fault is Fault.REFUSED or now - failure.since >= BLOCKED_SECONDS:
            messages.add(_describe_wait(volume, failure))
    return sorted(messages)


def _failure_of(ledger: Ledger, volume: ReplicatedVolume) -> StorageFailure | None:
    """Return the failure of the volume's storage, or else of its own requests; None without one."""
    observed = ledger.replicas.storages.get(volume.storage)
    if observed is not None and observed.failure is not None:
        return observed.failure
    return ledger.replicas.failures.get(volume.id)


def _describe_wait(volume: ReplicatedVolume, failure: StorageFailure | None) -> str:
    """Return what the destruction of the volume waits for."""
    if failure is None:
        return "it is destroyed when its tasks have stopped"
    return f"storage {volume.storage} does not destroy volumes: {failure.text}. {_FORCE_ADVICE}"
