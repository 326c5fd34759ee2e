"""Reads the resources of a task or resource set."""

import re
from typing import Literal

from holdfast.inputs.document import MapNode, Null, Scalar
from holdfast.inputs.section import Entry, Section, open_section
from holdfast.inputs.units import MEGABYTES, PERCENT, SECONDS
from holdfast.service import vocabulary
from holdfast.service.model import (
    UNLIMITED,
    EncryptionSpec,
    GrowthRule,
    LimitsSpec,
    PortRange,
    PortSpec,
    ResourceSetSpec,
    VipSpec,
    VolumeKind,
    VolumeSpec,
)
from holdfast.service.sandbox_files import TAKEN
from holdfast.service.short_form import with_defaults

HIGHEST_PORT = 65535
REPLICATED = "REPLICATED"
# Mesos silently mounts nothing if the path of a volume has a slash (dcos-commons VolumeSpec).
_VOLUME_PATH = re.compile(r"[a-zA-Z0-9]+[a-zA-Z0-9_-]*\Z")
_PROFILE = re.compile(r"[a-zA-Z0-9_.-]{1,128}\Z")
_ENV_KEY = re.compile(r"[A-Za-z_][A-Za-z0-9_]*\Z")
_DNS_NAME = re.compile(r"[A-Za-z0-9_]([A-Za-z0-9._-]*[A-Za-z0-9_])?\Z")
_DOCKER = (
    "volumes of Docker drivers belong in `external-volumes` of the pod, with `driver-name`, "
    "`volume-name` and `driver-options`. Holdfast does not reserve or manage their data"
)
_LIKE_BYTES = 32 * 2**20
_NEEDED = ("cpus", "gpus", "memory", "ports")


def read_resources(section: Section, id_: str) -> ResourceSetSpec:
    """Return the resources in `section`, a task or a resource set; errors go to its report."""
    if not any(section.has(key) for key in _NEEDED):
        section.error("", "expected at least one of cpus, gpus, memory and ports")
    if section.has("volume") and section.has("volumes"):
        section.error("volume", "expected one of `volume` and `volumes`, found both")
    gpus = section.number("gpus", 0.0)
    if gpus % 1:
        section.error(
            "gpus", f"expected a whole number, as Mesos does not share GPUs; found {gpus:g}"
        )
    cpus = section.cpus("cpus")
    memory_mb = section.whole("memory", 0, least=1, unit=MEGABYTES)
    if memory_mb >= _LIKE_BYTES:
        why = f"is {memory_mb // 2**20} TB, because a bare number is in MB"
        section.remark("memory", f"{why}; for bytes, write {memory_mb}B")
    return ResourceSetSpec(
        id=id_,
        cpus=cpus,
        gpus=gpus,
        memory_mb=memory_mb,
        ports=_ports(section),
        volumes=read_volumes(section),
        limits=_limits(section, cpus, memory_mb),
    )


def env_key(section: Section, key: str = "env-key") -> str | None:
    """Return the name of a variable, if there is one."""
    if not section.has(key):
        return None
    name = section.words(key)
    if name.strip() and not _ENV_KEY.match(name):
        section.error(
            key, f"expected letters, digits and _ not starting with a digit, found {name!r}"
        )
    return name


def dns_name(section: Section, key: str, default: str | None = None) -> str:
    """Return a name that becomes part of a host name; required without `default`."""
    name = section.words(key, default)
    if name.strip() and not _DNS_NAME.match(name):
        section.error(
            key,
            "expected letters, digits, '.', '_' and '-', not starting or ending with '.' or '-', "
            f"found {name!r}",
        )
    return name


def _ports(section: Section) -> tuple[PortSpec, ...]:
    entries = section.named("ports", what="port")
    names = [entry.name for entry in entries]
    ports: list[PortSpec] = []
    for entry in entries:
        port = open_section(entry, vocabulary.PORT, section.report)
        if port is None:
            continue
        number = port.whole("port", least=0, most=HIGHEST_PORT)
        key = env_key(port)
        for other in ports:
            if number and number == other.port:
                port.error(
                    "port",
                    f"{number} is already the port of {other.name!r} in this task; choose another",
                )
            if key and key == other.env_key:
                port.error(
                    "env-key",
                    f"{key} is already set by port {other.name!r}; choose another variable",
                )
        ranges = _ranges(port)
        if ranges and number:
            port.warn(
                "ranges", f"is ignored, because it applies only to port 0; this port is {number}"
            )
            ranges = ()
        advertise = port.boolean("advertise", False)
        vip = _vip(port, entry, names)
        inside = port.whole("container-port", 0, least=1, most=HIGHEST_PORT)
        protocol = port.choice("protocol", ("tcp", "udp", "tcp,udp", "udp,tcp"), "tcp")
        protocols = tuple(sorted(protocol.split(",")))
        ports.append(PortSpec(entry.name, number, key, advertise, vip, ranges, inside, protocols))
    return tuple(ports)


