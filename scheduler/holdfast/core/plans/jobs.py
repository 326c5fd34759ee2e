"""Turns the plans' steps for one pod instance into jobs, and resolves conflicts between plans.

Several plans may want the same instance at the same time: an update, the recovery from a crash, and
a backup. The input is each plan's *share* in the instance: the plan with only that instance's
steps, and the *candidates* among them, which may be worked on now. The output is a list of
`PlanJob`, the most urgent first. Two rules keep the plans from undoing each other's work:

- A plan *locks* the tasks that it is starting or stopping, and the resource set of a one-off task
  that it runs. A candidate that needs something which another plan has locked gets no job.
- The deploy plan comes first, and recovery comes before custom plans. But if a custom plan needs a
  task or resource set that recovery needs too, the custom plan comes first. For example, it has
  stopped a server to run a repair on the server's resources. Recovery would undo that stop.

The module also builds the shares of backups and of the plan `decommission`, and says when a pause
or a rebuild of lost records keeps the plans from an instance. The *ledger* has the service's
records, and the *target* is the version of svc.yml that the service is to run. A *resource set* is
a named part of an instance's reservation, which one task uses at a time.
"""

from collections.abc import Container, Mapping, Sequence, Set
from dataclasses import dataclass, replace
from functools import lru_cache

from holdfast.core.disruption.stop_rules import StopAction
from holdfast.core.instances.availability import has_ever_reached_goal
from holdfast.core.instances.pod_plans import DECOMMISSION_PLAN, replace_steps
from holdfast.core.instances.requirement import Requirement, WaitReason
from holdfast.core.plans.actions import PlanWork, StartTasks, StopTasks
from holdfast.core.plans.derive import (
    BUILT_IN,
    DECOMMISSION,
    DEPLOY,
    RECOVERY,
    PlanInputs,
    describe_plan_pause,
    find_recovery_pause,
    step_name,
)
from holdfast.core.plans.derive_decommission import decommission_phase, steps_to_launch
from holdfast.core.plans.derive_recovery import recovery_phase
from holdfast.core.plans.progress import PlanShare
from holdfast.core.records.backup_turns import is_check
from holdfast.core.records.causes import RESIZE_CODES, CauseCode
from holdfast.core.records.kept_volume_kind import spec_for_instance
from holdfast.core.records.ledger import Ledger
from holdfast.core.records.lost_definition import UNCONFIRMED_DEFINITION_MESSAGE, is_lost_definition
from holdfast.core.records.overrides import PlanOverrides
from holdfast.core.records.plan import (
    BEGUN_STATUSES,
    LAUNCHED_STATUSES,
    Phase,
    Plan,
    PlanStatus,
    Step,
)
from holdfast.core.records.pods import Pod
from holdfast.core.records.step_status import StepAim, planned_tasks, turn_status
from holdfast.service.instance_names import type_and_index
from holdfast.service.model import PodSpec, Strategy

_empty_overrides = lru_cache(maxsize=64)(PlanOverrides)
"""Returns the overrides of a plan for which none are stored. One object serves all instances."""

Lock = tuple[str, str]
"""Something in an instance that a plan can lock: `("task", NAME)` or `("set", RESOURCE_SET_ID)`."""

_DEPLOY_PRIORITY = 0
_BEFORE_RECOVERY_PRIORITY = 1
_RECOVERY_PRIORITY = 2
_CUSTOM_PRIORITY = 3
"""The priorities of jobs. The job with the lowest number comes first."""


