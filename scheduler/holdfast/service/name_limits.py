"""Checks names and texts against the limits of Linux and DNS.

Agents create files and folders with these names, so a launch would fail. Parts can be short enough
while the combined name is too long.
"""

import posixpath
from collections.abc import Iterator

from holdfast.service.instance_names import task_id
from holdfast.service.model import ANY_ROLE, ServiceSpec, TaskSpec
from holdfast.service.name_clashes import endpoint_uses
from holdfast.service.places import Path
from holdfast.service.sandbox_files import fetched_name

LONGEST_FILE_NAME = 255
"""Bytes (NAME_MAX of Linux). Agents create a folder for each task, executor and role."""

LONGEST_PATH = 3000
"""Bytes of a path in the sandbox. Linux allows 4096 in all; the path of the sandbox has up to 1000.
"""

LONGEST_LABEL = 63
"""Characters between two dots of a host name (RFC 1035)."""

LONGEST_TEXT = 128 * 1024 - 1
"""Bytes of a command, or of a variable together with its name (MAX_ARG_STRLEN of Linux)."""

UNIQUE = "0" * 32
"""The length of the part that makes task ids unique."""

Findings = Iterator[tuple[Path, str]]


def too_long(spec: ServiceSpec) -> Findings:
    """Yield the place of each name or text that is too long for an agent, and how to fix it."""
    for pod in spec.pods:
        at: Path = ("pods", pod.type)
        last = f"{pod.type}-{max(pod.count - 1, 0)}"
        role = f"{pod.pre_reserved_role}/{spec.role}"
        if pod.pre_reserved_role != ANY_ROLE and len(role) > LONGEST_FILE_NAME:
            yield (*at, "pre-reserved-role"), _said("its role", role, LONGEST_FILE_NAME)
        for number, uri in enumerate(pod.uris):
            yield from _files((*at, "uris", number), fetched_name(uri))
        for secret in pod.secrets:
            file = secret.file or ("" if secret.env_key else secret.secret)
            yield from _files((*at, "secrets", secret.name), file)
        for path in pod.volume_paths:
            yield from _files((*at, "volumes"), path)
        for host in pod.host_volumes:
            place = (*at, "host-volumes", host.name, "container-path")
            yield from _files(place, host.container_path)
        for external in pod.external_volumes:
            place = (*at, "external-volumes", external.name, "container-path")
            yield from _files(place, external.container_path)
        for name, hook in (("create", pod.hooks.create), ("replace", pod.hooks.replace)):
            if hook is not None:
                yield from _text((*at, "hooks", name, "cmd"), hook.cmd)
        for task in pod.tasks:
            id_ = task_id(spec.name, last, task.name, UNIQUE)
            if len(id_) > LONGEST_FILE_NAME:
                parts = f"service {len(spec.name)}, pod {len(pod.type)}, task {len(task.name)}"
                text = _said("the ids of its tasks", id_, LONGEST_FILE_NAME)
                yield (*at, "tasks", task.name), f"{text} (now {parts})"
            yield from _of_task((*at, "tasks", task.name), task)


def _of_task(at: Path, task: TaskSpec) -> Findings:
    for config in task.configs:
        yield from _files((*at, "configs", config.name, "dest"), config.dest)
    for number, encryption in enumerate(task.transport_encryption):
        longest = max(encryption.files, key=_size)
        yield from _files((*at, "transport-encryption", number, "name"), longest)
    yield from _text((*at, "args" if task.runs_image else "cmd"), task.command_line)
    for name, value in task.env.items():
        yield from _text((*at, "env", name), f"{name}={value}")
    if task.health_check:
        yield from _text((*at, "health-check", "cmd"), task.health_check.cmd)
    if task.readiness_check:
        yield from _text((*at, "readiness-check", "cmd"), task.readiness_check.cmd)


def _files(at: Path, path: str) -> Findings:
    """Check a path in the sandbox, and each name in it."""
    longest = max(posixpath.normpath(path).split("/"), key=_size)
    if _size(longest) > LONGEST_FILE_NAME:
        yield at, _said("the name of a file", longest, LONGEST_FILE_NAME)
    elif _size(path) > LONGEST_PATH:
        yield at, _said("the path of a file", path, LONGEST_PATH)


def _text(at: Path, text: str) -> Findings:
    if _size(text) > LONGEST_TEXT:
        yield (
            at,
            f"has {_size(text)} bytes, but Linux cannot start a program with more than "
            f"{LONGEST_TEXT} in one text; move it to a file (`configs` or `uris`)",
        )


def _size(text: str) -> int:
    return len(text.encode(errors="surrogatepass"))  # shell variables can be invalid UTF-8


def _said(what: str, name: str, most: int) -> str:
    over = _size(name) - most
    return (
        f"{what} would have {_size(name)} characters, as {name[:20]}...{name[-20:]}, but the "
        f"limit is {most}; shorten the names that it consists of by {over}"
    )


def unresolvable(spec: ServiceSpec) -> Findings:
    """Yield names of tasks that are too long for the DNS of DC/OS. The tasks run, but have no DNS
    name.
    """
    for pod in spec.pods:
        last = max(pod.count - 1, 0)
        for task in pod.tasks:
            at: Path = ("pods", pod.type, "tasks", task.name)
            if task.discovery:
                yield from _host((*at, "discovery", "prefix"), f"{task.discovery.prefix}-{last}")
            for port in pod.resources(task).ports:
                key = (*at, "ports", port.name)
                if port.vip:
                    yield from _host((*key, "vip"), port.vip.prefix)
                if port.advertise and not task.discovery:
                    yield from _host(key, f"{pod.type}-{last}-{task.name}".replace(".", "-"))


def without_srv_record(spec: ServiceSpec) -> Findings:
    """Yield the endpoints whose names are too long with the `_` of an SRV record."""
    for name, _, at in endpoint_uses(spec):
        if len(name) >= LONGEST_LABEL:
            yield at, f"gets no SRV record in DNS; shorten it to {LONGEST_LABEL - 1} characters"


def _host(at: Path, name: str) -> Findings:
    label = max(name.split("."), key=len)
    if len(label) > LONGEST_LABEL:
        yield (
            at,
            f"gets no DNS name on DC/OS, and a shortened one from `holdfast dns`:"
            f" {label[:20]}...{label[-20:]} has {len(label)} "
            f"characters, but only {LONGEST_LABEL} are allowed between two dots; shorten the "
            "name",
        )
