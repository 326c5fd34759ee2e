"""Checks whether the tasks of a job may start, and then asks for an offer for them.

A *job* is the work that one plan step has for one pod instance. When the next action of a job is a
start, this module checks what else the launch needs: secrets and keys, the permission of its plan,
the end of earlier tasks that could write to the same data, and its replicated volumes.

If all checks pass, the result has a `Requirement`, which the core matches with offers. In any case
the result has the reason that operators see until the launch.
"""

from collections.abc import Sequence

from holdfast.core.disruption.cordon import why_agent_deactivated
from holdfast.core.disruption.gate import Gate, reason_to_wait_for_writers
from holdfast.core.instances.encryption import (
    cannot_encrypt,
    why_launch_waits_for_key,
    why_secret_unproven,
)
from holdfast.core.instances.requirement import WaitReason, WorkResult
from holdfast.core.instances.volumes import volumes_of
from holdfast.core.offers.unreachable_agents import UnreachableAgents
from holdfast.core.plans.actions import StartTasks
from holdfast.core.plans.jobs import PlanJob
from holdfast.core.plans.start_order import StartOrder
from holdfast.core.plans.waiters import Waiters
from holdfast.core.records.external_writers import (
    PossibleWriter,
    blocked_start_message,
    possible_writers,
)
from holdfast.core.records.ledger import Ledger
from holdfast.core.records.pods import Pod
from holdfast.core.records.step_status import is_stopped_for_backup
from holdfast.core.replicated.runner import StorageRunner
from holdfast.core.tasks.cause import describe_failures, full_disk_prefix

_DELAYED_REPLACE_HINT = ". If that takes longer than ten minutes, it is replaced, as ordered"
"""The end of the reason if an operator wants the instance replaced unless it comes back soon."""