@dataclass(frozen=True, slots=True)
class PlanJob:
    """The work that one step of one plan has for an instance."""

    index: int
    """The index of the instance."""
    config_id: str
    """The id of the definition (the version of svc.yml) that the tasks are launched with."""
    work: PlanWork
    """The tasks, and when they count as done."""
    parameters: Mapping[str, str]
    """The parameters of the plan's run, which become environment variables of the tasks."""
    is_decommission: bool = False
    """Whether the instance runs this job before it is removed."""
    is_being_filled: bool = False
    """Whether the instance has new volumes that are still being filled. Only recovery works on the
    instance then, so recovery also applies updates."""

    @property
    def plan_of_run(self) -> str:
        """The name of the custom plan or backup that the job belongs to, or ""."""
        return self.work.aim.run.rpartition("/")[0]  # A run is named PLAN/NUMBER.

    @property
    def is_backup(self) -> bool:
        """Whether the job makes a backup, and does not only check the backup's repository."""
        run = self.work.aim.run
        if not run or is_check(run):
            return False
        return any(self.work.spec.task(name).backup is not None for name in self.work.defined_tasks)

    @property
    def is_online_backup(self) -> bool:
        """Whether the job makes a backup for which no server stops or starts."""
        return self.is_backup and not self.work.spec.stops_for(self.plan_of_run)

    def gate_action(self, stop: StopTasks) -> StopAction:
        """Return the kind of this stop. The gate, which permits stops, has rules for each kind."""
        if self.is_decommission:
            return StopAction.DECOMMISSION_STEP
        if self.is_being_filled and stop.reason.code is CauseCode.NEW_CONFIGURATION:
            return StopAction.UPDATE_OF_REPLACEMENT
        if stop.reason.code in RESIZE_CODES:
            return StopAction.RESIZE
        if self.work.is_recovery:
            return (
                StopAction.PENDING_RESTART
                if self.work.is_pending_restart(stop)
                else StopAction.RECOVERY
            )
        if stop.reason.code is CauseCode.FOR_BACKUP:
            return StopAction.BACKUP
        return StopAction.PLAN if self.work.aim.run else StopAction.UPDATE

    def requirement(self, name: str, start: StartTasks) -> Requirement:
        """Return the launch of these tasks in the instance `name`, to be matched with offers."""
        run: str | None = self.work.aim.run
        # In a requirement, the run "" is that of the deploy plan, and None means "unchanged".
        if self.work.is_recovery and not run:
            run = None  # A recovered task stays in the run that has launched it before.
        return Requirement(
            name,
            self.work.spec,
            self.index,
            self.config_id,
            start.tasks,
            start.join,
            run,
            self.parameters,
        )


def jobs_of(ledger: Ledger, name: str, shares: Sequence[PlanShare]) -> list[PlanJob]:
    """Return the jobs that the plans have for the instance, the most urgent first.

    1. Collect the candidates that need an action.
    2. Find out which plan holds each lock, and which locks each candidate needs.
    3. Sort the candidates by priority, and drop those that need a lock of another plan.
    """
    candidates = []
    for plan, steps in shares:
        for step in steps:
            # A step that is under way only needs time. But recovery may have to restart its tasks.
            if plan.name == RECOVERY or step.status not in LAUNCHED_STATUSES:
                candidates.append((plan.name, step))
    if not candidates:
        return []

    pod_type, index = type_and_index(name)
    spec = ledger.service.pod(pod_type)
    pod = ledger.pods.get(name)
    is_being_filled = is_filling_new_volumes(ledger, name)
    tasks = pod.tasks if pod is not None else ()
    starting = {
        task.name
        for task in tasks
        if task.live and not has_ever_reached_goal(ledger, pod_type, task)
    }
    lock_holders = _find_lock_holders(spec, pod, is_being_filled, shares, starting)

    with_locks = [
        (plan_name, step, _needed_locks(spec, plan_name, step)) for plan_name, step in candidates
    ]
    recovery_locks: set[Lock] = set()
    for plan_name, _, locks in with_locks:
        if plan_name == RECOVERY:
            recovery_locks |= locks

    def priority(candidate: tuple[str, Step, set[Lock]]) -> int:
        plan_name, _, locks = candidate
        if plan_name == DEPLOY:
            return _DEPLOY_PRIORITY
        if plan_name in BUILT_IN:
            return _RECOVERY_PRIORITY
        # A check of a backup's repository goes before recovery. A command or a backup waits for its
        # result, and recovery may try for ever to start a failing server. `is_check` takes the name
        # of a run, which is PLAN/NUMBER.
        is_repository_check = is_check(f"{plan_name}/")
        if is_repository_check or locks & recovery_locks:
            return _BEFORE_RECOVERY_PRIORITY
        return _CUSTOM_PRIORITY

    jobs = []
    for plan_name, step, locks in sorted(with_locks, key=priority):
        if all(lock_holders.get(lock, plan_name) == plan_name for lock in locks):
            jobs.append(_make_job(ledger, pod_type, index, pod, is_being_filled, plan_name, step))
    return jobs


