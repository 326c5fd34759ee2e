"""Reports the pod instances that do not serve, or whose tasks fail.

An instance, such as `db-0`, is one executor with its tasks and volumes. Its stored record is a
`Pod`. A condition is a fault, or work under way, that operators are shown. `summary.py` calls
`of_instances` with the view, a snapshot of the service.

An instance gets at most one condition from this module. The possible causes are tested in a fixed
sequence, and the first cause that applies is reported, because it explains the later symptoms. For
example, an instance on an unreachable agent is reported as AGENT_UNREACHABLE, and not also as down.

For each failed instance, the scheduler's recovery has made a decision: to wait, to replace the
instance with empty volumes, to fail over (start it on another agent with its replicated volumes),
or to ask an operator. The conditions quote that decision. Replicated volumes are images in Ceph.

One further condition is about the entire service: a disaster, which is the loss of so many
instances at once that automatic replacement stops.
"""

from collections.abc import Mapping
from typing import NamedTuple

from holdfast.core.backups.failing_restores import failing_restore
from holdfast.core.conditions.changed_secrets import ChangedSecrets
from holdfast.core.conditions.checks import waits_for_health_check
from holdfast.core.conditions.codes import CRITICAL, ERROR, INFO, WARNING, ConditionCode, Severity
from holdfast.core.conditions.condition import SERVICE, Condition, instance_subject
from holdfast.core.conditions.crash_loop import crash_loop, failed_tasks
from holdfast.core.conditions.damaged_volumes import of_damaged_volumes
from holdfast.core.conditions.data_impact import make_instance_condition
from holdfast.core.conditions.failover_advice import (
    failover_advice,
    failover_command,
    pending_failover_suffix,
)
from holdfast.core.conditions.instance_state import is_down_and_not_serving
from holdfast.core.conditions.remedies.advice import RECOVER_COMMAND
from holdfast.core.conditions.stamps import wrong_data_condition
from holdfast.core.disruption.disruption_budget import wanted_by_type
from holdfast.core.instances.activity import activities
from holdfast.core.instances.activity_table import KEEPING_DOWN, Activity
from holdfast.core.instances.data_loss import duration
from holdfast.core.instances.ownership import unadopted_names
from holdfast.core.instances.volumes import volumes_of
from holdfast.core.records.failures import FAILURE_SERIES_SECONDS, FailureKind, LastFailure
from holdfast.core.records.half_restored import is_half_restored
from holdfast.core.records.moves import MovePhase
from holdfast.core.records.pods import Pod
from holdfast.core.records.sizes import size_request_for
from holdfast.core.records.step_status import is_stopped_for_backup, planned_tasks
from holdfast.core.records.task_records import Task
from holdfast.core.recovery.decision import RecoveryChoice, needs_operator
from holdfast.core.recovery.failure import FailureCause
from holdfast.core.tasks.backup_end import backups_with_missed_after
from holdfast.core.tasks.cause import describe_failures, full_disk_prefix, instance_cause
from holdfast.core.view import STALLED_SECONDS, View
from holdfast.mesos.messages import TaskState
from holdfast.service.instance_names import type_of
from holdfast.service.model import Goal

ALL_OFFERS_SEEN_SECONDS = 30.0
"""All agents have made an offer after this time. An instance that fits no offer is then stalled."""

UNSTABLE_FAILURES = 3
"""A server is unstable after this many failures, even if it has recovered after each failure."""

UNSTABLE_SECONDS = 900.0
"""An unstable server must run for at least this time before it counts as stable again."""

LONG_STOP_SECONDS = 24 * 3600.0
"""An instance that is stopped on purpose for longer may have been forgotten, and is a warning."""

_TASK_FAILURE_CODES = (
    ConditionCode.INSTANCE_CRASHING,
    ConditionCode.INSTANCE_STALLED,
    ConditionCode.INSTANCE_DOWN,
    ConditionCode.INSTANCE_UNSTABLE,
    ConditionCode.TASK_FAILING,
)
"""The codes for tasks that fail to run. Their texts get hints at possible causes."""


def of_instances(view: View) -> list[Condition]:
    """Return the conditions of single instances, and a condition if there is a disaster.

    A disaster is the loss of too many instances at the same time.
    """
    conditions: list[Condition] = []
    changed_secrets = ChangedSecrets(view)
    # This drops the instances that svc.yml no longer asks for, and sorts the others.
    names_by_type = wanted_by_type(view.service, _names_to_diagnose(view))
    for names in names_by_type.values():
        for name in names:
            if condition := _InstanceDiagnosis(view, name, changed_secrets).find_condition():
                conditions.append(condition)
    if view.disaster is not None:
        conditions.append(_disaster_condition(view))
    return conditions


