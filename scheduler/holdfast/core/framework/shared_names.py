"""Finds names that two services of a framework share, although their service names differ.

DNS names, load balancer names and other names are derived from a service's name, and the derivation
can lose information. For example, the services `team/db` and `teamdb` get the same DNS domain.

- `derived_names` lets `guard.py` refuse a new definition (a svc.yml) that would cause such a clash.
- `NameClashes` finds the clashes that exist anyway, such as between services that were stored
  without that check. Clients reach no service under a shared name, and the operator gets a warning.
"""

from collections.abc import Iterator, Mapping
from typing import NamedTuple

from holdfast.core import effects as ef
from holdfast.service.external_volumes import external_volume_name
from holdfast.service.instance_names import service_key
from holdfast.service.model import ServiceSpec
from holdfast.service.name_clashes import dns_label, endpoint_uses, task_uses
from holdfast.service.task_env import Domains, service_domain

_PLACEHOLDER_DOMAINS = Domains(tasks="*", vips="*")
"""Stands for the scheduler's DNS suffixes. They are the same for all services."""


def backend_name(service: str, endpoint: str) -> str:
    """Return the name of an endpoint for Traefik and HAProxy."""
    return f"{service_key(service)}-{endpoint}"


def derived_names(spec: ServiceSpec) -> set[str]:
    """Return the names that are derived from the service's name, as phrases for a message.

    The names of certificates, and of the folders for secrets and backups, are derived, too. They
    need no entry: they can only be equal if the DNS domains are equal, which is checked.
    """
    names = {f"the DNS domain {_dns_domain(spec, _PLACEHOLDER_DOMAINS)}"}
    names |= {f"the DNS name {name}" for name in _vip_names(spec, _PLACEHOLDER_DOMAINS)}
    names |= {
        f"the name {backend_name(spec.name, endpoint)} (SERVICE-ENDPOINT) in Traefik and HAProxy"
        for endpoint, _, _ in endpoint_uses(spec)
    }
    for pod in spec.pods:
        names |= {
            f"the external volume {external_volume_name(spec.name, pod.type, 0, volume)}"
            f" of the driver {volume.driver_name}"
            for volume in pod.external_volumes
            if not volume.volume_name  # a volume that svc.yml names may be shared on purpose
        }
    plans = (spec.deploy, *spec.plans)
    return names | {f"the metric plan_status.{spec.name}.{plan.name}" for plan in plans}


class _ClientName(NamedTuple):
    """A name by which clients find a service."""

    kind: str
    """The kind of name, as a phrase for a message, such as "the DNS name"."""
    text: str
    """A `backend_name`, or a complete DNS name in lower case."""


class _NameOwner(NamedTuple):
    """The part of a service that has a `_ClientName`."""

    service: str
    """The service's name."""
    part: str
    """A phrase for a message, such as "port 'http'" or "a task"."""


