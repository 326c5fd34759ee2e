"""Stops tasks, and removes the pod instances that svc.yml no longer asks for.

To stop a task, this module stores the reason in the task's record (`Task.stop_cause`). Another part
of the core sends and repeats the kills. So a stop survives a restart of the scheduler.

The *gate* decides whether an instance may be stopped on purpose. The callers of `TaskStopper.stop`
have asked the gate already. For tasks and instances that svc.yml no longer has, this module asks
the gate itself.
"""

from collections.abc import Callable, Container, Iterable
from dataclasses import replace

from holdfast.core.disruption.gate import Gate
from holdfast.core.disruption.stop_rules import StopAction, StopRequest
from holdfast.core.instances.copies import with_peer_copy_mark
from holdfast.core.instances.pod_plans import DECOMMISSION_PLAN
from holdfast.core.instances.replace import describe_kept_volumes
from holdfast.core.instances.requirement import WaitReason
from holdfast.core.outbox import Outbox
from holdfast.core.plans.actions import StopTasks
from holdfast.core.plans.derive import DECOMMISSION
from holdfast.core.plans.derive_decommission import leaving_steps
from holdfast.core.records.causes import Cause, CauseCode, has_code
from holdfast.core.records.ledger import Ledger
from holdfast.core.records.overrides import PlanOverrides
from holdfast.core.records.plan import PlanStatus
from holdfast.core.records.pods import Pod, Retired
from holdfast.core.records.step_status import any_plan_tasks
from holdfast.core.volumes.grow import update_resize_restart

UNPLANNED = Cause(CauseCode.UNPLANNED, "no plan needs it any more")
"""Why a task stops that no plan of svc.yml launches any more."""

LEAVING = Cause(CauseCode.DECOMMISSIONED, "it is being decommissioned")
"""Why the tasks of an instance stop that svc.yml no longer asks for."""

DECOMMISSIONED = Cause(CauseCode.DECOMMISSIONED, "the instance was decommissioned")
"""Why the volumes of a removed instance are no longer used."""


