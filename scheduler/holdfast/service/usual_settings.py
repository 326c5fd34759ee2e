"""Gives a generated definition the settings for its image and volumes, for use with `-o`.

The names are those of the ready-made services.
"""

from collections.abc import Mapping
from copy import deepcopy
from typing import Any

from holdfast.service.task_env import env_name
from holdfast.service.writer import Raw, When

_FOR_VOLUMES = {
    "ENCRYPTION": {"type": "boolean", "description": "Encrypts new volumes"},
    "STORAGE": {"description": "A storage class. The volumes are then replicated"},
    "BACKUP_REPOSITORY": {"description": "Where backups go. An instance stops for its backup"},
}


def text_setting(name: str) -> Raw:
    """Return the tag that stands for the value of a setting of the type `text`."""
    return Raw("'{{{" + name + "}}}'")


def with_usual_settings(service: Mapping[str, Any]) -> dict[Any, Any]:
    """Return the service for `svc_yml_text`. Its volumes must be declared in its pods."""
    result: dict[Any, Any] = {"settings": {}, **deepcopy(service)}
    settings, pods, backups = result["settings"], result["pods"], {}

    def declare(name: str, **keys: Any) -> str:
        while name in settings or name[0].isdigit():
            name = f"_{name}"
        settings[name] = keys
        return name

    for name, pod in pods.items():
        prefix = env_name(name) if len(pods) > 1 else "NODE"
        if pod.get("image") and "{{" not in pod["image"]:
            pod["image"] = text_setting(declare(f"{prefix}_IMAGE", default=pod["image"]))
        volumes = {"": pod["volume"]} if pod.get("volume") else pod.get("volumes") or {}
        for key, volume in volumes.items():
            disk = f"{prefix}_DISK_{env_name(key)}" if len(volumes) > 1 else f"{prefix}_DISK"
            volume["size"] = Raw("{{" + declare(disk, type="size", default=volume["size"]) + "}}")
            volume["encryption"] = Raw("{{ENCRYPTION}}")
            local = {each: volume.pop(each, None) for each in ("type", "profiles")}
            volume[When("STORAGE", on=False)] = local
            volume[When("STORAGE")] = {"type": "REPLICATED", "storage": text_setting("STORAGE")}
        if volumes:
            if not pod.get("host-volumes"):  # they would stay behind
                pod[When("STORAGE")] = {"failover": {"after-secs": 60}}
            to = text_setting("BACKUP_REPOSITORY")
            backups[name] = {"pod": name, "to": to, "snapshot": "stop"}
    if backups:
        settings |= _FOR_VOLUMES
        result[When("BACKUP_REPOSITORY")] = {"backups": backups}
    return result
