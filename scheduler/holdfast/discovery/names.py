"""The DNS names of services: those that dcos-commons promises, and one for each endpoint."""

from collections.abc import Iterable, Iterator
from dataclasses import dataclass, field
from ipaddress import ip_address

from holdfast.core.records.pods import Pod
from holdfast.core.view import View
from holdfast.discovery.instances import Listener, endpoint_spec, names_with_ports, serving
from holdfast.discovery.leader_watch import Leaders, Undecided
from holdfast.mesos.messages import TaskState
from holdfast.service.task_env import service_domain, task_host

API = "api"
"""The name of the leading scheduler, whose standbys answer nobody."""


@dataclass(frozen=True, slots=True)
class Port:
    """A port, and the name of the host that listens on it."""

    port: int
    host: str


@dataclass(frozen=True, slots=True)
class Names:
    """DNS records: `addresses` by name, and ports with their host by name.

    `domains` are those of the services: in them, what is not here does not exist. `undecided` are
    names of which nothing is known yet, so that the last answer must stay.
    """

    domains: list[str] = field(default_factory=list)
    addresses: dict[str, list[str]] = field(default_factory=dict)
    ports: dict[str, list[Port]] = field(default_factory=dict)
    undecided: list[str] = field(default_factory=list)


def names_of(views: Iterable[View], leaders: Leaders) -> Names:
    """Return the names of all services. One that two endpoints or services share is left out."""
    names, shared = Names(), set[str]()
    for view in views:
        shared.update(view.name_clashes)
        domain = service_domain(view.service, view.domains)
        vips = f"{view.service.name.replace('/', '')}.{view.domains.vips}"
        names.domains.extend((domain, vips))
        if _is_address(view.launch_settings.api_host):
            names.addresses.setdefault(f"{API}.{domain}", [view.launch_settings.api_host])
        for host, ip in _tasks(view):
            names.addresses.setdefault(host, []).append(ip)
        for endpoint in names_with_ports(view):
            label = endpoint.replace(".", "-")
            host, service = f"{label}.{domain}", f"_{label}._tcp.{domain}"
            try:
                found = serving(view, endpoint, leaders)
            except Undecided:
                if host.lower() not in shared:
                    names.undecided.extend((host, service))
                continue
            names.addresses[host] = [each.ip for each in found if each.ip is not None]
            if host.lower() not in shared:
                names.ports[service] = [Port(e.port, e.host) for e in found if e.port is not None]
                if any(each.spec and "udp" in each.spec.protocols for each in found):
                    names.ports[f"_{label}._udp.{domain}"] = names.ports[service]
            if endpoint_spec(view, endpoint) is None:
                for name, ip in _virtual(found, vips):
                    names.addresses.setdefault(name, []).append(ip)
    for name in [name for name in names.addresses if name.lower() in shared]:
        del names.addresses[name]
    return names


def _tasks(view: View) -> Iterator[tuple[str, str]]:
    """Yield the name and address of each task.

    Instances find each other by these names while they start, so they need not be ready. The name
    goes before the task is stopped on purpose, and returns when it is launched again; after a
    failure it stays, because the task returns to the same address.
    """
    for spec, index in view.service.instances():
        pod = view.pods.get(f"{spec.type}-{index}")
        if pod is None or pod.reservation is None:
            continue
        for task in pod.servers:
            if task.stop_cause is not None or task.state is TaskState.FINISHED:
                continue
            launched = view.spec_at_launch(pod, task)  # it knows itself by the name from its launch
            known = next((each for each in launched.tasks if each.name == task.name), None)
            ip = pod.reservation.ip if spec.uses_host_ports else _own_address(pod)
            if known is not None and ip is not None:
                yield task_host(view.service, launched, index, known, view.domains), ip


def _is_address(host: str) -> bool:
    try:
        ip_address(host)
    except ValueError:
        return False
    return True


def _own_address(pod: Pod) -> str | None:
    return next((task.ip for task in pod.servers if task.ip and not task.dead), None)


def _virtual(listeners: Iterable[Listener], domain: str) -> Iterator[tuple[str, str]]:
    """Yield the instances behind a virtual address whose port is that of the instances: DNS cannot
    lead to another one."""
    for each in listeners:
        vip = each.spec.vip if each.spec is not None else None
        if vip is not None and vip.port == each.port and each.ip is not None:
            yield f"{vip.prefix}.{domain}", each.ip
