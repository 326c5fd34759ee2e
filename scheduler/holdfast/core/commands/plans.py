"""Carries out `plan start`, `stop`, `pause`, `resume`, `restart` and `force-complete`.

A plan has phases, a phase has steps, and a step launches some tasks of one pod instance. Plans are
not stored: the core derives them from the records in the *ledger*. Only an operator's *overrides*
are stored, such as "paused" or "this step counts as complete". So these commands change the
overrides, and sometimes the records of tasks. The `apply_...` functions of `override_rules` compute
the new overrides, and store nothing. A *canary* is a step that waits until an operator releases it.

The *built-in* plans `deploy`, `recovery` and `decommission` start by themselves. A *custom* plan of
svc.yml is paused (`interrupted`) until an operator starts it, and each execution is a *run*.
`backups.py` handles the plans of backups, and `triggers.py` wraps this module for custom plans that
start by themselves.

The functions for commands return the outcome and the message of the reply, or raise CommandRefused.
"""

import re
from collections.abc import Callable, Collection, Mapping
from dataclasses import dataclass, replace

from holdfast.core.backups.startup import pod_types_by_backup_plan
from holdfast.core.commands.backups import carry_out_backup_plan_command
from holdfast.core.commands.no_effect import describe_target, explain_no_effect, require_steps
from holdfast.core.errors import CommandOutcome, Conflict, Invalid, NotFound
from holdfast.core.instances.replace import marked_for_restart
from holdfast.core.operator_commands import (
    ContinuePlan,
    ForceCompletePlan,
    InterruptPlan,
    PlanCommand,
    RestartPlan,
    StartPlan,
    StopPlan,
)
from holdfast.core.plans.derive import BUILT_IN, DECOMMISSION, DEPLOY, RECOVERY, step_name
from holdfast.core.records import overrides as override_rules
from holdfast.core.records.causes import Cause, CauseCode
from holdfast.core.records.ledger import Ledger
from holdfast.core.records.overrides import PlanOverrides
from holdfast.core.records.plan import Phase, Plan, PlanStatus, Step
from holdfast.core.records.step_status import RESTART_RUN
from holdfast.core.records.task_records import Task
from holdfast.mesos.messages import TaskState
from holdfast.service.missing_parameters import missing_parameters
from holdfast.service.model import ServiceSpec
from holdfast.service.plan_parameters import refused_parameter

PARAMETER_NAME = re.compile(r"[A-Za-z_][A-Za-z0-9_]*")
"""A valid name of a plan's parameter. The plan's tasks get parameters as environment variables."""

_STOP_CAUSE = Cause(CauseCode.PLAN_STOPPED, "its plan was stopped by the operator")
"""The reason that is stored with a task that `plan stop` kills."""


@dataclass(frozen=True, slots=True)
class _PlanRequest:
    """A command on a plan, together with the objects that it names."""

    command: PlanCommand
    plan: Plan
    phase: Phase | None
    """The named phase. None if the command applies to the entire plan."""
    step: Step | None
    """The named step. None if the command applies to an entire plan or phase."""
    overrides: PlanOverrides
    """The plan's overrides before the command."""

    @property
    def description(self) -> str:
        """The names of the plan, the phase and the step, for the reply."""
        return describe_target(self.plan, self.command)

    def no_effect_message(self) -> str:
        """Return the reply for the case that the command changes nothing, or raise Conflict."""
        return explain_no_effect(self.plan, self.command)