class TaskStopper:
    """The part of the core that marks tasks to be killed, and removes surplus instances."""

    def __init__(
        self, ledger: Ledger, outbox: Outbox, new_id: Callable[[], str], gate: Gate
    ) -> None:
        self._ledger = ledger
        """The records of the service."""
        self._outbox = outbox
        """Takes the log lines."""
        self._new_id = new_id
        """Returns a unique id, for the record of a retired reservation."""
        self._gate = gate
        """Decides whether an instance may be stopped."""
        self._denials: dict[str, WaitReason] = {}
        """Why the gate has denied the stop of unneeded tasks, by the name of the instance."""

    def why_unneeded_tasks_run(self, name: str) -> WaitReason | None:
        """Return why the instance still runs tasks that no plan needs, or None if it runs none."""
        return self._denials.get(name)

    def stop(self, pod: Pod, stop: StopTasks) -> None:
        """Mark the tasks in `stop` to be killed. Skip tasks that are dead or already marked."""
        names = [
            task.name
            for task in pod.tasks
            if task.name in stop.tasks and task.live and not task.stop_cause
        ]
        if not names:
            return
        self._outbox.log(f"stopping {', '.join(names)} of {pod.name}: {stop.reason}")
        tasks = tuple(
            replace(task, stop_cause=stop.reason) if task.name in names else task
            for task in pod.tasks
        )
        # svc.yml may have a `disruption-check`, by which the service itself approves each stop. An
        # approval is valid for one stop only.
        self._gate.disruption_checks.on_stop(pod.name)
        # If the instance was waiting to restart for this very reason, that restart is now done.
        is_the_pending_restart = has_code(pod.pending_restart, stop.reason.code)
        pending_restart = None if is_the_pending_restart else pod.pending_restart
        self._ledger.put_pod(replace(pod, tasks=tasks, pending_restart=pending_restart))
        if stop.reason.code is CauseCode.PEER_REPLACED:
            # An instance stores only one pending restart. While that was the restart for a replaced
            # peer, a restart to resize a volume could not be stored. So check for one now.
            update_resize_restart(self._ledger, self._ledger.pods[pod.name])

    # -- tasks that no plan launches any more -----------------------------------------------------

    def stop_unplanned_tasks(self, names: Iterable[str], now: float) -> None:
        """In these instances, stop the tasks that no plan of svc.yml launches any more.

        svc.yml must still ask for the instances.
        """
        ledger = self._ledger
        for name in names:
            self._denials.pop(name, None)
            pod = ledger.pods.get(name)
            if pod is None or not pod.tasks:
                continue
            if any(task.plan_run == DECOMMISSION_PLAN for task in pod.tasks):
                pod = self._cancel_decommission(pod)
            planned = any_plan_tasks(ledger.service, pod.type, pod.index)
            unplanned = {task.name for task in pod.tasks if task.name not in planned}
            if not unplanned:
                continue
            # An instance with an older definition keeps its tasks until the update reaches it.
            runs_target = ledger.comparison_with_target(pod.type)(pod.launched_with)
            if runs_target and self._needs_cleanup(pod, unplanned):
                self._stop_for_good(pod, unplanned, now)

    def _cancel_decommission(self, pod: Pod) -> Pod:
        """Reset an instance that began to leave and is wanted again. Return its new record.

        The tasks that the plan `decommission` has launched lose their mark (`plan_run`), so that
        the plan runs them again if the instance leaves later.
        """
        spec = self._ledger.spec_of(pod)
        tasks = []
        for task in pod.tasks:
            if task.plan_run == DECOMMISSION_PLAN:
                if task.dead and spec.ends(task.name):
                    # No plan retries this one-off task, so its failures must not stay on record.
                    task = replace(task, failure_count=0, last_failure=None)
                task = replace(task, plan_run="")
            tasks.append(task)
        reset_pod = replace(pod, tasks=tuple(tasks))
        self._ledger.put_pod(reset_pod)
        return reset_pod

    def _needs_cleanup(self, pod: Pod, unplanned: Container[str]) -> bool:
        """Return whether `_stop_for_good` would stop or reset one of the unplanned tasks."""
        finished = self._ledger.configs.finished_tasks(pod)
        for task in pod.tasks:
            # `goal_reached_under` is the id of the definition under which the task reached its
            # goal.
            counts_as_deployed = task.goal_reached_under and task.name not in finished
            if task.name in unplanned and (task.live or counts_as_deployed):
                return True
        return False

    def _stop_for_good(self, pod: Pod, unplanned: Container[str], now: float) -> None:
        """Stop the unplanned tasks, and forget that they have reached their goal.

        If a later svc.yml has the tasks again, they are then deployed again. One-off tasks that
        have finished stay done, because a second run would overwrite their result on the volumes.
        """
        ledger = self._ledger
        live_names = tuple(task.name for task in pod.tasks if task.live and task.name in unplanned)
        stop = StopTasks(live_names, UNPLANNED)
        if not self._ask_gate(pod, StopAction.UNPLANNED_TASK, stop, now):
            return
        finished = ledger.configs.finished_tasks(pod)
        tasks = []
        for task in pod.tasks:
            if task.name in unplanned and task.name not in finished:
                task = replace(task, goal_reached_under=None)
            tasks.append(task)
        # Judge anew whether the instance is completely deployed, now without those tasks.
        new_pod = replace(pod, tasks=tuple(tasks), deployed_config_id=None)
        if ledger.configs.is_deployed(new_pod, ledger.target_id):
            new_pod = replace(new_pod, deployed_config_id=ledger.target_id)
        if new_pod != pod:
            ledger.put_pod(new_pod)
        self.stop(new_pod, stop)

    def _ask_gate(self, pod: Pod, action: StopAction, stop: StopTasks, now: float) -> bool:
        """Return True if the gate allows the stop. Otherwise remember the gate's reason."""
        names = [
            task.name for task in pod.tasks if task.name in stop.tasks and task.stop_cause is None
        ]
        denial = self._gate.check_stop(StopRequest(action, pod, names, stop.reason), now)
        if denial is not None:
            self._denials[pod.name] = denial.reason
        return denial is None

    # -- instances that svc.yml no longer asks for ------------------------------------------------

    def decommission(self, pod: Pod, now: float) -> bool:
        """Take the next step to remove a surplus instance. Return True if it is removed now.

        First the instance completes its steps of svc.yml's plan `decommission`, which the
        coordinator launches. Then this method kills its tasks. A later call removes its record.
        """
        ledger = self._ledger
        overrides = ledger.plan_overrides.get(DECOMMISSION, PlanOverrides(DECOMMISSION))
        # The phase of an instance has the instance's name.
        is_paused = overrides.interrupted or pod.name in overrides.phases
        if is_paused:
            return False
        steps = leaving_steps(ledger.service, ledger.spec_of, pod, overrides, now)
        if any(step.status is not PlanStatus.COMPLETE for step in steps):
            return False

        self._denials.pop(pod.name, None)
        stop = StopTasks(tuple(task.name for task in pod.tasks if not task.dead), LEAVING)
        if not self._ask_gate(pod, StopAction.DECOMMISSION, stop, now):
            return False
        if pod.has_live_tasks:
            self.stop(pod, stop)
            return False
        self._remove(pod, now)
        return True

    def _remove(self, pod: Pod, now: float) -> None:
        """Drop the record of the instance, and retire its reservation.

        The volumes of a retired reservation are kept until an operator destroys them by name.
        """
        ledger = self._ledger
        self._gate.disruption_checks.on_stop(pod.name)
        # The cause is stored with the kept volumes. It gets a mark if other instances serve copies
        # of the data, which later shows that these volumes are not the last copy.
        cause = with_peer_copy_mark(ledger, pod, DECOMMISSIONED)
        if pod.reservation is not None:
            ledger.put_retired(Retired(self._new_id(), pod, cause, now))
        about_kept_data = describe_kept_volumes(ledger, pod, cause)
        ledger.drop_pod(pod.name, retire_reason=cause)

        # Steps that an operator has forced must not stay forced for a later instance of that name.
        overrides = ledger.plan_overrides.get(DECOMMISSION, PlanOverrides(DECOMMISSION))
        forced = frozenset((phase, step) for phase, step in overrides.forced if phase != pod.name)
        if forced != overrides.forced:
            ledger.put_plan_overrides(replace(overrides, forced=forced))

        text = f"{pod.name} is being decommissioned"
        if about_kept_data:
            text += f". {about_kept_data}. For that, svc.yml must ask for {pod.name} again"
        self._outbox.log(text)
