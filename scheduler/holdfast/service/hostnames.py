"""Reads the `hostname` of a pod, and warns when the host name of a server with data changes.

Some servers, such as RabbitMQ, name their data directory after the host. Under another name they
start empty, and are healthy.
"""

import re
from collections.abc import Iterator

from holdfast.inputs.document import ListNode, Scalar
from holdfast.inputs.problems import Kind, Problem
from holdfast.inputs.section import Section
from holdfast.service.instance_names import type_of
from holdfast.service.model import PodSpec, ServiceSpec
from holdfast.service.model.pods import INDEX
from holdfast_executor.contract.hostname import RISK

KEY = "hostname"
LONGEST_HOSTNAME = 64
"""Characters (HOST_NAME_MAX of Linux)."""
_HOSTNAME = re.compile(r"[A-Za-z0-9_][A-Za-z0-9_-]*(\.[A-Za-z0-9_-]+)*")


def read_hostnames(pod: Section, count: int) -> tuple[str, ...]:
    """Return the names of the instances in their order. The last one can be a pattern."""
    if KEY not in pod.node.entries:
        return ()
    if not pod.has("image"):  # such a definition was valid before the key existed
        pod.warn(KEY, "is ignored: only a pod with an `image` can have its own host name")
        return ()
    if not pod.has(KEY):  # a variable may be missing, and the name must not change for that
        pod.error(KEY, f"has no value; give it one, such as db-{INDEX}, or remove the key")
        return ()
    node = pod.node.entries[KEY]
    names = [node.text] if isinstance(node, Scalar) else []
    if isinstance(node, ListNode):
        names = [text for _, _, text in pod.texts(KEY)]
    if not names:
        pod.error(KEY, f"expected a name, such as db-{INDEX}, or a list of names")
        return ()
    for name in names:
        if why := why_no_hostname(name.replace(INDEX, str(max(count - 1, 0)))):
            pod.error(KEY, f"{why}; found {name!r}")
    if count > len(names) and INDEX not in names[-1]:
        pod.error(
            KEY,
            f"names only {len(names)} of {count} instances. Write a list with a name for each"
            f" instance, or end it with a pattern for the others, as in [{names[0]}, 'db-{INDEX}']",
        )
    return tuple(names)


def why_no_hostname(name: str) -> str | None:
    """Return why a container cannot have this host name."""
    if not _HOSTNAME.fullmatch(name):
        return f"expected letters, digits, '-', '_' and {INDEX}, with single dots between them"
    if len(name) > LONGEST_HOSTNAME:
        return f"expected at most {LONGEST_HOSTNAME} characters"
    return None


def usual_hostname(pod_type: str) -> str:
    """Return the pattern that names each instance of a pod after itself."""
    label = re.sub(r"[^A-Za-z0-9]+", "-", pod_type)[:50].strip("-")
    return f"{label or 'node'}-{INDEX}"


def has_agents_hostname(pod: PodSpec) -> bool:
    """Return whether its data can outlive the name that an image has from its agent.

    In a container network Mesos names each container after its id, so no move is needed for that.
    """
    return _has_data_in_image(pod) and not pod.hostnames and not pod.networks


def hostname_warning(service: ServiceSpec, instance: str, agent: str) -> str | None:
    """Return the sentences for an instance that takes its data from this agent to another."""
    pods = (pod for pod in service.pods if pod.type == type_of(instance))
    if not any(map(has_agents_hostname, pods)):
        return None
    return (
        f"The host name of {instance} CHANGES when it leaves {agent}. {RISK}. To keep the name,"
        f" set the pod's `hostname` to what `uname -n` prints on {agent}"
    )


def hostname_changes(old: ServiceSpec, new: ServiceSpec) -> Iterator[Problem]:
    """Warn of an update that gives instances with data another host name."""
    before = {pod.type: pod for pod in old.pods}
    for pod in new.pods:
        was = before.get(pod.type)
        if was is None or not (was.keeps_data and pod.keeps_data):
            continue
        indexes = range(min(was.count, pod.count))
        changed = [index for index in indexes if was.hostname(index) != pod.hostname(index)]
        if changed and (was.hostnames or not was.networks):
            yield _warning(pod, _change(was, pod, changed))


def _change(old: PodSpec, new: PodSpec, indexes: list[int]) -> str:
    name = f"{new.type}-{indexes[0]}"
    was, now = old.hostname(indexes[0]), new.hostname(indexes[0])
    others = f" The same goes for {len(indexes) - 1} more." if indexes[1:] else ""
    if not was:
        return (
            f"{name} gets the host name {now}, which is a CHANGE unless `holdfast exec {name} --"
            f" uname -n` prints that name.{others} {RISK}"
        )
    now = now or "a name that depends on where it runs"
    return f"the host name of {name} CHANGES from {was} to {now}.{others} {RISK}"


def unkept_hostnames(old: ServiceSpec | None, new: ServiceSpec) -> Iterator[Problem]:
    """Warn of pods without `hostname` that are new, or whose name can change without a command."""
    known = {pod.type for pod in old.pods} if old else set()
    for pod in new.pods:
        if pod.hostnames or not _has_data_in_image(pod):
            continue
        if pod.type not in known:
            when = "at each restart" if pod.networks else "with its agent"
            yield _warning(
                pod,
                f"pod {pod.type} has no `hostname`, so the host name of an instance changes {when}."
                f" {RISK}. For new data, add `hostname: {usual_hostname(pod.type)}`. For existing"
                " data, list the names that the instances have had so far",
            )
        elif pod.failover and has_agents_hostname(pod):
            yield _warning(
                pod,
                f"pod {pod.type} has no `hostname`, so an automatic failover changes the host name."
                f" {RISK}. To keep the names, list what `uname -n` prints in each instance",
            )


def _has_data_in_image(pod: PodSpec) -> bool:
    return pod.image is not None and bool(pod.volume_paths or pod.external_volumes)


def _warning(pod: PodSpec, text: str) -> Problem:
    return Problem(0, f"pods.{pod.type}.{KEY}", text, kind=Kind.WARNING)
