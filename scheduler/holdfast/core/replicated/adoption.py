"""Corrects the records by the claims, which know more if the records are old or were lost."""

from dataclasses import replace

from holdfast.agent.ceph.rules.claim import Claim
from holdfast.agent.ceph.rules.state import ImageState
from holdfast.core.records.causes import KEPT_TARGET, Cause, CauseCode
from holdfast.core.records.ledger import Ledger
from holdfast.core.records.pods import Pod
from holdfast.core.records.preparation import note_outdated
from holdfast.core.records.replicated import FOUND, Left, ReplicatedVolume
from holdfast.core.replicated.encryption import in_claim, with_inherited_key
from holdfast.core.replicated.lost_restores import is_rebuilt
from holdfast.service.instance_names import type_and_index

NEVER_COMPLETE = Cause(CauseCode.NEVER_STARTED, "its creation was not finished")
FORGOTTEN = Cause(CauseCode.OTHER, "an operator has forgotten it")
REMOVED = Cause(CauseCode.OTHER, "svc.yml did not ask for its instance when it was found")

_NOBODY = Pod("", 0)


def matters(ledger: Ledger, id_: str, image: ImageState) -> bool:
    """Return False for a mere claim of which nobody has to know: its record was dropped by order.

    Without records it may be that of the newest volume, and no older one must take its place.
    """
    claim = image.claim
    if claim is None or image.size_mb is not None or id_ in ledger.replicated.volumes:
        return True
    if claim.removed or not claim.complete:
        return False
    pod = ledger.pods.get(claim.owner.pod)
    is_ours = claim.owner.framework_id in ledger.framework.all
    return not is_ours or (pod is not None and is_rebuilt(pod))


def take_in(ledger: Ledger, storage: str, id_: str, image: ImageState, now: float) -> str:
    """Bring the record of a volume up to date. Return what an operator should know of that."""
    claim, known = image.claim, ledger.replicated.volumes.get(id_)
    if claim is None or (known is not None and known.storage != storage):
        return ""
    told, is_ours = "", claim.owner.framework_id in ledger.framework.all
    if known is not None and known.foreign and not (is_ours and claim.epoch > known.epoch):
        return ""
    if known is None:
        if not is_ours or ledger.uninstalling is not None:
            return ""
        known = found_volume(storage, id_, image, now)
        told = f"volume {id_} of {known.pod} had no record, and was found in storage {storage}"
        if id_ in ledger.pods.get(known.pod, _NOBODY).replicated:  # as after `--rebuild`
            known = replace(known, left=None)
        elif known.is_found and is_removed(ledger, known.pod):
            known = replace(known, left=Left(REMOVED, now))
    elif not is_ours and not claim.removed:
        ledger.replicated.drop(id_)
        return f"framework {claim.owner.framework_id} has taken volume {id_} of {known.pod} over"
    elif claim.epoch > known.epoch and known.left is not None and ledger.uninstalling is None:
        known = replace(known, left=_found(claim, now), destroy=False, foreign=False)
        told = f"volume {id_} of {known.pod} was used later than the records knew, and is kept"
    elif claim.epoch > known.epoch and claim.formatted and not claim.is_for_restore:
        told = note_outdated(ledger, known.pod)
    if claim.is_forgotten and known.left is not None:
        left = replace(known.left, reason=FORGOTTEN) if known.is_found else known.left
        known = replace(known, left=left, foreign=True, destroy=False)
        told = f"volume {id_} of {known.pod} was forgotten, as its claim says, and is left alone"
    volume = replace(
        known,
        epoch=max(known.epoch, claim.epoch),
        created=known.created or claim.complete,
        used=known.used or claim.formatted,
        size_mb=image.size_mb if image.usable and image.size_mb else known.size_mb,
        destroy=known.destroy or (claim.removed and known.left is not None),
    )
    ledger.replicated.put(with_inherited_key(ledger, volume, claim))
    return told


def is_removed(ledger: Ledger, name: str) -> bool:
    """Return whether a found volume is that of a removed instance, which would start EMPTY.

    Either the svc.yml of a rebuild lacked it, or the present one does and it does not run.
    """
    type_, index = type_and_index(name)
    rebuilt = (each.rebuilt_counts for each in ledger.orders.values() if each.rebuilt_counts)
    if any(index >= counts.get(type_, 0) for counts in rebuilt):
        return True
    if ledger.rank(name) is not None or name in ledger.pods or ledger.observed.unrecorded.asks:
        return False
    return ledger.observed.unrecorded.instance(name, ledger.task_prefix) is None


def note_all_listed(ledger: Ledger) -> None:
    """Drop the counts of a rebuild: a volume that is found from now on may be a later one."""
    for orders in [each for each in ledger.orders.values() if each.rebuilt_counts]:
        ledger.put_orders(replace(orders, rebuilt_counts={}))


def found_volume(storage: str, id_: str, image: ImageState, now: float) -> ReplicatedVolume:
    """Return the record that the claim of an image tells."""
    claim = image.claim
    assert claim is not None
    return ReplicatedVolume(
        id=id_,
        pod=claim.owner.pod,
        path=claim.owner.path,
        storage=storage,
        size_mb=image.size_mb or 0,
        at=now,
        epoch=claim.epoch,
        created=True,
        used=claim.formatted,
        left=_found(claim, now) if claim.complete else Left(NEVER_COMPLETE, now, partial=True),
        encryption=in_claim(id_, claim),
    )


def _found(claim: Claim, now: float) -> Left:
    return Left(KEPT_TARGET, now, partial=True) if claim.is_half_copy else Left(FOUND, now)
