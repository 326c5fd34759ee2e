"""Finds names in one service that become the same DNS name or variable.

Such a service works as long as nothing uses that name, so only a new clash of an endpoint is an
error.
"""

import re
from collections.abc import Iterable, Iterator
from itertools import chain, islice

from holdfast.inputs.problems import Kind, Problem
from holdfast.service.model import PodSpec, SecretSpec, ServiceSpec, TaskSpec
from holdfast.service.places import Locate, Path, nowhere
from holdfast.service.task_env import SETTING, discovered_name, env_name
from holdfast_executor import contract

MOST_CLASHES = 100
_INDEX = re.compile(r"-([0-9]{1,9})(?=-|$)")

Use = tuple[str, str, Path]
"""A name, who has it, and where. Uses by the same owner do not clash."""


def name_clashes(spec: ServiceSpec, locate: Locate = nowhere) -> tuple[Problem, ...]:
    """Return a warning for each two parts of the service that share a derived name."""
    scopes = [_hosts(spec), _pod_variables(spec), _secret_variables(spec)]
    for pod in spec.pods:
        scopes += [_port_variables(pod), *(_config_variables(pod, task) for task in pod.tasks)]
    found = (clash for scope in scopes for clash in _clashes(scope))
    return tuple(
        Problem(*locate(path), text, kind=Kind.WARNING)
        for path, text in islice(found, MOST_CLASHES)
    )


def new_endpoint_clashes(spec: ServiceSpec, known: Iterable[ServiceSpec]) -> tuple[Problem, ...]:
    """Return an error for each endpoint that shares its DNS name, unless it does so in one of the
    `known` definitions."""
    found = list(_endpoint_clashes(spec))
    old = {
        (name, frozenset(both))
        for each in known
        if found
        for name, both, _ in _endpoint_clashes(each)
    }
    problems = (
        Problem(*nowhere(path), f"{both[0]} and {both[1]} would share {_host(name)}; rename one")
        for name, both, path in found
        if (name, frozenset(both)) not in old
    )
    return tuple(islice(problems, MOST_CLASHES))


def _endpoint_clashes(spec: ServiceSpec) -> Iterator[tuple[str, tuple[str, str], Path]]:
    owners: dict[str, list[str]] = {}
    for name, owner, _ in task_uses(spec):
        owners.setdefault(dns_label(name), [owner])
    for name, owner, path in endpoint_uses(spec):
        others = owners.setdefault(dns_label(name), [])
        if owner not in others:
            yield from ((dns_label(name), (owner, other), path) for other in others)
            others.append(owner)


def _clashes(uses: Iterator[Use]) -> Iterator[tuple[Path, str]]:
    owners: dict[str, str] = {}
    reported = set[tuple[str, str]]()
    for name, owner, path in uses:
        first = owners.setdefault(name, owner)
        if first != owner and (first, owner) not in reported:
            reported.add((first, owner))
            yield path, f"{owner} and {first} share {name}; rename one"


def _hosts(spec: ServiceSpec) -> Iterator[Use]:
    """The names below the service's domain. Certificates have those of tasks, too."""
    for name, owner, path in chain(task_uses(spec), endpoint_uses(spec)):
        yield _host(name), owner, path


def task_uses(spec: ServiceSpec, of_all: bool = False) -> Iterator[Use]:
    """Yield the names under which tasks are found: `of_all` instances, or else of those that stand
    for all clashes within the service.

    If the index of a task is at the same place as that of another one, their first instances clash
    too. Otherwise it is a number in another name.
    """
    numbers = sorted({0, *_numbers_in_names(spec)})
    for pod in spec.pods:
        indexes = range(pod.count) if of_all else [each for each in numbers if each < pod.count]
        for task in pod.tasks:
            at: Path = ("pods", pod.type, "tasks", task.name)
            owner = f"task '{pod.type}.{task.name}'"
            if task.discovery:  # tasks of a pod can take turns under one prefix
                owner = f"discovery prefix {task.discovery.prefix!r}"
            for index in indexes:
                yield discovered_name(pod, index, task), owner, at


def _numbers_in_names(spec: ServiceSpec) -> Iterator[int]:
    names = [name for name, _, _ in endpoint_uses(spec)]
    names += [discovered_name(pod, 0, task) for pod in spec.pods for task in pod.tasks]
    return (int(each) for name in names for each in _INDEX.findall(dns_label(name)))


def endpoint_uses(spec: ServiceSpec) -> Iterator[Use]:
    """Yield the name of each advertised port, and of each endpoint with a port."""
    for pod in spec.pods:
        for task in pod.tasks:
            for port in pod.resources(task).ports:
                if port.advertise:
                    at: Path = ("pods", pod.type, "tasks", task.name, "ports", port.name)
                    yield port.name, f"port {port.name!r}", at
    for endpoint in spec.endpoints:
        if endpoint.port is not None:
            yield endpoint.name, f"endpoint {endpoint.name!r}", ("endpoints", endpoint.name)


def dns_label(name: str) -> str:
    """Return the name as DNS compares it, below the service's domain."""
    return name.replace(".", "-").replace("/", "").lower()


def _host(name: str) -> str:
    return f"the DNS name {dns_label(name)}"


def _pod_variables(spec: ServiceSpec) -> Iterator[Use]:
    yield f"the variables {SETTING}ALL_...", "the settings for all pods", ()
    for pod in spec.pods:
        yield (
            f"the variables {SETTING}{env_name(pod.type)}_...",
            f"pod {pod.type!r}",
            ("pods", pod.type),
        )


def _secret_variables(spec: ServiceSpec) -> Iterator[Use]:
    for pod in spec.pods:
        owners: dict[Path, tuple[SecretSpec, ...]] = {(): pod.secrets}
        owners |= {("tasks", task.name): task.secrets for task in pod.rerun_tasks}
        for owner, secret in ((at, each) for at, secrets in owners.items() for each in secrets):
            path = secret.secret.strip("/")
            name = f"the scheduler's variable HOLDFAST_SECRET_{env_name(path)}"
            yield name, f"secret {path!r}", ("pods", pod.type, *owner, "secrets", secret.name)


def _port_variables(pod: PodSpec) -> Iterator[Use]:
    """Templates and checks know every port of an instance as PORT_NAME, also with an `env-key`."""
    for task in pod.tasks:
        for port in pod.resources(task).ports:
            at: Path = ("pods", pod.type, "tasks", task.name, "ports", port.name)
            yield f"the variable PORT_{env_name(port.name)}", f"port {port.name!r}", at
            own = port.env_key or f"PORT_{env_name(port.name)}"
            yield f"the variable {own} of task {task.name!r}", f"port {port.name!r}", at


def _config_variables(pod: PodSpec, task: TaskSpec) -> Iterator[Use]:
    for config in task.configs:
        if config.render:
            name = f"the variable {contract.CONFIG_TEMPLATE_PREFIX}{env_name(config.name)}"
            at = ("pods", pod.type, "tasks", task.name, "configs", config.name)
            yield name, f"config {config.name!r}", at
