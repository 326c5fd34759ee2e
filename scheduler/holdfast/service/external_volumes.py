"""Names the external volumes of pod instances, and finds those that several of them write to."""

import re
from collections.abc import Collection, Iterable, Iterator
from dataclasses import dataclass

from holdfast.service.model import AccessMode, CsiAccess, ExternalVolumeSpec, PodSpec, ServiceSpec
from holdfast.service.model.pods import INDEX
from holdfast_executor.contract.replicated import DRIVER

PORTWORX = "pxd"
"""The driver whose volumes are named with dashes, and asked for on the node itself."""
VOLUME_SET = re.compile(r"\bscale=([2-9]|[1-9][0-9]+)\b")
"""The option with which Portworx gives each agent a volume of its own under one name."""
_INLINE_NAME = re.compile(r"name=([0-9A-Za-z_-]+)")
"""How Portworx finds the name in `size=5,name=db` (openstorage, spec_handler.go)."""


def external_volume_name(
    service: str, pod_type: str, index: int, volume: ExternalVolumeSpec
) -> str:
    """Return what the driver knows the instance's volume by: the data is found again under it,
    anywhere.

    As dcos-commons forms it, so that a service that moves here finds its volumes.
    """
    if volume.is_named_in_full:
        return (volume.volume_name or "").replace(INDEX, str(index))
    dash = volume.driver_name == PORTWORX
    separator = "-" if dash else "_"
    name = volume.volume_name or f"{service}{separator}{pod_type}"
    name = name.lstrip("/").replace("/", "__")
    if dash and volume.driver_options.get("shared") == "true":
        return name
    return f"{name}{separator}{index}"


def volume_key(service: str, pod_type: str, index: int, volume: ExternalVolumeSpec) -> str:
    """Return `DRIVER/NAME`, without the options that an exact name of Portworx can contain."""
    name = external_volume_name(service, pod_type, index, volume)
    is_portworx = volume.exact and volume.driver_name.partition(":")[0] == PORTWORX
    inline = _INLINE_NAME.search(name) if is_portworx else None
    return f"{volume.driver_name}/{inline[1] if inline else name}"


def writable_volumes(service: str, pod: PodSpec, index: int) -> dict[str, ExternalVolumeSpec]:
    """Return the external volumes that an instance can write to, by `DRIVER/NAME`."""
    return {
        volume_key(service, pod.type, index, volume): volume
        for volume in pod.external_volumes
        if volume.mode is not AccessMode.RO
    }


def other_exact_volumes(
    old: ServiceSpec, new: ServiceSpec, formers: Collection[ServiceSpec]
) -> Iterator[tuple[str, str]]:
    """Yield the entries of svc.yml that an update gives another volume by `exact-name`, and why it
    must not: a driver creates the volume of a misspelt name. Going back to `formers` is allowed.
    """
    before = _entries(old)
    for path, (now, is_exact) in _entries(new).items():
        was, was_exact = before.get(path, (now, False))
        is_other = now != was and (is_exact or was_exact)
        if is_other and all(_entries(each).get(path) != (now, is_exact) for each in formers):
            why = f"cannot change from {was} to {now}: the instance would start without its data"
            yield path, f"{why}. To use another volume, also give this entry another name"


def _entries(service: ServiceSpec) -> dict[str, tuple[str, bool]]:
    """Return the first instance's volume and whether its name is exact, by the path in svc.yml."""
    return {
        f"pods.{p.type}.external-volumes.{v.name}": (
            volume_key(service.name, p.type, 0, v),
            v.exact,
        )
        for p in service.pods
        for v in p.external_volumes
    }


def forbidden_mount(pod: PodSpec) -> str | None:
    """Return why the pod must not start. Mesos cuts the name of a driver off at U+0000."""
    found = any(each.driver_name.startswith(f"{DRIVER}\0") for each in pod.external_volumes)
    return f"{DRIVER} would mount it without fencing; use `type: REPLICATED`" if found else None


@dataclass(frozen=True, slots=True)
class VolumeUser:
    """A pod instance that can write to an external volume."""

    service: str
    pod_type: str
    index: int
    volume: ExternalVolumeSpec

    @property
    def instance(self) -> str:
        return f"{self.pod_type}-{self.index}"


def shared_volumes(services: Iterable[ServiceSpec]) -> Iterator[tuple[str, list[VolumeUser]]]:
    """Yield each external volume that several instances can write to, with those instances."""
    users: dict[str, list[VolumeUser]] = {}
    for service in services:
        for pod in service.pods:
            for index in range(pod.count if pod.external_volumes else 0):
                for name, volume in writable_volumes(service.name, pod, index).items():
                    user = VolumeUser(service.name, pod.type, index, volume)
                    users.setdefault(name.replace(":latest/", "/", 1), []).append(user)
    return ((name, found) for name, found in users.items() if found[1:] and not _is_set(found))


def _is_set(users: list[VolumeUser]) -> bool:
    """Return whether the instances of one pod share only the name of a volume set."""
    volume = users[0].volume
    options = f"{volume.volume_name},scale={volume.driver_options.get('scale')}"
    return (
        volume.shared
        and volume.driver_name.partition(":")[0] == PORTWORX
        and VOLUME_SET.search(options) is not None
        and len({(user.service, user.pod_type) for user in users}) == 1
    )


def shared_single_node(service: ServiceSpec) -> Iterator[tuple[tuple[str, ...], str]]:
    """Yield the entries of svc.yml by which instances share a volume for one host, and why."""
    found: dict[tuple[str, ...], str] = {}
    for name, users in shared_volumes((service,)):
        modes = (user.volume.csi.access for user in users if user.volume.csi is not None)
        is_exclusive = _is_exclusive(users)
        if is_exclusive or CsiAccess.SINGLE_NODE_WRITER in modes:
            first, second = users[:2]
            found.setdefault(
                ("pods", second.pod_type, "external-volumes", second.volume.name),
                f"{first.instance} and {second.instance} would both write to {name}, which can"
                f" destroy its data. {_OWN_NAME if is_exclusive else _OWN_ID}",
            )
    yield from found.items()


def taken_by_others(service: ServiceSpec, others: Iterable[ServiceSpec]) -> Iterator[str]:
    """Describe each volume for one writer that this service and another one both name."""
    for name, users in shared_volumes((service, *others)):
        first, last = users[0], users[-1]
        if first.service == service.name != last.service and _is_exclusive(users):
            yield f"{last.instance} of {last.service} has the external volume {name}. {_OWN_NAME}"


def _is_exclusive(users: Iterable[VolumeUser]) -> bool:
    return any(user.volume.exact and not user.volume.shared for user in users)


def shared_with_others(service: ServiceSpec, others: Iterable[ServiceSpec]) -> str | None:
    """Return a warning if another service writes to an external volume of this one."""
    for name, users in shared_volumes((service, *others)):
        other = next((user for user in users if user.service != service.name), None)
        if users[0].service == service.name and other is not None:
            return (
                f"{users[0].instance} of {service.name} and {other.instance} of {other.service}"
                f" both write to the external volume {name}. {SHARING_RISK}"
            )
    return None


_OR_SET = "or, for a file system such as NFS, set"
_OWN_ID = f"Give each its own `volume-id`; {_OR_SET} `access-mode: MULTI_NODE_MULTI_WRITER` for all"
_OWN_NAME = f"Give each its own `exact-name`, which may contain {INDEX}; {_OR_SET} `shared: true`"
SHARING_RISK = (
    "That destroys its data unless it is a file system for several hosts, such as NFS; otherwise"
    " give each its own `volume-name`, `exact-name` or `volume-id`"
)
