"""Tells which volume of another installation has the latest data of an instance."""

from holdfast.agent.ceph.rules.claim import Claim
from holdfast.agent.ceph.rules.state import ImageState
from holdfast.core.records.replicated import Replicas


def latest_first(known: Replicas, name: str, path: str) -> list[str]:
    """Return the ids of those that the instance waits for a decision on."""
    found = {
        id_: image.claim
        for id_, (_, image) in sorted(known.foreign().items())
        if image.claim is not None
        if (image.claim.owner.pod, image.claim.owner.path) == (name, path)
    }
    return sorted(found, key=lambda id_: _lateness(found[id_]), reverse=True)


def later_than(known: Replicas, id_: str) -> str:
    """Return the id of a foreign volume with later data than this foreign one; "" without."""
    images = {each: image for each, (_, image) in known.foreign().items()}
    for volume in (each for each in known.volumes.values() if each.foreign and not each.destroy):
        if (image := known.image_of(volume)) is not None:
            images[volume.id] = image
    claims = {each: image.claim for each, image in images.items() if image.claim is not None}
    if (own := claims.get(id_)) is None:
        return ""
    later = (
        (_lateness(claim), each)
        for each, claim in claims.items()
        if (claim.owner.pod, claim.owner.path) == (own.owner.pod, own.owner.path)
        if _is_whole(claim) and claim.formatted and _lateness(claim) > _lateness(own)
    )
    return max(later, default=(None, ""))[1]


def choice(known: Replicas, name: str, path: str) -> str:
    """Return what holds the instance back, and what an operator can do; "" if nothing does."""
    ids = latest_first(known, name, path)
    if not ids:
        return ""
    (id_, *older), (storage, image) = ids, known.foreign()[ids[0]]
    assert image.claim is not None
    told = [
        f"storage {storage} has volume {id_} for {name}, from another installation with this name"
        f" (framework {image.claim.owner.framework_id})",
        _way_on(id_, image),
    ]
    if later := later_than(known, id_):
        told.append(f"It is OLDER than volume {later}")
    if not older:
        told.append(f"`holdfast volumes forget {id_}` leaves it alone, and {name} starts EMPTY")
        return ". ".join(told)
    told.append(f"Older or incomplete: {', '.join(older)}")
    told.append(f"To start it EMPTY, forget all, first with `holdfast volumes forget {id_}`")
    return ". ".join(told)


def _way_on(id_: str, image: ImageState) -> str:
    if image.claim is None or not _is_whole(image.claim):
        return "It was never filled completely"
    if not image.usable:
        return "Its image is missing: look in `rbd trash list POOL`"
    way = f"If that is gone for good, `holdfast volumes restore {id_}` continues with its data"
    if image.claim.is_for_restore:
        return f"{way}. A backup was being restored into it, so it may be empty"
    return way


def _is_whole(claim: Claim) -> bool:
    return claim.complete and not claim.is_half_copy and not claim.removed


def _lateness(claim: Claim) -> tuple[bool, bool, int]:
    return _is_whole(claim), claim.formatted, claim.epoch
