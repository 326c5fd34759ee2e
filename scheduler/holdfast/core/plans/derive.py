"""Derives the deploy plan and the custom plans, and defines the inputs of all plans.

As in dcos-commons, a plan has phases, a phase has steps, and a step brings some tasks of one pod
instance to their goal. Plans are not stored. They are pure functions of `PlanInputs`: the *target*
(the version of svc.yml that the service is to run), the records of the instances, and the
*overrides* of operators: pauses, steps that were forced to complete, and released *canaries*. Those
are the first steps of a phase, which wait for an operator.

- The *deploy plan* brings each instance to the target. It installs the service, and updates it.
- A *custom plan* is any other plan of svc.yml. It does nothing until a *run* of it is started.

An update stops by itself when a task keeps failing with the new definition. This module detects
that, and has the messages for stopped and paused plans. The plans for recovery, decommission and
backups have their own modules, and `derive_all.py` puts all plans together.
"""

import shlex
from collections.abc import Callable, Collection, Iterable, Iterator, Mapping
from dataclasses import dataclass, field, replace

from holdfast.core.instances.pod_plans import REPLACE_PLAN
from holdfast.core.plans.finished_phases import FinishedPhases
from holdfast.core.records.backup_runs import AllResults, BackupRunLog
from holdfast.core.records.leading import leadership_phrase
from holdfast.core.records.overrides import PlanOverrides
from holdfast.core.records.plan import SERIAL_STRATEGIES, Phase, Plan, PlanStatus, Step
from holdfast.core.records.pods import Pod
from holdfast.core.records.step_status import (
    ConfigComparison,
    StepAim,
    keeps_failing,
    planned_tasks,
    step_status,
)
from holdfast.core.tasks.cause import how_often
from holdfast.service.instance_names import type_and_index
from holdfast.service.model import PhaseSpec, PlanSpec, PodSpec, ServiceSpec

DEPLOY = "deploy"
"""The name of the plan that brings all instances to the target."""

UPDATE = "update"
"""The name of an optional plan in svc.yml. It is shown as `deploy` after the first deployment."""

RECOVERY = "recovery"
"""The name of the plan that starts failed tasks again."""

DECOMMISSION = "decommission"
"""The name of the plan that removes the instances which svc.yml no longer asks for."""

BUILT_IN = frozenset({DEPLOY, RECOVERY, DECOMMISSION})
"""The plans that the scheduler runs without being asked."""

RESTORE = "restore"
"""A recovery phase that fills an instance from a backup is named like `restore db-0`."""


@dataclass(frozen=True, slots=True)
class PlanInputs:
    """An immutable snapshot of everything that plans are derived from.

    A *config id* identifies one version of svc.yml. Instances are keyed by name, such as `db-0`.
    """

    service: ServiceSpec
    """The target: the definition that the service is to run."""
    target_id: str
    """The config id of the target."""
    pods: Mapping[str, Pod]
    """The record of each instance that has one."""
    plan_overrides: Mapping[str, PlanOverrides]
    """The stored overrides of operators, by the name of the plan."""
    compare_with_target: Callable[[str], ConfigComparison]
    """Takes a pod type, and returns a test. The test takes a config id, and returns whether that
    definition is the same as the target for this pod type."""
    spec_of: Callable[[Pod], PodSpec]
    """Returns the pod in the definition that the tasks of an instance were launched with."""
    deployed_tasks: Callable[[Pod], Collection[str]]
    """Returns the tasks that the last complete deployment of an instance has launched."""
    reasons: Mapping[str, str]
    """Why each waiting instance waits. These texts become the messages of steps."""
    errors: tuple[str, ...]
    """Why a changed svc.yml was refused. The deploy plan shows these errors."""
    updating: bool
    """Whether the service had been deployed before it got the target."""
    deployed: str | None
    """The config id of the last complete deployment of the service. None before the first one."""
    now: float
    """The current time, in seconds since the epoch."""
    awaiting_offer: Mapping[str, Collection[str]] = field(default_factory=dict)
    """The tasks of each instance that start as soon as an offer fits."""
    finished: FinishedPhases = field(default_factory=FinishedPhases)
    """The finished phases of recovery and decommission, which their plans still show."""
    backup_runs: Mapping[str, BackupRunLog] = field(default_factory=dict)
    """The recent runs of each backup plan, by the name of the plan."""
    results: AllResults = field(default_factory=dict)
    """The results of those runs, by the names of the plan and of the instance."""
    updated_last: tuple[str, ...] = ()
    """The instances that the deploy plan takes after the others of their phase, in that order.
    They are the leaders, which accept the service's writes."""
    led_endpoints: Mapping[str, str] = field(default_factory=dict)
    """For each instance that leads, the name of one endpoint whose leader it is."""


# -- the deploy plan ------------------------------------------------------------------------------


def deploy_spec(service: ServiceSpec, updating: bool) -> PlanSpec:
    """Return the plan of svc.yml that defines the deploy plan.

    That is the plan `update` if svc.yml has one and the service is `updating`. Otherwise it is the
    plan `deploy`.
    """
    return service.updating_plan if updating else service.deploy


