"""The steps of a scheduler in a pool. Each raises StorageError, and may be repeated after that."""

from __future__ import annotations

from dataclasses import replace
from functools import partial

from holdfast.agent.ceph.rules import requests as ask
from holdfast.agent.ceph.rules.claim import FORGOTTEN, Claim, Owner, image_name, image_prefix
from holdfast.agent.ceph.rules.faults import Fault, StorageError
from holdfast.agent.ceph.rules.fence import change_claim, existing_claim, fence
from holdfast.agent.ceph.rules.identity import refuse_another
from holdfast.agent.ceph.rules.inherited_key import inherit_key
from holdfast.agent.ceph.rules.ports import ManagedPool
from holdfast.agent.ceph.rules.state import MOST_SNAPSHOTS, ImageState, StorageState, why_unfit

FOR_CLONE = "clone-"
"""What the name of a snapshot begins with that is taken only to be cloned."""


def inspect(pool: ManagedPool, service: str, request: ask.Inspect) -> StorageState:
    """A pool with inactive groups would not answer: only its cluster is asked then."""
    state = pool.state()
    if state.inactive:
        return StorageState(state, None)
    names = pool.remembered(image_prefix(service), _names(pool, service))
    return StorageState(state, _images(pool, service, names, request.known))


def _names(pool: ManagedPool, service: str) -> list[str]:
    prefix = image_prefix(service)
    return [name for name in pool.names(prefix) if "." not in name[len(prefix) :]]


def _images(
    pool: ManagedPool, service: str, names: list[str], known: tuple[str, ...] = ()
) -> dict[str, ImageState]:
    prefix, own = image_prefix(service), service.strip("/")
    ids = {name[len(prefix) :] for name in names}
    found = {id_: pool.image(prefix + id_) for id_ in sorted(ids.union(known)) if "." not in id_}
    return {
        id_: image
        for id_, image in found.items()
        if id_ in known or (image.claim is not None and image.claim.owner.service.strip("/") == own)
    }


def change(pool: ManagedPool, service: str, request: ask.Change) -> ImageState:
    """Carry out the request, and return the image as it is afterwards."""
    image = image_name(service, request.volume_id)
    if not isinstance(request, (ask.Create, ask.Adopt, ask.Forget)):
        refuse_another(pool, image)
    if isinstance(request, ask.Create):
        _create(pool, image, request)
    elif isinstance(request, ask.Remove):
        _remove(pool, image, request)
    elif isinstance(request, ask.Adopt):
        change_claim(pool, image, partial(_adopted, request))
    elif isinstance(request, ask.Forget):
        change_claim(pool, image, partial(_forgotten, request))
    elif isinstance(request, ask.Grow):
        pool.grow(image, request.size_mb)
    elif isinstance(request, ask.Flatten):
        pool.flatten(image)
    elif isinstance(request, ask.TakeSnapshot):
        _take_snapshot(pool, image, request.name)
    elif any(s.name == request.name and s.at <= request.at for s in pool.image(image).snapshots):
        pool.remove_snapshot(image, request.name)
    return pool.image(image)


def _adopted(request: ask.Adopt, claim: Claim) -> Claim:
    launch = claim.launch[: -len(FORGOTTEN)] if claim.is_forgotten else claim.launch
    owner = replace(claim.owner, framework_id=request.framework_id)
    return replace(claim, owner=owner, launch=launch)


def _forgotten(request: ask.Forget, claim: Claim) -> Claim:
    if claim.is_forgotten or claim.epoch != request.epoch:
        return claim
    return replace(claim, launch=claim.launch + FORGOTTEN)


