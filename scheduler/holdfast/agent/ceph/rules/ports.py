"""What the steps need of a pool and of an agent. Every method may raise StorageError."""

from __future__ import annotations

from typing import TYPE_CHECKING, Protocol, Sequence

if TYPE_CHECKING:
    from holdfast.agent.ceph.rules.attachment import Attachment
    from holdfast.agent.ceph.rules.claim import Claim
    from holdfast.agent.ceph.rules.state import ImageState, PoolState


class Pool(Protocol):
    """Images and their claims, by the name of the image."""

    name: str
    storage: str
    """The class by which it was reached, as the commands in messages name it."""

    def read_claim(self, image: str) -> tuple[Claim | None, int]:
        """Return the claim and its version; None and 0 without one. Raises DAMAGED."""

    def write_claim(self, image: str, claim: Claim, version: int) -> bool:
        """Store it if it still has that version. Return False if it has another one."""

    def has_image(self, image: str) -> bool: ...

    def image_id(self, image: str) -> str | None:
        """Return what no other image has had, and what stays in the trash; None without one."""

    def is_in_trash(self, image_id: str) -> bool: ...

    def name_of(self, image_id: str) -> str | None:
        """Return the name that the image has now; None if it is gone, or in the trash."""

    def block(self, address: str, seconds: float) -> None:
        """Cut off that client for so long. An earlier entry stays as it is, also a shorter one.

        A pool that sees such an entry may raise NOT_FENCED. `fence` asks afterwards in any case.
        """

    def blocked_for(self, address: str) -> float:
        """Ask the cluster for how many more seconds it cuts off that client, by its own clock."""

    def after_fence(self, image: str, addresses: Sequence[str]) -> None:
        """Drop what these blocked clients hold, and return when the block is in force."""


class ManagedPool(Pool, Protocol):
    """What a scheduler needs in addition. A change that is made already is no error."""

    def state(self) -> PoolState: ...

    def names(self, prefix: str) -> list[str]:
        """Return the images whose names begin so."""

    def remembered(self, prefix: str, names: Sequence[str]) -> list[str]:
        """Add the names to the pool's list of volumes, where they stay until `remove`. Return those
        in it that begin so. No other way leads to the claim of an image that was deleted."""

    def image(self, image: str) -> ImageState: ...

    def create(self, image: str, size_mb: int) -> None: ...

    def clone(self, image: str, parent: str, snapshot: str) -> None: ...

    def flatten(self, image: str) -> None:
        """Give a clone its own copy of all data."""

    def grow(self, image: str, size_mb: int) -> None:
        """An image never shrinks."""

    def snapshot_names(self, image: str) -> list[str]: ...

    def take_snapshot(self, image: str, name: str) -> None: ...

    def remove_snapshot(self, image: str, name: str) -> None:
        """Its clones keep their data."""

    def remove(self, image: str) -> None:
        """Remove the image with its snapshots. Raises REFUSED while a clone needs it."""


class Host(Protocol):
    """The agent. Each attachment has its own client, device and folder."""

    name: str

    def is_mounted(self, attachment: Attachment) -> bool: ...

    def prepare(self, attachment: Attachment) -> None:
        """Begin with the part of `map` that reads no data, for speed. The fence comes later."""

    def map(self, attachment: Attachment) -> str:
        """Start a new client, which writes nothing yet. Return its address in the cluster."""

    def format(self, attachment: Attachment) -> None: ...

    def mount(self, attachment: Attachment, was_cut_off: bool) -> None:
        """Mount the file system, give it to its owner, and let it fill its image.

        If its former client `was_cut_off`, it has a log to replay. That is a hint, for speed."""

    def release(self, attachment: Attachment) -> str | None:
        """Undo the steps above, as far as they were done. Return the client's address if it is
        known to have ended, with no write left under way."""
