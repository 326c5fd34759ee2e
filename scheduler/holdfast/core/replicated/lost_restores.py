"""Keeps instances from starting on a guess if their records were lost during a restore.

The volume of the last launch may be empty then, and the one before it is what the operator wanted
to leave. The same holds if the last volume was forgotten. Only an operator can tell which is right.
"""

from collections.abc import Container, Iterator
from dataclasses import replace

from holdfast.core.records.causes import Cause, CauseCode
from holdfast.core.records.groups import returns_alone
from holdfast.core.records.ledger import Ledger
from holdfast.core.records.pods import Pod
from holdfast.core.records.replicated import Replicas, ReplicatedVolume
from holdfast.core.replicated.copies import is_half_copy, left_local

_LOST = "lost"
UNDECIDED = Cause(
    CauseCode.VOLUME_RESTORED, "the records were lost while its instance got other data", _LOST
)


def is_rebuilt(pod: Pod) -> bool:
    """Return whether `--rebuild` has made the record, and only the claims name its volumes."""
    return not (pod.replicated or pod.tasks or pod.hook or pod.replaced)


def was_being_filled(known: Replicas, volume: ReplicatedVolume) -> bool:
    """Return whether its last launch was to restore a backup. It may be empty, without a mark."""
    image = known.image_of(volume)
    return image is not None and image.claim is not None and image.claim.is_for_restore


def hold_back(ledger: Ledger) -> Iterator[str]:
    """Retire the volumes of rebuilt instances that must not choose one. Yield why they wait.

    That is stored, because the evidence ends with the restore of another instance.
    """
    rebuilt = [pod for pod in ledger.pods.values() if is_rebuilt(pod) and not pod.reservation]
    wanted = [pod for pod in rebuilt if ledger.rank(pod.name) is not None]
    pods = ledger.pods.values() if wanted else ()
    restored = {pod.type for pod in pods if _is_being_restored(ledger, pod)}
    for pod in wanted:
        found = [each for each in _own(ledger, pod.name) if each.is_found]
        if not found or not _is_in_doubt(ledger, pod, restored):
            continue
        for volume in found:
            assert volume.left is not None
            together = tuple(sorted(v.id for v in found if v.used and v.epoch == volume.epoch))
            left = replace(volume.left, reason=UNDECIDED, together=together)
            ledger.replicated.put(replace(volume, left=left))
        yield f"{pod.name} does not start: {why_undecided(ledger, pod.name)}"


def why_undecided(ledger: Ledger, name: str) -> str:
    """Return the choice that an operator has for an instance that is held back; else ""."""
    held, forgotten = _held(ledger, name), _forgotten_last(ledger, name)
    if not held and forgotten is None:
        return ""
    used = sorted((v for v in held if v.used and not v.destroy), key=lambda v: (-v.epoch, v.id))
    filled = [v.id for v in used if was_being_filled(ledger.replicas, v)]
    former = [v.id for v in used if v.id not in filled]
    told = ["its records were lost during a restore or a replacement, so its data is not known"]
    if forgotten is not None:
        told = [
            f"its records were lost, and its last volume was forgotten. `holdfast volumes restore"
            f" {forgotten.id}` takes that back"
        ]
    for id_ in (*former[:1], *left_local(ledger, name)):
        told.append(f"`holdfast volumes restore {id_}` continues with data from before")
    for id_ in filled[:1]:
        told.append(f"If the restore had ended, `holdfast volumes restore {id_}` continues with it")
    return ". ".join(told)


def _is_in_doubt(ledger: Ledger, pod: Pod, restored: Container[str]) -> bool:
    """`restored` are the pod types of which an instance is being restored."""
    if _held(ledger, pod.name) or _has_empty_one(ledger, pod) or _forgotten_last(ledger, pod.name):
        return True
    if returns_alone(ledger.service.pod(pod.type)):
        return _is_being_restored(ledger, pod)
    return pod.type in restored


def _held(ledger: Ledger, name: str) -> list[ReplicatedVolume]:
    return list(filter(is_held, _own(ledger, name)))


def _forgotten_last(ledger: Ledger, name: str) -> ReplicatedVolume | None:
    """Return a forgotten volume of the instance, if it has used no other one since."""
    used = max((each.epoch for each in _own(ledger, name) if each.used), default=0)
    for volume in sorted(ledger.replicated.of_pod(name), key=lambda each: (-each.epoch, each.id)):
        image = ledger.replicas.image_of(volume) if volume.foreign else None
        if image is None or image.claim is None or not image.claim.is_forgotten:
            continue
        if not is_half_copy(volume) and volume.epoch >= used:
            return volume
    return None


def is_held(volume: ReplicatedVolume) -> bool:
    """Return whether it waits for an operator's choice."""
    why = volume.left.reason if volume.left is not None else None
    return why is not None and why.code is CauseCode.VOLUME_RESTORED and why.subject == _LOST


def _own(ledger: Ledger, name: str) -> list[ReplicatedVolume]:
    return [v for v in ledger.replicated.of_pod(name) if not v.foreign and not is_half_copy(v)]


def _newest(ledger: Ledger, name: str) -> ReplicatedVolume | None:
    return max(_own(ledger, name), key=lambda each: each.epoch, default=None)


def _has_empty_one(ledger: Ledger, pod: Pod) -> bool:
    """Return whether its newest volume was never formatted, and is not its first."""
    newest = _newest(ledger, pod.name)
    return newest is not None and not newest.used and newest.epoch > 1


def _is_being_restored(ledger: Ledger, pod: Pod) -> bool:
    newest = _newest(ledger, pod.name) if is_rebuilt(pod) else None
    return was_being_filled(ledger.replicas, newest) if newest else pod.source is not None