def carry_out_plan_command(
    ledger: Ledger, plans: Mapping[str, Plan], command: PlanCommand, now: float
) -> tuple[CommandOutcome, str]:
    """Carry out a command on one of `plans`, which has the service's plans by name.

    `ContinuePlan` is the command `plan resume`, and `InterruptPlan` is `plan pause`.
    """
    if command.target not in plans:
        raise NotFound(f"there is no plan {command.target}; the plans are {', '.join(plans)}")
    backup_plans = pod_types_by_backup_plan(ledger)
    if command.target in backup_plans:
        return _backup_plan_command(ledger, plans, command, backup_plans[command.target], now)

    plan = plans[command.target]
    phase, step = _named_phase_and_step(plan, command)
    is_built_in = plan.name in BUILT_IN
    if not is_built_in and isinstance(command, StartPlan | RestartPlan):
        require_steps(plan)  # refuses a plan that would launch nothing
    request = _PlanRequest(command, plan, phase, step, _current_overrides(ledger, plan))
    match command:
        case ContinuePlan():
            return _resume(ledger, request)
        case InterruptPlan():
            return _pause(ledger, request)
        case ForceCompletePlan():
            return _force_complete(ledger, request)
        case StartPlan() | StopPlan() if is_built_in:
            return _start_or_stop_built_in_plan(ledger, request)
        case StartPlan():
            return _start_custom_plan(ledger, plan, request.overrides, command, now)
        case StopPlan():
            return _stop_custom_plan(ledger, request)
        case RestartPlan():
            return _restart(ledger, request)
        case _:
            raise Invalid(f"{command.verb} is not a command for plans")


def _backup_plan_command(
    ledger: Ledger, plans: Mapping[str, Plan], command: PlanCommand, pod_type: str, now: float
) -> tuple[CommandOutcome, str]:
    """Validate a command on a plan that backs up the instances of `pod_type`, and pass it on.

    Reading `plans[name]` derives the plan, which is slow with a step for each of thousands of
    instances. So the plan is read only if the command needs it.
    """
    name = command.target
    step = None
    if command.phase is not None or command.step is not None:
        _, step = _named_phase_and_step(plans[name], command)
    has_no_instances = not ledger.service.pod(pod_type).count
    if has_no_instances and isinstance(command, StartPlan | RestartPlan):
        require_steps(plans[name])
    if isinstance(command, StartPlan):
        _check_parameters(ledger.service, command)
    return carry_out_backup_plan_command(ledger, plans, command, step, now)


def _named_phase_and_step(plan: Plan, command: PlanCommand) -> tuple[Phase | None, Step | None]:
    """Return the phase and the step that the command names, each None if it names none."""
    if command.phase is None:
        if command.step is not None:
            raise Invalid("a step needs its phase, too")
        return None, None
    phase = plan.phase(command.phase)
    if phase is None:
        names = ", ".join(phase.name for phase in plan.phases) or "none"
        raise NotFound(f"plan {plan.name} has no phase {command.phase}; its phases are {names}")
    if command.step is None:
        return phase, None
    for step in phase.steps:
        if step.name == command.step:
            return phase, step
    names = ", ".join(step.name for step in phase.steps)
    raise NotFound(f"phase {phase.name} has no step {command.step}; its steps are {names}")


def _current_overrides(ledger: Ledger, plan: Plan) -> PlanOverrides:
    """Return the plan's stored overrides, or the default ones if none are stored."""
    default = PlanOverrides(plan.name, interrupted=plan.name not in BUILT_IN)
    overrides = ledger.plan_overrides.get(plan.name, default)
    if plan.name == DEPLOY and overrides.about != ledger.target_id:
        # Forced steps and released canaries are valid for one version of svc.yml only. `about` is
        # the id of that version, and `target_id` is the id of the current one.
        return replace(overrides, about=ledger.target_id, forced=frozenset(), canaries={})
    return overrides


# -- pause, resume and force-complete -----------------------------------------------------------


def _resume(ledger: Ledger, request: _PlanRequest) -> tuple[CommandOutcome, str]:
    """Resume the plan or the phase. In a canary phase, release the next canary."""
    new_overrides, outcome = override_rules.apply_continue(request.overrides, request.phase)
    if outcome is CommandOutcome.UNCHANGED:
        return CommandOutcome.UNCHANGED, request.no_effect_message()
    ledger.put_plan_overrides(new_overrides)
    return CommandOutcome.DONE, f"{request.description} was resumed"


def _pause(ledger: Ledger, request: _PlanRequest) -> tuple[CommandOutcome, str]:
    new_overrides, outcome = override_rules.apply_interrupt(
        request.overrides, request.plan, request.phase
    )
    if outcome is CommandOutcome.UNCHANGED:
        return CommandOutcome.UNCHANGED, request.no_effect_message()
    ledger.put_plan_overrides(new_overrides)
    message = f"{request.description} was paused: it starts no new steps; running ones finish"
    return CommandOutcome.DONE, message


