"""Reads the `external-volumes` of a pod: those of Docker volume drivers and of CSI plugins."""

import re
from collections.abc import Iterator
from dataclasses import replace

from holdfast.inputs.document import MapNode, Scalar
from holdfast.inputs.section import Entry, Section, open_section
from holdfast.inputs.spelling import folded
from holdfast.service import vocabulary
from holdfast.service.model import AccessMode, CsiAccess, CsiSpec, ExternalVolumeSpec
from holdfast.service.model.pods import INDEX
from holdfast.service.redact import looks_secret
from holdfast.service.resource_section import type_of_volume
from holdfast_executor.contract.replicated import DRIVER

DOCKER, CSI = "DOCKER", "CSI"
LONGEST_ID = 128
"""Bytes, as in the CSI specification."""

# Mesos makes a folder of the plugin's name.
_PLUGIN = re.compile(r"[A-Za-z0-9]([A-Za-z0-9_.-]{0,61}[A-Za-z0-9])?\Z")
_DRIVER = re.compile(r"[A-Za-z0-9][A-Za-z0-9_.:/@-]*\Z")
_PLACEHOLDER = re.compile(r"\{[A-Za-z_-]{1,40}\}")
_NO_SECRETS = (
    "is not possible: Mesos accepts secrets for a CSI volume, but never passes them to the plugin."
    " Put the credentials into the plugin's own configuration on each agent. ceph-csi cannot work"
    " so; for Ceph use a `volume` with `type: REPLICATED`"
)


def read_external_volumes(section: Section, count: int) -> tuple[ExternalVolumeSpec, ...]:
    """Return the external volumes of a pod with `count` instances."""
    volumes = []
    for entry in section.named("external-volumes", what="volume"):
        keys = vocabulary.EXTERNAL_VOLUME
        volume = open_section(_without_secrets(entry, section), keys, section.report)
        if volume is None:
            continue
        kind = volume.choice("type", (DOCKER, CSI))
        others = {DOCKER: vocabulary.OF_CSI, CSI: vocabulary.OF_DOCKER}.get(kind, ())
        for key in filter(volume.has, others):
            own = ", ".join(vocabulary.OF_CSI if kind == CSI else vocabulary.OF_DOCKER)
            volume.error(key, f"is not for a volume of type {kind}, which has {own}")
        inside = volume.words("container-path")
        if ".." in re.split(r"[/\\]", inside):
            volume.error("container-path", f"must not contain '..', found {inside!r}")
        common = ExternalVolumeSpec(
            name=entry.name,
            driver_name="",
            container_path=inside,
            mode=volume.member("volume-mode", AccessMode),
            fenced=volume.boolean("fenced", False),
            exact=volume.has("exact-name"),
            shared=volume.boolean("shared", False),
        )
        for key in filter(volume.has, ("volume-name", "volume-id") if common.exact else ()):
            volume.error(key, "cannot be used together with `exact-name`; remove one")
        if volume.has("shared") and not common.exact:
            volume.error("shared", "is only for a volume with an `exact-name`; remove it")
        is_csi = kind == CSI or (not kind and volume.has("plugin"))
        volumes.append(_of_plugin(volume, common, count) if is_csi else _of_driver(volume, common))
    return tuple(volumes)


def _of_driver(volume: Section, common: ExternalVolumeSpec) -> ExternalVolumeSpec:
    options = volume.pairs("driver-options", ";", "=", strict=True)
    if "name" in options:
        volume.error("driver-options", "must not contain `name`; use `volume-name` instead")
    driver = volume.words("driver-name")
    if driver.strip() == DRIVER:
        volume.error(
            "driver-name",
            f"{DRIVER} mounts only what the scheduler has created and fenced; use a `volume` with"
            " `type: REPLICATED`",
        )
    elif driver.strip() and not _DRIVER.match(driver):
        why = f"expected a name such as rexray or rexray/ebs:latest, found {driver!r}"
        volume.error_if_new("driver-name", why)
    name = _volume_name(volume, "volume-name") if volume.has("volume-name") else None
    if common.exact:
        name = _full_name(volume, "exact-name")
    return replace(common, driver_name=driver, volume_name=name, driver_options=options)


