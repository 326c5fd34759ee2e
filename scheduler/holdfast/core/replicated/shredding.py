"""Decides which replicated volumes go with a key that is shredded. A clone has the same key."""

from holdfast.core.errors import Conflict
from holdfast.core.records.ledger import Ledger


def refuse_in_use(ledger: Ledger, id_: str) -> None:
    """Raise CommandRefused if an instance has that replicated volume, be it without a record."""
    if user := next((pod.name for pod in ledger.pods.values() if id_ in pod.replicated), None):
        raise Conflict(
            f"{user} uses volume {id_}. Nothing was changed. `holdfast pod move {user} --storage"
            " NAME --recopy` copies it to one with a new key"
        )


def with_same_key(ledger: Ledger, id_: str) -> list[str]:
    """Return the other volumes that have its key, or had it. Raises CommandRefused unless each is
    destroyed, or was named to be."""
    kept, volumes = ledger.keys.known, ledger.replicas.volumes
    origin = kept[id_].origin or id_
    ordered = (v.id for v, its in ledger.replicas.encrypted(volumes) if its.origin == origin)
    others = sorted({*ledger.keys.sharing(id_), *ordered} - {id_})
    for other in others:
        key, volume = kept.get(other), volumes.get(other)
        if (key is not None and key.shredded) or (volume is not None and volume.destroy):
            continue
        whose = volume.pod if volume is not None else f"service {kept[other].service}"
        raise Conflict(
            f"volume {id_} cannot be shredded: volume {other} of {whose} has the same key, because"
            " one is a clone of the other. Nothing was changed. Destroy that one first. If it is in"
            " use, `holdfast pod move POD --storage NAME --recopy` copies it to one with a new key"
        )
    return [other for other in others if other in kept]


def was_forgotten(ledger: Ledger, id_: str) -> bool:
    """Return whether this service has forgotten the volume, which then stays in its storage."""
    volume = ledger.replicas.volumes.get(id_)
    if volume is None or not volume.foreign:
        return False
    image = ledger.replicas.image_of(volume)
    claim = image.claim if image is not None else None
    return claim is None or claim.owner.framework_id in ledger.framework.all


def require_listings(ledger: Ledger, id_: str) -> None:
    """Raise CommandRefused unless all storages answer. One of them may have the volume in use."""
    asked = {each.storage for pod in ledger.service.pods for each in pod.replicated_volumes}
    if why := next(filter(None, map(ledger.replicas.why_away, sorted(asked))), ""):
        raise Conflict(
            f"volume {id_} has no record, so only its storage can tell whether it is in use, but"
            f" {why}. Nothing was changed"
        )
