"""Describes the running plans for the list of a service's long work (`summary.py`).

A *plan* consists of phases, and a phase of steps. A step starts tasks of one pod instance. The
built-in plans are `deploy`, `recovery` and `decommission`. svc.yml can define more plans. Each
backup also has a plan that shows its latest *run* (one execution), and one for its test restores.

No record says how long a step takes. So the pace is derived from the launch times of the steps'
tasks. For example, launches at 0 s, 60 s and 120 s mean that each step takes about a minute.
"""

from collections.abc import Iterator, Sequence
from itertools import pairwise
from statistics import median

from holdfast.core.instances.data_loss import duration
from holdfast.core.instances.ownership import is_adopting, why_not_ours
from holdfast.core.plans.derive import BUILT_IN, DECOMMISSION, DEPLOY, RECOVERY
from holdfast.core.progress.work_item import WorkItem
from holdfast.core.records.moves import MovePhase
from holdfast.core.records.plan import (
    BEGUN_STATUSES,
    LAUNCHED_STATUSES,
    SERIAL_STRATEGIES,
    Plan,
    PlanStatus,
    Step,
)
from holdfast.core.records.task_records import Task
from holdfast.core.view import View

OVERDUE_FACTOR = 3.0
"""If the current step has taken this many times the usual time, no remaining time is estimated."""


def plans_under_way(view: View) -> Iterator[WorkItem]:
    """Yield an item for each plan that has begun and has incomplete steps."""
    for plan in view.plans:
        steps = _steps_to_count(view, plan)
        open_steps = [step for step in steps if step.status is not PlanStatus.COMPLETE]
        if open_steps and _has_begun(view, plan, open_steps):
            yield _work_item(view, plan, steps, open_steps)


def _steps_to_count(view: View, plan: Plan) -> list[Step]:
    """Return the steps that belong to the plan's current work."""
    if plan.name == RECOVERY:
        # The recovery plan keeps the complete phases of earlier failures.
        phases = [phase for phase in plan.phases if phase.status != PlanStatus.COMPLETE]
        steps = [step for phase in phases for step in phase.steps]
        return [step for step in steps if not _is_stopped_on_purpose(view, step.pod)]
    steps = [step for phase in plan.phases for step in phase.steps]
    if plan.name == DEPLOY and is_adopting(view):
        # The instances that dcos-commons or Marathon still runs are shown by the adoption's item.
        return [step for step in steps if not why_not_ours(view, view.pods.get(step.pod))]
    return steps


def _is_stopped_on_purpose(view: View, name: str) -> bool:
    """Return whether the instance is stopped for a move, paused, or on a host in maintenance."""
    move = view.moves.get(name)
    if move is not None and move.phase is MovePhase.STOPPED:
        return True
    if name in view.paused:
        return True
    pod = view.pods.get(name)
    reservation = pod.reservation if pod is not None else None
    return reservation is not None and reservation.hostname in view.maintenance.cordons


def _has_begun(view: View, plan: Plan, open_steps: Sequence[Step]) -> bool:
    """Return whether the plan is running, and not only waiting to be started."""
    if plan.is_backup_plan:  # it is the plan of a backup or of its test restores
        run_log = view.backup_runs.get(plan.name)
        latest_run = run_log.latest if run_log is not None else None
        return latest_run is not None and not latest_run.ended and not plan.errors
    # A plan of svc.yml is `interrupted` both before its start and while it is paused. Only a paused
    # plan can have a step that has begun.
    if plan.name in BUILT_IN or not plan.interrupted:
        return True
    return any(step.status in BEGUN_STATUSES for step in open_steps)


def _work_item(
    view: View, plan: Plan, steps: Sequence[Step], open_steps: Sequence[Step]
) -> WorkItem:
    kind, title = _kind_and_title(view, plan, open_steps)
    done = len(steps) - len(open_steps)
    launch_times = _launch_times(view, plan, steps)
    phrases = [f"{done} of {len(steps)} {'instances' if plan.is_backup_plan else 'steps'}"]

    seconds_per_step = _usual_seconds_per_step(plan, launch_times, view.taken_at)
    seconds_left = None
    if seconds_per_step is not None:
        phrases.append(f"{duration(seconds_per_step)} each")
        spent_on_current_step = 0.0
        if open_steps[0].status in LAUNCHED_STATUSES:
            spent_on_current_step = min(view.taken_at - launch_times[-1], seconds_per_step)
        remaining = seconds_per_step * len(open_steps) - spent_on_current_step
        if remaining:  # it is 0 when the last step has used up its usual time
            seconds_left = remaining
            phrases.append(f"about {duration(seconds_left)} left")
    # An update is `stopped` if an instance fails under the new definition.
    if plan.stopped or plan.status is PlanStatus.WAITING:
        phrases.append("paused")

    return WorkItem(
        kind=kind,
        name=_backup_name(plan) if plan.is_backup_plan else plan.name,
        plan=plan.name,
        instance=None,
        since=_start_time(view, plan, open_steps, launch_times),
        text=f"{title}: {', '.join(phrases)}",
        done=done,
        total=len(steps),
        rate=1 / seconds_per_step if seconds_per_step else None,
        seconds_left=seconds_left,
    )


