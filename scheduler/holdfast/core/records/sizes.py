"""The stored requests for volume sizes that go beyond svc.yml.

A volume can be resized without an update of svc.yml, by an operator's command or by automatic
growth. The request is stored, and acts as a minimum size from then on. It is either for one
instance, under a key like `db-0/data`, or for all instances of a pod type, under `db/data`. The
request for an instance takes precedence. One record has all requests of a service.
"""

from collections.abc import Mapping
from dataclasses import dataclass
from typing import Any

from holdfast.service.instance_names import type_of
from holdfast.service.model import PodSpec

SIZES_PATH = "sizes"
"""The path of the record among the service's records in ZooKeeper."""


@dataclass(frozen=True, slots=True)
class SizeRequest:
    """A request for the minimum size of a volume."""

    size_mb: int
    at: float
    """When the size was requested, in seconds since the epoch."""
    shrinks: bool = False
    """Whether a larger volume must still be shrunk to this size, provided that its data fits."""


def size_key(owner: str, path: str) -> str:
    """Return the key of a request. `owner` is the name of an instance, or of a pod type."""
    return f"{owner}/{path}"


def size_request_for(sizes: Mapping[str, SizeRequest], name: str, path: str) -> SizeRequest | None:
    """Return the request that applies to a volume of the instance `name`; None if there is none."""
    return sizes.get(size_key(name, path)) or sizes.get(size_key(type_of(name), path))


def requested_size(sizes: Mapping[str, SizeRequest], name: str, path: str) -> int:
    """Return the size in MB that was requested for a volume of the instance; 0 if none was."""
    request = size_request_for(sizes, name, path)
    return request.size_mb if request else 0


def with_requested_sizes(spec: PodSpec, sizes: Mapping[str, SizeRequest], name: str) -> PodSpec:
    """Return `spec` with local volumes at least as large as was requested for the instance."""
    return spec.at_least(
        {volume.path: requested_size(sizes, name, volume.path) for volume in spec.volumes}
    )


def with_sizes_of_all_instances(spec: PodSpec, sizes: Mapping[str, SizeRequest]) -> PodSpec:
    """Return `spec` with the volume sizes that were requested for every instance of its type.

    Versions of svc.yml are compared in this form. Example: svc.yml says 10 GB, and an operator has
    resized all volumes to 20 GB. If svc.yml then changes to 20 GB, both versions compare as equal,
    and no instance restarts.
    """
    minimum_by_path = {}
    for volume in spec.volumes:
        type_request = sizes.get(size_key(spec.type, volume.path))
        if type_request is None:
            continue
        # A request for a single instance takes precedence, and may be smaller.
        instance_sizes = [
            request.size_mb
            for key, request in sizes.items()
            if _is_instance_key(key, spec.type, volume.path)
        ]
        minimum_by_path[volume.path] = min([type_request.size_mb, *instance_sizes])
    return spec.at_least(minimum_by_path)


def _is_instance_key(key: str, pod_type: str, path: str) -> bool:
    """Return whether the key is for the volume at `path` of a single instance of the pod type."""
    owner, _, key_path = key.partition("/")
    return key_path == path and owner != pod_type and type_of(owner) == pod_type


def sizes_to_json(sizes: Mapping[str, SizeRequest]) -> dict[str, Any]:
    """Return the JSON to store. A request is `[size, time]`, or `[size, time, true]` to shrink."""
    data = {}
    for key, request in sizes.items():
        data[key] = [request.size_mb, request.at]
        if request.shrinks:
            data[key].append(True)
    return data


def sizes_from_json(data: Mapping[str, Any]) -> dict[str, SizeRequest]:
    """Read the stored record. Raises TypeError or ValueError if the record is damaged."""
    return {
        key: SizeRequest(int(size_mb), float(at), shrinks=bool(shrink_flag))
        for key, (size_mb, at, *shrink_flag) in data.items()
    }
