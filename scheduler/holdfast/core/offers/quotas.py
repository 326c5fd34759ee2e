"""Finds quotas of roles that keep pod instances from being offered resources.

Mesos offers a role no more than its quota leaves, and does not say so: agents seem to be full. So
the master is asked about quotas while instances wait for offers.
"""

from collections.abc import Mapping
from dataclasses import dataclass

from holdfast.core.effects import AskQuotas
from holdfast.core.events import QuotasTold
from holdfast.core.outbox import Outbox
from holdfast.core.placement.evaluate import amounts
from holdfast.core.placement.owner import ExecutorShare
from holdfast.core.records.pods import Pod
from holdfast.mesos.messages import Quota
from holdfast.mesos.scalars import scalar_text
from holdfast.service.instance_names import type_of
from holdfast.service.model import ANY_ROLE, PodSpec, ServiceSpec

PATIENCE_SECONDS = 10.0
"""After so long without what is needed the master is asked."""

AGAIN_SECONDS = 60.0

UNITS = {"cpus": "cpus", "mem": "MB of memory", "disk": "MB of disk", "gpus": "gpus"}


class Quotas:
    """Asks for quotas while instances wait for offers, and keeps the last answer."""

    def __init__(self, out: Outbox) -> None:
        self._out = out
        self.known: Mapping[str, Quota] = {}
        self._ask_at: float | None = None

    def ask(self, waits: bool, now: float) -> None:
        """Ask if it is time; `waits` is whether an instance waits for an offer."""
        if not waits:
            self._ask_at = None
            self.known = {}
        elif self._ask_at is None:
            self._ask_at = now + PATIENCE_SECONDS
        elif now >= self._ask_at:
            self._ask_at = now + AGAIN_SECONDS
            self._out.send(AskQuotas())

    def told(self, event: QuotasTold) -> None:
        if self._ask_at is not None:
            self.known = event.quotas


@dataclass(frozen=True, slots=True)
class QuotaLimits:
    """The quotas at one moment, and the service that they limit; read by any thread."""

    quotas: Mapping[str, Quota]
    service: ServiceSpec
    pods: Mapping[str, Pod]
    executor: ExecutorShare

    def hold_up(self, name: str) -> str | None:
        """Tell which quota leaves less than the instance needs beyond what it holds.

        What agents reserve for a role counts as in use from the beginning, and is offered whatever
        the quota: none holds up pods with a `pre-reserved-role`.
        """
        role = self.service.role
        quota = self.quotas.get(role)
        spec = next((pod for pod in self.service.pods if pod.type == type_of(name)), None)
        if spec is None or quota is None or spec.pre_reserved_role != ANY_ROLE:
            return None
        needs = self._needs(spec, self.pods.get(name))
        for resource, limit in quota.limits.items():
            need, used = needs[resource], quota.consumed.get(resource, 0.0)
            if need > 0 and round(used + need - limit, 3) > 0:
                unit = UNITS[resource]
                return (
                    f"the quota of role {role} is used up: {scalar_text(limit)} {unit} allowed,"
                    f" {scalar_text(used)} in use, {scalar_text(need)} more needed"
                )
        return None

    def _needs(self, spec: PodSpec, pod: Pod | None) -> Mapping[str, float]:
        cpus, memory_mb, gpus = amounts(spec, self.executor)
        held = pod.reservation if pod else None
        if held is None:
            disk = float(sum(volume.size_mb for volume in spec.volumes))
            return {"cpus": cpus, "mem": memory_mb, "gpus": gpus, "disk": disk}
        there = {volume.path for volume in held.volumes}
        return {
            "cpus": round(cpus - held.cpus, 3),
            "mem": round(memory_mb - held.memory_mb, 3),
            "gpus": gpus - held.gpus,
            "disk": sum(volume.size_mb for volume in spec.volumes if volume.path not in there),
        }
