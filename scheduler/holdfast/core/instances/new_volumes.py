"""Sizes the next volumes of an instance, and says in what they fall short of its present ones."""

from collections.abc import Iterator

from holdfast.agent.ceph.rules.state import FILES_PER_MB
from holdfast.core.evidence.known import Evidence
from holdfast.core.instances.volumes import AnyVolume, volumes_of
from holdfast.core.records.ledger import Ledger
from holdfast.core.records.pods import Pod
from holdfast.core.records.sizes import OrderedSize, ordered_size, size_key
from holdfast.core.records.stored_service import StoredService
from holdfast.service.model import PodSpec


def files_of(evidence: Evidence, volume: AnyVolume) -> int:
    """Return the number of its files. It is 0 unless the volume has a file system of its own."""
    measured = evidence.volumes.get(volume.id)
    if measured is None or not volume.has_own_file_system:
        return 0
    return measured.inodes - measured.inodes_free


def shortfalls(
    known: StoredService, evidence: Evidence, name: str, copied: bool = False
) -> Iterator[str]:
    """Yield a sentence for each new volume that would be plain, smaller or short of inodes.

    Every command that gives the instance new volumes says these, and so does its question. A
    volume that is `copied` by a move gets the size that its files need.
    """
    pod = known.pods.get(name)
    spec = next((each for each in known.service.pods if pod and each.type == pod.type), None)
    if pod is None or spec is None:
        return
    sizes = {each.path: each.size_mb for each in spec.all_volumes}
    converts = copied and name in known.moves and bool(known.moves[name].storage)
    for volume in volumes_of(known, pod):
        if volume.path not in sizes:
            continue
        subject = f"The new volume {volume.path} of {name}"
        size = max(sizes[volume.path], ordered_size(known.sizes, name, volume.path))
        encrypted = spec.encryptions[volume.path] is not None
        if volume.encryption is not None and not encrypted:
            yield f"{subject} is NOT encrypted, because svc.yml no longer asks for that"
        if not converts and _keeps_size(volume, spec):
            size = max(size, int(volume.size_mb))
        elif size < int(volume.size_mb):
            yield (
                f"{subject} may be SMALLER: the present one has {volume.size_mb:.0f} MB, and"
                f" only {size} MB are asked for"
            )
        files, most = files_of(evidence, volume), size * FILES_PER_MB
        if encrypted and spec.data_outlives_agent and files > most and not copied:
            yield (
                f"{subject} has inodes for only {most} files, and the present one has {files}"
                " files. A larger `size` in svc.yml gives it more inodes"
            )


def next_sizes(ledger: Ledger, name: str, spec: PodSpec) -> dict[str, int]:
    """Return by path the MB of the volumes that a replacement or a restore gives the instance."""
    has = volumes_of(ledger, ledger.pods.get(name))
    kept = {each.path: int(each.size_mb) for each in has if _keeps_size(each, spec)}
    return {
        each.path: max(each.size_mb, ledger.ordered_size(name, each.path), kept.get(each.path, 0))
        for each in spec.all_volumes
    }


def keep_sizes(ledger: Ledger, pod: Pod) -> None:
    """Store the sizes that its successor inherits, because the same data comes onto its volumes."""
    for spec in (each for each in ledger.service.pods if each.type == pod.type):
        sizes = next_sizes(ledger, pod.name, spec)
        for each in spec.all_volumes:
            if sizes[each.path] > max(each.size_mb, ledger.ordered_size(pod.name, each.path)):
                order = OrderedSize(sizes[each.path], 0.0)
                ledger.put_sizes({size_key(pod.name, each.path): order})


def _keeps_size(volume: AnyVolume, spec: PodSpec) -> bool:
    """Return whether its successor inherits its size, which a conversion never does."""
    return spec.data_outlives_agent if volume.outlives_agent else volume.can_grow


def warnings(ledger: Ledger, name: str, copied: bool = False) -> str:
    """Return the `shortfalls` as the end of an answer."""
    found = shortfalls(ledger, ledger.observed.evidence, name, copied)
    return "".join(f". {sentence}" for sentence in found)
