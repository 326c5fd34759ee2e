"""Makes an image that was imported under the name of a volume that volume."""

from __future__ import annotations

import argparse
from typing import Sequence

from holdfast.agent.ceph import check, installed, names
from holdfast.agent.ceph.places import own_file
from holdfast.agent.ceph.rules import identity
from holdfast.agent.ceph.rules.faults import Fault, StorageError


def run(arguments: Sequence[str]) -> int:
    parser = argparse.ArgumentParser(f"{own_file().name} accept", description=__doc__)
    parser.add_argument("name", metavar="CLASS")
    parser.add_argument("image", metavar="IMAGE")
    parser.add_argument("--confirm", metavar="IMAGE", help="give up the data of the previous image")
    parser.add_argument("--dry-run", action="store_true", help="show what would happen")
    parser.add_argument("--yes", action="store_true", help=argparse.SUPPRESS)
    given = parser.parse_args(arguments)
    for name, form in ((given.name, names.CLASS_NAME), (given.image, names.CEPH_NAME)):
        if not form.fullmatch(name):
            parser.error(f"{name!r} is no name: expected {names.ALLOWED}")
    check.require_root()
    pool, _ = installed.connect(given.name)
    found = pool.image(given.image)
    if found.claim is None or found.size_mb is None:
        why = f"the pool {pool.name} has no image {given.image} with a claim"
        raise StorageError(Fault.MISSING, found.unreadable or why)
    if found.usable:
        print(f"{given.image} is the image of its volume already.")
        return 0
    if found.flaw:
        raise StorageError(Fault.REFUSED, found.flaw)
    if clients := ", ".join(pool.watchers(given.image).values()):
        raise StorageError(Fault.REFUSED, f"{clients} has {given.image} open. Close it first")
    owner = found.claim.owner
    volume = f"volume {owner.path} of {owner.pod} of {owner.service}"
    effect = (
        f"{volume} would continue with the data of this image, without all that only its previous"
        " image has"
    )
    if given.dry_run:
        print(f"Dry run: {effect}.")
        return 0
    if not given.yes and given.confirm != given.image:
        why = f"{effect}. If you want that, add --confirm {given.image}"
        raise StorageError(Fault.REFUSED, why)
    former = identity.accept(pool, given.image).image_id
    print(f"{given.image} is now {volume}. The image with the id {former} is no longer used.")
    return 0
