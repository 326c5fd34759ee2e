"""Derives the plan `recovery`, which brings back the tasks that have run before.

A step of the deploy plan stays complete once its tasks have reached their goal. From then on, this
plan is responsible for them. It has one phase for each pod instance that needs work:

- An instance that was replaced, or is restored from a backup, has new volumes. If these must be
  filled in several steps, or by svc.yml's plan `replace`, the phase has those steps.
- An instance with failed tasks has one step, which launches them again.
- An instance that still runs but must restart (`pending_restart`), for example because a peer was
  replaced, has one step until its tasks are stopped. After that it counts as an instance with
  failed tasks.
"""

from collections.abc import Iterable, Mapping

from holdfast.core.instances.pod_plans import REPLACE_PLAN, replace_steps, status_of_tasks
from holdfast.core.plans.derive import (
    RECOVERY,
    RESTORE,
    PlanInputs,
    forced_tasks,
    prepared_if_awaiting_offer,
    step_name,
)
from holdfast.core.records.overrides import PlanOverrides
from holdfast.core.records.plan import Phase, Plan, PlanStatus, Step
from holdfast.core.records.pods import Pod
from holdfast.core.records.step_status import (
    any_plan_tasks,
    planned_tasks,
    recovery_status,
    tasks_to_recover,
)
from holdfast.service.model import Goal, PodSpec, Strategy

_NO_OVERRIDES = PlanOverrides(RECOVERY)
"""The overrides of the plan if none are stored. One object serves all instances."""


def recovery_plan(inputs: PlanInputs, open_phases: Mapping[str, Phase] | None = None) -> Plan:
    """Return the recovery plan.

    `open_phases` has the result of `recovery_phase` by instance, if the caller has cached that.

    An instance that has been recovered keeps its finished phase. The exception is a paused plan or
    phase, which must not seem complete while it would block the recovery from the next failure. So
    a paused phase without work is shown without steps.
    """
    overrides = inputs.plan_overrides.get(RECOVERY, _NO_OVERRIDES)
    paused_names = overrides.phases
    finished = {}
    if not overrides.interrupted:
        recovered = inputs.finished.for_target(inputs.target_id).recovery
        finished = {name: old for name, old in recovered.items() if old.name not in paused_names}

    phases = []
    for spec, index in inputs.service.instances():
        name = f"{spec.type}-{index}"
        open_phase = recovery_phase(inputs, name) if open_phases is None else open_phases.get(name)
        phase = open_phase or finished.get(name)
        if phase is not None:
            phases.append(phase)
    # These paused phases have no work.
    for name in sorted(paused_names - {phase.name for phase in phases}):
        phases.append(Phase(name, Strategy.SERIAL, (), interrupted=True))
    return Plan(RECOVERY, Strategy.PARALLEL, tuple(phases), interrupted=overrides.interrupted)


def recovery_phase(inputs: PlanInputs, name: str) -> Phase | None:
    """Return the phase of an instance that svc.yml asks for, or None if it needs no recovery.

    The three cases in the module's docstring are tried in that order.
    """
    pod = inputs.pods.get(name)
    if pod is None:
        return None
    overrides = inputs.plan_overrides.get(RECOVERY, _NO_OVERRIDES)
    message = inputs.reasons.get(name, "")
    replacement = replace_steps(inputs.service, pod)
    if replacement:
        phase_name = f"{RESTORE if pod.restore_source else REPLACE_PLAN} {name}"
        steps = _replacement_steps(inputs, pod, replacement, message)
        return Phase(phase_name, Strategy.SERIAL, steps, phase_name in overrides.phases)

    tasks = _tasks_to_recover(inputs, pod)
    if tasks:
        status = recovery_status(pod, tasks, inputs.now)
    elif pod.pending_restart:
        tasks = _live_servers(inputs.spec_of(pod), pod)
        if not tasks:
            return None
        status = PlanStatus.PENDING
        message = message or f"it waits for its turn: {pod.pending_restart}"
    else:
        return None
    status = prepared_if_awaiting_offer(inputs, name, tasks, status)
    phase_name = step_name(name, tasks)
    step = Step(phase_name, name, tasks, status, message)
    return Phase(phase_name, Strategy.SERIAL, (step,), phase_name in overrides.phases)


def _replacement_steps(
    inputs: PlanInputs, pod: Pod, tasks_by_step: Iterable[tuple[str, ...]], why_waiting: str
) -> tuple[Step, ...]:
    """Return the steps that fill the new volumes of an instance and start its tasks."""
    spec = inputs.service.pod(pod.type)
    steps = []
    for tasks in tasks_by_step:
        status = status_of_tasks(spec, pod, tasks, "", inputs.now)  # "" accepts a task of any run.
        status = prepared_if_awaiting_offer(inputs, pod.name, tasks, status)
        message = "" if status is PlanStatus.COMPLETE else why_waiting
        steps.append(Step(step_name(pod.name, tasks), pod.name, tasks, status, message))
    return tuple(steps)


def _tasks_to_recover(inputs: PlanInputs, pod: Pod) -> tuple[str, ...]:
    """Return the names of the tasks that recovery must launch or wait for.

    These are the long-running tasks that have failed. After a replacement they also include each
    task that was deployed in the instance, until that task has reached its goal again.
    """
    not_redone: list[str] = []
    if pod.deployed_config_id is not None:
        # Some tasks count as done without a launch, such as those that the plan `replace` omits.
        done = {task.name for task in pod.tasks if task.goal_reached_under is not None}.union(
            pod.tasks_counted_as_done
        )
        for name in planned_tasks(inputs.service, pod.type, pod.index):
            if name not in done and name in inputs.deployed_tasks(pod):
                not_redone.append(name)
    failed: tuple[str, ...] = ()
    # A task is available if it runs, and has been ready for long enough.
    if not all(task.available for task in pod.tasks):
        planned = any_plan_tasks(inputs.service, pod.type, pod.index)
        failed = tasks_to_recover(inputs.spec_of(pod), pod, planned, forced_tasks(inputs, pod))
    return tuple(dict.fromkeys([*failed, *not_redone]))


def _live_servers(spec: PodSpec, pod: Pod) -> tuple[str, ...]:
    """Return the names of the live tasks with the goal RUNNING. A restart is about these tasks."""
    names = []
    for task_spec in spec.tasks:
        task = pod.task(task_spec.name)
        if task_spec.goal is Goal.RUNNING and task is not None and task.live:
            names.append(task.name)
    return tuple(names)
