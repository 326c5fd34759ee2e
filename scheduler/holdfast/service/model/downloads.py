"""An item of `uris` that is proven and cached."""

from dataclasses import dataclass


@dataclass(frozen=True, slots=True)
class DownloadSpec:
    """How the file of `uri`, one of the pod's `uris`, is fetched. No change restarts an instance.

    Checksums are in lower case, or empty. `mirrors` are tried before `uri`, and need a checksum.
    """

    uri: str
    sha256: str = ""
    sha512: str = ""
    mirrors: tuple[str, ...] = ()
