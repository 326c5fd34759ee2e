"""What an executor needs to make its agent pull an image."""

from __future__ import annotations

from typing import NamedTuple

ENV_LOGIN = "HOLDFAST_IMAGE_LOGIN"
"""The variable in which `image-pull-secret` reaches the executor. Tasks do not get it."""

DOCKER_HUB = "registry-1.docker.io"
DOCKER_MANIFEST = "application/vnd.docker.distribution.manifest.v2+json"


class Translation(NamedTuple):
    """An image whose manifest the executor serves.

    `source` is the URL of its repository, and `blobs` has the digests of its config and its layers.
    With `own_network` the pod does not share the agent's loopback.
    """

    source: str
    blobs: tuple[str, ...]
    own_network: bool


def registry_host(name: str) -> str:
    """Return one spelling for the host of a URL, or of a key in Docker's config.json."""
    host = name.rpartition("://")[2].partition("/")[0].lower()
    host = host[: -len(":443")] if host.endswith(":443") else host
    return DOCKER_HUB if host in ("docker.io", "index.docker.io") else host
