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
class Claim:
    """It changes only by compare-and-set, and its `epoch` never goes down.

    `launch` is the executor that got this epoch, on `host`. `clients` are the addresses that may
    still have the image open. The image exists once the claim is `complete`, and has a file system
    once it is `formatted`. A `removed` claim stays, so that no late request revives its volume.
    `copied`: it began with the data of a snapshot. `image_id` is that of its image once it is
    complete: another image of the same name is not the volume.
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
        return {"format": FORMAT, **asdict(self), "clients": list(self.clients)}

    def encode(self) -> bytes:
        return json.dumps(self.to_json(), sort_keys=True).encode()


def claim_from_json(data: Any) -> Claim:
    """Raises ValueError, also for a claim of a later release: it may have a rule more."""
    try:
        fields = dict(data)
        if (found := fields.pop("format")) != FORMAT:
            raise ValueError(f"it has format {found!r}, and this release reads format {FORMAT}")
        fields.update(owner=Owner(**fields["owner"]), clients=tuple(fields["clients"]))
        claim = Claim(**fields)
    except (KeyError, TypeError) as error:
        raise ValueError(f"it is damaged ({error!r})") from None
    if set(fields) != set(asdict(claim)) or type(claim.epoch) is not int:
        raise ValueError("it is damaged")
    return claim


def decode(data: bytes) -> Claim:
    """Raises ValueError."""
    return claim_from_json(json.loads(data))


def image_prefix(service: str) -> str:
    """Return what the names of a service's images begin with. Its claims tell more exactly."""
    return f"holdfast.{service.strip('/').replace('/', '__')}."


def image_name(service: str, volume_id: str) -> str:
    return image_prefix(service) + volume_id