def _force_complete(ledger: Ledger, request: _PlanRequest) -> tuple[CommandOutcome, str]:
    """Mark the named steps as complete, whatever their tasks do."""
    plan = request.plan
    step = request.step
    new_overrides, outcome = override_rules.apply_force_complete(
        request.overrides, plan, request.phase, step
    )
    if outcome is CommandOutcome.UNCHANGED:
        return CommandOutcome.UNCHANGED, request.no_effect_message()
    if not _can_be_forced(plan, step):
        raise Conflict(
            f"steps of {plan.name} cannot be marked as complete. To pause it, use `interrupt`"
        )
    ledger.put_plan_overrides(new_overrides)
    message = f"{request.description} was marked as complete, whatever its tasks do"
    if plan.name == DECOMMISSION and step is not None:
        message += (
            f". {step.pod} is removed without this step, so the other instances may LACK"
            " its data. Its volumes are kept"
        )
    return CommandOutcome.DONE, message


def _can_be_forced(plan: Plan, step: Step | None) -> bool:
    """Return whether an operator may mark the step as complete, or with None several steps.

    No step of `recovery` can be forced. `decommission` removes instances after a scale-down. There,
    only a single step that runs a last task in the leaving instance can be skipped. Its other steps
    report facts, such as whether the instance has stopped.
    """
    if plan.name == DECOMMISSION:
        # Only the steps that launch tasks have a name of the form `db-2:[task]`.
        return step is not None and step.name == step_name(step.pod, step.tasks)
    return plan.name != RECOVERY


# -- start and stop -----------------------------------------------------------------------------


def _start_or_stop_built_in_plan(
    ledger: Ledger, request: _PlanRequest
) -> tuple[CommandOutcome, str]:
    """Resume a built-in plan for `plan start`, or pause it for `plan stop`.

    Unlike in dcos-commons, the plan is not reset to its first step. Otherwise a step that formats a
    volume would run again.
    """
    plan = request.plan
    if isinstance(request.command, StartPlan):
        if request.command.parameters:
            raise Invalid(f"{plan.name} takes no parameters. Nothing was changed")
        new_overrides, outcome = override_rules.apply_continue(request.overrides, None)
        message = f"{plan.name} was resumed; steps that are COMPLETE are not repeated"
    else:
        new_overrides, outcome = override_rules.apply_interrupt(request.overrides, plan, None)
        message = f"{plan.name} was paused: it starts no new steps; running ones finish"
    if outcome is CommandOutcome.UNCHANGED:
        return CommandOutcome.DONE, request.no_effect_message()
    ledger.put_plan_overrides(new_overrides)
    return CommandOutcome.DONE, message


def _start_custom_plan(
    ledger: Ledger, plan: Plan, overrides: PlanOverrides, command: StartPlan, now: float
) -> tuple[CommandOutcome, str]:
    """Begin a new run, or continue an unfinished run. Failed tasks are retried immediately."""
    warning = check_start(ledger.service, plan, command)
    new_overrides = override_rules.apply_start(overrides, plan, command.parameters, now)
    _change_one_off_tasks(ledger, plan.name, _without_backoff)
    message = _describe_start(plan, overrides, new_overrides) + warning
    ledger.put_plan_overrides(new_overrides)
    return CommandOutcome.DONE, message


def _describe_start(plan: Plan, before: PlanOverrides, after: PlanOverrides) -> str:
    """Return the reply that says what `plan start` has changed."""
    # `run` is the number of the plan's current run; 0 if it has never been started.
    if before.run == 0 and plan.status is PlanStatus.COMPLETE:
        return f"all tasks of {plan.name} run already; nothing was changed"
    if before.interrupted or after.run != before.run:
        return f"{plan.name} was started"
    if after.parameters != before.parameters:
        return f"{plan.name} is running already. Only its next launches get these parameters"
    if any(step.status is PlanStatus.DELAYED for step in plan.steps()):
        return f"{plan.name} is running already. Its failed tasks are tried again at once"
    return f"{plan.name} is running already; nothing was changed"


