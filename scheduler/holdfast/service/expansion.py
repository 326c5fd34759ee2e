"""Limits what a new definition expands to: whatever exists once for each pod instance.

The reader of svc.yml does not apply these limits, because it also reads stored definitions.
"""

from collections import Counter
from collections.abc import Iterator

from holdfast.inputs.problems import Problem
from holdfast.service.model import PhaseSpec, PodSpec, ServiceSpec
from holdfast.service.places import Locate, Path, nowhere
from holdfast.service.size import MOST_LAUNCHES, MOST_TASKS, launches_in

MOST = MOST_LAUNCHES
"""Of each of the following, in the whole service."""

TASKS = "tasks in all pod instances, with those of backups"
STEPS = "steps and launches in all plans, with those of backups and their trials"
RESERVED = "ports, volumes and resource sets in all pod instances"
FILES = "configs, secrets, certificates, uris and hooks in all pod instances"
ADDRESSES = "addresses in all endpoints"
RESTARTS = "restarts in all `after-replace`"

Part = tuple[str, Path, int]
"""What is counted, the key that adds to it, and how much."""


def beyond_limits(
    spec: ServiceSpec, former: ServiceSpec | None = None, locate: Locate = nowhere
) -> tuple[Problem, ...]:
    """Return a problem for each limit that the service exceeds, at the key where that happens.

    A service whose `former` definition exceeds a limit may stay as large as it is.
    """
    had = Counter[str]()
    for what, _, number in _parts(former) if former is not None else ():
        had[what] += number
    totals = Counter[str]()
    exceeded: dict[str, Path] = {}
    for what, path, number in _parts(spec):
        totals[what] += number
        if totals[what] > max(MOST, had[what]):
            exceeded.setdefault(what, path)
    found = [(path, f"{totals[what]} {what}", MOST) for what, path in exceeded.items()]
    tasks = {pod.type: len(pod.tasks) for pod in former.pods} if former is not None else {}
    found += [
        (("backups",), f"{len(pod.tasks)} tasks in pod {pod.type!r}, with backups", MOST_TASKS)
        for pod in spec.pods
        if len(pod.tasks) > max(MOST_TASKS, tasks.get(pod.type, 0))
    ]
    remedy = "Remove some, or split the service"
    return tuple(
        Problem(*locate(path), f"makes {what}; at most {most} are allowed. {remedy}")
        for path, what, most in found
    )


def _parts(spec: ServiceSpec) -> Iterator[Part]:
    pods = {pod.type: pod for pod in spec.pods}
    for pod in spec.pods:
        yield from _of_pod(pod)
        for each in pod.after_replace:
            yield RESTARTS, ("pods", pod.type, "after-replace"), pods[each.restart].count
    for endpoint in spec.endpoints:
        if endpoint.pod in pods:
            yield ADDRESSES, ("endpoints", endpoint.name), pods[endpoint.pod].count
    for plan in (spec.deploy, *spec.plans):
        for phase in plan.phases:
            at: Path = ("backups",) if phase.passes else ("plans", plan.name)
            yield STEPS, at, _steps(phase, pods[phase.pod])


def _of_pod(pod: PodSpec) -> Iterator[Part]:
    at: Path = ("pods", pod.type)
    hooks = sum(hook is not None for hook in pod.hooks.by_name.values())
    yield FILES, at, pod.count * (len(pod.all_secrets) + len(pod.uris) + hooks)
    volumes = len(pod.shared_volumes) + len(pod.host_volumes) + len(pod.external_volumes)
    yield RESERVED, at, pod.count * (volumes + len(pod.replicated_volumes))
    for each in pod.resource_sets:
        reserved = 1 + len(each.ports) + len(each.volumes)
        yield RESERVED, (*at, "resource-sets", each.id), pod.count * reserved
    for task in pod.tasks:
        key: Path = ("backups", task.backup.name) if task.backup else (*at, "tasks", task.name)
        yield TASKS, key, pod.count
        yield RESERVED, key, pod.count * (len(task.ports) + len(task.volumes))
        yield FILES, key, pod.count * (len(task.configs) + len(task.transport_encryption))


def _steps(phase: PhaseSpec, pod: PodSpec) -> int:
    """An instance costs time even in a phase that launches nothing for it."""
    if not phase.steps:
        return pod.count * sum(task.backup is None for task in pod.tasks)
    return max(launches_in(phase, pod), pod.count)
