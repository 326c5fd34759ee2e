"""What an alert is about. Incidents store their subjects, so these are codes and names only."""

from collections.abc import Mapping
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


class Subject(NamedTuple):
    """`name` is that of a pod instance, a backup's plan or an endpoint, or the path of a volume.

    `owner` is the pod instance or pod type that a backup or a volume belongs to.
    """

    service: str
    name: str
    kind: SubjectKind = SubjectKind.INSTANCE
    owner: str = ""

    @property
    def label(self) -> str:
        """Its name for people, without the service."""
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


def subject_to_json(subject: Subject) -> dict[str, str]:
    """Return the subject as JSON; `subject_from_json` is its inverse."""
    service, name, kind, owner = subject
    return {"service": service, "name": name, "kind": kind.value, "owner": owner}


def subject_from_json(data: Mapping[str, str]) -> Subject:
    """Raises KeyError, TypeError or ValueError when `data` is no subject."""
    return Subject(data["service"], data["name"], SubjectKind(data["kind"]), data["owner"])
