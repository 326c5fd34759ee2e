"""Translates the volumes of Docker drivers and CSI plugins, which keep their exact names."""

import re
import shlex
from posixpath import isabs, normpath
from typing import Any

from holdfast.service.external_volumes import PORTWORX, VOLUME_SET
from holdfast.service.model.pods import INDEX
from holdfast_cli.start.marathon.draft import Pod, Task, free_name
from holdfast_cli.start.marathon.fields import Fields


def read_external(pod: Pod, external: Fields, path: str, writes: bool) -> None:
    options = external.child("options")
    if external.choice("provider", "dvdi", "csi") == "csi":
        keys = _of_plugin(options)
    else:
        keys = of_driver(options.required("dvdi/driver"))
        names = (key for key in options.values if key.startswith("dvdi/") and key != "dvdi/driver")
        given = {key.removeprefix("dvdi/"): options.text(key).strip() for key in names}
        given |= {"size": str(external.whole("size"))} if external.has("size") else {}
        keys["driver-options"] = _driver_options(external, given)
        keys["shared"] = external.flag("shared") or None
    add_external(pod, external, external.required("name"), path, writes, keys)


def read_dvdi_variables(pod: Pod, task: Task) -> None:
    """Add the volumes that mesos-module-dvdi mounted for the variables DVDI_VOLUME_*."""
    at = task.source.child("env" if task.source is pod.source else "environment")
    for number in ("", *"123456789"):
        if not (name := task.env.get(variable := f"DVDI_VOLUME_NAME{number}")):
            continue
        if pod.image or task.source is not pod.source:
            at.error(
                variable,
                "mesos-module-dvdi mounts nothing into an image or a pod, so the data may not be on"
                " this volume. Remove the DVDI variables; if the volume has the data, add it to"
                " `container.volumes` as `external`",
            )
            continue
        keys = of_driver(task.env.get(f"DVDI_VOLUME_DRIVER{number}") or "rexray")
        options = re.findall(r"([^,=\s]+)=?([^,]*)", task.env.pop(f"DVDI_VOLUME_OPTS{number}", ""))
        keys["driver-options"] = _driver_options(at, dict(options))
        if path := task.env.get(f"DVDI_VOLUME_CONTAINERPATH{number}"):
            at.note(variable, f"Holdfast does not create {path}; create it on each agent")
            add_external(pod, at, name, normpath(path), True, keys)
        else:
            path = free_name(f"dvdi{number}-{name}", pod.in_sandbox)
            add_external(pod, at, name, path, True, keys)
            del pod.in_sandbox[path]  # the app does not know this path
            _use_mount_of_driver(pod, task, name, path)


def _use_mount_of_driver(pod: Pod, task: Task, name: str, path: str) -> None:
    """Let the task go on using the folder where the driver mounts the volume on the agent.

    The path in the sandbox cannot replace that folder: REX-Ray gives Mesos only its part `data`.
    """
    usual = rf"/var/lib/[\w.-]+/(?:volumes|mounts)/{re.escape(name)}(?![\w.-])"
    if found := re.search(usual, " ".join(task.texts())):
        pod.mounted[found[0]] = path
        task.run_first(f"mountpoint {shlex.quote(found[0])}")  # never write to the agent's disk
    else:
        where = f"where the driver mounts it on the agent, or in $MESOS_SANDBOX/{path}"
        task.source.note("env", f"check that the server uses the volume {name!r} {where}")


def _driver_options(at: Fields, given: dict[str, str]) -> str | None:
    kept = {key: value for key, value in given.items() if key.lower() != "overwritefs"}
    if any(given[key].lower() != "false" for key in given.keys() - kept.keys()):
        at.note("", "left out: the option overwritefs, with which a mount can erase the volume")
    return ";".join(map("=".join, kept.items())) or None


def of_driver(driver: str) -> dict[str, Any]:
    return {"type": "DOCKER", "driver-name": driver}


def _of_plugin(options: Fields) -> dict[str, Any]:
    capability = options.child("capability")
    if capability.choice("accessType", "mount", "block") == "block":
        capability.error("accessType", "block devices are not supported; use `mount`")
    return {
        "type": "CSI",
        "plugin": options.required("pluginName"),
        "access-mode": capability.text("accessMode") or None,
        "fs-type": capability.text("fsType") or None,
        "mount-flags": capability.texts("mountFlags"),
        "context": options.pairs("volumeContext"),
        "shared": capability.text("accessMode") == "MULTI_NODE_MULTI_WRITER" or None,
    }


def add_external(
    pod: Pod, at: Fields, name: str, path: str, writes: bool, keys: dict[str, Any]
) -> None:
    if not name or keys.get("driver-name") == "local":
        at.error(
            "",
            f"data in {path} would not be on a volume: only Docker can mount its local and unnamed"
            " volumes. Replace this with a persistent volume, and a `hostPath` that names it",
        )
    elif INDEX in name:
        at.error("", f"Holdfast would replace {INDEX} in the name; rename the volume")
    elif writes:
        at.note("", f"{name!r} is the app's own volume; stop the app before you start the service")
    if keys.get("driver-name", "").partition(":")[0] == PORTWORX:
        _read_portworx_options(pod, at, name, keys)
    keys |= {"exact-name": name, "container-path": path, "volume-mode": None if writes else "RO"}
    pod.add((at, ""), "external-volumes", path, keys)
    if writes and not isabs(path):
        pod.in_sandbox[path] = keys


def _read_portworx_options(pod: Pod, at: Fields, name: str, keys: dict[str, Any]) -> None:
    """Portworx takes options also in the name, as in `size=5,name=db`."""
    text = f"{keys.get('driver-options') or ''};{name}"
    options = dict(re.findall(r"\b(\w+)=([^,;]*)", text))
    if "true" in (options.get("shared"), options.get("sharedv4")):
        keys["shared"] = True
    elif VOLUME_SET.search(text):
        keys["shared"] = pod.count > 1 or None
        pod.host_data.append(f"the volume set {options.get('name', name)}")
        why = "Portworx gives each agent one volume of this set, and may create an empty one"
        at.note("", f"{why}; keep the rules for `hostname` in `placement`")
