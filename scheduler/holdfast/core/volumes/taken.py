"""Finds how much disk each volume of a service takes, which can be more than svc.yml asks for."""

from holdfast.core.instances.volumes import volumes_of
from holdfast.core.records.sizes import ordered_size
from holdfast.core.records.stored_service import StoredService
from holdfast.service.policy.limits import Taken


def taken_disk(known: StoredService) -> Taken:
    """A MOUNT volume has a whole disk, whatever it asks for, so its real size is left out."""

    def taken(name: str, path: str) -> int:
        has = (v for v in volumes_of(known, known.pods.get(name)) if v.path == path and v.can_grow)
        return max([ordered_size(known.sizes, name, path), *(int(v.size_mb) for v in has)])

    return taken
