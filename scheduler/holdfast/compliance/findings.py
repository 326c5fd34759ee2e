"""The result of one rule for one part of a service."""

from collections.abc import Iterable
from dataclasses import dataclass
from enum import StrEnum

from holdfast.service.places import Path


class Status(StrEnum):
    """The worst comes first. NOT_CHECKED is for what only a running service can show, or what
    no definition decides. It keeps a rule from passing, but leaves the verdict."""

    FAIL = "fail"
    UNKNOWN = "unknown"
    WAIVED = "waived"
    NOT_CHECKED = "not-checked"
    PASS = "pass"
    NOT_APPLICABLE = "not-applicable"


_RANK = {status: rank for rank, status in enumerate(Status)}


def rank(status: Status) -> int:
    """Return a key that sorts the worst status first."""
    return _RANK[status]


def worst(statuses: Iterable[Status]) -> Status:
    return min(statuses, key=rank)


@dataclass(frozen=True, slots=True)
class Finding:
    """`text` gives the evidence. `subject` is an instance, a pod type or a volume; "" stands for
    the whole service. `pod` is the pod type that it belongs to, `path` the place in svc.yml.
    No waiver excuses a finding for which a scheduler `refuses` the definition.
    """

    rule: str
    status: Status
    text: str
    subject: str = ""
    pod: str = ""
    path: Path = ()
    refuses: bool = False
