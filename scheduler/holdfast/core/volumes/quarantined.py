"""Reserved resources that no record explains."""

from collections.abc import Mapping
from dataclasses import dataclass


@dataclass(frozen=True, slots=True)
class Quarantined:
    """Something reserved for our role that no record explains. It is kept and reported.

    `id` is the volume's persistence id, or the reservation's resource id where there is no volume.
    `size` is MB for disk and memory, a count of CPUs or ports otherwise. `principal` has reserved
    it. `owner` is whose it is by its labels if it is foreign, None if this service made it.
    """

    id: str
    kind: str
    size: float
    agent_id: str
    hostname: str
    labels: Mapping[str, str]
    since: float
    principal: str | None = None
    owner: str | None = None
    ip: str = ""
