"""What an executor needs to make its agent pull an image."""

from __future__ import annotations

import re
from typing import NamedTuple

ENV_LOGIN = "HOLDFAST_IMAGE_LOGIN"
"""The variable in which `image-pull-secret` reaches the executor. Tasks do not get it."""

DOCKER_HUB = "registry-1.docker.io"
DOCKER_MANIFEST = "application/vnd.docker.distribution.manifest.v2+json"
RELAYED = "holdfast"
"""The repository under which the executor serves an image to its agent."""


class Pull(NamedTuple):
    """How an image gets into `store`, the agent's --docker_store_dir, before its task starts.

    With a `source`, the URL of its repository, the executor serves a translated manifest. Then
    `blobs` has the digests of the config and the layers. With `own_network` the pod does not share
    the agent's loopback.
    """

    store: str
    source: str = ""
    blobs: tuple[str, ...] = ()
    own_network: bool = False


def token_url(challenge: str, repository: str) -> str:
    """Return where to get the token that a header WWW-Authenticate asks for, or ""."""
    from urllib.parse import urlencode  # it would slow the start of every executor

    scheme, _, rest = challenge.partition(" ")
    asked = {key.lower(): value for key, value in re.findall(r'(\w+)="([^"]*)"', rest)}
    if scheme.lower() != "bearer" or "realm" not in asked:
        return ""
    query = {"scope": f"repository:{repository}:pull"}
    if "service" in asked:
        query["service"] = asked["service"]
    return f"{asked['realm']}{'&' if '?' in asked['realm'] else '?'}{urlencode(query)}"


def registry_host(name: str) -> str:
    """Return one spelling for the host of a URL, or of a key in Docker's config.json."""
    host = name.rpartition("://")[2].partition("/")[0].lower()
    host = host[: -len(":443")] if host.endswith(":443") else host
    return DOCKER_HUB if host in ("docker.io", "index.docker.io") else host
