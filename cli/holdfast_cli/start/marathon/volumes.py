"""Translates persistent, host, sandbox and secret volumes."""

import re
from posixpath import isabs, normpath

from holdfast_cli.start.marathon.draft import Pod, Task
from holdfast_cli.start.marathon.external import read_external
from holdfast_cli.start.marathon.fields import Fields
from holdfast_cli.start.marathon.process import in_sandbox, link_in_sandbox
from holdfast_cli.start.marathon.variables import secret_path
from holdfast_executor.contract import SANDBOX_IN_CONTAINER
from holdfast_executor.contract.mounts import is_within

_NO_DATA = re.compile(
    r"/(dev/(log|shm|fuse|net|u?random)|proc|sys|run|var/run|var/log|etc/localtime)(/|$)"
)


def container_path(written: str) -> str:
    """Return the path in its shortest form. A path inside the sandbox becomes a relative one."""
    return normpath(written).removeprefix(f"{SANDBOX_IN_CONTAINER}/")


def read_app_volumes(pod: Pod, task: Task, container: Fields) -> None:
    for volume in sorted(container.children("volumes"), key=lambda each: each.has("hostPath")):
        path = container_path(volume.required("containerPath"))
        writes = volume.choice("mode", "RW", "RO") == "RW"
        if volume.has("persistent"):
            _persistent(pod, volume, path)
            if not writes:
                volume.note(
                    "mode", "left out: the volume is writable; use `mounts` with `mode: RO`"
                )
        elif volume.has("external"):
            read_external(pod, volume.child("external"), path, writes)
        elif volume.has("secret"):
            _secret(pod, volume, volume, path)
        else:
            mount_host_path(pod, task, volume, volume.required("hostPath"), path, writes)


def read_pod_volumes(pod: Pod) -> None:
    volumes = {each.required("name"): each for each in pod.source.children("volumes")}
    for name, each in volumes.items():
        if each.has("persistent"):
            _persistent(pod, each, name)
    for task in pod.tasks.values():
        for mount in task.source.children("volumeMounts"):
            name, path = mount.required("name"), container_path(mount.required("mountPath"))
            writes = not mount.flag("readOnly")
            if (volume := volumes.get(name)) is None:
                mount.error("name", "the pod has no such volume; add it to `volumes`")
            elif volume.has("secret"):
                _secret(pod, mount, volume, path)
            elif volume.has("host"):
                mount_host_path(pod, task, volume, volume.required("host"), path, writes)
            elif volume.values.keys() == {"name"} or volume.has("persistent"):
                _mount_from_sandbox(pod, task, mount, name, path, writes)
                if not volume.has("persistent"):
                    volume.note("", "is emptied at each restart; for data, make it `persistent`")
            else:
                volume.error("", "is of an unknown kind; use `persistent`, `host` or `secret`")


def _secret(pod: Pod, at: Fields, volume: Fields, path: str) -> None:
    pod.add((at, ""), "secrets", path, {"secret": secret_path(pod, volume), "file": path})


def _persistent(pod: Pod, volume: Fields, path: str) -> None:
    disk = volume.child("persistent")
    profile = disk.text("profileName")
    kind = disk.choice("type", "MOUNT" if profile else "ROOT", "ROOT", "PATH", "MOUNT")
    if not (size := disk.whole("size")):
        disk.error("size", "expected the size of the volume in MB")
    if path in pod.named("volumes"):
        volume.error("", f"another volume is also called {path!r}; rename one of them")
    pod.named("volumes")[path] = {
        "path": path,
        "mount": None,
        "size": size,
        "type": None if kind == "ROOT" else kind,
        "profiles": [profile] if profile else None,
    }
    pod.origins[f"volumes.{path}"] = (volume, "")
    if not isabs(path):
        pod.in_sandbox[path] = pod.named("volumes")[path]


def mount_host_path(pod: Pod, task: Task, at: Fields, host: str, path: str, writes: bool) -> None:
    """Mount a path of the agent; a relative path is in the sandbox."""
    host = normpath(host)
    if isabs(host):
        keys = {"host-path": host, "container-path": path, "mode": None if writes else "RO"}
        pod.add((at, ""), "host-volumes", path, keys)
        # Agents keep the data of some servers, such as Kafka, among their logs.
        if writes and not _NO_DATA.match(path if is_within(host, "/var/log") else host):
            pod.host_data.append(host)
        return
    if any(is_within(host, each) for each in pod.in_sandbox.keys() - pod.named("volumes").keys()):
        if host in pod.in_sandbox and not pod.path_of(host) and writes and isabs(path):
            pod.mount(host, path)
        else:
            at.error("", "an external volume can be mounted only once, as a whole; remove this")
        return
    top = host.partition("/")[0]
    is_lost = writes and top not in pod.named("volumes") and host not in pod.files
    if is_lost and _NO_DATA.match(path):
        at.note("", f"{path} is emptied at each restart; for data, add a persistent volume {top!r}")
    elif is_lost:
        at.error(
            "",
            f"data in {path} would be lost at each restart, because {host!r} is a folder of the"
            f" sandbox. Add a persistent volume {top!r}; or, if it has no data, make it read-only",
        )
    _mount_from_sandbox(pod, task, at, pod.files.get(host, host), path, writes)


def _mount_from_sandbox(
    pod: Pod, task: Task, at: Fields, source: str, path: str, writes: bool
) -> None:
    volume = pod.named("volumes").get(source)
    if not isabs(path):
        exists = volume or source in pod.files.values()
        steps = [] if exists else [f"mkdir -p {in_sandbox(source)}"]
        steps += [] if path == source else [link_in_sandbox(source, path)]
        if steps and not task.run_first(" && ".join(steps)):
            at.error("", f"{source!r} cannot be mounted inside the sandbox; use a path outside it")
    pod.origins.setdefault(f"mounts.{path}", (at, ""))
    if pod.mounted.setdefault(path, source) != source:
        at.error("", f"all tasks of a pod see the same volume at {path}; choose another path")
    elif writes and isabs(path) and volume and volume["mount"] in (None, path):
        volume["mount"] = path
        pod.origins[f"volumes.{source}.mount"] = (at, "")
        pod.named("mounts").pop(path, None)
    elif writes and isabs(path):
        pod.named("mounts")[path] = source
    elif isabs(path) and not (volume and volume["mount"] == path):
        pod.named("mounts").setdefault(path, {"from": source, "mode": "RO"})
    elif not writes:
        at.note("", "the task can write here; to prevent that, use an absolute path of its own")
