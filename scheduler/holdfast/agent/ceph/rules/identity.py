"""Ties a claim to one image. A name proves nothing: an older copy can be imported under it."""

from __future__ import annotations

import shlex
from dataclasses import replace

from holdfast.agent.ceph.rules.claim import Claim
from holdfast.agent.ceph.rules.faults import Fault, StorageError
from holdfast.agent.ceph.rules.fence import change_claim, existing_claim, fence
from holdfast.agent.ceph.rules.ports import Pool


def is_another(claim: Claim | None, found: str | None) -> bool:
    """`found` is the id of the image that has the name. An incomplete claim has no id yet."""
    return claim is not None and found is not None and claim.image_id not in ("", found)


def why_displaced(pool: Pool, image: str, claim: Claim | None, found: str | None) -> str:
    """Return what has become of the claim's image, with the remedy; "" if nothing is known."""
    if claim is None or claim.image_id in ("", found):
        return ""
    rename = f"rbd rename {pool.name}/{image} {pool.name}/other.{found}"
    restore = f"rbd trash restore {pool.name}/{claim.image_id}"
    if claim.removed:
        text = "the volume was destroyed, and another image has its name"
        return f"{text}. To keep that apart, type `{rename}`" if found else ""
    is_in_trash = pool.is_in_trash(claim.image_id)
    name = None if is_in_trash else pool.name_of(claim.image_id)
    back = ""
    if name not in (None, image):
        back = f"rbd rename {shlex.quote(f'{pool.name}/{name}')} {pool.name}/{image}"
    if found is None and is_in_trash:
        return f"its image is in the trash. Type `{restore}`"
    if found is None:
        return back and f"its image was renamed. Type `{back}`"
    accept = (
        "To give up its data for that of the other image, type `holdfast storage accept"
        f" {pool.storage} {image} --confirm {image}` on an agent"
    )
    if is_in_trash:
        return (
            "another image has its name, and its own is in the trash. To return to that, type"
            f" `{rename}` and `{restore}`. {accept}"
        )
    if back:
        return (
            "another image has its name, and its own was renamed. To return to that, type"
            f" `{rename}` and `{back}`. {accept}"
        )
    return (
        f"another image has its name, and its own (id {claim.image_id}) is not in the pool."
        f" {accept}"
    )


def refuse_another(pool: Pool, image: str) -> None:
    """Raise REFUSED if the name leads to another image than that of its claim."""
    claim, found = pool.read_claim(image)[0], pool.image_id(image)
    if is_another(claim, found):
        why = why_displaced(pool, image, claim, found)
        raise StorageError(Fault.REFUSED, f"{image} is left as it is: {why}")


def accept(pool: Pool, image: str) -> Claim:
    """Make the image that has the name the volume, and return the claim as it was before.

    A client of the former image is cut off: nobody would ever read what it writes.
    """
    before, found = existing_claim(pool, image)[0], pool.image_id(image)
    if before.removed or not before.complete or found is None:
        state = "was destroyed" if before.removed else "has no complete image"
        raise StorageError(Fault.MISSING, f"the volume of {image} {state}")

    def accepted(claim: Claim) -> Claim:
        if claim != before:
            raise StorageError(Fault.STALE, f"the claim of {image} has just changed. Try again")
        return replace(claim, image_id=found or "", formatted=True, clients=())

    if is_another(before, found):
        fence(pool, image, before.clients)
        change_claim(pool, image, accepted)
    return before
