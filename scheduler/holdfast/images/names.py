"""Finds the registry of an image as Mesos does, so that the scheduler asks what agents will ask."""

import re
from dataclasses import dataclass

from holdfast.images.errors import ImageRefused
from holdfast.service.image_name import NOT_AN_IMAGE, parse_image
from holdfast_executor.contract.pull import DOCKER_HUB

DIGEST = re.compile(r"sha256:[0-9a-f]{64}")


@dataclass(frozen=True, slots=True)
class ImageName:
    """`registry` is a URL without path. `version` is the digest, or else the tag.

    With `is_alias` the name has the host docker.io, where Mesos would find no registry.
    """

    registry: str
    repository: str
    version: str
    is_alias: bool = False

    @property
    def host(self) -> str:
        """The host of the registry, with its port if it has one."""
        return self.registry.partition("://")[2]

    def at(self, digest: str) -> str:
        """Return the full name of a manifest, as other programs take it.

        They take a first part without dot and port for a user of Docker Hub.
        """
        port = ":443" if self.registry.startswith("https:") else ":80"
        host = self.host if "." in self.host or ":" in self.host else self.host + port
        return f"{host}/{self.repository}@{digest}"


def parse_name(image: str, default_registry: str) -> ImageName:
    """Return the parts of `image`. Raises ImageRefused."""
    found = parse_image(image)
    if found is None or (found.digest and not DIGEST.fullmatch(found.digest)):
        raise ImageRefused(NOT_AN_IMAGE)
    host, repository = found.host, found.repository
    if repository != repository.lower():  # only a folder on the agents can have such an image
        raise ImageRefused(f"{NOT_AN_IMAGE}, with a repository in small letters")
    if not host and not default_registry:
        raise ImageRefused(
            "its name has no registry, and only agents know their --docker_registry. Write the host"
            " before it, or set `images.default-registry` in the policy. If agents take it from a"
            " folder, list it under `images.exempt`"
        )
    is_alias = host == "docker.io"
    host = DOCKER_HUB if is_alias else host
    registry = f"{_scheme(host)}://{host}" if host else default_registry
    if "docker.io" in registry and "/" not in repository:
        repository = f"library/{repository}"
    return ImageName(registry, repository, found.digest or found.tag or "latest", is_alias)


def _scheme(host: str) -> str:
    name, _, port = host.partition(":")
    is_local = name in ("localhost", "127.0.0.1") and port not in ("", "443")
    return "http" if port == "80" or is_local else "https"
