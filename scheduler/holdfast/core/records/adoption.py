"""The stored record of an adoption: a service takes over instances of dcos-commons or Marathon.

The instances keep their agents and their volumes, and an operator can give them back to the old
scheduler. This record has the facts of the service. `Pod.adoption` has the state of each instance.
`instances/ownership.py` reads both, and answers which scheduler runs an instance.
"""

from dataclasses import dataclass
from enum import StrEnum
from typing import Any

from holdfast.codec import Codec
from holdfast.releases import REQUIRES

ADOPTION_PATH = "adoption"
"""The path of the record among the service's records in ZooKeeper."""

ADOPTION_FEATURE = "adoption"
"""The feature that the records of an adoption require. A release of Holdfast that does not know a
required feature refuses to open the records."""


class OldScheduler(StrEnum):
    """The kind of scheduler that ran the instances before Holdfast."""

    DCOS_COMMONS = "dcos-commons"
    MARATHON = "Marathon"


@dataclass(frozen=True, slots=True)
class Adoption:
    """The state of a service's adoption. The record exists until the adoption is finished."""

    source: str = ""
    """The URL of the old service. While it is "", the service has no instances and starts none."""
    scheduler: OldScheduler = OldScheduler.DCOS_COMMONS
    """The scheduler of the old service."""
    framework_id: str = ""
    """The Mesos framework id of the old scheduler."""
    was_running: bool = True
    """False for a suspended Marathon app. It stays suspended when it gets its instances back."""
    finishing: bool = False
    """Whether an operator has asked to finish the adoption."""
    since: float = 0.0
    """The time of the operator's last command about the adoption, in seconds since the epoch."""


ADOPTION_CODEC = Codec(Adoption)
"""Converts an `Adoption` to JSON and back."""


def adoption_to_json(record: Adoption) -> dict[str, Any]:
    """Return the JSON to store: the fields, and the feature that a reader must know."""
    return {**ADOPTION_CODEC.to_json(record), REQUIRES: [ADOPTION_FEATURE]}
