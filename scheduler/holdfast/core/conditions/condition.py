"""A condition: something that needs a person, or that is under way."""

from dataclasses import dataclass
from enum import StrEnum
from typing import NamedTuple

from holdfast.core.conditions.codes import Code, Severity
from holdfast.core.conditions.remedies.remedy import Remedy


class About(StrEnum):
    """The kinds of subjects. Each value is the pattern of their names for people."""

    SCHEDULER = "scheduler"
    SERVICE = "service"
    DEFINITION = "svc.yml"
    PLAN = "plan {name}"
    POD = "pod {name}"
    INSTANCE = "{name}"
    AGENT = "agent {name}"
    ENDPOINT = "endpoint {name}"
    VOLUME = "volume {name} of {owner}"
    BACKUP = "{name} of {owner}"
    REPOSITORY = "repository {name}"
    ROUTE = "route {name}"
    STORAGE = "storage {name}"
    DRILL = "drill {name}"
    GUARDRAIL = "guardrail {name}"


class Subject(NamedTuple):
    """What a condition is about. The `name` of a volume is its path, that of a backup its plan;
    their `owner` is the pod instance or pod type."""

    about: About
    name: str = ""
    owner: str = ""

    def __str__(self) -> str:
        return self.about.format(name=self.name, owner=self.owner)


SCHEDULER, SERVICE, DEFINITION = map(Subject, (About.SCHEDULER, About.SERVICE, About.DEFINITION))


@dataclass(frozen=True, slots=True)
class Condition:
    """`since` is when it began, in seconds since the epoch; if no record tells, when this scheduler
    first saw it. `text` says what is wrong, and can be read without the subject. `command` is what
    to type first, "" if there is none. `instances` are the pod instances that it is about.
    `data` says what it means for the data."""

    code: Code
    severity: Severity
    subject: Subject
    since: float
    text: str
    command: str
    data: str
    instances: tuple[str, ...] = ()
    remedies: tuple[Remedy, ...] = ()
    """The ways out of a fault that does not heal, those first that keep the most data."""

    @property
    def instance(self) -> str | None:
        """The pod instance that its subject is or belongs to."""
        of_one = self.subject.about in (About.INSTANCE, About.VOLUME, About.BACKUP)
        return self.instances[0] if of_one and self.instances else None

    @property
    def is_of_scheduler(self) -> bool:
        return self.subject.about in (About.SCHEDULER, About.ROUTE)


def condition(
    code: Code,
    subject: Subject,
    since: float,
    text: str,
    command: str,
    severity: Severity | None = None,
    data: str = "",
) -> Condition:
    """Return a condition that is about no instance; `data.affecting` makes the others. Its code has
    the defaults for `severity` and `data`."""
    severity = code.severity if severity is None else severity
    return Condition(code, severity, subject, since, text, command, data or code.data)


def instance(name: str) -> Subject:
    return Subject(About.INSTANCE, name)
