"""Delays the start of a pod instance because of its predecessors or of a restore.

When an instance is replaced or restored, it gets a new reservation. Its old reservation is then
*retired*: Holdfast keeps the volumes, and kills the tasks there. Those tasks are the instance's
*predecessor*. Before an instance starts with a new executor, these rules must hold:

- An instance that is half restored from an unknown backup does not start at all.
- The instance's own predecessor has ended.
- If the instances of a pod type hold copies of each other's data and get older data, the
  predecessors of all instances have ended. Otherwise the old and the new members would meet. This
  applies to a restore from a backup, and when all instances go back to their retired volumes
  together.
- If the first instance gets a backup that has the data of all, the other instances wait for it.
"""

from collections.abc import Collection

from holdfast.core.instances.availability import is_down
from holdfast.core.instances.requirement import WaitReason
from holdfast.core.offers.unreachable_agents import UnreachableAgents
from holdfast.core.records.causes import CauseCode
from holdfast.core.records.external_writers import may_write
from holdfast.core.records.half_restored import is_half_restored
from holdfast.core.records.ledger import Ledger
from holdfast.service.instance_names import type_of
from holdfast.service.model import PodSpec


class StartOrder:
    """The check of these rules. It remembers which instances wait for others of their type."""

    def __init__(self, ledger: Ledger, unreachable: UnreachableAgents) -> None:
        self._ledger = ledger
        """The records of the service."""
        self._unreachable = unreachable
        """Knows the agents about which the Mesos master reports nothing."""
        self._waiting: set[str] = set()
        """The instances that may wait for a change of another instance of their type."""

    def waiting_instances(self, pod_types: Collection[str]) -> list[str]:
        """Return the instances that may be able to start after a change in these pod types."""
        return sorted(name for name in self._waiting if type_of(name) in pod_types)

    def why_start_waits(self, name: str, spec: PodSpec) -> WaitReason | None:
        """Return why the instance must not start yet, or None if it may start."""
        self._waiting.discard(name)
        pod = self._ledger.pods.get(name)
        # The backup that the instance is being restored from. Its id, `snapshot`, is "" if unknown.
        backup = pod.restore_source if pod is not None else None
        if pod is not None and backup and not backup.snapshot and is_half_restored(pod):
            return WaitReason("it does not start without all of its data")

        first_name = f"{spec.type}-0"
        first_is_restored_for_all = self._is_being_restored_for_all(first_name, spec)
        # svc.yml sets `min_serving_copies` if the instances hold copies of each other's data.
        is_restored_with_peers = backup is not None and spec.min_serving_copies is not None
        is_common_restore = first_is_restored_for_all or is_restored_with_peers
        # `superseded_retired` has the predecessors that still run after all instances of the type
        # have returned to retired volumes. Without these or a common restore, only the instance's
        # own predecessor matters.
        if not is_common_restore and not self._ledger.index.superseded_retired[spec.type]:
            return self._why_predecessor_may_run(name)

        reason = self._why_predecessor_may_run(name) or self._why_any_predecessor_may_run(spec)
        if reason is None and first_is_restored_for_all and name != first_name:
            reason = WaitReason(f"{first_name} is being restored first, and then has its data")
        if reason is not None:
            self._waiting.add(name)
        return reason

    def _is_being_restored_for_all(self, name: str, spec: PodSpec) -> bool:
        """Return whether the instance gets a backup with the data of all, and is not up yet."""
        pod = self._ledger.pods.get(name)
        if pod is None or pod.restore_source is None:
            return False
        return pod.restore_source.fills_others(spec) and is_down(self._ledger, pod)

    def _why_any_predecessor_may_run(self, spec: PodSpec) -> WaitReason | None:
        """Return the reason for the first instance of the pod type whose predecessor may run."""
        for index in range(spec.count):
            name = f"{spec.type}-{index}"
            reason = self._why_predecessor_may_run(name, f"the former {name}")
            if reason is not None:
                return reason
        return None

    def _why_predecessor_may_run(
        self, name: str, subject: str = "its former instance"
    ) -> WaitReason | None:
        """Return why a predecessor of the instance may still run, or None if all have ended.

        `subject` is how the message refers to the predecessor.
        """
        for retired_id in self._ledger.index.live_retired_of(name):
            retired = self._ledger.retired[retired_id]
            # In a failover, the instance takes its replicated volumes to another agent. Attaching
            # them there cuts the predecessor off. So the predecessor only matters if it may still
            # write to another volume, which has no such protection.
            is_failover = retired.reason.code is CauseCode.FAILED_OVER
            if is_failover and not may_write(self._ledger, retired.former_record):
                continue
            reservation = retired.reservation
            predecessor = f"{subject} on {reservation.hostname}"
            if reservation.agent_id not in self._unreachable.silent_ids:
                return WaitReason(f"{predecessor} is still being stopped")
            return WaitReason(
                f"{predecessor} may still run: a new Mesos master leads and has no contact with"
                " that agent yet. It continues when the agent is back or Mesos marks it as lost,"
                " after ten minutes (agent_reregister_timeout)"
            )
        return None
