"""What a launch tells the driver on its agent: the name of a Docker volume, and options."""

from __future__ import annotations

from dataclasses import dataclass, fields
from typing import Any, Mapping

from holdfast.agent.ceph.rules.faults import Fault, StorageError
from holdfast_executor.contract.replicated import mount_name, parse_mount_name

FORMAT = "1"
_IN_THE_NAME = ("volume_id", "epoch")


@dataclass(frozen=True)
class Attachment:
    """The executor `launch` is to get the volume with that `epoch`. Nothing of it is secret.

    `storage` is the class, by which the agent finds its key; `cluster`, `monitors` (separated by
    spaces), `pool` and `user` say where that leads. `host` and `zone` are the agent's names in the
    storage, for reads from a near copy. `owner` is the user of the tasks. It `may_format` only if
    the scheduler knows of no data there. A former client gets `patience` seconds to leave by
    itself: its agent is in reach, and about to unmount. An `encrypted` volume has ext4 in the place
    of XFS. Its key never passes the driver, and drivers of earlier releases refuse that option.
    """

    volume_id: str
    epoch: int
    image: str = ""
    launch: str = ""
    storage: str = ""
    cluster: str = ""
    monitors: str = ""
    pool: str = ""
    user: str = ""
    host: str = ""
    zone: str = ""
    owner: str = ""
    may_format: bool = False
    patience: int = 0
    encrypted: bool = False

    @property
    def name(self) -> str:
        return mount_name(self.volume_id, self.epoch)

    def options(self) -> dict[str, str]:
        """Return the options that have a value."""
        values = {f.name: getattr(self, f.name) for f in fields(self) if f.name not in _IN_THE_NAME}
        texts = {
            key: "1" if value is True else str(value) for key, value in values.items() if value
        }
        return {"format": FORMAT, **texts}


def attachment_of(name: str, options: Mapping[str, str]) -> Attachment:
    """Return what `name` and `options` were made of. Raises StorageError."""
    values: dict[str, Any] = dict(options)
    try:
        if values.pop("format", None) != FORMAT:
            raise ValueError("they have another format")
        values.update({key: values.get(key) == "1" for key in ("may_format", "encrypted")})
        values.update(patience=int(values.get("patience", 0)))
        attachment = Attachment(*parse_mount_name(name), **values)
        if not (attachment.image and attachment.launch and attachment.storage):
            raise ValueError("some are missing")
    except (TypeError, ValueError) as error:
        raise StorageError(
            Fault.AGENT,
            f"the driver does not understand the options of {name} ({error}). Install the driver of"
            " the scheduler's release with `holdfast storage install`",
        ) from None
    return attachment
