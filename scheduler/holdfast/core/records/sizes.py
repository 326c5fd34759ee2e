"""The sizes that were ordered for volumes, beyond what svc.yml asks for."""

from collections.abc import Mapping
from dataclasses import dataclass
from typing import Any

from holdfast.service.instance_names import type_of
from holdfast.service.model import PodSpec

SIZES_PATH = "sizes"


@dataclass(frozen=True, slots=True)
class OrderedSize:
    """The least size of a volume, in MB, as ordered at that time (seconds since the epoch).

    While it `shrinks` the volume is to be made as small as that, if its data fits.
    """

    size_mb: int
    at: float
    shrinks: bool = False


def size_key(owner: str, path: str) -> str:
    """Return the key of a volume in the record. `owner` is a pod instance, or a pod type for all of
    its instances.
    """
    return f"{owner}/{path}"


def order_of(sizes: Mapping[str, OrderedSize], name: str, path: str) -> OrderedSize | None:
    """Return the order for the volume of an instance, or else that for all of its type."""
    return sizes.get(size_key(name, path)) or sizes.get(size_key(type_of(name), path))


def ordered_size(sizes: Mapping[str, OrderedSize], name: str, path: str) -> int:
    """Return the size of that order in MB, or 0 without an order."""
    order = order_of(sizes, name, path)
    return order.size_mb if order else 0


def as_ordered(spec: PodSpec, sizes: Mapping[str, OrderedSize], name: str) -> PodSpec:
    """Return the pod as that instance is to be: with volumes at least as large as ordered."""
    return spec.at_least({v.path: ordered_size(sizes, name, v.path) for v in spec.volumes})


def as_all_are(spec: PodSpec, sizes: Mapping[str, OrderedSize]) -> PodSpec:
    """Return the pod with the least sizes that were ordered for all of its instances.

    They have such volumes already: none restarts when svc.yml catches up with an order.
    """
    least = {}
    for volume in spec.volumes if sizes else ():
        order = sizes.get(size_key(spec.type, volume.path))
        own = (each for key, each in sizes.items() if _is_key_of(key, spec.type, volume.path))
        if order is not None:
            least[volume.path] = min(each.size_mb for each in (order, *own))
    return spec.at_least(least)


def _is_key_of(key: str, pod_type: str, path: str) -> bool:
    """Return whether it is the key of a single instance of the type."""
    owner, _, of = key.partition("/")
    return of == path and owner != pod_type and type_of(owner) == pod_type


def sizes_to_json(sizes: Mapping[str, OrderedSize]) -> dict[str, Any]:
    """Return the record; `sizes_from_json` is its inverse."""
    return {
        key: [each.size_mb, each.at, *([True] if each.shrinks else [])]
        for key, each in sizes.items()
    }


def sizes_from_json(data: Mapping[str, Any]) -> dict[str, OrderedSize]:
    """Raises TypeError or ValueError when `data` is not such a record."""
    return {
        key: OrderedSize(int(size), float(at), bool(shrinks))
        for key, (size, at, *shrinks) in data.items()
    }
