"""Assigns port numbers to the tasks of a pod instance on one agent.

In svc.yml a port is *static* (it has a number) or *dynamic* (its number is 0). A dynamic port keeps
the number that it had before if possible, so that the instance's address stays the same. Otherwise
it gets the lowest free number.

Ports belong to a *resource set*: a group of resources in svc.yml that several tasks of a pod can
use in turn. All tasks of one resource set get the same port numbers.
"""

from collections.abc import Collection, Iterable, Sequence

from holdfast.core.placement.constraints import Refusal
from holdfast.core.placement.pool import FreeResources
from holdfast.core.records.reservations import Port
from holdfast.service.model import PodSpec, PortRange, PortSpec

OWN_ADDRESS_PORTS = (1025, 2025)
"""The first and the last dynamic port of a pod with its own IP address, as in dcos-commons. Such a
pod uses no ports of the agent."""


def assign_ports(
    spec: PodSpec, free: FreeResources, previous_ports: Iterable[Port] = ()
) -> tuple[Port, ...] | Refusal:
    """Return the ports of all tasks of the pod, or why a port is not available.

    `free` has the agent's free ports, and is not changed. The caller has checked that the
    `previous_ports` are available to the instance: they are free, or it has reserved them.
    """
    wanted = [(resources.id, port) for resources in spec.reserved_sets for port in resources.ports]
    if not wanted:
        return ()
    on_host = spec.uses_host_ports
    reusable = [port for port in previous_ports if port.on_host == on_host]
    reusable_numbers = {port.number for port in reusable}
    resources_by_task = {task.name: spec.resources(task) for task in spec.tasks}
    tasks_by_set: dict[str, list[str]] = {}
    for task_name, resources in resources_by_task.items():
        tasks_by_set.setdefault(resources.id, []).append(task_name)

    # 1. All static ports must be available.
    static_numbers = {port.port for _, port in wanted if port.port}
    for number in sorted(static_numbers):
        if on_host and number not in reusable_numbers and not free.has_port(number):
            return Refusal("ports", f"port {number} is not offered")

    # 2. Assign the static ports, and the dynamic ports that keep their numbers.
    taken = set(static_numbers)
    numbers: dict[tuple[str, str], int] = {}  # by the id of the resource set and the port's name
    for set_id, port in wanted:
        number = port.port or _previous_number(reusable, tasks_by_set[set_id], port, taken)
        if number:
            numbers[set_id, port.name] = number
            taken.add(number)

    # 3. Give each remaining dynamic port the lowest free number.
    free_ranges = free.ports if on_host else [OWN_ADDRESS_PORTS]
    for set_id, port in wanted:
        if (set_id, port.name) in numbers:
            continue
        lowest = _lowest_free_number(free_ranges, taken, port.ranges)
        if lowest is None:
            return _no_port_refusal(tasks_by_set[set_id][0], port)
        numbers[set_id, port.name] = lowest
        taken.add(lowest)

    return tuple(
        Port(task_name, port.name, numbers[resources.id, port.name], on_host)
        for task_name, resources in resources_by_task.items()
        for port in resources.ports
    )


def _previous_number(
    previous_ports: Iterable[Port], task_names: list[str], port: PortSpec, taken: set[int]
) -> int:
    """Return the number that the port had in one of these tasks, or 0 if it cannot keep any."""
    for previous in previous_ports:
        is_same_port = previous.task in task_names and previous.name == port.name
        if not is_same_port or previous.number in taken:
            continue
        if _is_allowed(previous.number, port.ranges):
            return previous.number
    return 0


def _lowest_free_number(
    free_ranges: Iterable[tuple[int, int]], taken: Collection[int], allowed: Sequence[PortRange]
) -> int | None:
    """Return the lowest number that is free, not taken and allowed. None if there is none."""
    for begin, end in sorted(free_ranges):
        for number in range(begin, end + 1):
            if number not in taken and _is_allowed(number, allowed):
                return number
    return None


def _is_allowed(number: int, allowed: Sequence[PortRange]) -> bool:
    """Return whether the number is in a range that svc.yml allows. No ranges allow all numbers."""
    return not allowed or any(limits.begin <= number <= limits.end for limits in allowed)


def _no_port_refusal(task_name: str, port: PortSpec) -> Refusal:
    allowed = ", ".join(f"{limits.begin}-{limits.end}" for limits in port.ranges)
    where = f" in {allowed}" if allowed else ""
    return Refusal("ports", f"no free port{where} for {task_name}.{port.name}")
