"""The collection of a framework's services, with summaries that save a scan of all services.

A framework can have hundreds of services, and most steps of the scheduler concern only a few. So
questions such as "which services use this role?" are answered from summaries. `cores.py` keeps the
summaries current: it calls `refresh` after anything was done with a service.
"""

import itertools
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass

from immutables import Map

from holdfast.core.framework.guard import exclusive_names
from holdfast.core.framework.service import HostedService
from holdfast.core.records.ledger import Ledger
from holdfast.service.hosted import Hosted
from holdfast.service.instance_names import task_prefix
from holdfast.service.model import ServiceSpec


@dataclass(frozen=True, slots=True)
class _DefinitionSummary:
    """A service's definition and roles at its last refresh, and the names that follow from them."""

    spec: ServiceSpec
    """The parsed svc.yml."""
    roles: tuple[str, ...]
    """The Mesos roles for which the service takes offers."""
    exclusive_names: frozenset[str]
    """The task id prefix, roles, DNS names and other names over which services can conflict."""


class HostedServices(Mapping[str, HostedService]):
    """All services by name, in the order in which they were added.

    `by_role`, `hosted`, `roles` and `_suppressed` are replaced and never changed in place, because
    other threads read them.
    """

    def __init__(self) -> None:
        self._services: dict[str, HostedService] = {}
        self._positions: dict[str, int] = {}
        """By name, a number that is higher for a service that was added later."""
        self._position_counter = itertools.count()
        self._summaries: dict[str, _DefinitionSummary] = {}
        self._by_task_prefix: dict[str, list[str]] = {}
        """By the prefix of task ids, such as `db__`, the services that use the prefix."""
        self._suppressed: Map[str, tuple[str, ...]] = Map()
        """The services that want no offers, each with its roles."""
        self.ledgers: dict[str, Ledger] = {}
        """Each service's ledger: its records in memory."""
        self.by_role: Mapping[str, tuple[str, ...]] = {}
        """By Mesos role, the services that use the role."""
        self.hosted: Mapping[str, Hosted] = {}
        """The svc.yml of each service that an operator has added."""
        self.roles: tuple[str, ...] = ()
        """The roles of all services, sorted."""
        self.in_first_deployment: set[str] = set()
        """The services that have never been completely deployed, and are not being uninstalled."""
        self.uninstalling: set[str] = set()
        """The services that are being uninstalled."""
        self.restoring: set[str] = set()
        """The services in which an instance is being restored from a backup."""
        self.redefined: dict[str, None] = {}
        """The services that were added or removed, or whose definition or roles have changed. This
        is an ordered set, which `hosting.py` reads and clears."""
        self.with_outdated_view: dict[str, None] = {}
        """The services that may have changed since their snapshot for the API was made. This is an
        ordered set, which `service_views.py` reads and clears."""

    def __getitem__(self, name: str) -> HostedService:
        return self._services[name]

    def __iter__(self) -> Iterator[str]:
        return iter(self._services)

    def __len__(self) -> int:
        return len(self._services)

    def add(self, service: HostedService) -> None:
        name = service.name
        self._services[name] = service
        self.ledgers[name] = service.ledger
        self._positions[name] = next(self._position_counter)
        self._by_task_prefix.setdefault(task_prefix(name), []).append(name)
        self.refresh(service)

    def remove(self, name: str) -> None:
        del self._services[name]
        del self.ledgers[name]
        del self._positions[name]
        self._by_task_prefix[task_prefix(name)].remove(name)
        self._change_roles(name, self._summaries.pop(name).roles, ())
        self.hosted = {other: hosted for other, hosted in self.hosted.items() if other != name}
        if name in self._suppressed:
            self._suppressed = self._suppressed.delete(name)
        self.in_first_deployment.discard(name)
        self.uninstalling.discard(name)
        self.restoring.discard(name)
        self.redefined[name] = None
        self.with_outdated_view[name] = None

    def refresh(self, service: HostedService) -> None:
        """Bring all summaries up to date for this service."""
        name = service.name
        ledger = service.ledger
        self.with_outdated_view[name] = None
        previous = self._summaries.get(name)
        if (
            previous is None
            or previous.spec is not ledger.service
            or previous.roles != service.roles
        ):
            names = exclusive_names(ledger.service, service.roles)
            self._summaries[name] = _DefinitionSummary(ledger.service, service.roles, names)
            self._change_roles(name, previous.roles if previous else (), service.roles)
            self.redefined[name] = None
        if service.hosted is not None and service.hosted is not self.hosted.get(name):
            self.hosted = {**self.hosted, name: service.hosted}
        if service.core.suppressed:
            self._suppressed = self._suppressed.set(name, service.roles)
        elif name in self._suppressed:
            self._suppressed = self._suppressed.delete(name)
        _set_membership(self.in_first_deployment, name, service.is_in_first_deployment)
        _set_membership(self.uninstalling, name, ledger.uninstalling is not None)
        _set_membership(self.restoring, name, bool(ledger.index.restore_sources))

    def _change_roles(
        self, name: str, old_roles: tuple[str, ...], new_roles: tuple[str, ...]
    ) -> None:
        """Update `by_role` and `roles` for the service `name`."""
        if new_roles == old_roles:
            return
        by_role = dict(self.by_role)
        for role in {*old_roles, *new_roles}:
            users = [user for user in by_role.pop(role, ()) if user != name]
            if role in new_roles:
                users.append(name)
            if users:
                by_role[role] = tuple(users)
        roles = tuple(sorted(by_role))
        self.by_role = by_role
        self.roles = roles

    @property
    def suppressed_roles(self) -> tuple[str, ...]:
        """The roles for which no service wants offers. Any thread may read this."""
        return tuple(role for role in self.roles if not self.wanting_offers(role))

    def wanting_offers(self, role: str) -> list[str]:
        """Return the services that want offers for the role."""
        return [name for name in self.by_role.get(role, ()) if name not in self._suppressed]

    def roles_wanted_by_others(self, service: HostedService) -> list[str]:
        """Return the roles of the service for which another service wants offers."""
        return [role for role in service.roles if set(self.wanting_offers(role)) - {service.name}]

    def not_uninstalling(self) -> list[str]:
        """Return the services that are not being uninstalled."""
        return [name for name in self._services if name not in self.uninstalling]

    def oldest_first(self, names: set[str]) -> list[str]:
        """Return these services in the order in which they were added."""
        return sorted(names, key=self._positions.__getitem__)

    def with_id_prefix_of(self, task_or_executor_id: str) -> Sequence[str]:
        """Return the services whose ids begin like this id, up to its first `__`."""
        return self._by_task_prefix.get(f"{task_or_executor_id.partition('__')[0]}__", ())

    def owner_of(self, task_id: str) -> str | None:
        """Return the service whose records have the task.

        If no records have the task, return the service that the id's prefix names, or else None.
        """
        likely_owners = self.with_id_prefix_of(task_id)
        for name in itertools.chain(likely_owners, self._services):
            if task_id in self.ledgers[name].index.task_owners:
                return name
        return likely_owners[0] if likely_owners else None

    def using_any_name(self, names: frozenset[str]) -> set[str]:
        """Return the services that have one of these names among their `exclusive_names`."""
        return {
            service
            for service, summary in self._summaries.items()
            if not names.isdisjoint(summary.exclusive_names)
        }


def _set_membership(names: set[str], name: str, is_member: bool) -> None:
    if is_member:
        names.add(name)
    else:
        names.discard(name)