def _make_job(
    ledger: Ledger,
    pod_type: str,
    index: int,
    pod: Pod | None,
    is_being_filled: bool,
    plan_name: str,
    step: Step,
) -> PlanJob:
    """Return the job for one step of a plan."""
    # An instance keeps its definition until the deploy plan reaches it. The last three cases are
    # instances for which the deploy plan cannot do that, so they get the target from this job.
    gets_target = (
        plan_name == DEPLOY
        or (plan_name == RECOVERY and _has_updated_task(ledger, pod, step))
        or is_being_filled
        or _is_never_deployed(ledger, pod_type, index, plan_name)
        or (plan_name == RECOVERY and _may_replace_lost_definition(ledger, pod))
    )
    config_id = ledger.config_for(pod, gets_target)

    overrides = ledger.plan_overrides.get(plan_name) or _empty_overrides(plan_name)
    # The launched tasks are marked with their run. It is "" for the deploy plan and for recovery.
    run = DECOMMISSION_PLAN if plan_name == DECOMMISSION else ""
    parameters: Mapping[str, str] = {}
    if plan_name not in BUILT_IN:
        # A *turn* is a backup's request to launch its task in this instance. It brings its own run
        # and parameters. For a custom plan, both are in the overrides that operators have stored.
        turn = ledger.turn_of(step.pod, step.tasks[0]) if step.tasks else None
        if turn is not None and turn.plan == plan_name:
            run = turn.run
            parameters = turn.parameters
        else:
            run = overrides.run_id
            parameters = overrides.parameters

    is_first_run = overrides.run <= 1
    aim = StepAim(ledger.configs.comparison_with(pod_type, config_id), run, is_first_run)
    # The kinds and sizes of this instance's volumes may differ from those in svc.yml.
    spec = spec_for_instance(ledger, ledger.configs[config_id].pod(pod_type), f"{pod_type}-{index}")
    restart_cause = None
    if pod is not None and plan_name == RECOVERY and not is_being_filled:
        restart_cause = pod.pending_restart
    is_recovery = plan_name in (RECOVERY, DECOMMISSION)
    work = PlanWork(spec, step.tasks, aim, is_recovery, restart_cause)
    return PlanJob(index, config_id, work, parameters, plan_name == DECOMMISSION, is_being_filled)


def _has_updated_task(ledger: Ledger, pod: Pod | None, step: Step) -> bool:
    """Return whether a task of the step was last launched with the target.

    Other tasks of the instance may still run the former definition, if the update has several
    steps. Recovery must not take the failed task back to that. It would work there, and the update
    would stop it and try again without end.
    """
    if pod is None:
        return False
    is_target = ledger.comparison_with_target(pod.type)
    return any(task.name in step.tasks and is_target(task.config_id) for task in pod.tasks)


def _is_never_deployed(ledger: Ledger, pod_type: str, index: int, plan_name: str) -> bool:
    """Return whether the plan starts by itself, and the deploy plan has no task for the instance.

    Nothing else would ever give such an instance a new definition.
    """
    return plan_name in ledger.trigger_records and not planned_tasks(
        ledger.service, pod_type, index
    )


# -- locks ----------------------------------------------------------------------------------------


