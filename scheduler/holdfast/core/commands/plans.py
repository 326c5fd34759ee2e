"""Carries out operators' commands on plans."""

import re
from collections.abc import Callable, Collection, Mapping
from dataclasses import replace

from holdfast.core import orders as od
from holdfast.core.backups.adoption import run_plans
from holdfast.core.commands.backups import command_runs
from holdfast.core.commands.no_effect import must_have_steps, unchanged
from holdfast.core.errors import Conflict, Invalid, NotFound, Outcome
from holdfast.core.instances.replace import stopped
from holdfast.core.plans.derive import BUILT_IN, DECOMMISSION, DEPLOY, RECOVERY, step_name
from holdfast.core.records import overrides as of_plans
from holdfast.core.records.causes import Cause, CauseCode
from holdfast.core.records.ledger import Ledger
from holdfast.core.records.overrides import PlanOverrides
from holdfast.core.records.plan import Phase, Plan, Status, Step
from holdfast.core.records.pods import Task
from holdfast.core.records.step_status import RESTART
from holdfast.mesos.messages import TaskState
from holdfast.service.missing_parameters import missing_parameters
from holdfast.service.model import ServiceSpec
from holdfast.service.plan_parameters import refused_parameter

PARAMETER = re.compile(r"[A-Za-z_][A-Za-z0-9_]*")

STOPPED = Cause(CauseCode.PLAN_STOPPED, "its plan was stopped by the operator")


def command_plan(
    ledger: Ledger, plans: Mapping[str, Plan], command: od.PlanCommand, now: float
) -> tuple[Outcome, str]:
    """Carry out a command on a plan, and return the answer. Raises CommandRefused."""
    if command.target not in plans:
        raise NotFound(f"there is no plan {command.target}; the plans are {', '.join(plans)}")
    if command.target in run_plans(ledger):
        return _command_runs(ledger, plans, command, now)
    plan = plans[command.target]
    phase, step = _element(plan, command)
    custom = plan.name not in BUILT_IN
    if custom and isinstance(command, od.StartPlan | od.RestartPlan):
        must_have_steps(plan)
    known = ledger.orders.get(plan.name, PlanOverrides(plan.name, interrupted=custom))
    if plan.name == DEPLOY and known.about != ledger.target_id:
        known = replace(known, about=ledger.target_id, forced=frozenset(), canaries={})
    what = " ".join(filter(None, (plan.name, command.phase, command.step)))
    outcome = Outcome.DONE
    match command:
        case od.ContinuePlan():
            new, outcome = of_plans.proceed(known, phase)
            text = f"{what} was resumed"
        case od.InterruptPlan():
            new, outcome = of_plans.interrupt(known, plan, phase)
            text = f"{what} was paused: it starts no new steps; running ones finish"
        case od.ForceCompletePlan():
            new, outcome = of_plans.force_complete(known, plan, phase, step)
            if outcome is Outcome.DONE and not _can_be_forced(plan, step):
                raise Conflict(
                    f"steps of {plan.name} cannot be marked as complete. To pause it, use"
                    " `interrupt`",
                )
            text = f"{what} was marked as complete, whatever its tasks do"
            if plan.name == DECOMMISSION and step is not None:
                text += (
                    f". {step.pod} is removed without this step, so the other instances may LACK"
                    " its data. Its volumes are kept"
                )
        case od.StartPlan() | od.StopPlan() if not custom:
            return _steer(ledger, known, plan, command)
        case od.StartPlan():
            remark = check_start(ledger.service, plan, command)
            new = of_plans.start(known, plan, command.parameters, now)
            _change_one_off(ledger, plan.name, _forgiven)
            text = _started(plan, known, new) + remark
        case od.StopPlan():
            new = of_plans.stop(known)
            ended = _change_one_off(ledger, plan.name, lambda task: stopped(task, STOPPED))
            at_start = all(each.status is Status.PENDING for each in plan.steps())
            if known.interrupted and at_start and not ended:
                return Outcome.DONE, unchanged(plan, command)
            text = f"{what} was stopped. The next start begins at its first step"
            if ended:
                text += f". {', '.join(ended)} {'is' if len(ended) == 1 else 'are'} being stopped"
        case od.RestartPlan():
            new, outcome, finished = _restart(ledger, known, plan, phase, step)
            text = f"{what} was restarted: its tasks are launched again, in the plan's order"
            if finished:
                text += (
                    f". {', '.join(finished)} finished before and will not run again on the"
                    " existing data; to run one again, restart its step by name"
                )
        case _:
            raise Invalid(f"{command.verb} is not a command for plans")
    if outcome is Outcome.UNCHANGED:
        return Outcome.UNCHANGED, unchanged(plan, command)
    ledger.put_orders(new)
    return Outcome.DONE, text


