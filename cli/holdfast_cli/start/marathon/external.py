"""Translates the volumes of Docker drivers and CSI plugins, which keep their exact names."""

import re
from posixpath import isabs
from typing import Any

from holdfast.service.external_volumes import INDEX, PORTWORX
from holdfast_cli.start.marathon.draft import Pod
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
        keys["driver-options"] = ";".join(map("=".join, given.items())) or None
        keys["shared"] = external.flag("shared") or None
    add_external(pod, external, external.required("name"), path, writes, keys)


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
        at.note("", "is the app's own volume; stop the app before you start the service")
    if keys.get("driver-name", "").partition(":")[0] == PORTWORX:
        _read_portworx_options(pod, at, name, keys)
    keys |= {"exact-name": name, "container-path": path, "volume-mode": None if writes else "RO"}
    pod.add("external-volumes", path, keys)
    if writes and not isabs(path):
        pod.in_sandbox[path] = keys


def _read_portworx_options(pod: Pod, at: Fields, name: str, keys: dict[str, Any]) -> None:
    """Portworx takes options also in the name, as in `size=5,name=db`."""
    options = dict(re.findall(r"\b(\w+)=([^,;]*)", f"{keys.get('driver-options') or ''};{name}"))
    if "true" in (options.get("shared"), options.get("sharedv4")):
        keys["shared"] = True
    elif re.fullmatch("[2-9]|[1-9][0-9]+", options.get("scale", "")):
        keys["shared"] = pod.count > 1 or None
        pod.host_data.append(f"the volume set {options.get('name', name)}")
        why = "Portworx gives each agent one volume of this set, and may create an empty one"
        at.note("", f"{why}; keep the rules for `hostname` in `placement`")