def _needed_locks(spec: PodSpec, plan_name: str, step: Step) -> set[Lock]:
    """Return the locks that no other plan may hold while the step is worked on."""
    locks = {("task", task) for task in _affected_tasks(spec, plan_name, step)}
    for task in step.tasks:
        if task in spec.set_ids:
            locks.add(("set", spec.set_ids[task]))
    return locks


def _affected_tasks(spec: PodSpec, plan_name: str, step: Step) -> Sequence[str]:
    """Return the tasks of the step, or all tasks for a backup that needs a stopped instance."""
    return [task.name for task in spec.tasks] if spec.stops_for(plan_name) else step.tasks


def _find_lock_holders(
    spec: PodSpec,
    pod: Pod | None,
    is_being_filled: bool,
    shares: Sequence[PlanShare],
    starting: Set[str],
) -> dict[Lock, str]:
    """Return the name of the plan that holds each lock of the instance.

    If several plans qualify for a lock, the first plan gets it, and recovery comes last. `starting`
    has the live tasks that have not reached their goal yet. While the instance `is_being_filled`,
    the statuses of other plans' steps only reflect the work of recovery, so they lock nothing.

    A plan takes locks in three ways:

    1. The deploy plan locks the tasks of the steps that follow the step which it works on.
    2. Each plan locks the tasks that it is starting or stopping. A backup that needs a stopped
       instance locks all tasks until it is over.
    3. Each plan locks the resource sets of its running one-off tasks.
    """
    holders: dict[Lock, str] = {}
    set_ids = spec.set_ids
    live_one_offs = {
        task.name
        for task in (pod.tasks if pod else ())
        if task.live and task.name in set_ids and spec.ends(task.name)
    }
    for plan, candidates in sorted(shares, key=lambda share: share[0].name == RECOVERY):
        if plan.name == DEPLOY:
            for step in _steps_after_active_step(plan, candidates, starting):
                for task in step.tasks:
                    holders.setdefault(("task", task), plan.name)
        if is_being_filled and plan.name != RECOVERY:
            continue
        for step in plan.steps():
            is_starting = step.status is PlanStatus.STARTING
            # PREPARED means that the step has begun, but its old tasks must end before the launch.
            is_stopping = step.status is PlanStatus.PREPARED and step in candidates
            is_under_way = step.status in LAUNCHED_STATUSES
            if is_starting or is_stopping or (is_under_way and spec.stops_for(plan.name)):
                for task in _affected_tasks(spec, plan.name, step):
                    holders.setdefault(("task", task), plan.name)
            if is_under_way:
                for task in live_one_offs.intersection(step.tasks):
                    holders.setdefault(("set", set_ids[task]), plan.name)
    return holders


def _steps_after_active_step(
    plan: Plan, candidates: Container[Step], starting: Set[str]
) -> list[Step]:
    """Return the open steps that follow an active step of the same instance in their phase.

    Recovery must not launch their tasks early, for example a server while the step before it still
    migrates the data. A step is also active while one of its tasks is `starting`, even if the plan
    wants another definition of that task by now.
    """
    later_steps = []
    for phase in plan.phases:
        active_instances: set[str] = set()
        for step in phase.steps:
            if step.pod in active_instances and step.status is not PlanStatus.COMPLETE:
                later_steps.append(step)
            is_worked_on = step in candidates and step.status in BEGUN_STATUSES
            if is_worked_on or not starting.isdisjoint(step.tasks):
                active_instances.add(step.pod)
    return later_steps


# -- the shares of the plans whose steps are not cached -------------------------------------------


def backup_shares(ledger: Ledger, pod: Pod) -> list[PlanShare]:
    """Return a share with one step for each backup task that has its turn in the instance."""
    shares: list[PlanShare] = []
    spec = ledger.spec_of(pod)
    for turn in ledger.turns.get(pod.name, {}).values():
        if turn is not ledger.turn_of(pod.name, turn.task):
            continue  # Another turn of the same task comes first.
        task = pod.task(turn.task)
        if task is not None and turn.is_over(task):
            continue
        status = turn_status(spec, pod, turn.task, turn.run)
        step = Step(step_name(pod.name, (turn.task,)), pod.name, (turn.task,), status)
        phase = Phase(pod.type, Strategy.SERIAL, (step,))
        shares.append((Plan(turn.plan, Strategy.SERIAL, (phase,)), (step,)))
    return shares