def _volume_name(volume: Section, key: str) -> str:
    """Drivers give punctuation a meaning of their own, as in `server:/share#folder`."""
    name = volume.words(key)
    if name.strip() and (name != name.strip() or not name.isprintable()):
        why = f"must have no invisible character, and no space at either end; found {name!r}"
        volume.error_if_new(key, why)
    return name


def _full_name(volume: Section, key: str) -> str:
    name = _volume_name(volume, key)
    if unknown := [each for each in _PLACEHOLDER.findall(name) if each != INDEX]:
        volume.error(key, f"{unknown[0]} is not filled in; only {INDEX} is")
    return name


def _without_secrets(entry: Entry, pod: Section) -> Entry:
    """Refuse the keys that Mesos, Nomad and Kubernetes have for the secrets of a CSI volume."""
    node = entry.node
    if not isinstance(node, MapNode) or type_of_volume(entry) != CSI:
        return entry
    secrets = [key for key in node.entries if "secret" in folded(key)]
    for key in secrets:
        pod.report.error(node.lines[key], f"{entry.path}.{key}", _NO_SECRETS)
    rest = {key: value for key, value in node.entries.items() if key not in secrets}
    return replace(entry, node=replace(node, entries=rest))


def _of_plugin(volume: Section, common: ExternalVolumeSpec, count: int) -> ExternalVolumeSpec:
    plugin = volume.words("plugin")
    if plugin.strip() and not _PLUGIN.match(plugin):
        volume.error(
            "plugin",
            "expected the `type` in the plugin's file on the agents: up to 63 letters, digits, '.',"
            f" '_' and '-', such as nfs.csi.k8s.io; found {plugin!r}",
        )
    access = volume.member("access-mode", CsiAccess)
    reads = common.mode is AccessMode.RO
    if access is None:
        access = CsiAccess.SINGLE_NODE_READER_ONLY if reads else CsiAccess.SINGLE_NODE_WRITER
    elif access.endswith("READER_ONLY") and not reads:
        volume.error("access-mode", f"{access} allows no writes; add `volume-mode: RO`")
    flags = tuple(text for _, _, text in volume.texts("mount-flags"))
    return replace(
        common,
        driver_name=plugin,
        volume_name=_volume_id(volume, access, count),
        driver_options=dict(_context(volume)),
        csi=CsiSpec(access, volume.words("fs-type", ""), flags),
    )


def _volume_id(volume: Section, access: CsiAccess, count: int) -> str:
    key = "exact-name" if volume.has("exact-name") else "volume-id"
    id_ = _full_name(volume, key)
    longest = len(id_.replace(INDEX, str(max(count - 1, 0))).encode(errors="surrogatepass"))
    if longest > LONGEST_ID:
        volume.error(key, f"has {longest} bytes; CSI allows at most {LONGEST_ID}")
    elif id_.strip() and not _PLACEHOLDER.search(id_) and count > 1 and "SINGLE_NODE" in access:
        volume.error(
            key,
            f"all {count} instances would mount this one volume, which can destroy its data. Put"
            f" {INDEX} into it; or, for a file system such as NFS, set `access-mode:"
            f" MULTI_NODE_{'MULTI_WRITER' if access.endswith('WRITER') else 'READER_ONLY'}`",
        )
    return id_


def _context(volume: Section) -> Iterator[tuple[str, str]]:
    for entry in volume.named("context", what="setting"):
        if not isinstance(entry.node, Scalar):
            volume.unexpected(entry, "a text")
            continue
        if looks_secret(entry.name):
            why = "looks like a secret, but all who may read the state of Mesos can see it there"
            remedy = "put credentials into the plugin's own configuration"
            volume.report.remark(entry.line, entry.path, f"{why}; {remedy}")
        yield entry.name, entry.node.text
