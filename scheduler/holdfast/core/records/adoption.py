"""The record of a service that takes its instances over from dcos-commons or Marathon.

Each instance has the rest in `Pod.adoption`. `instances/ownership.py` answers what both mean.
"""

from dataclasses import dataclass
from enum import StrEnum
from typing import Any

from holdfast.codec import Codec
from holdfast.releases import REQUIRES

ADOPTION_PATH = "adoption"
FEATURE = "adoption"


class OldScheduler(StrEnum):
    DCOS_COMMONS = "dcos-commons"
    MARATHON = "Marathon"


@dataclass(frozen=True, slots=True)
class Adoption:
    """`source` is the URL of the old service, and `framework_id` that of its `scheduler`.

    Without a source, the service has no instances and starts none. `was_running` is false for a
    suspended app, which stays suspended when it gets its instances back. `since` is the last order.
    """

    source: str = ""
    scheduler: OldScheduler = OldScheduler.DCOS_COMMONS
    framework_id: str = ""
    was_running: bool = True
    finishing: bool = False
    since: float = 0.0


ADOPTION = Codec(Adoption)


def adoption_to_json(record: Adoption) -> dict[str, Any]:
    return {**ADOPTION.to_json(record), REQUIRES: [FEATURE]}
