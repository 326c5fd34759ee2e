"""Translates the ports that an instance has on its agent into the ports inside its container.

On a bridge network the two can differ: the agent forwards a host port to a container port. Mesos
needs that mapping, and the executor's `tcp` and `http` checks must connect to the container port.
"""

from collections.abc import Iterator, Mapping, Sequence

from holdfast.core.records.pods import Json
from holdfast.core.records.reservations import Port
from holdfast.service.model import NetworkSpec, PodSpec, PortSpec, TaskSpec
from holdfast_executor.contract.port_check import PortCheck


def port_mappings(pod: PodSpec, network: NetworkSpec, ports: Sequence[Port]) -> list[Json]:
    """Return a NetworkInfo.PortMapping for each host port that the network forwards.

    These are the network's own `host_ports` in svc.yml, and the `ports` reserved for the tasks.
    """
    specs = {
        (task.name, port.name): port for task in pod.tasks for port in pod.resources(task).ports
    }
    default_spec = PortSpec("", 0)
    forwarded = dict.fromkeys(network.host_ports, default_spec)
    for port in ports:
        if port.on_host:
            forwarded[port.number] = specs.get((port.task, port.name), default_spec)
    return [
        {
            "host_port": number,
            "container_port": _container_port(pod, spec, number),
            "protocol": protocol,
        }
        for number, spec in sorted(forwarded.items())
        for protocol in spec.protocols
    ]


def port_checks(pod: PodSpec, task: TaskSpec, ports: Mapping[str, int]) -> Iterator[PortCheck]:
    """Yield the task's `tcp` and `http` checks. `ports` has its reserved numbers by port name."""
    for kind, check in task.port_checks.items():
        container_ports = {
            spec.name: _container_port(pod, spec, ports[spec.name])
            for spec in pod.resources(task).ports
        }
        # A check gives its port by name or as a number.
        number = container_ports[check.port] if isinstance(check.port, str) else check.port
        yield PortCheck(kind, check.scheme, number, check.path, check.statuses)


def _container_port(pod: PodSpec, spec: PortSpec, host_port: int) -> int:
    """Return the port's own `container_port`, else that of a network, else the host port."""
    if spec.container_port:
        return spec.container_port
    for network in pod.networks:
        if host_port in network.host_ports:
            return network.container_ports[network.host_ports.index(host_port)]
    return host_port