def _names_to_diagnose(view: View) -> set[str]:
    """Return the instances that may have a condition. A large service has few such instances.

    These are the instances that count as down, wait to start, are paused, have failed, fail in an
    update, have a suspicious record, or are on a lost agent.
    """
    names = {
        *view.maintenance.down,
        *view.starting_since,
        *view.paused,
        *view.recovery_decisions,
        *view.update_failures,
    }
    names.update(name for name, pod in view.pods.items() if _record_shows_problem(pod))
    if view.unreachable_agents:
        names.update(name for name, pod in view.pods.items() if _host_of_lost_agent(view, pod))
    # `adoption.py` reports the instances that Holdfast has yet to take over from another scheduler.
    return names - unadopted_names(view)


def _record_shows_problem(pod: Pod) -> bool:
    """Return whether a task has failed or is not ready, or the volumes are new or wrong."""
    for task in pod.tasks:
        if task.last_failure or task.failure_count:
            return True
        if not task.running and task.state is not TaskState.FINISHED:
            return True
    # The record has a `predecessor` while the instance is being replaced or restored.
    return pod.predecessor is not None or bool(pod.wrong_volumes)


def _host_of_lost_agent(view: View, pod: Pod) -> str:
    """Return the host name of the instance's agent if Mesos has lost the agent, and otherwise "".

    After a change of the master, Mesos reports nothing about an agent until it has registered
    again. Its instances are "silent" meanwhile, and the agent does not count as lost.
    """
    reservation = pod.reservation
    if reservation is None or reservation.agent_id not in view.unreachable_agents:
        return ""
    return "" if pod.name in view.mesos_link.silent_instances else reservation.hostname


def _disaster_condition(view: View) -> Condition:
    # The cause DOWN means that only tasks have failed, and that the agent is still reachable.
    lost = [
        decision
        for decision in view.recovery_decisions.values()
        if decision.cause is not FailureCause.DOWN
    ]
    since = min((decision.since for decision in lost), default=view.taken_at)
    names = [decision.pod for decision in lost]
    text = f"disaster: {view.disaster}"
    return make_instance_condition(
        view, ConditionCode.DISASTER, SERVICE, since, text, RECOVER_COMMAND, instances=names
    )


class _StopOnPurpose(NamedTuple):
    """The description of a stop that is no failure."""

    text: str
    """Why the instance is stopped."""
    command: str
    """The command that ends the stop or shows its details, or ""."""
    since: float
    """When the stop began, in seconds since the epoch."""


