"""The steps of an agent: it takes a volume over, and gives it back.

A client is named in the claim before it writes, and is named there only while its epoch is the
latest. So a later attach either finds it there and blocks it, or has made its entry fail. That
needs no clock and no answer of the former machine.

The steps are generators. Each yields the seconds to wait before the next step, mostly 0; the
simulation lets other things happen there.
"""

from __future__ import annotations

from dataclasses import replace
from typing import Generator, Iterator

from holdfast.agent.ceph.rules.attachment import Attachment
from holdfast.agent.ceph.rules.claim import Claim
from holdfast.agent.ceph.rules.faults import Fault, StorageError
from holdfast.agent.ceph.rules.fence import change_claim, existing_claim, fence
from holdfast.agent.ceph.rules.identity import is_another
from holdfast.agent.ceph.rules.ports import Host, Pool

LOOK_SECONDS = 0.1


def attach(wanted: Attachment, pool: Pool, host: Host) -> Iterator[float]:
    """Mount the volume. Raises StorageError, and leaves nothing mounted then.

    Calls for one attachment must not overlap. A further one, as for each container of a pod with
    an image, finds the first one's mount.
    """
    if host.is_mounted(wanted):
        require_own(existing_claim(pool, wanted.image)[0], wanted)
        return
    host.release(wanted)  # what an interrupted call has left
    try:
        yield from _take_over(wanted, pool, host)
    except StorageError as error:
        address = host.release(wanted)
        if address is not None and error.fault is not Fault.UNREACHABLE:
            try:
                leave_claim(wanted.image, address, pool)
            except StorageError as later:  # the next launch blocks it; the cause matters more
                raise error from later
        raise


def _take_over(wanted: Attachment, pool: Pool, host: Host) -> Iterator[float]:
    image = wanted.image
    found = pool.image_id(image)
    before = pool.read_claim(image)[0]
    require_image(before, wanted, found)
    require_kind(before, wanted)
    former = change_claim(pool, image, lambda claim: with_epoch(claim, wanted, host.name)).clients
    yield 0
    staying = yield from _await_release(wanted, pool, former)
    host.prepare(wanted)
    fence(pool, image, staying)
    yield 0
    address = host.map(wanted)
    yield 0
    claim = change_claim(pool, image, lambda claim: with_client(claim, wanted, address))
    for each in (found, pool.image_id(image)):  # the name led there before and after `map`
        require_image(claim, wanted, each)
    yield 0
    if needs_format(claim, wanted):
        host.format(wanted)
        yield 0
        change_claim(pool, image, lambda claim: replace(require_own(claim, wanted), formatted=True))
        yield 0
    host.mount(wanted, was_cut_off=bool(staying))


def _await_release(
    wanted: Attachment, pool: Pool, former: tuple[str, ...]
) -> Generator[float, None, tuple[str, ...]]:
    """Return the former clients that do not leave in time. The new epoch lets no other one in."""
    for _ in range(int(wanted.patience / LOOK_SECONDS)):
        if not former:
            break
        yield LOOK_SECONDS
        claim = require_own(existing_claim(pool, wanted.image)[0], wanted)
        former = tuple(each for each in former if each in claim.clients)
    return former


def with_epoch(claim: Claim, wanted: Attachment, host: str) -> Claim:
    """Return the claim of this launch. Two launches never share an epoch, whatever the records."""
    if claim.removed or not claim.complete:
        state = "was destroyed" if claim.removed else "is not created yet"
        raise StorageError(Fault.MISSING, f"the volume {wanted.volume_id} {state}")
    if claim.epoch >= wanted.epoch:
        return require_own(claim, wanted)
    return replace(claim, epoch=wanted.epoch, launch=wanted.launch, host=host)


def with_client(claim: Claim, wanted: Attachment, address: str) -> Claim:
    """Return the claim with this client. Those that it named at the same epoch are blocked."""
    return replace(require_own(claim, wanted), clients=(address,))


def require_own(claim: Claim, wanted: Attachment) -> Claim:
    """Return the claim if it is that of this launch."""
    if claim.removed or (claim.epoch, claim.launch) != (wanted.epoch, wanted.launch):
        where = f" on {claim.host}" if claim.host else ""
        raise StorageError(
            Fault.STALE,
            f"the volume {wanted.volume_id} has epoch {claim.epoch}{where}, so this launch with"
            f" epoch {wanted.epoch} does not get it",
        )
    return claim


def require_image(claim: Claim | None, wanted: Attachment, found: str | None) -> None:
    """`found` is the id of the image that has the volume's name."""
    name = f"{wanted.pool}/{wanted.image}"
    if found is None:
        raise StorageError(Fault.MISSING, f"the image {name} does not exist, so nothing starts")
    if is_another(claim, found):
        raise StorageError(
            Fault.MISSING,
            f"{name} is another image than the one that was made for the volume, so nothing starts."
            " `holdfast conditions` has the remedy",
        )


def require_kind(claim: Claim | None, wanted: Attachment) -> None:
    """Both records must agree on encryption, before anybody is cut off or anything is formatted."""
    if claim is not None and not claim.removed and bool(claim.encryption) != wanted.encrypted:
        has, asked = ("plain", "an encrypted") if wanted.encrypted else ("encrypted", "a plain")
        raise StorageError(
            Fault.DAMAGED,
            f"the claim of volume {wanted.volume_id} says that it is {has}, but the launch is for"
            f" {asked} one. It is left as it is",
        )


def needs_format(claim: Claim, wanted: Attachment) -> bool:
    """Both records must say that there is no data. How the device looks says nothing."""
    if not claim.formatted and not wanted.may_format:
        raise StorageError(
            Fault.DAMAGED,
            f"the volume {wanted.volume_id} has had data, but its claim says that it was never"
            " formatted. It is left as it is",
        )
    return not claim.formatted


def leave_claim(image: str, address: str, pool: Pool) -> None:
    """Take a client that has ended out of the claim, so that the next launch need not block it."""

    def without(claim: Claim) -> Claim:
        return replace(claim, clients=tuple(each for each in claim.clients if each != address))

    change_claim(pool, image, without)
