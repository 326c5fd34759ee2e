"""What the scheduler has found out about the image of a pod."""

from dataclasses import dataclass


@dataclass(frozen=True, slots=True)
class ImageConfig:
    """How an image asks to be run, in its own spelling. What it does not say is empty.

    `user` is NAME, UID, NAME:GROUP or UID:GID. `stop_signal` is such as SIGINT, INT or 2.
    `preload` is its variable LD_PRELOAD. `data_paths` has its variables that point into one of the
    `volumes`, such as PGDATA, as NAME=PATH.
    """

    entrypoint: tuple[str, ...] = ()
    cmd: tuple[str, ...] = ()
    user: str = ""
    workdir: str = ""
    stop_signal: str = ""
    volumes: tuple[str, ...] = ()
    preload: str = ""
    data_paths: tuple[str, ...] = ()


@dataclass(frozen=True, slots=True)
class ImagePin:
    """What the scheduler found when it accepted an `image`. svc.yml has no key for it.

    Agents pull the manifest `digest`. `index` is the digest of the list that has it, if the name
    led to one. `signed_by` is the fingerprint of the key whose signature was verified, and
    `scanned_by` the digest of the scanner's command that accepted the image; "" if there was none.

    If Mesos cannot pull that manifest, the executor serves it a translation. Then `source` is the
    URL of the repository, and `blobs` has the digests of the config and of the layers.

    Without a `digest`, agents pull by name, and the pin only tells the image's `config`.
    Without both, the scheduler has tried to check the image, and could not.
    """

    digest: str
    index: str = ""
    signed_by: str = ""
    scanned_by: str = ""
    config: ImageConfig | None = None
    source: str = ""
    blobs: tuple[str, ...] = ()

    def reference(self, image: str) -> str:
        """Return the name under which agents pull exactly this manifest."""
        if not self.digest or image.endswith(f"@{self.digest}"):
            return image
        folder, slash, last = image.partition("@")[0].rpartition("/")
        return f"{folder}{slash}{last.partition(':')[0]}@{self.digest}"