class TaskStarter:
    """The part of the coordinator that turns a start action into a requirement."""

    def __init__(
        self,
        ledger: Ledger,
        gate: Gate,
        unreachable: UnreachableAgents,
        storage: StorageRunner,
        start_order: StartOrder,
        waiters: Waiters,
    ) -> None:
        self._ledger = ledger
        """The records of the service."""
        self._gate = gate
        """Knows which secrets are missing, which instances are down, and deactivated agents."""
        self._unreachable = unreachable
        """Knows the agents that are back without the reservation of an instance."""
        self._storage = storage
        """Creates the replicated volumes, which are images in Ceph."""
        self._start_order = start_order
        """Delays a start because of a restore, or of tasks from before a replacement."""
        self._waiters = waiters
        """Causes a new decision on an instance when its obstacle may be gone."""

    def request_start(
        self, job: PlanJob, name: str, pod: Pod | None, start: StartTasks, now: float
    ) -> WorkResult:
        """Return the requirement for the start, or only the reason why it must not happen yet.

        `pod` is None if the instance `name` has no record yet.
        """
        spec = job.work.spec
        why = self._why_secrets_missing(job, pod, start) or self._why_job_waits(job, name, pod)
        if why:
            return WorkResult(WaitReason(why))

        # Tasks that join a running executor use volumes that the executor already has.
        needs_volumes = not start.join
        writers: Sequence[PossibleWriter] = []
        if needs_volumes:
            reason = self._start_order.why_start_waits(name, spec)
            if reason is not None:
                return WorkResult(reason)
            # A writer is an earlier task that may still write to the instance's external volumes.
            writers = possible_writers(self._ledger, name, job.config_id)
            reason = reason_to_wait_for_writers(self._ledger, name, writers)
            # There is no reason if all writers are the instance's own tasks. The launch is then
            # requested anyway, because an offer of their agent may prove that they have ended.
            if reason is not None:
                self._waiters.for_writers.add(name)
                return WorkResult(reason)
            # This requests the replicated volumes that are missing, and returns why they are not
            # ready.
            why = self._storage.ensure_volumes(name, spec, now)
            if why:
                return WorkResult(WaitReason(why))

        awaited_elsewhere = self._unreachable.describe_wait_for_reservation(name)
        obstacles = self._describe_obstacles(name, pod, writers)
        awaited = awaited_elsewhere or start.waits_for
        reason = WaitReason(
            f"{_describe_last_failure(pod)}it waits until {awaited}{obstacles}",
            lacks_only_offer=start.has_idle_reservation and not (awaited_elsewhere or obstacles),
        )
        return WorkResult(reason, job.requirement(name, start))

    def _why_secrets_missing(self, job: PlanJob, pod: Pod | None, start: StartTasks) -> str | None:
        """Return which secret, certificate or means of encryption the launch lacks, or None."""
        ledger = self._ledger
        spec = job.work.spec
        why = (
            self._gate.shortage.why_tasks_wait(spec, start.tasks)
            or self._gate.shortage.why_task_secrets_missing(spec, start.tasks)
            or why_launch_waits_for_key(ledger, pod, spec)
        )
        if why:
            return why
        creates_volumes = len(volumes_of(ledger, pod)) < len(spec.volume_paths)
        if creates_volumes:
            # New volumes get their key from a secret. After lost records were rebuilt, an executor
            # must first confirm that the secret is still the one of the existing volumes.
            doubt = why_secret_unproven(ledger, spec)
            if doubt:
                return f"it waits {doubt}"
        if pod is not None and start.join and cannot_encrypt(pod):
            return "its agent cannot encrypt, so it goes to another one"
        return None

    def _why_job_waits(self, job: PlanJob, name: str, pod: Pod | None) -> str | None:
        """Return why an automatic run or a backup must not launch in the instance now, or None."""
        if self._ledger.plan_holds:
            why = self._why_automatic_run_waits(job, name)
            if why is not None:
                return why
        # An instance that is down gets no backup, unless it was stopped for that very backup.
        if (
            job.is_backup
            and self._gate.down.is_not_serving(name)
            and not is_stopped_for_backup(pod)
        ):
            return f"its backup is made when {name} serves again"
        return None

    def _why_automatic_run_waits(self, job: PlanJob, name: str) -> str | None:
        """Return why the job's plan, which has triggers, must not launch tasks now, or None.

        Triggers start a plan by themselves, for example on a schedule. While the service is busy or
        unhealthy, the package `triggers` puts a *hold* on such a plan. A hold with a text blocks
        all launches. The hold "" only blocks launches in instances that are down.
        """
        ledger = self._ledger
        plan_name = job.plan_of_run
        # A plan that may repair a failing instance, for example by setting a new password, ignores
        # its hold. But only in instances that have the newest definition (the target), because the
        # task of an older definition would undo the repair.
        has_target = job.config_id == ledger.target_id
        if plan_name in ledger.repairing_plans and has_target and name not in ledger.paused:
            return None
        hold = ledger.plan_holds.get(plan_name)
        if hold == "" and name in self._gate.down.names:
            hold = f"{name} is not ready"
        return f"plan {plan_name} waits: {hold}" if hold else None

    def _describe_obstacles(
        self, name: str, pod: Pod | None, writers: Sequence[PossibleWriter]
    ) -> str:
        """Return what else delays the launch, with advice, to follow the awaited offer, or ""."""
        text = ""
        why_deactivated = why_agent_deactivated(pod, self._gate.deactivated_agents)
        if why_deactivated:
            text += f"; {why_deactivated}"
        if writers:
            text += f"; {blocked_start_message(self._ledger, name, writers)}"
        elif pod is not None and pod.replace_at is not None:
            text += _DELAYED_REPLACE_HINT
        return text


def _describe_last_failure(pod: Pod | None) -> str:
    """Return the beginning of the reason, which says how the instance has failed. It may be ""."""
    if pod is None:
        return ""
    for task in pod.tasks:
        if task.dead and task.failure_count:
            return f"{describe_failures(task)}; "
    # The instance's agent may be unreachable. If a full disk may explain that, say so.
    lost_times = [task.since for task in pod.tasks if task.uncertain]
    return full_disk_prefix(pod, min(lost_times)) if lost_times else ""
