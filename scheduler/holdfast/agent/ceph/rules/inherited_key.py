"""A clone has the blocks of its original, so it has its encryption and needs its key."""

from __future__ import annotations

from dataclasses import replace

from holdfast.agent.ceph.rules.claim import KeyName
from holdfast.agent.ceph.rules.faults import Fault, StorageError
from holdfast.agent.ceph.rules.fence import change_claim
from holdfast.agent.ceph.rules.ports import Pool
from holdfast.agent.ceph.rules.requests import Create


def inherit_key(pool: Pool, image: str, parent: str, request: Create) -> None:
    """Name the key in the claim before the clone exists. Raises REFUSED if the clone would not be
    encrypted as it was asked for, or could not be read."""
    original = pool.read_claim(parent)[0]
    if original is None and request.encryption is not None:
        raise StorageError(Fault.MISSING, f"the pool has no claim for the image {parent}")
    has = original.encryption if original is not None else None
    if why := why_not_cloned(has, request):
        raise StorageError(Fault.REFUSED, f"its original {parent} {why}")
    if has is not None and request.encryption is not None:
        name = replace(request.encryption, origin=has.origin)
        change_claim(pool, image, lambda c: c if c.complete else replace(c, encryption=name))


def why_not_cloned(has: KeyName | None, request: Create) -> str:
    """Return what is wrong with an original that `has` this key; "" if nothing is."""
    asked = request.encryption
    if has is None and asked is None:
        return ""
    if has is None:
        return (
            "is not encrypted, and a clone would not be either. Encrypt that first, or restore a"
            " backup of it in the place of `clone`"
        )
    if asked is None or bool(asked.secret) != bool(has.secret):
        how = f"{{secret: NAME}}`, with the value of {has.secret}" if has.secret else "true`"
        return f"is encrypted, and a clone has the same key. Give the volume `encryption: {how}"
    if not has.secret and has.origin not in request.keys:
        return (
            "is encrypted with a key that this scheduler does not have. Run both services under one"
            " scheduler with --multi, or restore a backup of it in the place of `clone`"
        )
    return ""