def decommission_share(ledger: Ledger, inputs: PlanInputs, pod: Pod) -> PlanShare:
    """Return the share with the tasks that a surplus instance runs before it is removed.

    If the instance's volumes are still being filled, return the share of recovery instead.
    Otherwise those tasks would run on half of the data.
    """
    phase = decommission_phase(inputs, pod)
    overrides = ledger.plan_overrides.get(DECOMMISSION, PlanOverrides(DECOMMISSION))
    plan = Plan(DECOMMISSION, Strategy.SERIAL, (phase,), interrupted=overrides.interrupted)
    candidates = steps_to_launch(plan)
    if candidates and is_filling_new_volumes(ledger, pod.name):
        filling = recovery_phase(inputs, pod.name)
        if filling is not None:
            recovery = Plan(RECOVERY, Strategy.SERIAL, (replace(filling, interrupted=False),))
            return recovery, list(recovery.candidates())
    return plan, candidates


# -- what keeps plans from working on an instance -------------------------------------------------


def is_filling_new_volumes(ledger: Ledger, name: str) -> bool:
    """Return whether the instance has new volumes that recovery is still filling, step by step.

    That happens after a replacement and during a restore. No other plan may work on the instance.
    """
    return bool(replace_steps(ledger.service, ledger.pods.get(name)))


def why_plan_paused(shares: Sequence[PlanShare]) -> WaitReason | None:
    """Return which built-in plan has open steps for the instance and is paused, or None."""
    for plan, _ in shares:
        if plan.name not in BUILT_IN:
            continue
        for phase in plan.phases:
            is_paused = plan.interrupted or phase.interrupted
            if is_paused and any(step.status is not PlanStatus.COMPLETE for step in phase.steps):
                names = (plan.name,) if plan.interrupted else (plan.name, phase.name)
                return WaitReason(describe_plan_pause(names))
    return None


def why_recovery_waits(ledger: Ledger, name: str) -> str | None:
    """Return why the recovery of the instance waits for an operator, or None if it does not."""
    paused = find_recovery_pause(ledger.plan_overrides.get(RECOVERY), name)
    if paused:
        return describe_plan_pause(paused)
    return why_definition_unconfirmed(ledger, ledger.pods.get(name))


def why_definition_unconfirmed(ledger: Ledger, pod: Pod | None) -> str | None:
    """Return why no server of the instance may start after a rebuild, or None if servers may.

    `--rebuild` recreates lost records from Mesos and from a given svc.yml. If the instance ran with
    another definition, that svc.yml may be older than its data. So an operator must confirm the
    file by resuming the deploy plan. An instance that is being restored has run no server yet, so
    the other instances of its type tell whether the file is in doubt.
    """
    overrides = ledger.plan_overrides.get(DEPLOY)
    if pod is None or overrides is None or not overrides.interrupted:
        return None
    witnesses = [pod]
    if pod.restore_source is not None:
        witnesses = [each for each in ledger.pods.values() if each.type == pod.type]
    is_in_doubt = any(_has_lost_definition(ledger, each) for each in witnesses)
    return UNCONFIRMED_DEFINITION_MESSAGE if is_in_doubt else None


def _may_replace_lost_definition(ledger: Ledger, pod: Pod | None) -> bool:
    """Return whether the instance's definition was lost, and the target is confirmed instead."""
    return _has_lost_definition(ledger, pod) and why_definition_unconfirmed(ledger, pod) is None


def _has_lost_definition(ledger: Ledger, pod: Pod | None) -> bool:
    return pod is not None and bool(pod.tasks) and is_lost_definition(ledger.spec_of(pod))