def _command_runs(
    ledger: Ledger, plans: Mapping[str, Plan], command: od.PlanCommand, now: float
) -> tuple[Outcome, str]:
    """The plan of a backup has a step for each instance. Few commands need to read it."""
    name, service = command.target, ledger.service
    has_element = command.phase is not None or command.step is not None
    step = _element(plans[name], command)[1] if has_element else None
    is_empty = not service.pod(run_plans(ledger)[name]).count
    if is_empty and isinstance(command, od.StartPlan | od.RestartPlan):
        must_have_steps(plans[name])
    if isinstance(command, od.StartPlan):
        _check_parameters(service, command)
        _need_parameters(service, command)
    return command_runs(ledger, plans, command, step, now)


def check_start(service: ServiceSpec, plan: Plan, command: od.StartPlan) -> str:
    """Return what to add to the answer that a custom plan was started. Raises CommandRefused."""
    must_have_steps(plan)
    _check_parameters(service, command)
    if not (empty := _need_parameters(service, command)):
        return ""
    return (
        f", but nothing sets {', '.join(empty)}, which its commands use. If they need it, type"
        f" `holdfast plan stop {plan.name}`. {_given(plan.name, empty)}"
    )


def _started(plan: Plan, known: PlanOverrides, new: PlanOverrides) -> str:
    """Return what the start of a custom plan has done."""
    if known.run == 0 and plan.status is Status.COMPLETE:
        return f"all tasks of {plan.name} run already; nothing was changed"
    if known.interrupted or new.run != known.run:
        return f"{plan.name} was started"
    if new.parameters != known.parameters:
        return f"{plan.name} is running already. Only its next launches get these parameters"
    if any(step.status is Status.DELAYED for step in plan.steps()):
        return f"{plan.name} is running already. Its failed tasks are tried again at once"
    return f"{plan.name} is running already; nothing was changed"


def _element(plan: Plan, command: od.PlanCommand) -> tuple[Phase | None, Step | None]:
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


def _can_be_forced(plan: Plan, step: Step | None) -> bool:
    """Return whether somebody may say that it is done.

    Of the plan `decommission` only what an instance that leaves should run before; whether it was
    stopped is a matter of fact.
    """
    if plan.name == DECOMMISSION:
        return step is not None and step.name == step_name(step.pod, step.tasks)
    return plan.name != RECOVERY


def _steer(
    ledger: Ledger, known: PlanOverrides, plan: Plan, command: od.PlanCommand
) -> tuple[Outcome, str]:
    """Start or stop a plan that begins by itself: it goes on where it is, or is interrupted.

    Unlike in dcos-commons it is not taken back to its beginning, where a step that formats a volume
    would do so once more.
    """
    if isinstance(command, od.StartPlan):
        if command.parameters:
            raise Invalid(f"{plan.name} takes no parameters. Nothing was changed")
        new, outcome = of_plans.proceed(known, None)
        text = f"{plan.name} was resumed; steps that are COMPLETE are not repeated"
    else:
        new, outcome = of_plans.interrupt(known, plan, None)
        text = f"{plan.name} was paused: it starts no new steps; running ones finish"
    if outcome is Outcome.UNCHANGED:
        return Outcome.DONE, unchanged(plan, command)
    ledger.put_orders(new)
    return Outcome.DONE, text


def _given(plan: str, names: Collection[str]) -> str:
    """Return how to start a plan with these parameters."""
    given = " ".join(f"-p {name}=..." for name in names)
    return f"To start it with them, type `holdfast plan start {plan} {given}`"


def _need_parameters(service: ServiceSpec, command: od.StartPlan) -> Collection[str]:
    """Raise Invalid if its commands need more. Return those that they use, and that are empty."""
    missing = missing_parameters(service, command.target, command.parameters)
    if missing.needed:
        raise Invalid(
            f"{command.target} needs {', '.join(missing.needed)}: its commands end at once without."
            f" Nothing was changed. {_given(command.target, missing.needed)}",
        )
    return missing.empty


