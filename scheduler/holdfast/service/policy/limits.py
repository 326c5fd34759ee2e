"""Compares what a service reserves with its limits in the policy."""

from collections.abc import Callable, Collection, Iterator

from holdfast.service.model import PodSpec, ServiceSpec
from holdfast.service.policy.breach import Breach, Rule
from holdfast.service.policy.guardrails import Guardrails

Taken = Callable[[str, str], int]
"""Returns the MB that a volume has or is ordered to get, by instance and path; else 0."""


def over_limits(
    rails: Guardrails, spec: ServiceSpec, taken: Taken | None = None
) -> Iterator[Breach]:
    """Yield the limits that all instances exceed together. A volume counts with all that it may
    grow to by its own rule."""
    limits = rails.limits
    cpus = sum(pod.count * each.cpus for pod in spec.pods for each in pod.reserved_sets)
    memory = sum(pod.count * each.memory_mb for pod in spec.pods for each in pod.reserved_sets)
    disk = sum(_disk(pod, taken) for pod in spec.pods) if limits.disk_mb is not None else 0
    for rule, has, most, unit in (
        (Rule.LIMIT_INSTANCES, sum(pod.count for pod in spec.pods), limits.instances, "instances"),
        (Rule.LIMIT_CPUS, round(cpus, 3), limits.cpus, "CPUs"),
        (Rule.LIMIT_MEMORY, memory, limits.memory_mb, "MB of memory"),
        (Rule.LIMIT_DISK, disk, limits.disk_mb, "MB of disk"),
    ):
        if most is not None and has > most:
            text = (
                f"{spec.name} asks for {has:.12g} {unit}, but the policy allows {most:.12g}. Ask"
                " for less, or have its `limits` raised"
            )
            yield Breach(rule, text, ("pods",), amount=(has,))


def held_over_limits(rails: Guardrails, launched: Collection[PodSpec]) -> Iterator[Breach]:
    """Yield the limits that instances exceed as they were `launched`. During an update some have
    the former resources and some the new ones, which can be more than either definition has."""
    limits, sets = rails.limits, [each for pod in launched for each in pod.reserved_sets]
    for rule, has, most, unit in (
        (Rule.LIMIT_INSTANCES, len(launched), limits.instances, "instances"),
        (Rule.LIMIT_CPUS, round(sum(each.cpus for each in sets), 3), limits.cpus, "CPUs"),
        (Rule.LIMIT_MEMORY, sum(each.memory_mb for each in sets), limits.memory_mb, "MB of memory"),
    ):
        if most is not None and has > most:
            text = (
                f"{rails.service} holds {has:.12g} {unit} until its update has ended, but the"
                f" policy allows {most:.12g}"
            )
            yield Breach(rule, text, ("pods",), commands=("holdfast update status",))


def _disk(pod: PodSpec, taken: Taken | None) -> int:
    sizes = {v.path: max(v.size_mb, v.grow.up_to_mb if v.grow else 0) for v in pod.all_volumes}
    if taken is None:
        return pod.count * sum(sizes.values())
    names = (f"{pod.type}-{index}" for index in range(pod.count))
    return sum(max(size, taken(name, path)) for name in names for path, size in sizes.items())
