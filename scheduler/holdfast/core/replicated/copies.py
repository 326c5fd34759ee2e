"""The replicated volumes that a move copies into, and what they mean for starts.

Such a volume counts as left, and as partial, until the switch gives it to its instance. A receiver
enters itself in the claim, so a half copy is known as one also without records.
"""

from dataclasses import replace

from holdfast.core.records.causes import KEPT, KEPT_TARGET, CauseCode
from holdfast.core.records.kept_kind import is_local
from holdfast.core.records.ledger import Ledger
from holdfast.core.records.moves import BEFORE_SWITCH
from holdfast.core.records.replicated import ReplicatedVolume, StorageSeen
from holdfast.service.instance_names import type_of
from holdfast.service.model import PodSpec


def is_half_copy(volume: ReplicatedVolume) -> bool:
    """Return whether it was made for a move, and its instance never got it."""
    return volume.left is not None and volume.left.reason.code is CauseCode.HALF_COPY


def is_only_a_copy(volume: ReplicatedVolume) -> bool:
    """Return whether it is a half copy that is known to have no other data."""
    left = volume.left
    return is_half_copy(volume) and left is not None and left.reason.subject != KEPT


def is_target(ledger: Ledger, volume: ReplicatedVolume) -> bool:
    """Return whether a move is copying into it, or is about to."""
    move = ledger.moves.get(volume.pod)
    wants = move is not None and move.phase in BEFORE_SWITCH and volume.id in move.images
    return wants and is_half_copy(volume)


def given_up(ledger: Ledger, volume: ReplicatedVolume) -> ReplicatedVolume:
    """Return the record, to be destroyed if it is a half copy that its move has left.

    The storage refuses that if a later launch has had it, as old records may not know.
    """
    if not is_only_a_copy(volume) or volume.destroy or volume.foreign:
        return volume
    if is_target(ledger, volume) or volume.pod in ledger.observed.doubted:
        return volume
    return replace(volume, destroy=True)


def keep_copies(ledger: Ledger, name: str) -> list[ReplicatedVolume]:
    """Keep and return what a move has copied into, because it may have switched long ago."""
    kept = []
    for volume in ledger.replicated.of_pod(name):
        if volume.left is not None and is_only_a_copy(volume) and not volume.destroy:
            kept.append(replace(volume, left=replace(volume.left, reason=KEPT_TARGET)))
            ledger.replicated.put(kept[-1])
    return kept


def was_just_copied(ledger: Ledger, volume: ReplicatedVolume, seconds: float, now: float) -> bool:
    """Return whether an end of a conversion may still be unmounting the volume."""
    move = ledger.moves.get(volume.pod)
    if move is None or not move.storage or (volume.left and not is_half_copy(volume)):
        return False
    is_ending = move.session is not None and move.session.over
    return is_ending or 0 <= now - move.since < seconds


def why_in_doubt(ledger: Ledger, name: str, spec: PodSpec) -> str | None:
    """Return why the newest data of the instance may be in another storage than `spec` has.

    That is so if the records are older than a conversion. A storage that fails holds up only an
    instance that was being copied there.
    """
    volumes = [each for each in ledger.replicated.of_pod(name) if not each.foreign]
    asked = (pod for pod in ledger.service.pods if pod.type == type_of(name))
    others = {each.storage for each in volumes}
    others.update(each.storage for pod in asked for each in pod.replicated_volumes)
    for storage in sorted(others - {each.storage for each in spec.replicated_volumes}):
        seen = ledger.replicas.storages.get(storage, StorageSeen())
        copy = next((v.id for v in volumes if v.storage == storage and is_half_copy(v)), None)
        if seen.images is None and seen.trouble is None:
            return ledger.replicas.why_away(storage)
        if seen.images is None and copy is not None:
            return (
                f"{ledger.replicas.why_away(storage)}. Volume {copy} there was made for a move, and"
                f" has the newest data of {name} if the records were restored from a copy. If they"
                f" were not, type `holdfast volumes forget {copy}`"
            )
    if not is_local(ledger.pods.get(name)) or (id_ := used_later(ledger, name)) is None:
        return None
    return (
        f"it has used the replicated volume {id_}, of which the records know nothing, so that may"
        f" have its newest data. `holdfast volumes restore {id_}` continues with it. `holdfast"
        f" volumes forget {id_}` leaves it alone, and {name} starts on its local volume"
    )


def used_later(ledger: Ledger, name: str) -> str | None:
    """Return the id of a volume that was found, and may have newer data than the instance has."""
    volumes = [each for each in ledger.replicated.of_pod(name) if not each.foreign]
    own = max((each.epoch for each in volumes if each.left is None), default=0)
    later = (v for v in volumes if v.is_found and v.used and not v.destroy and v.epoch > own)
    return max(((each.epoch, each.id) for each in later), default=(0, None))[1]


def runs_locally(ledger: Ledger, name: str) -> bool:
    """Return whether this scheduler has heard from the instance on its local volumes."""
    pod = ledger.pods.get(name)
    if pod is None or pod.reservation is None or not pod.has_live_tasks:
        return False
    return any(volume.id in ledger.observed.evidence.volumes for volume in pod.reservation.volumes)


def left_local(ledger: Ledger, name: str) -> list[str]:
    """Return one id for each set of local volumes that the instance could return to."""
    places = (ledger.retired[id_] for id_ in ledger.index.left_by(name))
    whole = (left.reservation for left in places if left.reason.code is not CauseCode.HALF_COPY)
    return [h.volumes[0].id for h in whole if h.volumes and h.volumes[0].id not in ledger.intents]