def _vip(port: Section, entry: Entry, names: list[str]) -> VipSpec | None:
    vip = port.child("vip", vocabulary.VIP)
    if vip is None:
        return None
    # An empty prefix means none (dcos-commons): templates produce it.
    named = not isinstance(p := vip.node.entries.get("prefix"), Scalar) or bool(p.text)
    prefix = dns_name(vip, "prefix", entry.name) if named else entry.name
    if prefix != entry.name and prefix in names:
        vip.error("prefix", f"{prefix!r} is the name of another port of this task; choose another")
    return VipSpec(prefix, vip.whole("port", least=1, most=HIGHEST_PORT))


def _ranges(port: Section) -> tuple[PortRange, ...]:
    ranges = []
    for range_ in port.sections("ranges", vocabulary.RANGE):
        begin = range_.whole("begin", 0, least=0, most=HIGHEST_PORT)
        # 0 means no end, as in dcos-commons (RangeSpec).
        end = range_.whole("end", 0, least=0, most=HIGHEST_PORT) or HIGHEST_PORT
        if begin > end:
            range_.error("begin", f"must not be more than `end`, found {begin} and {end}")
        ranges.append(PortRange(begin, end))
    return tuple(ranges)


def volume_entries(section: Section) -> list[Entry]:
    """Return `volume` and `volumes` of `section`. The names in `volumes` have no meaning."""
    is_mapping = isinstance(section.node.entries.get("volumes"), MapNode)
    entries = section.named("volumes", what="volume") if is_mapping else []
    if section.has("volume"):
        node, line = section.node.entries["volume"], section.node.lines["volume"]
        entries.insert(0, Entry("volume", node, line, section.at("volume")))
    return entries


def type_of_volume(entry: Entry) -> str:
    """Return the `type` as it is written; "" if there is none."""
    kind = entry.node.entries.get("type") if isinstance(entry.node, MapNode) else None
    return kind.text if isinstance(kind, Scalar) else ""


def read_volumes(section: Section) -> tuple[VolumeSpec, ...]:
    """Return the local volumes of `section`; `replicated_section` reads the others."""
    section.named("volumes", what="volume")  # reports one that is no mapping
    volumes: list[VolumeSpec] = []
    for entry in volume_entries(section):
        if type_of_volume(entry) == REPLICATED:
            continue
        if type_of_volume(entry) == "DOCKER":  # as in the Portworx fork of dcos-commons
            section.report.error(entry.line, f"{entry.path}.type", _DOCKER)
            continue
        volume = open_section(entry, vocabulary.VOLUME, section.report)
        if volume is None:
            continue
        path = read_volume_path(volume)
        if path and any(path == other.path for other in volumes):
            volume.error("path", f"{path!r} is already the path of another volume; choose another")
        volume = with_defaults(volume, {"type": VolumeKind.ROOT})
        written = volume.choice("type", [*map(str, VolumeKind), REPLICATED])
        kind = VolumeKind(written or VolumeKind.ROOT)
        for key in filter(volume.has, vocabulary.OF_REPLICATED if written else ()):
            why = f"is only allowed for volumes of type REPLICATED; this one is {kind}"
            volume.error(key, f"{why}. Remove it, or change `type`")
        size = volume.whole("size", least=1, unit=MEGABYTES)
        grow = None
        if kind is not VolumeKind.MOUNT:
            grow = read_growth_rule(volume, size)
        elif volume.child("grow", vocabulary.GROW) is not None:
            volume.error("grow", "is not possible for a volume of type MOUNT: it has a whole disk")
        profiles = _profiles(volume, kind)
        volumes.append(VolumeSpec(path, size, kind, profiles, grow, read_encryption(volume)))
    return tuple(volumes)


