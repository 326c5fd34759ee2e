"""The part of an uninstall that destroys the service's replicated volumes."""

from collections.abc import Iterator
from dataclasses import replace

from holdfast.agent.ceph.rules.faults import Fault
from holdfast.core.errors import Conflict
from holdfast.core.records.ledger import Ledger
from holdfast.core.records.plan import Phase, Status, Step
from holdfast.core.records.replicated import ReplicatedVolume, Trouble
from holdfast.core.records.uninstall import Forgotten, Left
from holdfast.service.model import Strategy

PHASE = "destroy-replicated-volumes"
STORAGE = "storage "
"""What stands before the class, where a forgotten volume has no host."""

BLOCKED_SECONDS = 120.0

_WAY_OUT = f"To leave the volumes there, type `holdfast plan force-complete deploy {PHASE}`"


def remaining(ledger: Ledger) -> list[ReplicatedVolume]:
    """Return the volumes that are still to be destroyed."""
    own = (v for v in ledger.replicated.volumes.values() if v.destroy or not v.foreign)
    return sorted(own, key=lambda volume: (volume.pod, volume.id))


def destroy_all(ledger: Ledger) -> None:
    for volume in remaining(ledger):
        ledger.replicated.put(replace(volume, destroy=True))


def forget_all(ledger: Ledger, now: float) -> str:
    """Leave them in their storage, and return the answer. Raises CommandRefused without any."""
    record, volumes = ledger.uninstalling, remaining(ledger)
    if record is None or not volumes:
        raise Conflict("the service has no replicated volume any more; nothing was changed")
    forgotten = (Forgotten(v.pod, STORAGE + v.storage, (v.id,), now) for v in volumes)
    ledger.put_uninstalling(replace(record, forgotten=(*record.forgotten, *forgotten)))
    for volume in volumes:
        ledger.replicated.drop(volume.id)
    return f"{', '.join(v.id for v in volumes)} were forgotten, and may still be in their storage"


def left(ledger: Ledger) -> Iterator[Left]:
    """Yield what stays in the storage under the name of the service, and was not given up now."""
    record, known = ledger.uninstalling, ledger.replicas
    told = {id_ for each in record.forgotten for id_ in each.volumes} if record else set()
    for storage, seen in sorted(known.storages.items()):
        for id_, image in sorted((seen.images or {}).items()):
            if image.size_mb is not None and image.claim is not None and id_ not in told:
                framework = image.claim.owner.framework_id
                owner = None if framework in ledger.framework.all else f"framework {framework}"
                yield Left(id_, "volume", image.size_mb, STORAGE + storage, owner)


def phases(ledger: Ledger) -> list[Phase]:
    steps = tuple(
        Step(f"destroy-{volume.id}", volume.pod, (), Status.IN_PROGRESS, _state(ledger, volume)[0])
        for volume in remaining(ledger)
    )
    return [Phase(PHASE, Strategy.PARALLEL, steps)] if steps else []


def blocked(ledger: Ledger, now: float) -> list[str]:
    """Return what the storage refuses, and what has failed for too long."""
    states = (_state(ledger, volume) for volume in remaining(ledger))
    return sorted({text for text, trouble in states if trouble and _lasts(trouble, now)})


def _lasts(trouble: Trouble, now: float) -> bool:
    return trouble.fault is Fault.REFUSED or now - trouble.since >= BLOCKED_SECONDS


def _state(ledger: Ledger, volume: ReplicatedVolume) -> tuple[str, Trouble | None]:
    """Return what the volume waits for, and the trouble if it is one."""
    known = ledger.replicas
    seen = known.storages.get(volume.storage)
    trouble = (seen.trouble if seen else None) or known.troubles.get(volume.id)
    if trouble is None:
        return "it is destroyed when its tasks have stopped", None
    return f"storage {volume.storage} does not destroy volumes: {trouble.text}. {_WAY_OUT}", trouble