class NameClashes:
    """An index of the names by which clients find the services. It reports the shared names."""

    def __init__(self, domains: Domains) -> None:
        self._domains = domains
        """The scheduler's DNS suffixes for tasks and for virtual IPs."""
        self._specs: dict[str, ServiceSpec] = {}
        """The definition of each service, by the service's name."""
        self._services_by_domain: dict[str, set[str]] = {}
        """By DNS domain, the services that have names in the domain."""
        self._names_by_service: dict[str, list[tuple[_ClientName, _NameOwner]]] = {}
        """The entries that each service has in `_owners_by_name`."""
        self._owners_by_name: dict[_ClientName, set[_NameOwner]] = {}
        self._shared_names: dict[_ClientName, None] = {}
        """The names with more than one owner. The dict is an ordered set."""
        self.by_service: Mapping[str, Mapping[str, str]] = {}
        """For each service with a clash, the warning for each of its shared names."""

    def update(self, specs: Mapping[str, ServiceSpec | None]) -> list[ef.Log]:
        """Index the changed definitions, and return a warning for each new clash.

        `specs` has the new definition by service name, or None for a removed service.
        """
        for service in self._update_domains(specs):
            self._remove_names_of(service)
            spec = self._specs.get(service)
            if spec is not None:
                self._add_names_of(service, spec)
        self._shared_names = {
            name: None for name in self._shared_names if len(self._owners_by_name.get(name, ())) > 1
        }

        previous = self.by_service
        shared = {name: self._owners_by_name[name] for name in self._shared_names}
        self.by_service = _warnings_by_service(shared)
        log_lines = []
        for service, warnings in self.by_service.items():
            new_warnings = set(warnings.values()) - set(previous.get(service, {}).values())
            log_lines += [ef.Log(text, service, warning=True) for text in sorted(new_warnings)]
        return log_lines

    def _update_domains(self, specs: Mapping[str, ServiceSpec | None]) -> list[str]:
        """Store the definitions and their domains. Return the services to index again.

        These are the changed services, and each service that shares a domain with one of them.
        """
        to_index = dict.fromkeys(specs)
        for service, spec in specs.items():
            old_spec = self._specs.pop(service, None)
            if old_spec is not None:
                for domain in _all_dns_domains(old_spec, self._domains):
                    self._services_by_domain[domain].discard(service)
                    if not self._services_by_domain[domain]:
                        del self._services_by_domain[domain]
            if spec is not None:
                self._specs[service] = spec
                for domain in _all_dns_domains(spec, self._domains):
                    services_in_domain = self._services_by_domain.setdefault(domain, set())
                    to_index |= dict.fromkeys(sorted(services_in_domain))
                    services_in_domain.add(service)
        return list(to_index)

    def _remove_names_of(self, service: str) -> None:
        for name, owner in self._names_by_service.pop(service, ()):
            owners = self._owners_by_name.get(name, set())
            owners.discard(owner)
            if not owners:
                self._owners_by_name.pop(name, None)

    def _add_names_of(self, service: str, spec: ServiceSpec) -> None:
        # Its tasks' names matter only if another service or a virtual IP has names in its domain.
        domain = _dns_domain(spec, self._domains)
        has_other_service = len(self._services_by_domain[domain]) > 1
        has_vip = any(name.endswith(f".{domain}") for name in _vip_names(spec, self._domains))
        entries = [
            (name, _NameOwner(service, part))
            for name, part in _client_names(spec, self._domains, has_other_service or has_vip)
        ]
        self._names_by_service[service] = entries
        for name, owner in entries:
            owners = self._owners_by_name.setdefault(name, set())
            owners.add(owner)
            if len(owners) > 1:
                self._shared_names[name] = None


def _dns_domain(spec: ServiceSpec, domains: Domains) -> str:
    """Return the DNS domain of the service's tasks and endpoints, in lower case."""
    return service_domain(spec, domains).lower()


def _all_dns_domains(spec: ServiceSpec, domains: Domains) -> set[str]:
    """Return the DNS domains of the service's tasks, endpoints and virtual IPs."""
    vip_domains = (name.partition(".")[2] for name in _vip_names(spec, domains))
    return {_dns_domain(spec, domains), *vip_domains}


def _warnings_by_service(
    shared: Mapping[_ClientName, set[_NameOwner]],
) -> dict[str, dict[str, str]]:
    """Return by service, and then by shared name, the warning about the name."""
    warnings: dict[str, dict[str, str]] = {}
    # Names of the same kind with the same owners get the warning of the first such name. So two
    # services whose tasks all clash get one warning, and not one for each task.
    first_warnings: dict[tuple[str, str], str] = {}
    for name, owners in shared.items():
        owner_list = " and ".join(f"{owner.part} of {owner.service}" for owner in sorted(owners))
        text = (
            f"{owner_list} share {name.kind} {name.text}, so it leads to none of them. Rename or"
            " remove one"
        )
        text = first_warnings.setdefault((name.kind, owner_list), text)
        for owner in sorted(owners):
            warnings.setdefault(owner.service, {})[name.text] = text
    return warnings


def _client_names(
    spec: ServiceSpec, domains: Domains, domain_is_shared: bool
) -> Iterator[tuple[_ClientName, str]]:
    """Yield each name by which clients find the service, with the part that has the name.

    The names of most tasks can clash only if another service or a virtual IP uses the same domain.
    So they are left out unless `domain_is_shared`.
    """
    domain = _dns_domain(spec, domains)
    dns_kind = "the DNS name"
    for endpoint, part, _ in endpoint_uses(spec):
        yield _ClientName("the Traefik and HAProxy name", backend_name(spec.name, endpoint)), part
        yield _ClientName(dns_kind, f"{dns_label(endpoint)}.{domain}"), part
    for task_name, _, _ in task_uses(spec, of_all=domain_is_shared):
        yield _ClientName(dns_kind, f"{dns_label(task_name)}.{domain}"), "a task"
    for vip_name in _vip_names(spec, domains):
        yield _ClientName(dns_kind, vip_name), "a `vip`"


def _vip_names(spec: ServiceSpec, domains: Domains) -> set[str]:
    """Return the DNS names of the service's virtual IPs, in lower case."""
    names = set()
    for pod in spec.pods:
        for task in pod.tasks:
            for port in pod.resources(task).ports:
                if port.vip:
                    name = f"{port.vip.prefix}.{spec.name.replace('/', '')}.{domains.vips}"
                    names.add(name.lower())
    return names
