"""The ids of the guardrails, and a breach of one."""

from dataclasses import dataclass
from enum import StrEnum


class Rule(StrEnum):
    """Programs and auditors rely on the values: none is ever changed or reused."""

    DATA_CLASS = "data-class"
    REGIONS = "regions"
    ENCRYPTION_AT_REST = "encryption-at-rest"
    ENCRYPTION_IN_TRANSIT = "encryption-in-transit"
    REPOSITORIES = "repositories"
    STORAGE_CLASSES = "storage-classes"
    VOLUME_DRIVERS = "volume-drivers"
    MIN_COPIES = "min-copies"
    MIN_ZONES = "min-zones"
    MAX_BACKUP_AGE = "max-backup-age"
    LIMIT_INSTANCES = "limit-instances"
    LIMIT_CPUS = "limit-cpus"
    LIMIT_MEMORY = "limit-memory"
    LIMIT_DISK = "limit-disk"
    IMAGE_HOSTS = "image-hosts"
    URI_HOSTS = "uri-hosts"


@dataclass(frozen=True, slots=True)
class Breach:
    """`message` says what is wrong and how to mend it. `path` leads to the key in svc.yml, and
    `pod` is the pod type; both can be empty.

    Of a definition, `what` is the real place or thing, such as a folder, and not its label in
    svc.yml. Each number of `amount` is larger for a worse breach. Of a service that runs,
    `instances` are concerned and `commands` mend it; if it is `unknown`, evidence is missing.
    """

    rule: Rule
    message: str
    path: tuple[str | int, ...] = ()
    pod: str = ""
    what: str = ""
    amount: tuple[float, ...] = ()
    instances: tuple[str, ...] = ()
    commands: tuple[str, ...] = ()
    unknown: bool = False

    @property
    def where(self) -> str:
        """The path as messages have it."""
        parts = (f"[{key}]" if isinstance(key, int) else f".{key}" for key in self.path)
        return "".join(parts).removeprefix(".")

    def __str__(self) -> str:
        return f"{self.message} (guardrail {self.rule})"
