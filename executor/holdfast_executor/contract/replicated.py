"""How replicated volumes appear in an ExecutorInfo: as Docker volumes of Holdfast's own driver."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

from holdfast_executor.contract.encryption import volume_path

DRIVER = "holdfast-rbd"

FENCED = "the storage no longer takes writes to volume"
"""What the message of a task begins with that its executor has ended for that; the path follows."""

CORRUPT = "the file system is damaged on volume"
"""The same if the file system has found that itself. Schedulers of 0.11.0 go by these words."""

BACKUP_SOCKET = ".holdfast-snapshot"
"""In the top folder of a volume's file system: the socket on which a backup waits for the driver.

The driver sends OK when it is ready, and the backup sends TAKE. The driver sends OK when it has
taken a snapshot, and OK with the open top folder when that is mounted. Any other message says what
has failed. The driver removes all when the backup closes the connection.
"""

UNLOCK_SOCKET = ".holdfast-unlock"
"""In the sandbox of encrypted volumes: the socket on which the executor unlocks their snapshots.

A backup sends the path of the volume, with the open folder of its files in the snapshot. The answer
is OK, or says what has failed. The backup never has the key, which ends with the snapshot's mount.
"""

OK, TAKE = b"ok", b"take"


def mount_name(volume_id: str, epoch: int) -> str:
    """Each launch has a name of its own, so that Mesos never gives it the mount of a former one."""
    return f"{volume_id}.{epoch}"


def parse_mount_name(name: str) -> tuple[str, int]:
    """Return the id of the volume and the epoch. Raises ValueError."""
    volume_id, _, epoch = name.rpartition(".")
    if not volume_id or not all(each.isalnum() or each == "-" for each in volume_id):
        raise ValueError(f"{name!r} is not the name of a replicated volume")
    return volume_id, int(epoch)


def replicated_mounts(executor: Mapping[str, Any]) -> list[dict[str, Any]]:
    """Return the replicated volumes of an ExecutorInfo, as mesos.v1.Volume."""
    volumes = executor.get("container", {}).get("volumes", ())
    return [
        v for v in volumes if v.get("source", {}).get("docker_volume", {}).get("driver") == DRIVER
    ]


def replicated_ids(executor: Mapping[str, Any]) -> dict[str, str]:
    """Return their ids by their paths in svc.yml."""
    names = (
        (v["container_path"], v["source"]["docker_volume"]) for v in replicated_mounts(executor)
    )
    return {volume_path(path): parse_mount_name(docker["name"])[0] for path, docker in names}


def mount_points(executor: Mapping[str, Any]) -> dict[str, str]:
    """Return by their paths in svc.yml where they are mounted in the sandbox. That is another place
    for an encrypted one: see `disk_path`."""
    points = (each["container_path"] for each in replicated_mounts(executor))
    return {volume_path(point): point for point in points}


def mounted_epochs(executor: Mapping[str, Any]) -> dict[str, int]:
    """Return by volume id the epochs that an ExecutorInfo mounts."""
    mounts = replicated_mounts(executor)
    return dict(parse_mount_name(each["source"]["docker_volume"]["name"]) for each in mounts)
