"""Checks whether a file would be on a volume. The executor must not write there by accident.

Volumes are folders in the sandbox; agents mount them there or create links.
"""

from __future__ import annotations

import os
import re
from collections.abc import Iterable, Mapping
from typing import Any

from holdfast_executor.contract.encryption import volume_path
from holdfast_executor.contract.replicated import mount_points, replicated_ids, replicated_mounts


class Volumes:
    """The volumes of a sandbox, by their paths in it.

    `links` has the targets of the links that the agent made for them, as they were at first.
    """

    def __init__(self, sandbox: str, paths: Iterable[str]) -> None:
        self.paths = tuple(os.path.normpath(path) for path in paths)
        self._sandbox = sandbox
        self._real = os.path.realpath(sandbox)
        places = (os.path.join(self._real, path) for path in self.paths)
        self.links = {place: os.path.realpath(place) for place in places if os.path.islink(place)}

    def in_real_sandbox(self, path: str) -> str:
        """Return an absolute path without the links that lead to the sandbox."""
        prefix = os.path.join(os.path.abspath(self._sandbox), "")
        return os.path.join(self._real, path[len(prefix) :]) if path.startswith(prefix) else path

    def shortened(self, text: str) -> str:
        """Return a text with its paths relative to the sandbox, also those on volumes.

        The sandbox's own path is longer than what is shown of a reason.
        """
        if not self._sandbox:
            return text
        names = {root: f"{os.path.relpath(link, self._real)}/" for link, root in self.links.items()}
        names.update({self._real: "", os.path.abspath(self._sandbox): ""})
        roots = "|".join(map(re.escape, sorted(names, key=len, reverse=True)))
        return re.sub(rf"(?<![\w./-])({roots})/(?=[\w.-])", lambda found: names[found[1]], text)

    def is_of_tasks(self, real: str) -> bool:
        """Return whether a path without links is in the sandbox or on a volume."""
        return any(f"{real}/".startswith(f"{root}/") for root in (self._real, *self.links.values()))

    def holding(self, path: str) -> str | None:
        """Return the volume that contains the absolute `path`, after following links."""
        real = os.path.join(os.path.realpath(path), "")
        for volume in self.paths:
            root = os.path.realpath(os.path.join(self._sandbox, volume))
            if real.startswith(os.path.join(root, "")):
                return volume
        return None

    def strayed(self, path: str, destination: str) -> str | None:
        """Return the volume that contains `path`, if `destination` does not name that volume."""
        clean = os.path.normpath(destination)
        if any(clean == volume or clean.startswith(f"{volume}/") for volume in self.paths):
            return None
        return self.holding(path)


def volumes_of(executor: Mapping[str, Any]) -> list[str]:
    """Return the sandbox paths of an ExecutorInfo's persistent and replicated volumes, sorted."""
    return sorted([*map(volume_path, _local_paths(executor)), *replicated_ids(executor)])


def in_subfolders(executor: Mapping[str, Any]) -> tuple[str, ...]:
    """Return the sandbox paths of its encrypted MOUNT and replicated volumes."""
    points = (*_local_paths(executor), *mount_points(executor).values())
    return tuple(volume_path(each) for each in points if volume_path(each) != each)


def _local_paths(executor: Mapping[str, Any]) -> list[str]:
    disks = [resource.get("disk", {}) for resource in executor.get("resources", ())]
    return [disk["volume"]["container_path"] for disk in disks if "persistence" in disk]


def mounts_of(executor: Mapping[str, Any]) -> list[str]:
    """Return the sandbox paths of other mounts: folders of the host, and external volumes."""
    volumes = executor.get("container", {}).get("volumes", ())
    paths = {volume["container_path"] for volume in volumes} - {*mount_points(executor).values()}
    return sorted(path for path in paths if not path.startswith("/"))


def external_volumes_of(container: Mapping[str, Any]) -> tuple[str, ...]:
    """Return the paths of a ContainerInfo's writable volumes of a Docker or CSI driver."""
    replicated = replicated_mounts({"container": container})  # their storage fences old writers
    return tuple(
        volume["container_path"]
        for volume in container.get("volumes", ())
        if volume.get("source", {}).get("type") in ("DOCKER_VOLUME", "CSI_VOLUME")
        and volume.get("mode") != "RO"
        and volume not in replicated
    )
