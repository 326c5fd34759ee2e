"""Warns of names in one service that become the same DNS name or variable.

These are no errors: such a service works as long as nothing uses that name.
"""

from collections.abc import Iterator
from itertools import islice

from holdfast.service.model import PodSpec, ServiceSpec, TaskSpec
from holdfast.service.places import Locate, Path, nowhere
from holdfast.service.problems import Kind, Problem
from holdfast.service.task_env import SETTING, discovered_name, env_name
from holdfast_executor import contract

MOST_CLASHES = 100

Use = tuple[str, str, Path]
"""The derived name in words, who has it, and where. Uses by the same owner do not clash."""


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
    for pod in spec.pods:
        for task in pod.tasks:
            at: Path = ("pods", pod.type, "tasks", task.name)
            owner = f"task '{pod.type}.{task.name}'"
            if task.discovery:  # tasks of a pod can take turns under one prefix
                owner = f"discovery prefix {task.discovery.prefix!r}"
            for index in range(pod.count):
                yield _host(discovered_name(pod, index, task)), owner, at
    for pod in spec.pods:
        for task in pod.tasks:
            for port in pod.resources(task).ports:
                if port.advertise:
                    at = ("pods", pod.type, "tasks", task.name, "ports", port.name)
                    yield _host(port.name), f"port {port.name!r}", at
    for endpoint in spec.endpoints:
        if endpoint.port is not None:
            yield _host(endpoint.name), f"endpoint {endpoint.name!r}", ("endpoints", endpoint.name)


def _host(name: str) -> str:
    return f"the DNS name {name.replace('.', '-').replace('/', '').lower()}"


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
        for secret in pod.secrets:
            path = secret.secret.strip("/")
            name = f"the scheduler's variable HOLDFAST_SECRET_{env_name(path)}"
            yield name, f"secret {path!r}", ("pods", pod.type, "secrets", secret.name)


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
