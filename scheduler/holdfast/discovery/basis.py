"""Collects all that addresses depend on, so that they are listed again only after a change."""

from collections.abc import Iterable
from dataclasses import dataclass

from holdfast.core.view import View
from holdfast.discovery.instances import leader_of
from holdfast.discovery.leader_watch import Leaders, NotChecked, Undecided


@dataclass(frozen=True, slots=True)
class Basis:
    """The addresses and names are the same while this is equal. Unchanged parts are the same
    objects, so comparing them is cheap. It stands in for the `Leaders` that it was made from."""

    parts: tuple[object, ...]
    leaders: dict[tuple[str, str], str | None]
    passed: dict[tuple[str, str], frozenset[str]]

    def leader(self, service: str, endpoint: str) -> str | None:
        """Return the instance that led, None if none did. Raises Undecided."""
        if (service, endpoint) not in self.leaders:
            raise Undecided(endpoint)
        return self.leaders[service, endpoint]

    def passing(self, service: str, endpoint: str) -> frozenset[str]:
        """Return the ids of the tasks that pass `only-if`. Raises Undecided."""
        if (service, endpoint) not in self.passed:
            raise NotChecked(endpoint)
        return self.passed[service, endpoint]


def basis_of(views: Iterable[View], leaders: Leaders) -> Basis:
    """Return what the addresses of these services depend on now."""
    parts: list[object] = []
    known, passed = {}, {}
    for view in views:
        parts += (
            view.service,
            view.configs,
            view.launch_settings,
            view.admission_policy,
            view.name_clashes,
        )
        parts += (view.replicas, view.pods)
        for spec in view.service.endpoints:
            key = view.service.name, spec.name
            try:
                known[key] = leader_of(view, spec.name, leaders)
                if spec.only_if:
                    passed[key] = leaders.passing(*key)
            except Undecided:
                continue
    return Basis(tuple(parts), known, passed)