def _backup_name(plan: Plan) -> str:
    """Return the name of the backup that a plan belongs to: `nightly` for `backup-nightly`."""
    return plan.name.partition("-")[2]


def _start_time(
    view: View, plan: Plan, open_steps: Sequence[Step], launch_times: Sequence[float]
) -> float:
    """Return when the work began. Without a record of that, take the first launch or wait."""
    if view.uninstalling is not None:
        return view.uninstalling.at
    if plan.is_backup_plan:
        run = view.backup_runs[plan.name].latest
        if run is not None:
            return run.began
    waiting_since = [
        view.starting_since[step.pod] for step in open_steps if step.pod in view.starting_since
    ]
    return min((*launch_times, *waiting_since), default=view.taken_at)


def _kind_and_title(view: View, plan: Plan, open_steps: Sequence[Step]) -> tuple[str, str]:
    """Return the `kind` of the work item for programs, and the title for its text."""
    if view.uninstalling is not None:
        return "uninstall", "uninstall"
    if plan.name == DEPLOY:
        return "deployment", ("update" if view.updating else "deployment")
    if plan.name == RECOVERY:
        return RECOVERY, _recovery_title(view, open_steps)
    if plan.name == DECOMMISSION:
        return plan.name, plan.name
    if plan.is_backup_plan:
        if plan.name in view.service.backups:
            return "backup", f"backup {_backup_name(plan)}"
        return "test-restore", f"test restore of {_backup_name(plan)}"
    return "plan", f"plan {plan.name}"


def _recovery_title(view: View, open_steps: Sequence[Step]) -> str:
    """Return what the recovery plan is doing: it also runs restores and operators' restarts."""
    pods = [view.pods[step.pod] for step in open_steps if step.pod in view.pods]
    # During a restore, a record names the backup, or the address that the instance had before.
    if any(pod.address_before_restore or pod.restore_source for pod in pods):
        return "restore"
    for pod in pods:
        if pod.predecessor:  # The instance is being replaced.
            return RECOVERY
        for task in pod.tasks:
            # A task other than a backup has failed, or is on an unreachable agent.
            if task.name not in view.service.backups and (task.failure_count or task.uncertain):
                return RECOVERY
    return "restart"


def _launch_times(view: View, plan: Plan, steps: Sequence[Step]) -> list[float]:
    """Return when the plan's current run has launched each of its steps, the oldest first."""
    launch_times = []
    for step in steps:
        pod = view.pods.get(step.pod)
        is_launched = step.status is PlanStatus.COMPLETE or step.status in LAUNCHED_STATUSES
        if pod is None or not is_launched:
            continue
        task_times = [
            task.launched_at
            for task in pod.tasks
            if task.name in step.tasks and _is_from_current_run(view, plan, step, task)
        ]
        if task_times:
            launch_times.append(min(task_times))
    return sorted(launch_times)


def _is_from_current_run(view: View, plan: Plan, step: Step, task: Task) -> bool:
    """Return whether the plan's current run has launched the task, and not an earlier run."""
    # During a deployment or an update, the run's tasks are those with the new definition.
    if plan.name == DEPLOY and view.deployed_config_id != view.target_id:
        return task.config_id == view.target_id
    if plan.name in BUILT_IN:  # a complete step may have been launched long ago
        return step.status is not PlanStatus.COMPLETE
    if plan.is_backup_plan:
        run = view.backup_runs[plan.name].latest
        return run is not None and task.launched_at >= run.began
    overrides = view.plan_overrides.get(plan.name)  # the record of the operator's `plan start`
    return overrides is not None and task.plan_run == overrides.run_id


def _usual_seconds_per_step(plan: Plan, launch_times: Sequence[float], now: float) -> float | None:
    """Return the median time between launches.

    Return None if it predicts nothing: steps run in parallel, the plan waits, or a step is overdue.
    """
    steps_are_serial = all(phase.strategy in SERIAL_STRATEGIES for phase in plan.phases)
    phases_are_serial = plan.strategy in SERIAL_STRATEGIES or len(plan.phases) == 1
    if len(launch_times) < 2 or not steps_are_serial or not phases_are_serial:
        return None
    if plan.status in (PlanStatus.WAITING, PlanStatus.DELAYED):
        return None
    usual = median(later - earlier for earlier, later in pairwise(launch_times))
    is_overdue = now - launch_times[-1] > OVERDUE_FACTOR * usual
    return usual if usual > 0 and not is_overdue else None
