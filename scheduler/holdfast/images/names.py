"""Splits the name of an image as Mesos does, so that the scheduler asks what agents will ask."""

import re

from holdfast.frozen import frozen
from holdfast.images.errors import ImageRefused

DIGEST = re.compile(r"sha256:[0-9a-f]{64}")
_PART = r"[a-z0-9]+(?:(?:[._]|__|-+)[a-z0-9]+)*"
_HOST = re.compile(r"[A-Za-z0-9]([A-Za-z0-9.-]*[A-Za-z0-9])?(:[0-9]{1,5})?")
_IN_REGISTRY = re.compile(
    rf"(?P<repository>{_PART}(?:/{_PART})*)"
    rf"(?::(?P<tag>\w[\w.-]{{0,127}}))?(?:@(?P<digest>{DIGEST.pattern}))?",
    re.ASCII,
)
MAX_LENGTH = 512


@frozen
class ImageName:
    """`registry` is a URL without path. `version` is the digest, or else the tag."""

    registry: str
    repository: str
    version: str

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
    host, slash, rest = image.partition("/")
    has_host = bool(slash) and ("." in host or ":" in host or host == "localhost")
    found = _IN_REGISTRY.fullmatch(rest if has_host else image) if len(image) < MAX_LENGTH else None
    if found is None or (has_host and not _HOST.fullmatch(host)):
        raise ImageRefused(
            "expected [HOST[:PORT]/]REPOSITORY[:TAG][@sha256:DIGEST], with a repository in small"
            " letters"
        )
    if not has_host and not default_registry:
        raise ImageRefused(
            "its name has no registry, and only agents know their --docker_registry. Write the host"
            " before it, or set `images.default-registry` in the policy. If agents take it from a"
            " folder, list it under `images.exempt`"
        )
    registry = f"{_scheme(host)}://{host}" if has_host else default_registry
    repository = found["repository"]
    if "docker.io" in registry and "/" not in repository:
        repository = f"library/{repository}"
    return ImageName(registry, repository, found["digest"] or found["tag"] or "latest")


def _scheme(host: str) -> str:
    name, _, port = host.partition(":")
    is_local = name in ("localhost", "127.0.0.1") and port not in ("", "443")
    return "http" if port == "80" or is_local else "https"