def _stop_custom_plan(ledger: Ledger, request: _PlanRequest) -> tuple[CommandOutcome, str]:
    """Kill the plan's one-off tasks (those that end by themselves), pause it, and reset it."""
    plan = request.plan
    new_overrides = override_rules.apply_stop(request.overrides)
    # The mark gets a task killed. The paused plan then does not launch it again.
    killed = _change_one_off_tasks(
        ledger, plan.name, lambda task: marked_for_restart(task, _STOP_CAUSE)
    )
    is_at_start = all(step.status is PlanStatus.PENDING for step in plan.steps())
    if request.overrides.interrupted and is_at_start and not killed:
        return CommandOutcome.DONE, request.no_effect_message()
    ledger.put_plan_overrides(new_overrides)
    message = f"{request.description} was stopped. The next start begins at its first step"
    if killed:
        message += f". {', '.join(killed)} {'is' if len(killed) == 1 else 'are'} being stopped"
    return CommandOutcome.DONE, message


def _change_one_off_tasks(
    ledger: Ledger, plan_name: str, change: Callable[[Task], Task]
) -> list[str]:
    """Apply `change` to each task that the plan has launched and that ends by itself.

    Return a description, such as "repair of db-0", for each of these tasks that may be running.
    """
    running = []
    for pod in list(ledger.pods.values()):
        changed_pod = pod
        for task in pod.tasks:
            launching_plan, _, _ = task.plan_run.rpartition("/")  # the format is PLAN/NUMBER
            if launching_plan != plan_name or not ledger.spec_of(pod).ends(task.name):
                continue
            changed_pod = changed_pod.with_task(change(task))
            if not task.dead:
                running.append(f"{task.name} of {pod.name}")
        if changed_pod != pod:
            ledger.put_pod(changed_pod)
    return running


def _without_backoff(task: Task) -> Task:
    """Return the task with its failures reset, so that it is launched again immediately."""
    return replace(task, failure_count=0, backoff_ends_at=0.0)


# -- the parameters of `plan start` -------------------------------------------------------------


def check_start(service: ServiceSpec, plan: Plan, command: StartPlan) -> str:
    """Check that a custom plan can start with these parameters, or raise CommandRefused.

    Return a warning to append to the reply if the plan's shell commands use unset variables, or "".
    """
    require_steps(plan)
    unset_variables = _check_parameters(service, command)
    if not unset_variables:
        return ""
    return (
        f", but nothing sets {', '.join(unset_variables)}, which its commands use. If they need it,"
        f" type `holdfast plan stop {plan.name}`. {_how_to_start_with(plan.name, unset_variables)}"
    )


def _check_parameters(service: ServiceSpec, command: StartPlan) -> Collection[str]:
    """Raise Invalid if a parameter is not allowed, or if a required one (`${NAME:?}`) is missing.

    Return the other variables that the plan's shell commands use, and that nothing sets.
    """
    plan_name = command.target
    for name in command.parameters:
        if not PARAMETER_NAME.fullmatch(name):
            raise Invalid(f"{name!r} is not a valid parameter name: use letters, digits and _")
        refusal = refused_parameter(service, plan_name, name)
        if refusal is not None:
            raise Invalid(f"{refusal}. Nothing was changed")
    missing = missing_parameters(service, plan_name, command.parameters)
    if missing.needed:
        raise Invalid(
            f"{plan_name} needs {', '.join(missing.needed)}: its commands end at once without."
            f" Nothing was changed. {_how_to_start_with(plan_name, missing.needed)}",
        )
    return missing.empty  # the shell would expand these to ""


def _how_to_start_with(plan_name: str, parameter_names: Collection[str]) -> str:
    """Return a sentence with the command line that starts the plan with these parameters."""
    options = " ".join(f"-p {name}=..." for name in parameter_names)
    return f"To start it with them, type `holdfast plan start {plan_name} {options}`"


# -- restart ------------------------------------------------------------------------------------


