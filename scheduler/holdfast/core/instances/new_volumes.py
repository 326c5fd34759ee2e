"""Sizes the next volumes of a pod instance, and warns if they are worse than the present ones.

A replacement, a restore and a move give an instance new volumes, which follow the current svc.yml.
The present volumes may be larger, or may be encrypted although svc.yml no longer asks for that.

The size of a new volume is the largest of these: the size in svc.yml, a size that was requested for
this instance (by a resize), and the present size if the new volume inherits it (`_inherits_size`).

A volume is *local* (a persistent volume on one agent) or *replicated* (an image in Ceph, which
outlives its agent). A *conversion* is a move from one kind to the other. The *ledger* has the
records of the service, and the *evidence* has the measurements that executors have reported.
"""

from collections.abc import Iterator

from holdfast.agent.ceph.rules.state import FILES_PER_MB
from holdfast.core.evidence.service_evidence import Evidence
from holdfast.core.instances.volumes import AnyVolume, volumes_of
from holdfast.core.records.ledger import Ledger
from holdfast.core.records.pods import Pod
from holdfast.core.records.sizes import SizeRequest, requested_size, size_key
from holdfast.core.records.stored_service import StoredService
from holdfast.service.model import PodSpec


def new_volume_warnings(
    records: StoredService, evidence: Evidence, name: str, copied: bool = False
) -> Iterator[str]:
    """Yield a warning for each new volume that would be unencrypted, smaller or short of inodes.

    Each command that gives the instance new volumes shows these warnings, both in its request for
    confirmation and in its reply. `copied` means that a move copies the data. A move sizes a volume
    for its number of files, so inodes are no problem then.
    """
    pod = records.pods.get(name)
    if pod is None:
        return
    spec = next((spec for spec in records.service.pods if spec.type == pod.type), None)
    if spec is None:
        return
    defined_mb_by_path = {volume.path: volume.size_mb for volume in spec.all_volumes}
    # Only the record of a move that is a conversion names a `storage`.
    is_conversion = copied and name in records.moves and bool(records.moves[name].storage)
    for volume in volumes_of(records, pod):
        if volume.path not in defined_mb_by_path:
            continue
        subject = f"The new volume {volume.path} of {name}"

        will_be_encrypted = spec.encryptions[volume.path] is not None
        if volume.encryption is not None and not will_be_encrypted:
            yield f"{subject} is NOT encrypted, because svc.yml no longer asks for that"

        requested_mb = requested_size(records.sizes, name, volume.path)
        new_mb = max(defined_mb_by_path[volume.path], requested_mb)
        if not is_conversion and _inherits_size(volume, spec):
            new_mb = max(new_mb, int(volume.size_mb))
        elif new_mb < int(volume.size_mb):
            yield (
                f"{subject} may be SMALLER: the present one has {volume.size_mb:.0f} MB, and"
                f" only {new_mb} MB are asked for"
            )

        # The number of inodes of an encrypted replicated volume follows from its size.
        # `data_outlives_agent` means that the pod type has replicated volumes.
        has_inode_limit = will_be_encrypted and spec.data_outlives_agent
        file_count = count_files(evidence, volume)
        max_files = new_mb * FILES_PER_MB
        if has_inode_limit and file_count > max_files and not copied:
            yield (
                f"{subject} has inodes for only {max_files} files, and the present one has"
                f" {file_count} files. A larger `size` in svc.yml gives it more inodes"
            )


def warnings_suffix(ledger: Ledger, name: str, copied: bool = False) -> str:
    """Return the `new_volume_warnings` as text to append to a reply; "" if there are none."""
    sentences = new_volume_warnings(ledger, ledger.observed.evidence, name, copied)
    return "".join(f". {sentence}" for sentence in sentences)


def next_sizes(ledger: Ledger, name: str, spec: PodSpec) -> dict[str, int]:
    """Return the size in MB, by path, of the volumes that a replacement or a restore creates."""
    inherited_mb_by_path = {
        volume.path: int(volume.size_mb)
        for volume in volumes_of(ledger, ledger.pods.get(name))
        if _inherits_size(volume, spec)
    }
    sizes = {}
    for volume_spec in spec.all_volumes:
        path = volume_spec.path
        requested_mb = ledger.requested_size(name, path)
        sizes[path] = max(volume_spec.size_mb, requested_mb, inherited_mb_by_path.get(path, 0))
    return sizes


def store_inherited_sizes(ledger: Ledger, pod: Pod) -> None:
    """Store the inherited sizes as requested sizes, before the instance leaves its volumes.

    The new volumes need the same room, because the same data comes onto them.
    """
    spec = next((spec for spec in ledger.service.pods if spec.type == pod.type), None)
    if spec is None:
        return
    sizes = next_sizes(ledger, pod.name, spec)
    for volume_spec in spec.all_volumes:
        path = volume_spec.path
        mb_without_inheritance = max(volume_spec.size_mb, ledger.requested_size(pod.name, path))
        if sizes[path] > mb_without_inheritance:
            # The second argument is the time of the request, which an inherited size does not have.
            ledger.put_sizes({size_key(pod.name, path): SizeRequest(sizes[path], 0.0)})


def count_files(evidence: Evidence, volume: AnyVolume) -> int:
    """Return the number of files in a volume; 0 unless it has a measured file system of its own."""
    measurement = evidence.volumes.get(volume.id)
    if measurement is None or not volume.has_own_file_system:
        return 0
    return measurement.inodes - measurement.inodes_free


def _inherits_size(volume: AnyVolume, spec: PodSpec) -> bool:
    """Return whether the volume that succeeds `volume` gets at least the same size.

    A replicated volume passes its size on if `spec` still asks for replicated volumes. A local
    volume does if it can grow, which all but MOUNT disks can.
    """
    if volume.outlives_agent:
        return spec.data_outlives_agent
    return volume.can_grow
