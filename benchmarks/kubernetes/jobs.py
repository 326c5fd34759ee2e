"""The two jobs in the words of both schedulers, and the check of their results."""

from collections import Counter
from collections.abc import Callable, Mapping
from dataclasses import dataclass
from typing import Any

from benchmarks.rig import Failed

ZONES = 3
"""Machine N is `host-N`, in the zone N modulo this."""

HOST_LABEL, ZONE_LABEL = "kubernetes.io/hostname", "topology.kubernetes.io/zone"
LABELS = {"app": "bench"}
_OTHERS = {"labelSelector": {"matchLabels": LABELS}}


@dataclass(frozen=True, slots=True)
class Placed:
    """The seconds from waiting to stored, and the CPU seconds of the scheduler's process in them.

    `instances` has their number by hostname, for the machines that got any.
    """

    seconds: float
    cpu: float
    instances: Mapping[str, int]


@dataclass(frozen=True, slots=True)
class Job:
    """A rule as `placement` of svc.yml and as part of a pod's spec. Holdfast must be `least` times
    as fast."""

    name: str
    placement: str
    pod_spec: Mapping[str, Any]
    is_kept: Callable[[Mapping[str, int]], bool]
    least: float

    def check(self, who: str, placed: Placed, count: int) -> None:
        """Raise Failed unless so many instances are placed by the rule."""
        if (found := sum(placed.instances.values())) != count:
            raise Failed(f"{self.name}: {who} placed {found} of {count} instances")
        if not self.is_kept(placed.instances):
            raise Failed(f"{self.name}: {who} broke the rule")


def _is_spread(instances: Mapping[str, int]) -> bool:
    zones = Counter(dict.fromkeys(range(ZONES), 0))
    for hostname, count in instances.items():
        zones[int(hostname.removeprefix("host-")) % ZONES] += count
    return max(zones.values()) - min(zones.values()) <= 1


_APART = {"requiredDuringSchedulingIgnoredDuringExecution": [_OTHERS | {"topologyKey": HOST_LABEL}]}
_EVEN = {**_OTHERS, "topologyKey": ZONE_LABEL, "maxSkew": 1, "whenUnsatisfiable": "DoNotSchedule"}

JOBS = (
    Job(
        "one on each machine",
        '[["hostname", "UNIQUE"]]',
        {"affinity": {"podAntiAffinity": _APART}},
        lambda instances: set(instances.values()) == {1},
        least=10,
    ),
    Job(
        "spread over zones",
        f'[["@zone", "GROUP_BY", "{ZONES}"]]',
        {"topologySpreadConstraints": [_EVEN]},
        _is_spread,
        least=3,
    ),
)
