"""How a volume is encrypted, and what the core knows of its key. It never has the key itself.

Each encrypted volume has a key of its own, which is known by the volume's id.
"""

from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import Annotated

from holdfast.codec import OMIT_EMPTY, OMIT_NONE, Codec

FEATURE = "encryption"

ENCRYPTION_LABEL = "encryption"
"""The label of an encrypted volume's disk, for `--rebuild`: OWN, or SECRET and a path."""
OWN, SECRET = "own", "secret:"


@dataclass(frozen=True, slots=True)
class Encryption:
    """The key of a volume is derived from that `secret`; without one, the scheduler has made it.

    Only on a `new` volume may an executor set encryption up. `identifier` is the kernel's name of
    the key that an executor has found on the folder. It has `proven` that since then, unless it
    found otherwise later. `fault` is the cause code with which it has refused the last launch.
    Each launch on its reservation has needed a new volume that is there `from_start`. A clone has
    the key that was made for the volume `origin`.
    """

    secret: Annotated[str, OMIT_EMPTY] = ""
    new: bool = False
    identifier: Annotated[str, OMIT_EMPTY] = ""
    proven: Annotated[float | None, OMIT_NONE] = None
    fault: Annotated[str, OMIT_EMPTY] = ""
    from_start: Annotated[bool, OMIT_EMPTY] = False
    origin: Annotated[str, OMIT_EMPTY] = ""

    @property
    def label(self) -> str:
        return SECRET + self.secret if self.secret else OWN


ENCRYPTION = Codec(Encryption)


def encryption_in(labels: Mapping[str, str]) -> Encryption | None:
    """Return what the labels of a disk tell. Its volume may have been used."""
    label = labels.get(ENCRYPTION_LABEL)
    if label is None:
        return None
    return Encryption("" if label == OWN else label.removeprefix(SECRET))


@dataclass(frozen=True, slots=True)
class KeyState:
    """The key of a volume of that `service`, as the scheduler keeps it.

    `missing` says why no launch can get it. `uncopied` says why a second place is not as it
    should be: it lacks the key, or it still has one that was `shredded`. While the scheduler is
    `copying`, a second place is behind, and nothing has failed. A clone has a copy of the key of
    the volume `origin`.
    """

    service: str
    secret: str = ""
    identifier: str = ""
    missing: str = ""
    uncopied: str = ""
    shredded: bool = False
    copying: bool = False
    origin: str = ""

    @property
    def is_gone(self) -> bool:
        """Whether it is known to be destroyed in all its places."""
        return self.shredded and not self.uncopied and not self.copying


@dataclass(frozen=True, slots=True)
class Keys:
    """The keys that are `known`, by volume id.

    `unusable` says why no key can be made or derived: by secret, and under "" for the scheduler's
    own keys. `places` are where they have copies, and `unread` says why one of these is not known.
    `changed` says why a secret must give no new key, although it may open an existing volume.
    """

    known: Mapping[str, KeyState] = field(default_factory=dict)
    unusable: Mapping[str, str] = field(default_factory=dict)
    places: tuple[str, ...] = ()
    unread: str = ""
    changed: Mapping[str, str] = field(default_factory=dict)

    def why_no_new(self, secret: str) -> str:
        """Return why a new volume cannot get a key from that source; "" if it can."""
        return self.unusable.get(secret) or self.changed.get(secret, "")

    def why_missing(self, volume_id: str, encryption: Encryption) -> str:
        """Return why no launch can get the key of that volume; "" if it can."""
        if (state := self.known.get(volume_id)) is not None:
            return state.missing
        if encryption.secret:
            return self.unusable.get(encryption.secret, "")
        return self.why_lost(volume_id)

    def sharing(self, volume_id: str) -> list[str]:
        """Return the other volumes, of any service, that have the same key or had it."""
        origin = self.known[volume_id].origin or volume_id
        same = (id_ for id_, key in self.known.items() if (key.origin or id_) == origin)
        return sorted(id_ for id_ in same if id_ != volume_id)

    def why_lost(self, volume_id: str) -> str:
        """Return where one of the scheduler's own keys was looked for, and what to do."""
        if self.unread:
            return f"ZooKeeper does not have it, and its copy cannot be had yet: {self.unread}"
        return (
            f"it is not in {' or '.join(('ZooKeeper', *self.places))}. The scheduler needs the"
            f" --volume-keys-dir with the file {volume_id}.key, or the former repository of its"
            " records"
        )