def _create(pool: ManagedPool, image: str, request: ask.Create) -> None:
    """An image is made only under an incomplete claim, so a lost one never comes back empty."""
    claim, _ = pool.read_claim(image)
    source = request.source
    if claim is not None and (claim.complete or claim.removed):
        return
    if why := why_unfit(pool.state()):
        raise StorageError(Fault.REFUSED, f"its pool is not safe: {why}")
    if claim is None:
        copied = source is not None
        first = Claim(request.owner, request.epoch, formatted=copied, copied=copied)
        first = replace(first, encryption=request.encryption)
        if pool.has_image(image) and pool.read_claim(image)[0] is None:
            raise StorageError(Fault.DAMAGED, f"the image {image} exists, but has no claim")
        if not pool.write_claim(image, first, 0):  # another request for it was faster
            _create(pool, image, request)
            return
    if source is None:
        pool.create(image, request.size_mb)
    else:
        _clone(pool, image, request, source)
    made = pool.image_id(image)

    def completed(claim: Claim) -> Claim:
        if made is None and not claim.removed:
            raise StorageError(Fault.MISSING, f"the image {image} was removed while it was made")
        return claim if claim.complete else replace(claim, complete=True, image_id=made or "")

    if change_claim(pool, image, completed).removed:
        pool.remove(image)  # the removal may have come before the image


def _clone(pool: ManagedPool, image: str, request: ask.Create, source: ask.Source) -> None:
    parent = image_name(source.service, source.volume_id or _latest(pool, source, request.owner))
    snapshot = source.snapshot or FOR_CLONE + request.volume_id
    if not pool.has_image(image):
        refuse_another(pool, parent)
        inherit_key(pool, image, parent, request)
        if not source.snapshot:
            _take_snapshot(pool, parent, snapshot)
        try:
            pool.clone(image, parent, snapshot)
        except StorageError as error:  # Ceph says "image not found" for a snapshot, too
            if error.fault is not Fault.MISSING or not pool.has_image(parent):
                raise
            text = f"the image {parent} exists, but has no snapshot {snapshot}"
            raise StorageError(Fault.MISSING, text) from error
    if not source.snapshot:
        pool.remove_snapshot(parent, snapshot)
    pool.grow(image, request.size_mb)


def _latest(pool: ManagedPool, source: ask.Source, like: Owner) -> str:
    """Return the volume that the same instance of the other service has used last."""
    found = [
        (image.claim.epoch, id_)
        for id_, image in _images(pool, source.service, _names(pool, source.service)).items()
        if image.claim is not None and image.claim.formatted and not image.claim.is_half_copy
        if image.usable or (image.displaced and not image.claim.removed)  # not an older one instead
        if (image.claim.owner.pod, image.claim.owner.path) == (like.pod, like.path)
        if not source.snapshot or any(each.name == source.snapshot for each in image.snapshots)
    ]
    if not found:
        named = f" with the snapshot {source.snapshot}" if source.snapshot else ""
        raise StorageError(
            Fault.MISSING,
            f"{source.service} has no volume {like.path} of {like.pod}{named} in this pool. Correct"
            " `clone` in svc.yml",
        )
    return max(found)[1]


def _take_snapshot(pool: ManagedPool, image: str, name: str) -> None:
    if not existing_claim(pool, image)[0].formatted:
        raise StorageError(Fault.REFUSED, f"{image} has no file system yet")
    taken = pool.snapshot_names(image)
    if len(taken) >= MOST_SNAPSHOTS and name not in taken:
        raise StorageError(Fault.REFUSED, too_many_snapshots(image.rpartition(".")[2], len(taken)))
    pool.take_snapshot(image, name)


def too_many_snapshots(volume_id: str, count: int) -> str:
    return (
        f"volume {volume_id} has {count} snapshots, and Linux cannot attach one with more than 510."
        f" Type `holdfast volumes destroy {volume_id}@NAME` for some, or lower `keep`"
    )


def _remove(pool: ManagedPool, image: str, request: ask.Remove) -> None:
    def removed(claim: Claim) -> Claim:
        if claim.epoch > request.epoch and not claim.removed:
            raise StorageError(
                Fault.STALE, f"{claim.host} has used {image} since the order, so it is kept"
            )
        return replace(claim, removed=True)

    if pool.read_claim(image)[0] is None:  # the claim also stops a Create that is still under way
        pool.write_claim(image, Claim(Owner("", "", "", ""), request.epoch, removed=True), 0)
    fence(pool, image, change_claim(pool, image, removed).clients)
    pool.remove(image)
