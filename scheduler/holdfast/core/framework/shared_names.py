"""Finds names that two services of a framework would share, although their own names differ."""

from collections.abc import Iterator, Mapping

from holdfast.core import effects as ef
from holdfast.service.external_volumes import external_volume_name
from holdfast.service.instance_names import service_key
from holdfast.service.model import ServiceSpec
from holdfast.service.name_clashes import dns_label, endpoint_uses, task_uses
from holdfast.service.task_env import Domains, service_domain

_ANY = Domains(tasks="*", vips="*")


def backend_name(service: str, endpoint: str) -> str:
    """Return the name of an endpoint for Traefik and HAProxy."""
    return f"{service_key(service)}-{endpoint}"


def derived_names(spec: ServiceSpec) -> set[str]:
    """Return the names that are made of the service's name, each with its kind.

    Two names with different DNS domains also differ in certificates, and in folders of secrets and
    backups, even where upper and lower case are the same.
    """
    names = {f"the DNS domain {service_domain(spec, _ANY).lower()}"}
    names |= {f"the DNS name {name}" for name in _virtual_names(spec, _ANY)}
    names |= {
        f"the name {backend_name(spec.name, name)} (SERVICE-ENDPOINT) in Traefik and HAProxy"
        for name, _, _ in endpoint_uses(spec)
    }
    for pod in spec.pods:
        names |= {
            f"the external volume {external_volume_name(spec.name, pod.type, 0, volume)}"
            f" of the driver {volume.driver_name}"
            for volume in pod.external_volumes
            if not volume.volume_name  # who names a volume may want to share it
        }
    plans = (spec.deploy, *spec.plans)
    return names | {f"the metric plan_status.{spec.name}.{plan.name}" for plan in plans}


class StoredClashes:
    """The names for clients that the definitions share all the same. They lead to nobody.

    `by_service` has an alarm for each such name, which is a `backend_name` or a whole DNS name in
    lower case.
    """

    def __init__(self, domains: Domains) -> None:
        self._domains = domains
        self._specs: dict[str, ServiceSpec] = {}
        self._using: dict[str, set[str]] = {}
        """By DNS domain the services that have names in it."""
        self._names: dict[str, list[tuple[str, str, str]]] = {}
        self._users: dict[tuple[str, str], set[tuple[str, str]]] = {}
        self._shared: dict[tuple[str, str], None] = {}
        self.by_service: Mapping[str, Mapping[str, str]] = {}

    def take(self, specs: Mapping[str, ServiceSpec | None]) -> list[ef.Log]:
        """Take in new definitions, None for a removed service. Return warnings of new clashes."""
        for service in self._note_domains(specs):
            spec = self._specs.get(service)
            for kind, name, owner in self._names.pop(service, ()):
                self._users.get((kind, name), set()).discard((service, owner))
                if not self._users.get((kind, name)):
                    self._users.pop((kind, name), None)
            if spec is not None:
                is_shared = len(self._using[_domain(spec, self._domains)]) > 1
                is_shared |= any(
                    name.endswith(f".{_domain(spec, self._domains)}")
                    for name in _virtual_names(spec, self._domains)
                )
                self._names[service] = list(_client_names(spec, self._domains, is_shared))
            for kind, name, owner in self._names.get(service, ()):
                owners = self._users.setdefault((kind, name), set())
                owners.add((service, owner))
                if len(owners) > 1:
                    self._shared[kind, name] = None
        self._shared = {key: None for key in self._shared if len(self._users.get(key, ())) > 1}
        before = self.by_service
        self.by_service = _clashes({key: self._users[key] for key in self._shared})
        return [
            ef.Log(alarm, service, warning=True)
            for service, alarms in self.by_service.items()
            for alarm in sorted(set(alarms.values()) - set(before.get(service, {}).values()))
        ]

    def _note_domains(self, specs: Mapping[str, ServiceSpec | None]) -> list[str]:
        """Return these services, and those that share a domain with one from now on."""
        concerned = dict.fromkeys(specs)
        for service, spec in specs.items():
            if (former := self._specs.pop(service, None)) is not None:
                for domain in _domains_of(former, self._domains):
                    self._using[domain].discard(service)
                    if not self._using[domain]:
                        del self._using[domain]
            if spec is not None:
                self._specs[service] = spec
                for domain in _domains_of(spec, self._domains):
                    users = self._using.setdefault(domain, set())
                    concerned |= dict.fromkeys(sorted(users))
                    users.add(service)
        return list(concerned)


def _domain(spec: ServiceSpec, domains: Domains) -> str:
    return service_domain(spec, domains).lower()


def _domains_of(spec: ServiceSpec, domains: Domains) -> set[str]:
    virtual = (name.partition(".")[2] for name in _virtual_names(spec, domains))
    return {_domain(spec, domains), *virtual}


def _clashes(shared: Mapping[tuple[str, str], set[tuple[str, str]]]) -> dict[str, dict[str, str]]:
    found: dict[str, dict[str, str]] = {}
    alarms: dict[tuple[str, str], str] = {}  # one for all tasks of two services
    for (kind, name), owners in shared.items():
        who = " and ".join(f"{owner} of {service}" for service, owner in sorted(owners))
        text = f"{who} share {kind} {name}, so it leads to none of them. Rename or remove one"
        for service, _ in sorted(owners):
            found.setdefault(service, {})[name] = alarms.setdefault((kind, who), text)
    return found


def _client_names(
    spec: ServiceSpec, domains: Domains, is_shared: bool
) -> Iterator[tuple[str, str, str]]:
    """Yield the kind, the name and the owner of that by which clients find the service. Unless its
    domain `is_shared`, most of the tasks' names are left out: they cannot clash."""
    domain, dns = _domain(spec, domains), "the DNS name"
    for name, owner, _ in endpoint_uses(spec):
        yield "the Traefik and HAProxy name", backend_name(spec.name, name), owner
        yield dns, f"{dns_label(name)}.{domain}", owner
    for name, _, _ in task_uses(spec, of_all=is_shared):
        yield dns, f"{dns_label(name)}.{domain}", "a task"
    for name in _virtual_names(spec, domains):
        yield dns, name, "a `vip`"


def _virtual_names(spec: ServiceSpec, domains: Domains) -> set[str]:
    return {
        f"{port.vip.prefix}.{spec.name.replace('/', '')}.{domains.vips}".lower()
        for pod in spec.pods
        for task in pod.tasks
        for port in pod.resources(task).ports
        if port.vip
    }
