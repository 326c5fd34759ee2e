"""Holds the pod instances that Mesos shows as running, but that may not serve their clients.

An instance is *unready* if it no longer passes its readiness check. It is *overdue* if its executor
has missed the report that it sends once a minute, so that its agent may be down.

`gate.py`, which permits deliberate stops, counts these instances towards `max-unavailable`. But an
instance only counts against the stop of a healthier instance. Otherwise two unready instances would
block each other's restart for ever. The order is: serving, then overdue, then unready.
"""

from collections.abc import Collection, Mapping

from holdfast.core.records.ledger import Ledger
from holdfast.service.instance_names import type_of


class UnreliableInstances:
    """The unready and the overdue instances of a service at one moment."""

    def __init__(
        self, ledger: Ledger, unready: frozenset[str], overdue: Mapping[str, float]
    ) -> None:
        """`ledger` has the records of the service. Only the keys of `overdue` are used."""
        self._overdue_source = overdue
        """The mapping that was passed in, kept to compare its identity."""
        self.unready = unready
        """The names of the unready instances."""
        self.overdue = frozenset(overdue)
        """The names of the overdue instances."""
        self.by_type: dict[str, set[str]] = {}
        """The names from both sets that svc.yml still asks for, by pod type."""
        for name in self.unready | self.overdue:
            if ledger.position_if_wanted(name) is not None:
                self.by_type.setdefault(type_of(name), set()).add(name)

    def is_built_from(self, unready: frozenset[str], overdue: Mapping[str, float]) -> bool:
        """Return whether this object was built from these very objects, and so is still current."""
        return unready is self.unready and overdue is self._overdue_source

    def sets_counting_against(self, name: str) -> tuple[frozenset[str], ...]:
        """Return the sets that count as down when only the instance `name` is about to stop.

        The result is empty, or has `unready`, or has `unready` and then `overdue`.
        """
        if name in self.unready:
            return ()
        if name in self.overdue:
            return (self.unready,)
        return (self.unready, self.overdue)

    def is_limit_reached(self, limit: int, pod_type: str, down: Collection[str]) -> bool:
        """Return whether these instances of the type and those that are `down` reach `limit`."""
        unreliable = self.by_type.get(pod_type, set())
        if len(down) >= limit or len(unreliable) >= limit:
            return True  # saves building the union of large sets
        return len(unreliable.union(down)) >= limit
