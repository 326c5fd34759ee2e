"""What an alert is about. Incidents store their subjects, so these are codes and names only."""

from enum import StrEnum
from typing import NamedTuple


class SubjectKind(StrEnum):
    """The values are stored, and never change."""

    INSTANCE = "instance"
    BACKUP = "backup"
    VOLUME = "volume"
    ENDPOINT = "endpoint"
    DEFINITION = "definition"
    SCHEDULER = "scheduler"
    CONDITION = "condition"
    """Any other condition. Releases before 0.5.0 drop an incident that has one."""


class Subject(NamedTuple):
    """`name` is that of a pod instance, a backup's plan or an endpoint, or the path of a volume.

    `owner` is the pod instance or pod type that a backup or a volume belongs to. The `name`
    of any other condition is its code, a space, and its subject unless that is the whole service.
    That of a single warning of a check has a colon and a digest after the code.
    """

    service: str
    name: str
    kind: SubjectKind = SubjectKind.INSTANCE
    owner: str = ""

    @property
    def code(self) -> str:
        """The code, if it is of the kind CONDITION; otherwise ""."""
        is_named = self.kind is SubjectKind.CONDITION
        return self.name.partition(" ")[0].partition(":")[0] if is_named else ""

    @property
    def whole(self) -> Subject:
        """The subject of all warnings, for a single one; otherwise itself."""
        return self._replace(name=f"{self.code} {self.label}") if self.code else self

    @property
    def label(self) -> str:
        """Its name for people, without the service."""
        if self.kind is SubjectKind.CONDITION:
            return self.name.partition(" ")[2]
        return _LABELS[self.kind].format(name=self.name, owner=self.owner)


_LABELS = {
    SubjectKind.INSTANCE: "{name}",
    SubjectKind.BACKUP: "{name} of {owner}",
    SubjectKind.VOLUME: "volume {name} of {owner}",
    SubjectKind.ENDPOINT: "endpoint {name}",
    SubjectKind.DEFINITION: "svc.yml",
    SubjectKind.SCHEDULER: "scheduler",
}

SCHEDULER = Subject("", "", SubjectKind.SCHEDULER)
