"""A reserved resource that none of the scheduler's records explains.

Such a resource appears in an offer after the records were restored from an old copy, or when
another framework uses the same Mesos role. It may hold data, so the scheduler *quarantines* it: it
neither uses nor destroys the resource, and shows it to the operator.
"""

from collections.abc import Mapping
from dataclasses import dataclass


@dataclass(frozen=True, slots=True)
class Quarantined:
    """One quarantined persistent volume or reservation, as an offer has shown it."""

    id: str
    """The persistence id of a volume. For another resource it is RESOURCE_ID/KIND@AGENT_ID."""
    kind: str
    """What it is: "volume", or the name of a reserved resource."""
    size: float
    """MB for disk and memory, otherwise the number of CPUs or ports."""
    agent_id: str
    hostname: str
    labels: Mapping[str, str]
    """The labels of its reservation."""
    since: float
    """When this scheduler first saw it, in seconds since the epoch."""
    principal: str | None = None
    """The Mesos principal that has reserved it."""
    owner: str | None = None
    """The framework id in its labels, or "unlabelled". None if this service has made it."""
    ip: str = ""
    """The address of the agent."""