def deploy_overrides(inputs: PlanInputs) -> PlanOverrides:
    """Return the overrides of the deploy plan that apply to the target.

    Pauses outlast a change of the target. Forced steps and canaries do not.
    """
    overrides = inputs.plan_overrides.get(DEPLOY, PlanOverrides(DEPLOY))
    # `about` is the id of the definition for which the forced steps and canaries were stored.
    if overrides.about == inputs.target_id:
        return overrides
    return PlanOverrides(DEPLOY, interrupted=overrides.interrupted, phases=overrides.phases)


def deploy_plan(inputs: PlanInputs) -> Plan:
    """Return the plan that brings every instance to the target."""
    spec = deploy_spec(inputs.service, inputs.updating)
    overrides = deploy_overrides(inputs)
    names = (f"{pod.type}-{index}" for pod, index in inputs.service.instances())
    why_stopped = describe_first_update_failure(inputs, names)
    phases = tuple(derive_phase(inputs, phase, overrides, is_custom=False) for phase in spec.phases)
    return Plan(DEPLOY, spec.strategy, phases, inputs.errors, overrides.interrupted, why_stopped)


def describe_first_update_failure(inputs: PlanInputs, names: Iterable[str]) -> str:
    """Return the message about the first of these instances that stops the update, or ""."""
    for name in names:
        pod = inputs.pods.get(name)
        failure = why_update_fails(inputs, pod) if pod is not None else None
        if failure is not None:
            return describe_stopped_update(failure)
    return ""


def describe_stopped_update(failure: str) -> str:
    """Return the message about an update that has stopped because of that failure."""
    return (
        f"{failure}. The update is paused: no other instance is stopped until this one has stayed"
        " ready. To go back, type `holdfast update rollback`"
    )


def why_update_fails(inputs: PlanInputs, pod: Pod) -> str | None:
    """Return which essential task of a wanted instance keeps failing since the update, or None.

    While such a task fails, the update stops no other instance. A task does not count if an
    operator has forced its step to complete.
    """
    if not any(task.failure_count for task in pod.tasks) or inputs.deployed is None:
        return None
    is_same_as_target = inputs.compare_with_target(pod.type)
    if is_same_as_target(inputs.deployed):
        return None  # No update is under way for this pod type.
    spec = inputs.spec_of(pod)
    forced = forced_tasks(inputs, pod)
    for name in planned_tasks(inputs.service, pod.type, pod.index):
        task = pod.task(name)
        if task is None or name in forced or not is_same_as_target(task.config_id):
            continue
        task_spec = spec.task(name)
        if task_spec.essential and keeps_failing(task_spec, task):
            return (
                f"{name} of {pod.name} has failed {how_often(task.failure_count)} since the update"
            )
    return None


def forced_tasks(inputs: PlanInputs, pod: Pod) -> set[str]:
    """Return the instance's tasks in the deploy steps that an operator has forced to complete."""
    if DEPLOY not in inputs.plan_overrides:
        return set()
    forced_steps = deploy_overrides(inputs).forced
    if not forced_steps:
        return set()
    spec = inputs.service.pod(pod.type)
    forced: set[str] = set()
    for phase in deploy_spec(inputs.service, inputs.updating).phases:
        if phase.pod != pod.type:
            continue
        for tasks in phase.steps_of(spec, pod.index):
            if (phase.name, step_name(pod.name, tasks)) in forced_steps:
                forced.update(tasks)
    return forced


def last_indexes(inputs: PlanInputs, phase: PhaseSpec) -> list[int]:
    """Return the indexes of the instances that a phase of the deploy plan takes last, in order."""
    instances = map(type_and_index, inputs.updated_last)
    return [index for pod_type, index in instances if pod_type == phase.pod]


# -- custom plans ---------------------------------------------------------------------------------


def custom_specs(service: ServiceSpec) -> list[PlanSpec]:
    """Return the plans of svc.yml that have runs: custom plans and the plans of backups."""
    # svc.yml's plan `replace` is no plan of its own. Recovery runs its steps after a replacement.
    return [spec for spec in service.plans if spec.name not in (UPDATE, REPLACE_PLAN, *BUILT_IN)]


def custom_overrides(overrides: Mapping[str, PlanOverrides], plan_name: str) -> PlanOverrides:
    """Return the overrides of a custom plan. A plan that was never started counts as paused."""
    return overrides.get(plan_name, PlanOverrides(plan_name, interrupted=True))


def is_backup_plan(spec: PlanSpec) -> bool:
    """Return whether the plan makes a backup, or test restores of a backup."""
    # `passes` means that a phase goes on past an instance that fails. Only these plans have that.
    return any(phase.passes for phase in spec.phases)


# -- phases and steps of both kinds of plan -------------------------------------------------------


