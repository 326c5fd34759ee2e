"""Describes how a volume is encrypted, and whether its key is available.

Each encrypted volume has its own key, which is identified by the volume's id. The key is either
derived from a secret that svc.yml names, or made by the scheduler. The scheduler keeps the keys
that it has made in ZooKeeper. So that they survive a loss of ZooKeeper, it copies them to *second
places*, such as the directory `--volume-keys-dir`. An executor hands the key to the kernel, which
encrypts the volume's directory. A *clone*, a volume made from a snapshot, shares its origin's key.

The core never has a key itself. `Encryption` is stored in the volume's record. `Keys` is not
stored: the scheduler's process reports it to the core, and the recordings in `tests/records/`
contain the names of its fields.
"""

from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import Annotated

from holdfast.codec import OMIT_EMPTY, OMIT_NONE, Codec

ENCRYPTION_FEATURE = "encryption"
"""The feature that a release of Holdfast must know to read the record of an encrypted volume."""

ENCRYPTION_LABEL = "encryption"
"""The key of a Mesos label on the disk of an encrypted volume. If the records are lost,
`--rebuild` learns from this label where the volume's key comes from."""

SCHEDULER_KEY_LABEL_VALUE = "own"
"""The value of that label if the scheduler has made the key."""

SECRET_LABEL_PREFIX = "secret:"
"""The beginning of that label's value if the key is derived. The secret's path follows."""


@dataclass(frozen=True, slots=True)
class Encryption:
    """The stored facts about the encryption of one volume."""

    secret: Annotated[str, OMIT_EMPTY] = ""
    """The path of the secret that the key is derived from; "" if the scheduler has made the key."""
    new: bool = False
    """Whether the volume is new. An executor may set up encryption only on a new volume."""
    identifier: Annotated[str, OMIT_EMPTY] = ""
    """The kernel's name of the key that an executor has found on the volume's directory."""
    proven: Annotated[float | None, OMIT_NONE] = None
    """Since when an executor has confirmed that the directory is encrypted, in seconds since the
    epoch. It is None before that, and after an executor has found that this is no longer so."""
    fault: Annotated[str, OMIT_EMPTY] = ""
    """The code of the cause for which an executor has refused the last launch; "" if none did."""
    from_start: Annotated[bool, OMIT_EMPTY] = False
    """Whether the volume is new, and each launch on its reservation has needed it. No task starts
    before such a volume is encrypted. So if that fails, the instance has no data on the agent."""
    origin: Annotated[str, OMIT_EMPTY] = ""
    """For a clone: the id of the volume that the key was made for. Otherwise ""."""

    @property
    def label(self) -> str:
        """The value of `ENCRYPTION_LABEL` for this volume."""
        return SECRET_LABEL_PREFIX + self.secret if self.secret else SCHEDULER_KEY_LABEL_VALUE


ENCRYPTION_CODEC = Codec(Encryption)
"""Converts an `Encryption` to JSON and back."""


def encryption_from_labels(labels: Mapping[str, str]) -> Encryption | None:
    """Return the encryption that the labels of a disk describe; None if the disk is not encrypted.

    The result is not `new`, because the volume may have been used.
    """
    label = labels.get(ENCRYPTION_LABEL)
    if label is None:
        return None
    if label == SCHEDULER_KEY_LABEL_VALUE:
        return Encryption()
    return Encryption(secret=label.removeprefix(SECRET_LABEL_PREFIX))


@dataclass(frozen=True, slots=True)
class KeyState:
    """The state of one volume's key, as the scheduler keeps the key."""

    service: str
    """The name of the service that has the volume."""
    secret: str = ""
    """The path of the secret that the key is derived from; "" if the scheduler has made the key."""
    identifier: str = ""
    """The kernel's name of the key."""
    missing: str = ""
    """Why no launch can get the key; "" if the key is available."""
    uncopied: str = ""
    """Why a second place is not up to date: it lacks the key, or it still has a shredded key.
    It is "" if nothing has failed."""
    shredded: bool = False
    """Whether the key was destroyed on purpose, to make the volume's data unreadable."""
    copying: bool = False
    """Whether the scheduler is still updating a second place, and nothing has failed."""
    origin: str = ""
    """For a clone: the id of the volume whose key was copied. Otherwise ""."""

    @property
    def is_gone(self) -> bool:
        """Whether the key is known to be destroyed in all its places."""
        return self.shredded and not self.uncopied and not self.copying


@dataclass(frozen=True, slots=True)
class Keys:
    """The state of the keys of all volumes of the framework."""

    known: Mapping[str, KeyState] = field(default_factory=dict)
    """The keys that the scheduler keeps, by volume id."""
    unusable: Mapping[str, str] = field(default_factory=dict)
    """Why no key can be derived from a secret, by the secret's path. The entry "" says why the
    scheduler cannot make keys itself."""
    places: tuple[str, ...] = ()
    """The second places, which have copies of the keys that the scheduler has made."""
    unread: str = ""
    """Why the contents of one of the `places` are not known; "" if all were read."""
    changed: Mapping[str, str] = field(default_factory=dict)
    """By the path of a secret, why no new volume may get its key from it: the secret's value has
    changed since existing volumes got their keys. It is "" for a secret that has not changed."""

    def why_no_new_key(self, secret: str) -> str:
        """Return why a new volume cannot get a key; "" if it can.

        `secret` is the path of a secret, or "" for a key that the scheduler makes.
        """
        return self.unusable.get(secret) or self.changed.get(secret, "")

    def why_missing(self, volume_id: str, encryption: Encryption) -> str:
        """Return why no launch can get the key of an existing volume; "" if a launch can."""
        key = self.known.get(volume_id)
        if key is not None:
            return key.missing
        if encryption.secret:  # the key can be derived again
            return self.unusable.get(encryption.secret, "")
        return self.why_lost(volume_id)

    def volumes_sharing_key(self, volume_id: str) -> list[str]:
        """Return the sorted ids of the other volumes, of any service, that have or had this key."""
        origin = self.known[volume_id].origin or volume_id
        other_ids = []
        for other_id, key in self.known.items():
            other_origin = key.origin or other_id
            if other_origin == origin and other_id != volume_id:
                other_ids.append(other_id)
        return sorted(other_ids)

    def why_lost(self, volume_id: str) -> str:
        """Return the message for a missing key that the scheduler had made.

        The message says where the scheduler has searched, and what an operator can do.
        """
        if self.unread:
            return f"ZooKeeper does not have it, and its copy cannot be had yet: {self.unread}"
        return (
            f"it is not in {' or '.join(('ZooKeeper', *self.places))}. The scheduler needs the"
            f" --volume-keys-dir with the file {volume_id}.key, or the former repository of its"
            " records"
        )
