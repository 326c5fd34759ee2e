"""The claim of a volume: one small object in the pool that says whose it is, and who may write."""

from __future__ import annotations

import json
from dataclasses import asdict, dataclass
from typing import Any

FORMAT = 1

RECEIVES = "receiver."
"""What the `launch` of a claim begins with while only a move has written to the volume."""

RESTORES = "restore."
"""The same while the volume was last mounted to be filled from a backup."""

FORGOTTEN = ".forgotten"
"""What `launch` ends with after `volumes forget`. The next launch overwrites it, with any driver.
It is no key of its own, because installed drivers refuse a claim with a key more."""


@dataclass(frozen=True)
class Owner:
    """What a volume was made for. `pod` is the instance, and `path` its place in the sandbox."""

    service: str
    framework_id: str
    pod: str
    path: str


@dataclass(frozen=True)
class KeyName:
    """The key that was made for the volume `origin`, or derived for it from that `secret`. A clone
    has the key of its original. Nothing of this is secret."""

    origin: str
    secret: str = ""


@dataclass(frozen=True)
class Claim:
    """It changes only by compare-and-set, and its `epoch` never goes down.

    `launch` is the executor that got this epoch, on `host`. `clients` are the addresses that may
    still have the image open. The image exists once the claim is `complete`, and has a file system
    once it is `formatted`. A `removed` claim stays, so that no late request revives its volume.
    `copied`: it began with the data of a snapshot. `image_id` is that of its image once it is
    complete: another image of the same name is not the volume.

    `encryption` says which key the files need, and is absent without one. So the drivers and
    schedulers of earlier releases refuse just the claims of encrypted volumes.
    """

    owner: Owner
    epoch: int
    launch: str = ""
    host: str = ""
    clients: tuple[str, ...] = ()
    complete: bool = False
    formatted: bool = False
    removed: bool = False
    copied: bool = False
    image_id: str = ""
    encryption: KeyName | None = None

    @property
    def is_half_copy(self) -> bool:
        return self.launch.startswith(RECEIVES)

    @property
    def is_for_restore(self) -> bool:
        return self.launch.startswith(RESTORES)

    @property
    def is_forgotten(self) -> bool:
        return self.launch.endswith(FORGOTTEN)

    def to_json(self) -> dict[str, Any]:
        values = {key: value for key, value in asdict(self).items() if value is not None}
        return {"format": FORMAT, **values, "clients": list(self.clients)}

    def encode(self) -> bytes:
        return json.dumps(self.to_json(), sort_keys=True).encode()


def claim_from_json(data: Any) -> Claim:
    """Raises ValueError, also for a claim of a later release: it may have a rule more."""
    try:
        fields = dict(data)
        if (found := fields.pop("format")) != FORMAT:
            raise ValueError(f"it has format {found!r}, and this release reads format {FORMAT}")
        fields.update(owner=Owner(**fields["owner"]), clients=tuple(fields["clients"]))
        if "encryption" in fields:
            fields.update(encryption=_key_name(fields["encryption"]))
        claim = Claim(**fields)
    except (KeyError, TypeError) as error:
        raise ValueError(f"it is damaged ({error!r})") from None
    if {*fields, "encryption"} != set(asdict(claim)) or type(claim.epoch) is not int:
        raise ValueError("it is damaged")
    return claim


def _key_name(data: Any) -> KeyName:
    name = KeyName(data["origin"], data["secret"])
    is_text = isinstance(name.origin, str) and isinstance(name.secret, str)
    if not (is_text and name.origin.replace("-", "").isalnum() and len(data) == 2):
        raise ValueError("its `encryption` is damaged")
    return name


def decode(data: bytes) -> Claim:
    """Raises ValueError."""
    return claim_from_json(json.loads(data))


def image_prefix(service: str) -> str:
    """Return what the names of a service's images begin with. Its claims tell more exactly."""
    return f"holdfast.{service.strip('/').replace('/', '__')}."


def image_name(service: str, volume_id: str) -> str:
    return image_prefix(service) + volume_id