class _InstanceDiagnosis:
    """The search for the condition of one instance that svc.yml asks for.

    Each method `_check_...` tests one cause. It returns the condition if the cause applies, and
    otherwise None.
    """

    def __init__(self, view: View, name: str, changed_secrets: ChangedSecrets) -> None:
        self._view = view
        """The snapshot of the service."""
        self._name = name
        """The name of the instance."""
        self._changed_secrets = changed_secrets
        """Finds the secrets whose change may be the cause of a failure."""
        self._pod = view.pods.get(name)
        """The record of the instance, or None if it has no record yet."""
        self._decision = view.recovery_decisions.get(name)
        """The decision of the recovery, or None if the instance has not failed."""
        self._is_unreachable = (
            self._decision is not None and self._decision.cause is FailureCause.UNREACHABLE
        )
        """Whether the instance has failed because its agent is unreachable."""
        self._is_not_serving = is_down_and_not_serving(view, name)
        """Whether the instance counts as down and does not serve."""
        self._explain_command = f"holdfast explain {name}"
        """The command that shows what the instance waits for."""

    def find_condition(self) -> Condition | None:
        """Return the condition for the first cause that applies, or None if no cause applies.

        The sequence is: what only an operator can resolve; stops on purpose; the causes of an
        outage, from the most specific to a plain "is down"; and last the problems of an instance
        that does not count as down.
        """
        return (
            self._check_wrong_data()
            or self._check_needs_operator()
            or self._check_stopped_on_purpose()
            or self._check_failing_update()
            or self._check_lost_agent()
            or self._check_failing_restore()
            or self._check_crash_loop()
            or self._check_stalled_start()
            or self._check_down()
            or self._check_agent_lost_between_tasks()
            or self._check_earlier_failures()
            or self._check_other_task_not_ready()
        )

    def _check_wrong_data(self) -> Condition | None:
        """Check whether a volume has other or older data than expected."""
        # While the agent is lost, the present content of its disk is not known.
        if self._pod is None or _host_of_lost_agent(self._view, self._pod):
            return None
        return wrong_data_condition(self._view, self._pod)

    def _check_needs_operator(self) -> Condition | None:
        """Check whether the instance cannot continue without a decision of an operator.

        Either the recovery asks what to do. Or a restore is unfinished, and its record lacks the id
        of the backup (`snapshot`), so that it cannot be repeated.
        """
        if self._decision is not None and self._decision.choice is RecoveryChoice.ASK:
            return self._condition(
                ConditionCode.DECISION_NEEDED, str(self._decision), RECOVER_COMMAND
            )
        pod = self._pod
        if pod is None or not is_half_restored(pod):
            return None
        backup_is_unknown = pod.restore_source is not None and not pod.restore_source.snapshot
        restore = failing_restore(self._view, self._name) if backup_is_unknown else None
        if restore is None:
            return None
        return self._condition(
            ConditionCode.RESTORE_FAILING, restore.cause, self._explain_command, CRITICAL
        )

    def _check_stopped_on_purpose(self) -> Condition | None:
        """Check whether the instance is down for a pause, a maintenance, a move or a backup."""
        view = self._view
        name = self._name
        # The operations that keep the instance down on purpose, each with its description.
        reasons = {
            operation.activity: operation.describe(name)
            for operation in activities(view, name, KEEPING_DOWN)
        }
        # Once the backup has ended, it no longer explains why the instance is down.
        if not _has_running_backup(view, name):
            reasons.pop(Activity.BACKUP_STOP, None)
        # `may_go_down` has the instances whose inverse offer was accepted, and also the silent
        # instances, about which Mesos reports nothing. Only the first kind is in a maintenance.
        in_mesos_maintenance = (
            name in view.maintenance.may_go_down and name not in view.mesos_link.silent_instances
        )
        if not reasons and not in_mesos_maintenance and self._decision is None:
            return None
        stop = self._describe_stop(reasons, in_mesos_maintenance)
        if stop is None:
            return None
        severity = WARNING if view.taken_at - stop.since >= LONG_STOP_SECONDS else INFO
        return self._condition(
            ConditionCode.INSTANCE_STOPPED, stop.text, stop.command, severity, stop.since
        )

    def _describe_stop(
        self, reasons: Mapping[Activity, str], in_mesos_maintenance: bool
    ) -> _StopOnPurpose | None:
        """Return why the instance is stopped on purpose, or None if it is not.

        `reasons` has a description of each operation that keeps the instance down.
        `in_mesos_maintenance` means that the scheduler has accepted an inverse offer for its agent.

        The first case that applies is returned:

        1. An operator has paused the instance.
        2. Mesos has drained its agent, or the agent is away in an accepted maintenance window.
        3. The instance still serves, or may still run on an unreachable agent: it is not stopped.
        4. It is stopped for a move, for a `maintenance start`, for a Mesos maintenance, or for
           another operation, such as a backup.
        """
        view = self._view
        name = self._name
        pod = self._pod
        decision = self._decision
        since = self._down_since()
        if Activity.PAUSE in reasons and not self._is_unreachable:
            # A paused task is launched with a command that only sleeps.
            pause_times = [task.launched_at for task in pod.tasks if task.paused] if pod else []
            since = min(since, *pause_times, view.taken_at)
            return _StopOnPurpose(reasons[Activity.PAUSE], f"holdfast pod resume {name}", since)
        # SERVICED means that the agent is in a maintenance window which the scheduler has accepted.
        if decision and decision.cause in (FailureCause.DRAINED, FailureCause.SERVICED):
            text = f"{name}: {decision.reason}{pending_failover_suffix(view, name)}"
            return _StopOnPurpose(text, "holdfast maintenance show", since)

        has_stopped = self._is_not_serving or name in view.starting_since
        if not has_stopped or self._may_run_on_unreachable_agent():
            return None
        if Activity.MOVE_STOP in reasons:
            return _StopOnPurpose(reasons[Activity.MOVE_STOP], "", view.moves[name].since)
        if Activity.MAINTENANCE in reasons and pod and pod.reservation:
            host = pod.reservation.hostname
            state = "is being stopped" if pod.has_live_tasks else "is stopped"
            text = f"{name} {state} for the maintenance of {host}"
            maintenance_began = view.maintenance.cordons[host].at
            return _StopOnPurpose(text, f"holdfast maintenance end {host}", maintenance_began)
        if in_mesos_maintenance:
            text = f"{name} is down while its agent is in maintenance"
            return _StopOnPurpose(text, "holdfast maintenance show", since)
        if reasons:
            first_reason = next(iter(reasons.values()))
            command = "holdfast backup runs" if Activity.BACKUP_STOP in reasons else ""
            return _StopOnPurpose(first_reason, command, since)
        return None

    def _may_run_on_unreachable_agent(self) -> bool:
        """Return whether the agent became unreachable before Mesos confirmed the end of a task."""
        if self._pod is None:
            return False
        if self._is_unreachable and self._pod.has_live_tasks:
            return True
        return any(task.uncertain for task in self._pod.tasks)

    def _check_failing_update(self) -> Condition | None:
        """Check whether the instance fails with the definition of the update that is under way."""
        if self._name not in self._view.update_failures or self._is_unreachable:
            return None
        text = self._view.update_failures[self._name]
        # The cause is the instance's most relevant task failure. `failed` is the record of it.
        if self._pod and (cause := instance_cause(self._pod)):
            text += f": {cause.failed.text}"
        return self._condition(ConditionCode.UPDATE_FAILING, text, "holdfast plan show deploy")

    def _check_lost_agent(self) -> Condition | None:
        """Check whether the instance has failed because of an agent, and not only of its tasks."""
        decision = self._decision
        if decision is None or decision.cause is FailureCause.DOWN:
            return None
        code = ConditionCode.AGENT_UNREACHABLE
        if decision.keeps_data:  # The volumes are replicated, so any agent can attach them.
            advice = failover_advice(self._view, decision)
            return self._condition(code, advice.text, advice.command, advice.severity)
        spec = self._view.service.pod(type_of(self._name))
        # An operator is needed if svc.yml has no policy that would end the wait for the agent.
        severity = CRITICAL if needs_operator(decision, spec) else ERROR
        # This is "" unless a full disk may explain why the agent was lost.
        full_disk_hint = full_disk_prefix(self._pod, decision.since)
        text = f"{self._name}: {full_disk_hint}{decision.reason}"
        return self._condition(code, text, RECOVER_COMMAND, severity)

    def _check_failing_restore(self) -> Condition | None:
        """Check whether a restore from a backup fails, and is not expected to succeed later."""
        restore = failing_restore(self._view, self._name)
        if restore is None or not restore.lasting:
            return None
        text = f"{restore.cause}{self._rollback_suffix()}"
        return self._condition(ConditionCode.RESTORE_FAILING, text, self._explain_command)

    def _check_crash_loop(self) -> Condition | None:
        """Check whether a task has failed at least twice in a row."""
        view = self._view
        loop = crash_loop(view, self._pod)
        if loop is None:
            return None
        # A task is vital if the instance does not serve without it.
        code = ConditionCode.INSTANCE_CRASHING if loop.is_vital else ConditionCode.TASK_FAILING
        since = min(self._down_since(), loop.since)
        damage = next(of_damaged_volumes(view, self._pod), None) if loop.is_vital else None
        if damage is not None:
            # The volume cannot be mounted, so the task has no log that an operator could read.
            subject = instance_subject(self._name)
            text = f"{subject} cannot start, because {damage.subject} is damaged"
            return make_instance_condition(
                view, code, subject, since, text, damage.command, data=damage.data
            )
        text = f"{self._name}: {describe_failures(loop.task)}"
        return self._condition(code, text, self._logs_command(loop.task), since=since)

    def _check_stalled_start(self) -> Condition | None:
        """Check whether the instance has found no agent, or has not become ready, for too long."""
        view = self._view
        # The time for which a move has kept the instance stopped does not count.
        trying_since = max(
            view.starting_since.get(self._name, view.taken_at), self._released_by_move_at()
        )
        seconds = view.taken_at - trying_since
        if seconds < STALLED_SECONDS and not self._fits_no_agent(seconds):
            return None
        text = f"{self._name} has not started for {duration(seconds)}{self._wait_reason_suffix()}"
        text += self._rollback_suffix() + self._agent_restart_suffix()
        return self._condition(ConditionCode.INSTANCE_STALLED, text, self._explain_command)

    def _agent_restart_suffix(self) -> str:
        """Return advice if a reachable agent has not offered the unused reservation for long.

        Each request of an agent to re-register replaces the master's list of its reservations. If
        such a request was sent before a RESERVE had arrived, the master forgets that reservation
        until the agent registers again (master.cpp, `___reregisterSlave`).
        """
        view, pod = self._view, self._pod
        if pod is None or pod.reservation is None:
            return ""
        explanation = view.explanations.get(self._name)
        if explanation is None or not explanation.lacks_only_offer:
            return ""
        # If an offer of the agent was refused, `holdfast explain` has the true reason.
        was_refused = pod.reservation.hostname in explanation.agents
        if was_refused or pod.reservation.agent_id in view.unreachable_agents:
            return ""
        may_start_at = max((max(task.since, task.backoff_ends_at) for task in pod.tasks), default=0)
        if view.taken_at - may_start_at < STALLED_SECONDS:
            return ""
        return (
            ". The master may have lost track of the reservation: restart the Mesos agent process"
            f" on {pod.reservation.hostname}, which then reports it again"
        )

    def _rollback_suffix(self) -> str:
        """Return a sentence if an unfinished update may be why the instance finds no new agent."""
        view = self._view
        is_updating = view.deployed_config_id not in (None, view.target_id)
        if not is_updating or self._pod is None or self._pod.reservation is not None:
            return ""
        return (
            ". If the unfinished update asks for what no agent has, type `holdfast update rollback`"
        )

    def _fits_no_agent(self, waited_seconds: float) -> bool:
        """Return whether the instance still lacks an agent after all agents have made an offer."""
        has_agent = self._pod is not None and self._pod.reservation is not None
        if has_agent or waited_seconds < ALL_OFFERS_SEEN_SECONDS:
            return False
        refusals_by_agent = self._view.explanations[self._name].agents
        return bool(refusals_by_agent)

    def _released_by_move_at(self) -> float:
        """Return when a move to another agent let the stopped instance start again, or else 0.

        A move stops its instance for the last pass of the copy. The instance may start again when
        the move enters its next phase, and `move.since` is when the present phase began.
        """
        move = self._view.moves.get(self._name)
        if move and move.stopped_at and move.phase is not MovePhase.DONE:
            return move.since
        return 0.0

    def _check_down(self) -> Condition | None:
        """Check whether the instance counts as down, after a failure or in a planned restart.

        A planned restart is only INFO, until it takes too long. The first start of an instance has
        no condition of its own, because it is part of the deployment.
        """
        view = self._view
        name = self._name
        pod = self._pod
        if pod is None or name not in view.maintenance.down:
            return None
        # It counts as down, but already serves: it is in the last part of its restart.
        if not self._is_not_serving:
            text = f"{name} serves again, and must stay ready for a while (min-ready-secs)"
            if waits_for_health_check(view, pod):
                text = f"{name} runs again, and waits for its health check to pass"
            return self._condition(ConditionCode.INSTANCE_RESTARTING, text, "")
        if why_down := self._why_down_unplanned(pod):
            return self._condition(ConditionCode.INSTANCE_DOWN, why_down, self._explain_command)
        if not pod.was_installed:
            return None
        text = f"{name} is being {_restart_phrase(pod)}{self._wait_reason_suffix()}"
        return self._condition(ConditionCode.INSTANCE_RESTARTING, text, "")

    def _why_down_unplanned(self, pod: Pod) -> str | None:
        """Return the text for an instance that has failed or is late; None in a normal restart.

        The cases are: a task has failed; a planned restart takes too long; or the agent was lost
        during a planned restart.
        """
        view = self._view
        name = self._name
        if self._decision is not None or _has_unresolved_failure(view, pod):
            failover = pending_failover_suffix(view, name)
            return f"{name} is down{self._failure_suffix(pod)}{failover}"

        down_seconds = view.taken_at - self._down_since()
        allowed_seconds = STALLED_SECONDS
        task_specs = view.service.pod(pod.type).tasks
        if pod.stopping:
            allowed_seconds += max((spec.kill_grace_period for spec in task_specs), default=0)
        if down_seconds >= allowed_seconds:
            return f"{name} has been down for {duration(down_seconds)}{self._wait_reason_suffix()}"
        if host := _host_of_lost_agent(view, pod):
            # The instance had no task on the agent, so no status update has reported the loss.
            return f"{name} is down: Mesos has lost its agent {host}"
        return None

    def _failure_suffix(self, pod: Pod) -> str:
        """Return ": " and the failure of a task, or else what the instance waits for."""
        wait_reason = self._wait_reason_suffix()
        cause = instance_cause(pod)
        if cause is None or cause.over:  # No task has failed, or the task has recovered since.
            return wait_reason
        if wait_reason and _is_task_in_state_running(pod, cause.task):
            return wait_reason  # For a task that runs again, this text includes the failure.
        return f": {cause.task}: {cause.failed}"

    def _check_agent_lost_between_tasks(self) -> Condition | None:
        """Check whether the agent was lost while the instance had no task running.

        The previous tasks have finished, so the instance does not count as down. But its next tasks
        cannot start.
        """
        view = self._view
        name = self._name
        pod = self._pod
        if pod is None or pod.has_live_tasks:
            return None
        host = _host_of_lost_agent(view, pod)
        has_more_to_start = pod.deployed_config_id is None or name in view.starting_since
        if not host or not has_more_to_start:
            return None
        text = f"{name} cannot start: Mesos has lost its agent {host}"
        command = failover_command(view, name) if pod.data_outlives_agent else self._explain_command
        return self._condition(ConditionCode.INSTANCE_DOWN, text, command)

    def _check_earlier_failures(self) -> Condition | None:
        """Check whether the instance serves, but a long-running task is dead or fails often."""
        name = self._name
        for spec, task in failed_tasks(self._view, self._pod):
            failure = task.last_failure
            if failure is None or spec.goal is not Goal.RUNNING:
                continue
            command = self._logs_command(task)
            if task.dead and task.stop_cause is None:  # It has ended, and was not killed.
                text = f"{name}: {task.name} does not run: {failure}{self._wait_reason_suffix()}"
                return self._condition(
                    ConditionCode.TASK_FAILING, text, command, WARNING, task.since
                )
            if _is_unstable(self._view, name, task, failure):
                text = f"{name} serves, but {task.name} fails again and again: {failure}"
                return self._condition(
                    ConditionCode.INSTANCE_UNSTABLE, text, command, since=failure.first
                )
        return None

    def _check_other_task_not_ready(self) -> Condition | None:
        """Check whether the instance serves while another long-running task is not ready."""
        view = self._view
        name = self._name
        pod = self._pod
        if pod is None or not pod.was_installed:
            return None
        deployed_task_names = planned_tasks(view.service, pod.type, pod.index)
        for task in pod.tasks:
            if task.running or task.name not in deployed_task_names:
                continue
            spec = view.service.pod(pod.type).task(task.name)
            if spec.goal is not Goal.RUNNING:
                continue
            seconds = view.taken_at - task.since
            allowed_seconds = STALLED_SECONDS + (spec.kill_grace_period if task.stop_cause else 0)
            if seconds < allowed_seconds:
                text = f"{name} serves, and its task {task.name} is being started"
                return self._condition(
                    ConditionCode.INSTANCE_RESTARTING, text, "", since=task.since
                )
            text = f"{name} serves, but {task.name} has not been ready for {duration(seconds)}"
            command = self._logs_command(task)
            return self._condition(ConditionCode.TASK_FAILING, text, command, WARNING, task.since)
        return None

    def _condition(
        self,
        code: ConditionCode,
        text: str,
        command: str,
        severity: Severity | None = None,
        since: float | None = None,
    ) -> Condition:
        """Return a condition of the instance. For a failure, append hints at possible causes.

        `severity` defaults to the severity of the code, and `since` to when the instance went down.
        """
        view = self._view
        pod = self._pod
        if since is None:
            since = self._down_since()
        # Two hints can follow: a backup that was cut short, and a secret that has changed.
        if pod is not None and pod.tasks and code in _TASK_FAILURE_CODES:
            # A backup's `before` shell command may lock tables, for example, and its `after` undoes
            # that. If the backup died in between, the missed `after` may be why the tasks fail.
            for _backup_task, hint in backups_with_missed_after(
                pod, view.spec_at_launch(pod, pod.tasks[0])
            ):
                text += f". {hint}"
        if pod is not None and code in (*_TASK_FAILURE_CODES, ConditionCode.UPDATE_FAILING):
            text += self._changed_secrets.hints_for(pod)
        return make_instance_condition(
            view, code, instance_subject(self._name), since, text, command, severity
        )

    def _down_since(self) -> float:
        """Return the earliest known time since which the instance does not serve.

        The stored records can have an earlier time than this scheduler process has observed.
        """
        view = self._view
        pod = self._pod
        times = [
            view.taken_at,
            view.maintenance.down_since.get(self._name),
            view.starting_since.get(self._name),
        ]
        if self._decision is not None:
            times.append(self._decision.since)
        # If no task is left, the outage began when the last task ended, unless it was killed.
        if self._is_not_serving and pod is not None and not pod.has_live_tasks:
            last_ended = max(pod.tasks, key=lambda task: task.since, default=None)
            if last_ended is not None and last_ended.stop_cause is None:
                times.append(last_ended.since)
        known_times = [time for time in times if time]  # None and 0 both mean "not known".
        return min(known_times, default=view.taken_at)

    def _wait_reason_suffix(self) -> str:
        """Return ": " and what the instance waits for, or "" if it waits for nothing."""
        explanation = self._view.explanations.get(self._name)
        return f": {explanation.reason}" if explanation else ""

    def _logs_command(self, task: Task) -> str:
        return f"holdfast logs {self._name} {task.name}"