def _check_parameters(service: ServiceSpec, command: od.StartPlan) -> None:
    for name in command.parameters:
        if not PARAMETER.fullmatch(name):
            raise Invalid(f"{name!r} is not a valid parameter name: use letters, digits and _")
        if (why := refused_parameter(service, command.target, name)) is not None:
            raise Invalid(f"{why}. Nothing was changed")


def _restart(
    ledger: Ledger, known: PlanOverrides, plan: Plan, phase: Phase | None, step: Step | None
) -> tuple[PlanOverrides, Outcome, list[str]]:
    """Return the new overrides, the outcome, and the names of the tasks that do not run again.

    A task that has finished would do its work over the data it left, such as format it. Only who
    names its step can mean that.
    """
    chosen = [
        a_step
        for a_phase in plan.phases
        if phase is None or a_phase.name == phase.name
        for a_step in a_phase.steps
        if step is None or a_step.name == step.name
        if plan.name != RECOVERY or a_step.status is not Status.COMPLETE
    ]
    if plan.name == DECOMMISSION or all(s.status is Status.PENDING for s in chosen):
        return known, Outcome.UNCHANGED, []
    kept: dict[str, None] = {}
    for a_step in chosen:
        if plan.name == RECOVERY:
            _forgive(ledger, a_step)
            continue
        finished = _finished(ledger, a_step) if plan.name == DEPLOY and step is None else ()
        kept.update(dict.fromkeys(finished))
        names = [name for name in a_step.tasks if name not in finished]
        _launch_anew(ledger, a_step.pod, names, deploys=plan.name == DEPLOY)
    new = of_plans.restart(known, phase, step)
    if plan.name not in BUILT_IN and phase is None:
        new = replace(new, run=new.run + 1)
    return new, Outcome.DONE, list(kept)


def _finished(ledger: Ledger, step: Step) -> set[str]:
    """Return the tasks of the step whose finished work is among the data of the instance."""
    pod = ledger.pods.get(step.pod)
    if pod is None or not ledger.service.pod(pod.type).keeps_data:
        return set()
    ended = {task.name for task in pod.tasks if task.state is TaskState.FINISHED}
    return {*pod.spared, *(ended & ledger.configs.finished(pod).keys())} & set(step.tasks)


def _change_one_off(ledger: Ledger, plan: str, change: Callable[[Task], Task]) -> list[str]:
    """Change the tasks that a run of the plan launched and that end by themselves.

    Return the names of those that may be running.
    """
    running = []
    for pod in list(ledger.pods.values()):
        concerned = [
            task
            for task in pod.tasks
            if task.run.rpartition("/")[0] == plan and ledger.spec_of(pod).ends(task.name)
        ]
        changed = pod
        for task in concerned:
            changed = changed.with_task(change(task))
        if changed != pod:
            ledger.put_pod(changed)
        running += [f"{task.name} of {pod.name}" for task in concerned if not task.dead]
    return running


def _forgiven(task: Task) -> Task:
    """Return the task, which is tried again without a pause."""
    return replace(task, failures=0, not_before=0.0)


def _forgive(ledger: Ledger, step: Step) -> None:
    """Have the step's tasks tried again without a pause."""
    pod = ledger.pods[step.pod]
    ledger.put_pod(replace(pod, tasks=tuple(map(_forgiven, pod.tasks))))


def _launch_anew(ledger: Ledger, name: str, names: Collection[str], deploys: bool) -> None:
    """Mark tasks of an instance: they have their goal before them again, and no failures behind.

    Only a plan that `deploys` takes back that the instance is deployed: one that is being replaced
    would otherwise be made anew without the steps of `replace`.
    """
    pod = ledger.pods.get(name)
    if pod is None:
        return
    tasks = tuple(
        replace(task, run=RESTART, reached=None, failures=0, not_before=0.0)
        if task.name in names
        else task
        for task in pod.tasks
    )
    new = replace(pod, tasks=tasks)
    if deploys:
        spared = {name: done for name, done in pod.spared.items() if name not in names}
        new = replace(new, deployed=None, spared=spared)
    ledger.put_pod(new)
