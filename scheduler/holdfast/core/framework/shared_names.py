"""Finds names that two services of a framework would share, although their own names differ."""

from collections.abc import Iterator, Mapping, Sequence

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
        self._specs: Sequence[ServiceSpec] = ()
        self.by_service: Mapping[str, Mapping[str, str]] = {}

    def take(self, specs: Sequence[ServiceSpec]) -> list[ef.Log]:
        """Take in the definitions of all services. Return warnings of new clashes."""
        if specs == self._specs:
            return []
        before, self._specs = self.by_service, specs
        self.by_service = _clashes(specs, self._domains)
        return [
            ef.Log(alarm, service, warning=True)
            for service, alarms in self.by_service.items()
            for alarm in sorted(set(alarms.values()) - set(before.get(service, {}).values()))
        ]


def _clashes(specs: Sequence[ServiceSpec], domains: Domains) -> dict[str, dict[str, str]]:
    users: dict[tuple[str, str], set[tuple[str, str]]] = {}
    for spec in specs:
        for kind, name, owner in _client_names(spec, domains):
            users.setdefault((kind, name), set()).add((spec.name, owner))
    found: dict[str, dict[str, str]] = {}
    alarms: dict[tuple[str, str], str] = {}  # one for all tasks of two services
    for (kind, name), owners in users.items():
        if len(owners) > 1:
            who = " and ".join(f"{owner} of {service}" for service, owner in sorted(owners))
            text = f"{who} share {kind} {name}, so it leads to none of them. Rename or remove one"
            for service, _ in owners:
                found.setdefault(service, {})[name] = alarms.setdefault((kind, who), text)
    return found


def _client_names(spec: ServiceSpec, domains: Domains) -> Iterator[tuple[str, str, str]]:
    """Yield the kind, the name and the owner of all by which clients find the service."""
    domain, dns = service_domain(spec, domains).lower(), "the DNS name"
    for name, owner, _ in endpoint_uses(spec):
        yield "the Traefik and HAProxy name", backend_name(spec.name, name), owner
        yield dns, f"{dns_label(name)}.{domain}", owner
    for name, _, _ in task_uses(spec):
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
