"""Finds out whether the quota of the service's role keeps a pod instance from getting offers.

Mesos offers a role no more than its quota leaves, and does not say so: the agents just seem to be
full. So the scheduler asks the master for the quotas while instances wait for offers. The answer
only serves `holdfast explain`, and changes no decision.
"""

from collections.abc import Mapping
from dataclasses import dataclass

from holdfast.core.effects import AskQuotas
from holdfast.core.events import QuotasReceived
from holdfast.core.outbox import Outbox
from holdfast.core.placement.evaluate import required_amounts
from holdfast.core.placement.owner import ExecutorShare
from holdfast.core.records.pods import Pod
from holdfast.mesos.messages import Quota
from holdfast.mesos.scalars import scalar_text
from holdfast.service.instance_names import type_of
from holdfast.service.model import ANY_ROLE, PodSpec, ServiceSpec

FIRST_REQUEST_SECONDS = 10.0
"""How long instances must wait for offers before the first request."""

REFRESH_SECONDS = 60.0
"""The time between further requests."""

UNITS = {"cpus": "cpus", "mem": "MB of memory", "disk": "MB of disk", "gpus": "gpus"}
"""The unit in messages, by Mesos' name of the resource."""


class QuotaPoller:
    """The master's latest list of quotas, which is refreshed while instances wait for offers."""

    def __init__(self, outbox: Outbox) -> None:
        self._outbox = outbox
        """Collects the requests, which are sent later."""
        self.by_role: Mapping[str, Quota] = {}
        """The quotas, by role. It is empty while no instance waits."""
        self._next_request_at: float | None = None
        """When to ask the master next. None while no instance waits."""

    def request_if_due(self, has_waiting_instances: bool, now: float) -> None:
        """Ask the master if a request is due. Forget the quotas when no instance waits."""
        if not has_waiting_instances:
            self._next_request_at = None
            self.by_role = {}
        elif self._next_request_at is None:
            self._next_request_at = now + FIRST_REQUEST_SECONDS
        elif now >= self._next_request_at:
            self._next_request_at = now + REFRESH_SECONDS
            self._outbox.send(AskQuotas())

    def on_quotas_received(self, event: QuotasReceived) -> None:
        """Keep the master's response, unless no instance waits any more."""
        if self._next_request_at is not None:
            self.by_role = event.quotas


@dataclass(frozen=True, slots=True)
class QuotaLimits:
    """An immutable snapshot of the quotas and of the service, which any thread may read."""

    quotas: Mapping[str, Quota]
    """The quotas, by role."""
    service: ServiceSpec
    """The definition of the service."""
    pods: Mapping[str, Pod]
    """The records of the pod instances, by name."""
    executor: ExecutorShare
    """The resources that each instance needs for its executor."""

    def why_blocked(self, name: str) -> str | None:
        """Return which limit leaves less than the instance still needs, or None if no limit does.

        No quota blocks a pod with a `pre-reserved-role`. Mesos counts static reservations as used
        from the beginning, and offers them whatever the quota is.
        """
        role = self.service.role
        quota = self.quotas.get(role)
        spec = next((pod for pod in self.service.pods if pod.type == type_of(name)), None)
        if spec is None or quota is None or spec.pre_reserved_role != ANY_ROLE:
            return None
        needs = self._unreserved_needs(spec, self.pods.get(name))
        for resource, limit in quota.limits.items():
            needed = needs[resource]
            used = quota.consumed.get(resource, 0.0)
            excess = round(used + needed - limit, 3)
            if needed > 0 and excess > 0:
                unit = UNITS[resource]
                return (
                    f"the quota of role {role} is used up: {scalar_text(limit)} {unit} allowed,"
                    f" {scalar_text(used)} in use, {scalar_text(needed)} more needed"
                )
        return None

    def _unreserved_needs(self, spec: PodSpec, pod: Pod | None) -> Mapping[str, float]:
        """Return the amount of each resource that the instance needs beyond its reservation."""
        cpus, memory_mb, gpus = required_amounts(spec, self.executor)
        reservation = pod.reservation if pod else None
        if reservation is None:
            disk_mb = float(sum(volume.size_mb for volume in spec.volumes))
            return {"cpus": cpus, "mem": memory_mb, "gpus": gpus, "disk": disk_mb}
        existing_paths = {volume.path for volume in reservation.volumes}
        new_volumes = [volume for volume in spec.volumes if volume.path not in existing_paths]
        return {
            "cpus": round(cpus - reservation.cpus, 3),
            "mem": round(memory_mb - reservation.memory_mb, 3),
            "gpus": gpus - reservation.gpus,
            "disk": sum(volume.size_mb for volume in new_volumes),
        }
