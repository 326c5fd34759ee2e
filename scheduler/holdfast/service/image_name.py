"""The grammar of the name of an image.

Mesos puts the name into a URL unchanged, where `?`, `#`, `%` or `..` would lead to another image.
"""

import re
from dataclasses import dataclass

NOT_AN_IMAGE = "expected [HOST[:PORT]/]REPOSITORY[:TAG][@sha256:DIGEST]"
MAX_LENGTH = 512

_PART = r"\w[\w.+-]*"
_HOST = re.compile(r"(\w[\w.-]*|\[[0-9A-Fa-f:.]+\])(:[0-9]{1,5})?", re.ASCII)
_IN_REGISTRY = re.compile(rf"({_PART}(?:/{_PART})*)(?::({_PART}))?(?:@(\w+:[0-9a-f]+))?", re.ASCII)


@dataclass(frozen=True, slots=True)
class Image:
    """A part that the name lacks is empty. `host` includes the port."""

    host: str
    repository: str
    tag: str
    digest: str


def parse_image(name: str) -> Image | None:
    """Split the name as Mesos does; return None if it is malformed."""
    host, slash, rest = name.partition("/")
    if not (slash and ("." in host or ":" in host or host == "localhost")):
        host, rest = "", name
    found = _IN_REGISTRY.fullmatch(rest) if len(name) < MAX_LENGTH else None
    if found is None or (host and not _HOST.fullmatch(host)):
        return None
    return Image(host, *found.groups(""))
