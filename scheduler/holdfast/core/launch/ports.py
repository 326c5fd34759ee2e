"""The side of a port that is inside a pod's network: where tasks listen, and checks connect."""

from collections.abc import Iterator, Mapping, Sequence

from holdfast.core.records.pods import Json, Port
from holdfast.service.model import NetworkSpec, PodSpec, PortSpec, TaskSpec
from holdfast_executor.contract.port_check import PortCheck


def port_mappings(pod: PodSpec, network: NetworkSpec, ports: Sequence[Port]) -> list[Json]:
    """Return the ports of the agent that a bridge forwards, as NetworkInfo.PortMapping."""
    specs = {(t.name, port.name): port for t in pod.tasks for port in pod.resources(t).ports}
    plain = PortSpec("", 0)
    forwarded = dict.fromkeys(network.host_ports, plain)
    forwarded |= {p.number: specs.get((p.task, p.name), plain) for p in ports if p.on_host}
    return [
        {"host_port": number, "container_port": _inside(pod, port, number), "protocol": protocol}
        for number, port in sorted(forwarded.items())
        for protocol in port.protocols
    ]


def port_checks(pod: PodSpec, task: TaskSpec, ports: Mapping[str, int]) -> Iterator[PortCheck]:
    """Yield the checks of a task that have no command; `ports` are its numbers by name."""
    for kind, check in task.port_checks.items():
        inside = {p.name: _inside(pod, p, ports[p.name]) for p in pod.resources(task).ports}
        number = inside[check.port] if isinstance(check.port, str) else check.port
        yield PortCheck(kind, check.scheme, number, check.path, check.statuses)


def _inside(pod: PodSpec, port: PortSpec, number: int) -> int:
    for network in pod.networks:
        if number in network.host_ports and not port.container_port:
            return network.container_ports[network.host_ports.index(number)]
    return port.container_port or number
