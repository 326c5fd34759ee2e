"""Finds ports that do not fit their pod's networks, and checks that name no usable port."""

from collections.abc import Iterator

from holdfast.service.model import ServiceSpec
from holdfast.service.places import Path


def port_faults(service: ServiceSpec) -> Iterator[tuple[Path, str]]:
    """Yield the place of each fault, and how to fix it."""
    for pod, task in ((p, t) for p in service.pods for t in p.tasks):
        at = ("pods", pod.type, "tasks", task.name)
        owner = ("pods", pod.type, "resource-sets", task.resource_set) if task.resource_set else at
        ports = pod.resources(task).ports
        for port in (each for each in ports if each.container_port):
            place = (*owner, "ports", port.name, "container-port")
            if not any(network.maps_ports for network in pod.networks):
                yield place, "needs mesos-bridge in the pod's `networks`; elsewhere set only `port`"
            elif any(port.port in network.host_ports for network in pod.networks):
                yield place, f"the network's `host-ports` already forwards {port.port}; remove one"
        names = [port.name for port in ports if "tcp" in port.protocols]
        for kind, check in task.port_checks.items():
            if isinstance(check.port, str) and check.port not in names:
                choices = " or ".join((*names, "a number"))
                why = f"the task has no TCP port called {check.port!r}; write {choices}"
                yield (*at, f"{kind}-check"), why