def _restart(ledger: Ledger, request: _PlanRequest) -> tuple[CommandOutcome, str]:
    """Make the named steps launch their tasks again. The kind of the plan matters:

    - `decommission` cannot be restarted.
    - In `recovery`, the failed tasks only skip the rest of their backoff.
    - In `deploy`, finished tasks are left out, unless the command names their step.
    - The restart of an entire custom plan begins a new run.
    """
    plan = request.plan
    steps = _steps_to_restart(request)
    if plan.name == DECOMMISSION or all(step.status is PlanStatus.PENDING for step in steps):
        return CommandOutcome.UNCHANGED, request.no_effect_message()

    # A finished task of `deploy` may have formatted the volume, and would do that again. So it
    # runs again only if the operator names its step.
    skips_finished_tasks = plan.name == DEPLOY and request.step is None
    skipped_tasks: dict[str, None] = {}  # an ordered set
    for step in steps:
        if plan.name == RECOVERY:
            _end_backoff(ledger, step.pod)
            continue
        finished = _finished_on_present_data(ledger, step) if skips_finished_tasks else ()
        skipped_tasks.update(dict.fromkeys(finished))
        task_names = [name for name in step.tasks if name not in finished]
        _mark_for_relaunch(ledger, step.pod, task_names, is_deploy_plan=plan.name == DEPLOY)

    new_overrides = override_rules.apply_restart(request.overrides, request.phase, request.step)
    if plan.name not in BUILT_IN and request.phase is None:
        new_overrides = replace(new_overrides, run=new_overrides.run + 1)
    ledger.put_plan_overrides(new_overrides)

    message = (
        f"{request.description} was restarted: its tasks are launched again, in the plan's order"
    )
    if skipped_tasks:
        message += (
            f". {', '.join(skipped_tasks)} finished before and will not run again on the"
            " existing data; to run one again, restart its step by name"
        )
    return CommandOutcome.DONE, message


def _steps_to_restart(request: _PlanRequest) -> list[Step]:
    """Return the steps that the command names. Completed recoveries are left out."""
    steps = []
    for phase in request.plan.phases:
        if request.phase is not None and phase.name != request.phase.name:
            continue
        for step in phase.steps:
            if request.step is not None and step.name != request.step.name:
                continue
            if request.plan.name == RECOVERY and step.status is PlanStatus.COMPLETE:
                continue
            steps.append(step)
    return steps


def _finished_on_present_data(ledger: Ledger, step: Step) -> set[str]:
    """Return the step's tasks that have finished, and whose work is in the instance's volumes."""
    pod = ledger.pods.get(step.pod)
    if pod is None or not ledger.service.pod(pod.type).keeps_data:
        return set()
    in_state_finished = {task.name for task in pod.tasks if task.state is TaskState.FINISHED}
    reached_their_goal = ledger.configs.finished_tasks(pod).keys()
    # Some tasks count as done although they never ran here. For example, the plan `replace` may
    # leave out a task that a new instance would run.
    counted_as_done = pod.tasks_counted_as_done
    return {*counted_as_done, *(in_state_finished & reached_their_goal)} & set(step.tasks)


def _end_backoff(ledger: Ledger, instance: str) -> None:
    """Reset the failures of all tasks of the instance, so that they are launched immediately."""
    pod = ledger.pods[instance]
    ledger.put_pod(replace(pod, tasks=tuple(map(_without_backoff, pod.tasks))))


def _mark_for_relaunch(
    ledger: Ledger, instance: str, task_names: Collection[str], is_deploy_plan: bool
) -> None:
    """Mark the tasks as not having reached their goal, so that their step launches them again.

    Only the plan `deploy` also marks the instance as not deployed. Other plans must not: an
    instance that is not deployed starts like a new one. If it were being replaced at that moment,
    it would skip svc.yml's plan `replace`, which has the steps for a replaced instance.
    """
    pod = ledger.pods.get(instance)
    if pod is None:
        return
    tasks = []
    for task in pod.tasks:
        if task.name in task_names:
            task = replace(
                task,
                plan_run=RESTART_RUN,  # means: launch it again when its step is due
                goal_reached_under=None,
                failure_count=0,
                backoff_ends_at=0.0,
            )
        tasks.append(task)
    changed_pod = replace(pod, tasks=tuple(tasks))
    if is_deploy_plan:
        still_counted_as_done = {
            name: config_id
            for name, config_id in pod.tasks_counted_as_done.items()
            if name not in task_names
        }
        changed_pod = replace(
            changed_pod, deployed_config_id=None, tasks_counted_as_done=still_counted_as_done
        )
    ledger.put_pod(changed_pod)
