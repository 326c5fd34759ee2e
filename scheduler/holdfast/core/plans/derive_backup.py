"""Shows the latest run of a backup, or of its test restores, as a plan.

A *run* is one execution of a backup. In a run each pod instance gets a *turn*, in which its backup
task is launched. The package `backups` gives out the turns and stores the results. This plan only
displays them, in one phase with one step for each instance. No decision depends on it.
"""

from holdfast.core.instances.ownership import is_ours
from holdfast.core.plans.backup_runs import (
    describe_backup_result,
    step_state,
    summarize_run,
    task_run_of_try,
)
from holdfast.core.plans.derive import PlanInputs, custom_overrides, step_name
from holdfast.core.records.backup_runs import BackupResult, ResultCode
from holdfast.core.records.backup_turns import is_check
from holdfast.core.records.plan import Phase, Plan, PlanStatus, Step
from holdfast.core.records.pods import Pod
from holdfast.core.records.step_status import any_plan_tasks, is_instance_serving, turn_status
from holdfast.service.model import PlanSpec

MAX_ERRORS = 20
"""The plan's list of errors names at most this many failed instances."""


def backup_plan(inputs: PlanInputs, spec: PlanSpec) -> Plan:
    """Return the plan that shows the latest run. Before the first run, all steps are PENDING."""
    (phase_spec,) = spec.phases
    pod_spec = inputs.service.pod(phase_spec.pod)
    # Each instance has the same single step, with the backup task.
    (tasks,) = phase_spec.steps_of(pod_spec, 0)
    task_name = tasks[0]
    names = [f"{pod_spec.type}-{index}" for index in range(pod_spec.count)]

    log = inputs.backup_runs.get(spec.name)
    run = log.latest if log else None
    results = {}
    for name in names:
        if run is not None and run.covers(name):
            results[name] = run.result(inputs.results.get((spec.name, name)))
    _, backup_spec = inputs.service.backups[task_name]
    # With the option `member` in svc.yml, the backup of one instance has the data of all.
    summary = summarize_run(results, for_all=bool(backup_spec.member))

    steps = []
    for name in names:
        status: PlanStatus | None
        if run is None:
            status, message = PlanStatus.PENDING, ""
        elif name not in results:
            status, message = PlanStatus.COMPLETE, f"it is not in run {run.number}"
        else:
            status, message = step_state(run, results[name], summary)
        # None means that the result does not decide: the instance has its turn, or waits for it.
        if status is None:
            status, message = _state_of_open_step(inputs, spec.name, name, task_name, results[name])
        steps.append(Step(step_name(name, tasks), name, tasks, status, message))

    failed = {step.pod for step in steps if step.status is PlanStatus.ERROR}
    errors = [
        f"{name}: {describe_backup_result(result)}"
        for name, result in summary.failed_instances()
        if name in failed
    ]
    overrides = custom_overrides(inputs.plan_overrides, spec.name)
    is_paused = phase_spec.name in overrides.phases
    phase = Phase(phase_spec.name, phase_spec.strategy, tuple(steps), is_paused, skips_failing=True)
    shown_errors = tuple(errors[:MAX_ERRORS])
    return Plan(spec.name, spec.strategy, (phase,), shown_errors, overrides.interrupted)


def _state_of_open_step(
    inputs: PlanInputs, plan_name: str, name: str, task_name: str, result: BackupResult
) -> tuple[PlanStatus, str]:
    """Return the status and the message for an instance that has its turn, or waits for it."""
    pod = inputs.pods.get(name)
    if result.code is ResultCode.RUNNING and pod is not None and pod.tasks:
        return _state_during_turn(inputs, pod, task_name, task_run_of_try(plan_name, result))

    history = inputs.results.get((plan_name, name))
    if history is not None and history.running is not None:
        return PlanStatus.PENDING, f"it is still busy with run {history.running.run}"
    if not _is_serving(inputs, pod):
        # During an adoption, dcos-commons or Marathon may still run the instance.
        condition = "serves again" if pod is None or is_ours(pod) else "is adopted"
        return PlanStatus.DELAYED, f"it has its turn when {name} {condition}"
    # `in_vain` counts how often in a row the server was stopped for a backup that then failed. The
    # schedule does not stop it again before the time `rests_until`.
    if history is not None and inputs.now < history.rests_until and history.in_vain:
        return PlanStatus.PENDING, "the schedule does not stop it again so soon after a failure"
    return PlanStatus.PENDING, ""


def _state_during_turn(
    inputs: PlanInputs, pod: Pod, task_name: str, task_run: str
) -> tuple[PlanStatus, str]:
    """Return the status and the message for an instance that has its turn.

    `task_run` is the mark (`Task.plan_run`) that the backup task gets in this turn.
    """
    status = turn_status(inputs.spec_of(pod), pod, task_name, task_run)
    message = inputs.reasons.get(pod.name, "") if status is not PlanStatus.STARTED else ""
    task = pod.task(task_name)
    # The same task is also launched to check in advance that the backup's repository works.
    if task is not None and task.live and is_check(task.plan_run):
        message = "its repository is checked first, while it serves"
    if status is PlanStatus.PENDING:
        status = PlanStatus.PREPARED  # PENDING would suggest that it still waits for its turn.
    return status, message


def _is_serving(inputs: PlanInputs, pod: Pod | None) -> bool:
    """Return whether the instance was launched, and its essential tasks run and are ready."""
    if pod is None or not pod.tasks:
        return False
    planned = any_plan_tasks(inputs.service, pod.type, pod.index)
    return is_instance_serving(inputs.spec_of(pod), pod, planned)