def _has_unresolved_failure(view: View, pod: Pod) -> bool:
    """Return whether a task has failed, has not recovered yet, and is not being killed."""
    return any(
        task.failure_count and not task.stop_cause and not task.available
        for _spec, task in failed_tasks(view, pod)
    )


def _is_task_in_state_running(pod: Pod, task_name: str) -> bool:
    return any(task.name == task_name and task.state is TaskState.RUNNING for task in pod.tasks)


def _is_unstable(view: View, name: str, task: Task, failure: LastFailure) -> bool:
    """Return whether the task has failed repeatedly, and has not yet run long enough since.

    `failure` describes a series of `times` failures, from the time `first` to the time `at`.
    The task must run for twice its average time between two failures, and for at least
    UNSTABLE_SECONDS. For example, a task that failed every hour is stable again after two hours.
    """
    if failure.times < UNSTABLE_FAILURES or failure.kind is FailureKind.AGENT_LOST:
        return False
    # The time before a change that may have fixed the cause does not count.
    series_began = max(failure.first, _last_possible_fix(view, name, task))
    series_seconds = failure.at - series_began
    if series_seconds < STALLED_SECONDS:
        return False  # Failures within such a short time count as a single failure.
    required_seconds = max(2 * series_seconds / (failure.times - 1), UNSTABLE_SECONDS)
    # After FAILURE_SERIES_SECONDS without a failure, the series is over in any case.
    return view.taken_at - failure.at < min(required_seconds, FAILURE_SERIES_SECONDS)