def read_encryption(volume: Section) -> EncryptionSpec | None:
    """Return `encryption` of a volume: true, false, or a mapping with `secret`."""
    node = volume.node.entries.get("encryption")
    if node is None:
        return None
    if isinstance(node, Scalar) and node.text.strip().lower() in ("true", "false"):
        return EncryptionSpec() if volume.boolean("encryption", False) else None
    if not isinstance(node, MapNode):  # an empty variable must not turn it off
        volume.error("encryption", "expected true, false or `{secret: NAME}`")
        return None
    encryption = volume.child("encryption", vocabulary.ENCRYPTION)
    if encryption is None:
        return None
    path = encryption.words("secret")
    parts = set(path.split("/")) - {""}
    if path.strip() and (not parts or parts & {".", ".."} or not path.isprintable()):
        encryption.error("secret", f"expected the path of a secret, without `..`; found {path!r}")
    return EncryptionSpec(path)


def sandbox_name(path: str) -> str:
    """Return the name in the sandbox of a volume with this `path`: var-lib-db for /var/lib/db.

    The name is the volume's identity, so this rule must never change.
    """
    if not path.startswith("/"):
        return path
    name = "-".join(re.findall(r"[a-zA-Z0-9_]+", path))
    return name if _VOLUME_PATH.match(name) and name not in TAKEN else f"volume-{name}"


def read_volume_path(volume: Section) -> str:
    """Return the name of a volume's folder in the sandbox."""
    written = volume.text("path")
    path = sandbox_name(written)
    # An empty variable must not turn the mount off, so a key without a value is an error.
    if "mount" in volume.node.entries and volume.text("mount") and path != written:
        volume.error("mount", f"needs a name as `path`, such as {path}; found {written!r}")
    if isinstance(volume.node.entries.get("path"), Scalar) and not _VOLUME_PATH.match(path):
        volume.error(
            "path",
            f"expected letters, digits, _ and - starting with a letter or digit, and no "
            f"slash, found {path!r}. With an `image`, it can also be an absolute path",
        )
    if path in TAKEN:
        volume.error("path", f"{path!r} is a file or folder that every sandbox has; choose another")
    return path


def read_growth_rule(volume: Section, size: int) -> GrowthRule | None:
    """Return `grow` of a volume with that size in MB."""
    grow = volume.child("grow", vocabulary.GROW)
    if grow is None:
        return None
    usual = GrowthRule(0)
    most = grow.whole("up-to", least=1, unit=MEGABYTES)
    if grow.has("up-to") and 1 <= most <= size:
        grow.error("up-to", f"must be more than the `size` of {size}, found {most} (both in MB)")
    return GrowthRule(
        up_to_mb=most,
        above=grow.whole("above", usual.above, least=1, most=99, unit=PERCENT),
        by=grow.whole("by", usual.by, least=1, most=1000, unit=PERCENT),
        wait=grow.whole("wait", usual.wait, least=0, unit=SECONDS),
        approve=grow.boolean("approve", usual.approve),
    )


def _profiles(volume: Section, kind: VolumeKind) -> tuple[str, ...]:
    profiles: list[str] = []
    for line, path, text in volume.texts("profiles"):
        if not _PROFILE.match(text):
            volume.report.error(
                line, path, f"expected 1 to 128 letters, digits, '_', '.' and '-', found {text!r}"
            )
        if text in profiles:
            volume.report.error(line, path, f"{text!r} is given twice; remove one")
        profiles.append(text)
    if profiles and kind is not VolumeKind.MOUNT:
        volume.error("profiles", f"is only allowed for volumes of type MOUNT; this one is {kind}")
    return tuple(profiles)


def _limits(section: Section, cpus: float, memory_mb: int) -> LimitsSpec:
    limits = section.child("resource-limits", vocabulary.LIMITS)
    if limits is None:
        return LimitsSpec()
    return LimitsSpec(_limit(limits, "cpus", cpus), _limit(limits, "memory", memory_mb))


def _limit[N: (int, float)](limits: Section, key: str, asked: N) -> N | Literal["unlimited"] | None:
    text = limits.text(key, "").strip()
    if not text or text == UNLIMITED:
        return UNLIMITED if text else None
    most: float | int
    if isinstance(asked, int):
        most = limits.whole(key, 0, least=1, also=" or unlimited", unit=MEGABYTES)
    else:
        most = limits.cpus(key, also=" or unlimited")
    if most and most < asked:
        limits.error(key, f"must not be less than the reservation of {asked:g}, found {most:g}")
    return type(asked)(most) or None


def empty_as_mapping(entry: Entry) -> Entry:
    """Return `entry` with an empty mapping if it has no value."""
    if isinstance(entry.node, Null):
        return Entry(entry.name, MapNode(entry.line, {}, {}), entry.line, entry.path)
    return entry
