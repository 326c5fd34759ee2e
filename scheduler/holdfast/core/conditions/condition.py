"""Defines a condition: a fault, or work under way, that operators are shown.

The other modules of this package create conditions. The API, the metrics and the notifications
show them. An example: the subject is "db-0", the text is "db-0 is down: ...", and the command to
type is `holdfast explain db-0`.
"""

from dataclasses import dataclass
from enum import StrEnum
from typing import NamedTuple

from holdfast.core.conditions.codes import ConditionCode, Severity
from holdfast.core.conditions.remedies.remedy import Remedy


class SubjectType(StrEnum):
    """The kind of thing that a condition is about. Each value is the format of its shown name."""

    SCHEDULER = "scheduler"
    """The scheduler process, which may run several services."""
    SERVICE = "service"
    """The service, without a specific part."""
    DEFINITION = "svc.yml"
    """The file that defines the service."""
    PLAN = "plan {name}"
    """A plan, such as `deploy` or `recovery`."""
    POD = "pod {name}"
    """A pod type, such as `db`."""
    INSTANCE = "{name}"
    """One instance of a pod type, such as `db-0`."""
    AGENT = "agent {name}"
    """A Mesos agent, named by its host."""
    ENDPOINT = "endpoint {name}"
    """A name under which clients find instances."""
    VOLUME = "volume {name} of {owner}"
    """A volume, usually named by its path."""
    BACKUP = "{name} of {owner}"
    """A backup or its test restore, named by its plan."""
    REPOSITORY = "repository {name}"
    """A place where backups are kept."""
    ROUTE = "route {name}"
    """A receiver of notifications."""
    STORAGE = "storage {name}"
    """A storage class: a Ceph pool that holds replicated volumes."""
    DRILL = "drill {name}"
    """A failure that Holdfast causes on purpose, to test the service."""
    GUARDRAIL = "guardrail {name}"
    """A rule of the operator's policy."""


class Subject(NamedTuple):
    """The thing that a condition is about."""

    about: SubjectType
    """The kind of the subject."""
    name: str = ""
    """The name of the subject. It is "" for the scheduler, the service and the definition."""
    owner: str = ""
    """For a volume or a backup, the instance, pod type or storage that it belongs to."""

    def __str__(self) -> str:
        return self.about.format(name=self.name, owner=self.owner)


# The subjects that need no name.
SCHEDULER = Subject(SubjectType.SCHEDULER)
SERVICE = Subject(SubjectType.SERVICE)
DEFINITION = Subject(SubjectType.DEFINITION)


@dataclass(frozen=True, slots=True)
class Condition:
    """A fault, or work under way, that operators are shown."""

    code: ConditionCode
    """The kind of the condition."""
    severity: Severity
    """How urgent the condition is."""
    subject: Subject
    """The thing that the condition is about."""
    since: float
    """When the condition began, in seconds since the epoch. If no stored record has that time,
    this is when this scheduler first saw the condition."""
    text: str
    """The description for operators. It can be understood without the subject."""
    command: str
    """The command that an operator should type first, or "" if no command helps."""
    data: str
    """The explanation of what the condition means for the service's data."""
    instances: tuple[str, ...] = ()
    """The names of the pod instances that the condition affects."""
    remedies: tuple[Remedy, ...] = ()
    """The ways out of a fault that does not end by itself. The first keeps the most data."""

    @property
    def instance(self) -> str | None:
        """The name of the one instance that the subject is or belongs to, or None."""
        belongs_to_instance = self.subject.about in (
            SubjectType.INSTANCE,
            SubjectType.VOLUME,
            SubjectType.BACKUP,
        )
        return self.instances[0] if belongs_to_instance and self.instances else None

    @property
    def is_of_scheduler(self) -> bool:
        """Whether the condition concerns the scheduler process, and not a single service."""
        return self.subject.about in (SubjectType.SCHEDULER, SubjectType.ROUTE)


def make_condition(
    code: ConditionCode,
    subject: Subject,
    since: float,
    text: str,
    command: str,
    severity: Severity | None = None,
    data: str = "",
) -> Condition:
    """Return a condition that affects no specific instance.

    `severity` and `data` default to the values of the code. For a condition that affects instances,
    use `make_instance_condition` of `data_impact.py`, which also checks whether their data is lost.
    """
    if severity is None:
        severity = code.severity
    return Condition(code, severity, subject, since, text, command, data or code.data)


def instance_subject(name: str) -> Subject:
    """Return the subject for the pod instance with this name."""
    return Subject(SubjectType.INSTANCE, name)
