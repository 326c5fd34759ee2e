"""The rules on containers, which need no policy: each judges the definition of one pod."""

from collections.abc import Callable, Iterator

from holdfast.compliance.findings import Finding, Status
from holdfast.service.model import UNLIMITED, Goal, PodSpec, TaskSpec
from holdfast.service.places import Path
from holdfast.service.policy.checks import Check
from holdfast_executor.contract import credentials, masking

FIRST_UNPRIVILEGED_PORT = 1024

Results = Iterator[tuple[Status, Path, str]]
"""The path begins below the pod."""


def of_pod(pod: PodSpec, user: str) -> Iterator[Finding]:
    """Yield at least one finding for each rule on containers. Their subject is the pod type."""
    yield _user(pod, user)
    for check, judge in _JUDGES.items():
        for status, path, text in judge(pod):
            yield Finding(check, status, text, pod.type, pod.type, ("pods", pod.type, *path))


def _user(pod: PodSpec, user: str) -> Finding:
    is_root = user == "root" or not user.strip("0")
    status = Status.FAIL if is_root else Status.PASS
    path = ("scheduler", "user")
    text = f"tasks are launched as {user}"
    return Finding(Check.NON_ROOT_USER, status, text, pod.type, pod.type, path)


def _resources_at(task: TaskSpec) -> Path:
    if task.resource_set is None:
        return "tasks", task.name
    return "resource-sets", task.resource_set


def _limit(pod: PodSpec, key: str, of: Callable[[TaskSpec], float | str], unit: str) -> Results:
    """Without an image, a task that names no amount lives within those of the others."""
    limited = {task.name: amount for task in pod.tasks if (amount := of(task))}
    is_shared = pod.image is None and bool(limited)
    unlimited = [t for t in pod.tasks if of(t) == UNLIMITED or not (of(t) or is_shared)]
    for task in unlimited:
        path = (*_resources_at(task), "resource-limits", key)
        yield Status.FAIL, path, f"task {task.name} has no limit on {key}"
    if not unlimited:
        yield (
            Status.PASS,
            (),
            ", ".join(f"{name} asks for {n:.12g}{unit}" for name, n in limited.items()),
        )


def _memory(pod: PodSpec) -> Results:
    def limit(task: TaskSpec) -> float | str:
        resources = pod.resources(task)
        return resources.limits.memory_mb or resources.memory_mb

    return _limit(pod, "memory", limit, " MB")


def _cpus(pod: PodSpec) -> Results:
    def limit(task: TaskSpec) -> float | str:
        resources = pod.resources(task)
        return resources.limits.cpus or resources.cpus

    return _limit(pod, "cpus", limit, " cpus")


def _host_paths(pod: PodSpec) -> Results:
    for volume in pod.host_volumes:
        text = f"{volume.host_path} of the agent is mounted ({volume.mode})"
        yield Status.FAIL, ("host-volumes", volume.name), text
    if pod.image is None:
        yield Status.NOT_CHECKED, (), "no image, so tasks see all of the agent that their user may"
    elif not pod.host_volumes:
        yield Status.PASS, (), "an image, and no host-volumes"


def _privileged_ports(pod: PodSpec) -> Results:
    found: dict[Path, str] = {}
    for task in pod.tasks if pod.uses_host_ports else ():
        for port in pod.resources(task).ports:
            lowest = port.port or min((each.begin for each in port.ranges), default=None)
            if lowest is not None and lowest < FIRST_UNPRIVILEGED_PORT:
                how = "is" if port.port else "can be"
                path = (*_resources_at(task), "ports", port.name)
                found[path] = f"port {port.name} {how} {lowest} on the agent"
    for network in pod.networks:
        if low := [n for n in network.host_ports if 0 < n < FIRST_UNPRIVILEGED_PORT]:
            path = ("networks", network.name, "host-ports")
            found[path] = f"network {network.name} maps port {min(low)} of the agent"
    yield from ((Status.FAIL, path, text) for path, text in found.items())
    if not found:
        yield Status.PASS, (), f"no port of the agent below {FIRST_UNPRIVILEGED_PORT} is asked for"


def _seccomp(pod: PodSpec) -> Results:
    if pod.seccomp.unconfined:
        yield Status.FAIL, ("seccomp-unconfined",), "seccomp is switched off"
    elif pod.seccomp.profile:
        yield Status.PASS, (), f"svc.yml asks for the profile {pod.seccomp.profile}"
    else:
        yield Status.PASS, (), "svc.yml does not switch seccomp off"


def _checks(pod: PodSpec) -> Results:
    lasting = [task for task in pod.tasks if task.goal is Goal.RUNNING]
    unchecked = [task for task in lasting if not (task.health_check or task.readiness_check)]
    for task in unchecked:
        text = f"task {task.name} has neither health-check nor readiness-check"
        yield Status.FAIL, ("tasks", task.name), text
    if not lasting:
        yield Status.NOT_APPLICABLE, (), "no task keeps running"
    elif not unchecked:
        yield Status.PASS, (), f"checked tasks: {', '.join(task.name for task in lasting)}"


def _downloads(pod: PodSpec) -> Results:
    """No text repeats an address: it may have a credential in a form that is not recognised."""
    proven = {each.uri for each in pod.downloads if each.sha256 or each.sha512}
    for number, uri in enumerate(pod.uris):
        if uri not in proven:
            yield Status.FAIL, ("uris", number), f"item {number + 1} of uris has no checksum"
    if not pod.uris:
        yield Status.NOT_APPLICABLE, (), "no uris"
    elif proven.issuperset(pod.uris):
        yield Status.PASS, (), "each item of uris has a checksum"


def _plain_secrets(pod: PodSpec) -> Results:
    found = dict(_secret_places(pod))
    yield from ((Status.FAIL, path, text) for path, text in found.items())
    if not found:
        yield Status.PASS, (), "no variable and no item of uris looks like a secret"


def _secret_places(pod: PodSpec) -> Iterator[tuple[Path, str]]:
    """Yield what looks like a secret. No text has its value."""
    for task in pod.tasks:
        for name, value in {**task.derived_env, **task.env}.items():
            if any(masking.secret_values({name: value})) or any(credentials.spans(value)):
                text = f"the variable {name} of task {task.name} looks like a secret"
                yield ("tasks", task.name, "env" if name in task.env else "derived-env", name), text
    mirrors = {each.uri: each.mirrors for each in pod.downloads}
    for number, uri in enumerate(pod.uris):
        if any(any(credentials.spans(each)) for each in (uri, *mirrors.get(uri, ()))):
            yield ("uris", number), f"item {number + 1} of uris has credentials"


_JUDGES: dict[Check, Callable[[PodSpec], Results]] = {
    Check.MEMORY_LIMIT: _memory,
    Check.CPU_LIMIT: _cpus,
    Check.NO_HOST_PATHS: _host_paths,
    Check.NO_PRIVILEGED_PORTS: _privileged_ports,
    Check.SECCOMP_NOT_DISABLED: _seccomp,
    Check.HEALTH_CHECK: _checks,
    Check.DOWNLOAD_CHECKSUMS: _downloads,
    Check.NO_PLAIN_SECRETS: _plain_secrets,
}
