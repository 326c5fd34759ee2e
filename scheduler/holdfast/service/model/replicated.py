"""Volumes that a storage cluster keeps in several copies, so that any agent can attach them."""

from dataclasses import dataclass
from enum import StrEnum

from holdfast.service.model.resources import EncryptionSpec, GrowthRule


class NearReplica(StrEnum):
    """Whether an instance runs on a host, or in a zone, that has a whole copy of its volume."""

    PREFER = "prefer"
    REQUIRE = "require"
    NO = "no"


@dataclass(frozen=True, slots=True)
class SnapshotRule:
    """Snapshots are taken on a `schedule` in the format of cron; the newest `keep` of them stay."""

    schedule: str
    keep: int


@dataclass(frozen=True, slots=True)
class CloneSpec:
    """The first volume of each instance is a copy of that of the same instance of `service`: as of
    its `snapshot`, or as it is then."""

    service: str
    snapshot: str = ""


@dataclass(frozen=True, slots=True)
class ReplicatedVolumeSpec:
    """A volume at `path` in the sandbox, in the operator's class `storage`. All tasks see it."""

    path: str
    size_mb: int
    storage: str
    near_replica: NearReplica = NearReplica.PREFER
    grow: GrowthRule | None = None
    snapshots: SnapshotRule | None = None
    clone: CloneSpec | None = None
    encryption: EncryptionSpec | None = None

    @property
    def has_own_file_system(self) -> bool:
        """Return True, because each replicated volume is an image with one file system."""
        return True

    def __str__(self) -> str:
        return f"{self.path} {self.size_mb} MB REPLICATED ({self.storage})"


@dataclass(frozen=True, slots=True)
class FailoverPolicy:
    """An instance whose agent is lost for `after` seconds starts on another one, with its data."""

    after: int = 60
