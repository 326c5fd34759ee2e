"""Reads and checks what a pod mounts at absolute paths of its image."""

from collections.abc import Iterable, Iterator
from posixpath import isabs, normpath

from holdfast.inputs.document import MapNode, Scalar
from holdfast.inputs.section import Section, open_section
from holdfast.service import vocabulary
from holdfast.service.model import AccessMode, MountSpec, PodSpec
from holdfast.service.resource_section import sandbox_name, volume_entries
from holdfast_executor.contract.mounts import clean, is_within, why_no_target

MOST_MOUNTS = 100


def read_mounts(pod: Section, owners: Iterable[Section]) -> tuple[MountSpec, ...]:
    """Return `mounts` of the pod, and those of the volumes of the `owners`, sorted by target."""
    mounts: dict[str, MountSpec] = {}
    for line, key, mount in (*_of_volumes(owners), *_listed(pod)):
        target = clean(mount.target)
        new = MountSpec(mount.source, target, mount.mode)
        if why := _why_not(pod, mount.target):
            pod.report.error(line, key, why)
        elif mounts.setdefault(target, new) != new:
            why = f"{mounts[target].source!r} is already mounted at {target}; choose another path"
            pod.report.error(line, key, why)
        if len(mounts) > MOST_MOUNTS:
            pod.report.stop(line, key, f"a pod can have at most {MOST_MOUNTS} mounts")
    return tuple(mounts[target] for target in sorted(mounts))


def _of_volumes(owners: Iterable[Section]) -> Iterator[tuple[int, str, MountSpec]]:
    for entry in (entry for owner in owners for entry in volume_entries(owner)):
        keys = entry.node.entries if isinstance(entry.node, MapNode) else {}
        if isinstance(path := keys.get("path"), Scalar):
            key = "path" if isabs(path.text) else "mount"
            if isinstance(target := keys.get(key), Scalar):
                mount = MountSpec(sandbox_name(path.text), target.text)
                yield target.line, f"{entry.path}.{key}", mount


def _listed(pod: Section) -> Iterator[tuple[int, str, MountSpec]]:
    for entry in pod.named("mounts", what="mount"):
        if isinstance(entry.node, Scalar):
            source, mode = entry.node.text, None
        elif mount := open_section(entry, vocabulary.MOUNT, pod.report):
            source, mode = mount.words("from"), mount.member("mode", AccessMode)
        else:
            continue
        leads_out = isabs(source) or ".." in source.split("/")
        if leads_out or normpath(source) == "." or not source.isprintable():
            why = f"expected a path inside the sandbox, such as data/logs; found {source!r}"
            pod.report.error(entry.line, entry.path, why)
        yield entry.line, entry.path, MountSpec(normpath(source), entry.name, mode or AccessMode.RW)


def read_scratch(pod: Section) -> Iterator[str]:
    """Yield the paths of the image whose files may be lost."""
    for line, key, path in pod.texts("scratch"):
        if not (pod.has("image") and isabs(path)):
            why = f"expected an absolute path in the pod's `image`, found {path!r}"
            pod.report.error(line, key, why)
        yield clean(path)


def _why_not(pod: Section, target: str) -> str:
    if not pod.has("image"):
        return f"{target!r} needs a pod with an `image`; without one, use a path inside the sandbox"
    return why_no_target(target)


def check_targets(section: Section, pod: PodSpec) -> None:
    """Check the absolute paths of files and other volumes, and that no mount hides another."""
    shared = [(f"host-volumes.{v.name}.container-path", v.container_path) for v in pod.host_volumes]
    shared += [(f"secrets.{each.name}.file", each.file or "") for each in pod.secrets]
    taken = {mount.target: repr(mount.source) for mount in pod.mounts}
    _take(section, shared, taken)
    targets = set(taken)
    for task in pod.tasks if pod.image else ():
        configs = ((f"tasks.{task.name}.configs.{c.name}.dest", c.dest) for c in task.configs)
        targets.update(_take(section, configs, dict(taken)))
    # Mesos mounts the volumes of Docker drivers before all of these, and those of CSI after them.
    for volume in (each for each in pod.external_volumes if isabs(each.container_path)):
        path = clean(volume.container_path)
        for inner, outer in sorted((t, path) if volume.csi else (path, t) for t in targets):
            if is_within(inner, outer):
                why = f"the mount at {outer} would hide the one at {inner}; choose another path"
                _error(section, f"external-volumes.{volume.name}.container-path", why)
    for mount in pod.mounts:
        for other in pod.host_volumes + pod.external_volumes:
            if is_within(mount.source, normpath(other.container_path)):
                why = f"is on the volume {other.name!r}; give that an absolute `container-path`"
                _error(section, f"mounts.{mount.target}", f"{mount.source!r} {why}")


def _take(pod: Section, paths: Iterable[tuple[str, str]], taken: dict[str, str]) -> dict[str, str]:
    """Add the absolute paths, each with its key, to those that are `taken`, and return all."""
    for key, path in (each for each in paths if isabs(each[1])):
        if why := _why_not(pod, path):
            _error(pod, key, why)
        elif (first := taken.setdefault(clean(path), f"`{key}`")) != f"`{key}`":
            _error(pod, key, f"{first} is already mounted at {path}; choose another path")
    return taken


def _error(pod: Section, key: str, why: str) -> None:
    """Report an error in the line of a key that lies several levels below the pod."""
    node, line = pod.node, pod.line
    for part in key.split("."):
        line = node.lines.get(part, line)
        node = child if isinstance(child := node.entries.get(part), MapNode) else node
    pod.report.error(line, pod.at(key), why)