def derive_phase(
    inputs: PlanInputs, phase: PhaseSpec, overrides: PlanOverrides, is_custom: bool
) -> Phase:
    """Return a phase with the steps of all its instances. `is_custom` is False for `deploy`."""
    spec = inputs.service.pod(phase.pod)
    aim = phase_aim(inputs, phase, overrides, is_custom)
    last = [] if is_custom else last_indexes(inputs, phase)
    steps: list[Step] = []
    for index in phase.indexes(spec):
        if index not in last:
            steps.extend(instance_steps(inputs, phase, spec, overrides, aim, index))
    for index in last:
        for step in instance_steps(inputs, phase, spec, overrides, aim, index):
            steps.append(_with_leader_message(inputs, step))
    is_paused = phase.name in overrides.phases
    return Phase(phase.name, phase.strategy, tuple(steps), is_paused, phase.passes)


def _with_leader_message(inputs: PlanInputs, step: Step) -> Step:
    """Return the step with the reason why it comes last, if it is a leader's and just waits."""
    if (
        step.message
        or step.status is not PlanStatus.PENDING
        or step.pod not in inputs.led_endpoints
    ):
        return step
    endpoint = inputs.led_endpoints[step.pod]
    return replace(step, message=f"it {leadership_phrase(endpoint)}, so it is updated last")


def phase_aim(
    inputs: PlanInputs, phase: PhaseSpec, overrides: PlanOverrides, is_custom: bool
) -> StepAim:
    """Return the `StepAim` of a phase, which says when a task counts as done.

    In the deploy plan, a task must have reached its goal under the target. In a custom plan, it
    must have reached its goal in the current run.
    """
    run_id = overrides.run_id if is_custom else ""
    is_first_run = overrides.run <= 1
    return StepAim(inputs.compare_with_target(phase.pod), run_id, is_first_run)


def instance_steps(
    inputs: PlanInputs,
    phase: PhaseSpec,
    spec: PodSpec,
    overrides: PlanOverrides,
    aim: StepAim,
    index: int,
) -> Iterator[Step]:
    """Yield the steps that the phase has for one instance, in order.

    The caller computes `spec` (the phase's pod) and `aim` once for all instances.
    """
    instance = f"{phase.pod}-{index}"
    pod = inputs.pods.get(instance)
    canaries = overrides.canaries.get(phase.name)
    # If the instance was completely deployed with an equal definition, those tasks stay done.
    already_deployed: Collection[str] = ()
    if pod is not None and pod.deployed_config_id and aim.same_config(pod.deployed_config_id):
        already_deployed = inputs.deployed_tasks(pod)
    for tasks in phase.steps_of(spec, index):
        name = step_name(instance, tasks)
        status = step_status(spec, pod, tasks, aim, already_deployed, inputs.now)
        status = prepared_if_awaiting_offer(inputs, instance, tasks, status)
        # `overrides.done` has the steps that the current run of a custom plan has completed.
        key = (phase.name, name)
        if status is PlanStatus.COMPLETE or key in overrides.forced or key in overrides.done:
            yield Step(name, instance, tasks, PlanStatus.COMPLETE)
        else:
            is_waiting_canary = canaries is not None and name in canaries.held
            message = inputs.reasons.get(instance, "")
            yield Step(name, instance, tasks, status, message, is_waiting_canary)


def prepared_if_awaiting_offer(
    inputs: PlanInputs, instance: str, tasks: Collection[str], status: PlanStatus
) -> PlanStatus:
    """Return PREPARED for a PENDING step that only lacks an offer. Otherwise return `status`."""
    if status is not PlanStatus.PENDING:
        return status
    awaiting_offer = inputs.awaiting_offer.get(instance, ())
    if awaiting_offer and not set(tasks).isdisjoint(awaiting_offer):
        return PlanStatus.PREPARED
    return status


def step_name(pod: str, tasks: tuple[str, ...]) -> str:
    """Return the name of a step as dcos-commons writes it, for example `etcd-0:[member]`."""
    return f"{pod}:[{', '.join(tasks)}]"


def has_serial_strategy(spec: PlanSpec) -> bool:
    """Return whether the plan or one of its phases is serial, so that steps wait for others."""
    strategies = (spec.strategy, *(phase.strategy for phase in spec.phases))
    return any(strategy in SERIAL_STRATEGIES for strategy in strategies)


# -- pauses ---------------------------------------------------------------------------------------


def find_recovery_pause(overrides: PlanOverrides | None, name: str) -> tuple[str, ...]:
    """Return which pause blocks the recovery of an instance, as arguments for `plan resume`.

    `overrides` are those of the recovery plan. The result is `("recovery",)` if the plan is paused,
    `("recovery", PHASE)` if the phase of the instance is paused, and `()` if neither is.
    """
    if overrides is None:
        return ()
    if overrides.interrupted:
        return (RECOVERY,)
    # A phase of the recovery plan is named like `db-0:[server]`, `replace db-0` or `restore db-0`.
    replacement_phases = (f"{REPLACE_PLAN} {name}", f"{RESTORE} {name}")
    for phase in sorted(overrides.phases):
        if phase.startswith(f"{name}:") or phase in replacement_phases:
            return (RECOVERY, phase)
    return ()


def describe_plan_pause(names: Collection[str]) -> str:
    """Return the message about a pause. `names` has the plan, and the phase if only that pauses."""
    resume = shlex.join(("holdfast", "plan", "resume", *names))
    return f"{' '.join(names)} is paused. To resume it, type `{resume}`"