def _last_possible_fix(view: View, name: str, task: Task) -> float:
    """Return the time of the last change that may have removed the cause of failures, or else 0.

    Such a change is a new definition of the task, a larger volume, or a move to another agent.
    """
    # A revision is a numbered change of svc.yml. Take those that led to the task's definition.
    times = [revision.at or 0.0 for revision in view.revisions if revision.config == task.config_id]
    for volume in volumes_of(view, view.pods[name]):
        resize = size_request_for(view.sizes, name, volume.path)
        if resize is not None and resize.size_mb <= volume.size_mb:  # The growth is done.
            times.append(resize.at)
    move = view.moves.get(name)
    if move is not None and move.phase is MovePhase.DONE:
        times.append(move.since)
    return max(times, default=0.0)


def _restart_phrase(pod: Pod) -> str:
    """Return the phrase that completes "db-0 is being ..." for a planned restart."""
    takes_part_in_restore = pod.restore_source is not None or pod.address_before_restore is not None
    if takes_part_in_restore:
        return "restored"
    if pod.address_before_move is not None:
        return "started on its new agent"
    return "replaced" if pod.predecessor is not None else "restarted"


def is_stopped_for_running_backup(view: View, name: str) -> bool:
    """Return whether the instance is stopped for a backup that is still under way."""
    return is_stopped_for_backup(view.pods.get(name)) and _has_running_backup(view, name)


def _has_running_backup(view: View, name: str) -> bool:
    results_by_backup = (view.results.get((plan, name)) for plan in view.service.backups)
    return any(results and results.running for results in results_by_backup)
