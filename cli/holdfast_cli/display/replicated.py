"""Puts replicated volumes and their storage into words."""

from collections.abc import Mapping
from typing import Any

Body = Mapping[str, Any]


def place(volume: Body) -> str:
    """Return where the data of a volume of `/v1/volumes` is."""
    if "replicated" in volume:
        return f"in storage {volume['replicated']['storage']['name']}"
    return f"on agent {volume['agent']}"


def copies(storage: Body) -> str:
    """Return `3 of 3`; with a `?` if Ceph does not tell."""
    if storage["copies_wanted"] is None:
        return "?"
    return (
        f"{'?' if storage['copies'] is None else storage['copies']} of {storage['copies_wanted']}"
    )


def zones(storage: Body) -> str:
    """Return the zones with their share unless that is a whole copy."""
    shares = storage["zones"].items()
    return ", ".join(name if share >= 1 else f"{name} ({share:.0%})" for name, share in shares)


def in_one_line(storage: Body) -> str:
    """Return how a storage class is."""
    parts = [storage["health"]]
    if storage["copies_wanted"] is not None:
        where = f" in zones {zones(storage)}" if storage["zones"] else ""
        parts += [f"{copies(storage)} copies{where}", f"{storage['used']:.0%} used"]
    return f"{storage['name']}: {'; '.join(parts)}"
