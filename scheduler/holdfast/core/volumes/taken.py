"""Computes how much disk the volumes of a service take, for the disk limit of the site's policy.

A volume can be larger than svc.yml says, because an operator or a `grow` rule has enlarged it.
"""

from holdfast.core.instances.volumes import volumes_of
from holdfast.core.records.sizes import requested_size
from holdfast.core.records.stored_service import StoredService
from holdfast.service.policy.limits import Taken


def taken_disk(state: StoredService) -> Taken:
    """Return a function that gives the MB of a volume, by its instance's name and its path.

    That is the larger of the volume's present size and the size that was requested for it. The
    present size of a MOUNT volume does not count: it has an entire disk, whatever it asks for.
    """

    def taken_mb(name: str, path: str) -> int:
        sizes = [requested_size(state.sizes, name, path)]
        for volume in volumes_of(state, state.pods.get(name)):
            if volume.path == path and volume.can_grow:
                sizes.append(int(volume.size_mb))
        return max(sizes)

    return taken_mb
