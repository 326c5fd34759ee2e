"""Derives the plans of a service from its definition, its records and operators' overrides."""

import shlex
from collections.abc import Callable, Collection, Iterator, Mapping
from dataclasses import dataclass, field, replace
from functools import partial

from holdfast.core.instances.ownership import is_ours
from holdfast.core.instances.pod_plans import (
    LEAVE,
    REPLACE,
    has_left,
    leave_steps,
    replace_steps,
    single_status,
)
from holdfast.core.plans.backup_runs import outcome, result_words, run_id, step_of
from holdfast.core.plans.finished import Finished
from holdfast.core.records.leading import leads
from holdfast.core.records.overrides import PlanOverrides
from holdfast.core.records.plan import ONE_BY_ONE, Phase, Plan, Status, Step
from holdfast.core.records.pods import Pod, surplus
from holdfast.core.records.runs import AllResults, Result, ResultCode, RunLog
from holdfast.core.records.step_status import (
    Aim,
    SameConfig,
    any_plan_tasks,
    keeps_failing,
    planned_tasks,
    recovery_status,
    serves,
    step_status,
    turn_status,
    unwell,
)
from holdfast.core.records.turns import is_check
from holdfast.core.tasks.cause import often
from holdfast.service.instance_names import type_and_index
from holdfast.service.model import Goal, PhaseSpec, PlanSpec, PodSpec, ServiceSpec, Strategy

DEPLOY = "deploy"
UPDATE = "update"
RECOVERY = "recovery"
DECOMMISSION = "decommission"
BUILT_IN = frozenset({DEPLOY, RECOVERY, DECOMMISSION})
_NO_ORDERS = PlanOverrides(RECOVERY)
MOST_ERRORS = 20
RESTORE = "restore"
"""The beginning of the name of the phase of recovery in which an instance gets a backup's data."""


@dataclass(frozen=True, slots=True)
class PlanInputs:
    """All that plans are derived from.

    `target` tells for a pod type which configurations ask the same as the target, `spec_of` what
    a pod instance was launched as, `deployed_tasks` what of an instance was deployed when
    `Pod.deployed` says that it was, `reasons` what each waiting pod instance waits for, `errors`
    why a changed svc.yml was refused; `updating` whether the service was deployed before, and
    `deployed` the configuration it was last deployed under. `sought` are the tasks by instance that
    start as soon as an offer fits, `finished` what recovery and decommission are done with.
    `runs` and `results` are those of backups. The deploy plan takes the instances `last` after the
    others of their phase; `leads` has an endpoint for each instance that leads.
    """

    service: ServiceSpec
    target_id: str
    pods: Mapping[str, Pod]
    orders: Mapping[str, PlanOverrides]
    target: Callable[[str], SameConfig]
    spec_of: Callable[[Pod], PodSpec]
    deployed_tasks: Callable[[Pod], Collection[str]]
    reasons: Mapping[str, str]
    errors: tuple[str, ...]
    updating: bool
    deployed: str | None
    now: float
    sought: Mapping[str, Collection[str]] = field(default_factory=dict)
    finished: Finished = field(default_factory=Finished)
    runs: Mapping[str, RunLog] = field(default_factory=dict)
    results: AllResults = field(default_factory=dict)
    last: tuple[str, ...] = ()
    leads: Mapping[str, str] = field(default_factory=dict)


def all_plans(situation: PlanInputs) -> tuple[Plan, ...]:
    """Every plan, in the order in which they have a claim on the pods."""
    plans = [explain_turns(deploy_plan(situation)), recovery_plan(situation)]
    decommission = decommission_plan(situation)
    if decommission.phases:
        plans.append(decommission)
    plans += [custom_plan(situation, spec) for spec in custom_specs(situation.service)]
    return tuple(map(_each_reason_once, plans))


def _each_reason_once(plan: Plan) -> Plan:
    """Leave the reason of an instance with the first of its steps that has it."""
    seen: set[tuple[str, str]] = set()

    def once(step: Step) -> Step:
        if (step.pod, step.message) in seen:
            return replace(step, message="")
        if step.message:
            seen.add((step.pod, step.message))
        return step

    phases = (replace(phase, steps=tuple(map(once, phase.steps))) for phase in plan.phases)
    return replace(plan, phases=tuple(phases))


def takes_turns(spec: PlanSpec) -> bool:
    """Whether some steps of the plan come only after others."""
    strategies = (spec.strategy, *(phase.strategy for phase in spec.phases))
    return any(strategy in ONE_BY_ONE for strategy in strategies)


def explain_turns(plan: Plan) -> Plan:
    """Have each step that comes after a waiting one say so. The reason stays with that one."""
    if plan.interrupted:
        return plan
    phases = []
    ahead = ""
    for phase in plan.phases:
        steps = []
        before = ahead
        for step in phase.steps:
            if before and step.status is Status.PENDING and not step.message:
                step = replace(step, message=before)
            elif step.message and not ahead:
                ahead = f"it waits for its turn after {step.pod}"
                before = ahead if phase.strategy in ONE_BY_ONE else ""
            steps.append(step)
        phases.append(replace(phase, steps=tuple(steps)))
        if plan.strategy not in ONE_BY_ONE:
            ahead = ""
    return replace(plan, phases=tuple(phases))


def custom_specs(service: ServiceSpec) -> list[PlanSpec]:
    """Return the plans of svc.yml that an operator starts."""
    return [spec for spec in service.plans if spec.name not in (UPDATE, REPLACE, *BUILT_IN)]


def deploy_spec(service: ServiceSpec, updating: bool) -> PlanSpec:
    """Return the plan of svc.yml that deploys: `update` if there is one, once the service was
    deployed."""
    return service.updating_plan if updating else service.deploy


def deploy_plan(situation: PlanInputs) -> Plan:
    """Return the plan that brings every pod instance to the target configuration."""
    spec = deploy_spec(situation.service, situation.updating)
    orders = deploy_orders(situation)
    names = (f"{pod.type}-{index}" for pod, index in situation.service.instances())
    pods = (situation.pods[name] for name in names if name in situation.pods)
    failing = next((why for pod in pods if (why := update_fails(situation, pod))), "")
    return Plan(
        DEPLOY,
        spec.strategy,
        tuple(_phase(situation, phase, orders, run=False) for phase in spec.phases),
        situation.errors,
        orders.interrupted,
        stopped_words(failing) if failing else "",
    )


def stopped_words(failing: str) -> str:
    """Return what an operator is told of an update that has stopped by itself."""
    return (
        f"{failing}. The update is paused: no other instance is stopped until this one has stayed"
        " ready. To go back, type `holdfast update rollback`"
    )


def update_fails(situation: PlanInputs, pod: Pod) -> str:
    """Return how a wanted pod instance fails with what the update under way has changed, in words.

    The update takes down no other instance meanwhile, unless the step was forced. "" if it is well.
    """
    if not any(task.failures for task in pod.tasks) or situation.deployed is None:
        return ""
    same = situation.target(pod.type)
    if same(situation.deployed):
        return ""
    spec = situation.spec_of(pod)
    passed = _forced_tasks(situation, pod)
    for name in planned_tasks(situation.service, pod.type, pod.index):
        task = pod.task(name)
        if task is None or name in passed or not same(task.config_id):
            continue
        if spec.task(name).essential and keeps_failing(spec.task(name), task):
            return f"{name} of {pod.name} has failed {often(task.failures)} since the update"
    return ""


def deploy_orders(situation: PlanInputs) -> PlanOverrides:
    """Return the orders on the deploy plan, without those about another configuration."""
    orders = situation.orders.get(DEPLOY, PlanOverrides(DEPLOY))
    if orders.about == situation.target_id:
        return orders
    return PlanOverrides(DEPLOY, orders.interrupted, orders.phases)


def custom_plan(situation: PlanInputs, spec: PlanSpec) -> Plan:
    """A plan that does nothing until an operator starts it, with parameters perhaps."""
    if has_runs(spec):
        return _run_plan(situation, spec)
    orders = custom_orders(situation.orders, spec.name)
    phases = tuple(_phase(situation, phase, orders, run=True) for phase in spec.phases)
    return Plan(spec.name, spec.strategy, phases, (), orders.interrupted)


def has_runs(spec: PlanSpec) -> bool:
    """Return whether the plan makes a backup, or its test restores."""
    return any(phase.passes for phase in spec.phases)


def _run_plan(situation: PlanInputs, spec: PlanSpec) -> Plan:
    """Return the plan that shows the latest run."""
    (phase,) = spec.phases
    pod, log = situation.service.pod(phase.pod), situation.runs.get(spec.name)
    orders, run = custom_orders(situation.orders, spec.name), log.latest if log else None
    (tasks,) = phase.steps_of(pod, 0)
    names = [f"{pod.type}-{index}" for index in range(pod.count)]
    covered = [name for name in names if run is not None and run.covers(name)]
    results = {n: run.result(situation.results.get((spec.name, n))) for n in covered if run}
    over = outcome(results, for_all=bool(situation.service.backups[tasks[0]][1].member))
    steps = []
    for name in names:
        status: Status | None = Status.PENDING
        message = ""
        if run is not None and name in results:
            status, message = step_of(run, results[name], over)
        elif run is not None:
            status, message = Status.COMPLETE, f"it is not in run {run.number}"
        if status is None:
            status, message = _open_step(situation, spec.name, name, tasks[0], results[name])
        steps.append(Step(step_name(name, tasks), name, tasks, status, message))
    failed = {step.pod for step in steps if step.status is Status.ERROR}
    errors = [f"{n}: {result_words(each)}" for n, each in over.missing() if n in failed]
    shown = Phase(phase.name, phase.strategy, tuple(steps), phase.name in orders.phases, True)
    return Plan(spec.name, spec.strategy, (shown,), tuple(errors[:MOST_ERRORS]), orders.interrupted)


def _open_step(
    situation: PlanInputs, plan: str, name: str, task: str, result: Result
) -> tuple[Status, str]:
    """Return the status and the message of an instance that has its turn, or waits for it."""
    pod, known = situation.pods.get(name), situation.results.get((plan, name))
    if result.code is ResultCode.RUNNING and pod is not None and pod.tasks:
        status = turn_status(situation.spec_of(pod), pod, task, run_id(plan, result))
        reason = situation.reasons.get(name, "") if status is not Status.STARTED else ""
        if (last := pod.task(task)) is not None and last.live and is_check(last.run):
            reason = "its repository is checked first, while it serves"
        return Status.PREPARED if status is Status.PENDING else status, reason
    if known is not None and known.running is not None:
        return Status.PENDING, f"it is still busy with run {known.running.run}"
    if not _serves(situation, pod):
        when = "serves again" if pod is None or is_ours(pod) else "is adopted"
        return Status.DELAYED, f"it has its turn when {name} {when}"
    if known is not None and situation.now < known.rests_until and known.in_vain:
        return Status.PENDING, "the schedule does not stop it again so soon after a failure"
    return Status.PENDING, ""


def custom_orders(orders: Mapping[str, PlanOverrides], name: str) -> PlanOverrides:
    """Return the orders on a plan of one's own, which nobody has started as long as there are
    none."""
    return orders.get(name, PlanOverrides(name, interrupted=True))


def recovery_plan(situation: PlanInputs, open_: Mapping[str, Phase] | None = None) -> Plan:
    """Return the plan that brings back what ran before; one phase for each pod that is not well.

    One that is being replaced goes by the steps of `replace`, if there are any. What must be
    restarted after a replacement has its phase until it is stopped, and then as what is not well.
    What was recovered before keeps its phase, unless the plan or that phase is paused: it must not
    look complete while the next failure is not recovered. A paused phase stays without steps.
    `open_` has each `recovery_phase` by instance, if they are known.
    """
    orders = situation.orders.get(RECOVERY, PlanOverrides(RECOVERY))
    names = (f"{spec.type}-{index}" for spec, index in situation.service.instances())
    done = {} if orders.interrupted else situation.finished.under(situation.target_id).recovery
    before = {name: phase for name, phase in done.items() if phase.name not in orders.phases}
    phase_of = partial(recovery_phase, situation) if open_ is None else open_.get
    phases = (phase_of(name) or before.get(name) for name in names)
    found = [phase for phase in phases if phase is not None]
    paused = sorted(orders.phases - {phase.name for phase in found})
    found += [Phase(name, Strategy.SERIAL, (), interrupted=True) for name in paused]
    return Plan(RECOVERY, Strategy.PARALLEL, tuple(found), (), orders.interrupted)


def paused_recovery(orders: PlanOverrides | None, name: str) -> tuple[str, ...]:
    """Return what is paused of the recovery of a pod instance: the plan, or the plan and a phase.

    Nothing if it goes on; `orders` are those on the plan.
    """
    if orders is None or orders.interrupted:
        return (RECOVERY,) if orders else ()
    anew = (f"{REPLACE} {name}", f"{RESTORE} {name}")
    own = (p for p in sorted(orders.phases) if p.startswith(f"{name}:") or p in anew)
    return next(((RECOVERY, phase) for phase in own), ())


def paused_words(names: Collection[str]) -> str:
    """Say that a plan, or a phase of it, is paused, and what lets it go on."""
    resume = shlex.join(("holdfast", "plan", "resume", *names))
    return f"{' '.join(names)} is paused. To resume it, type `{resume}`"


def recovery_phase(situation: PlanInputs, name: str) -> Phase | None:
    """Return what is to be recovered of a wanted pod instance; None when it is well."""
    pod = situation.pods.get(name)
    if pod is None:
        return None
    orders = situation.orders.get(RECOVERY, _NO_ORDERS)
    reason = situation.reasons.get(name, "")
    by_steps = replace_steps(situation.service, pod)
    if by_steps:
        spec = situation.service.pod(pod.type)
        steps = tuple(
            Step(
                step_name(name, names),
                name,
                names,
                status := _with_turn(
                    situation, name, names, single_status(spec, pod, names, "", situation.now)
                ),
                reason if status is not Status.COMPLETE else "",
            )
            for names in by_steps
        )
        title = f"{RESTORE if pod.source else REPLACE} {name}"
        return Phase(title, Strategy.SERIAL, steps, title in orders.phases)
    tasks = _recovery_tasks(situation, pod)
    if tasks:
        status = recovery_status(pod, tasks, situation.now)
    elif pod.restart and (tasks := restarted_tasks(situation.spec_of(pod), pod)):
        status, reason = Status.PENDING, reason or f"it waits for its turn: {pod.restart}"
    else:
        return None
    title = step_name(name, tasks)
    step = Step(title, name, tasks, _with_turn(situation, name, tasks, status), reason)
    return Phase(title, Strategy.SERIAL, (step,), title in orders.phases)


def _with_turn(situation: PlanInputs, name: str, tasks: Collection[str], status: Status) -> Status:
    """Return the status of a step whose turn has come once nothing but an offer is missing."""
    sought = situation.sought.get(name, ()) if status is Status.PENDING else ()
    return Status.PREPARED if sought and not set(tasks).isdisjoint(sought) else status


def _recovery_tasks(situation: PlanInputs, pod: Pod) -> tuple[str, ...]:
    """Return what is to be recovered of a pod instance.

    After a replace that is all that was deployed in it, until each task has reached its goal again.
    """
    owed: list[str] = []
    if pod.deployed is not None:
        done = {task.name for task in pod.tasks if task.reached is not None}.union(pod.spared)
        planned = planned_tasks(situation.service, pod.type, pod.index)
        owed = [n for n in planned if n not in done and n in situation.deployed_tasks(pod)]
    ill: tuple[str, ...] = ()
    if not all(task.available for task in pod.tasks):
        launched = any_plan_tasks(situation.service, pod.type, pod.index)
        ill = unwell(situation.spec_of(pod), pod, launched, _forced_tasks(situation, pod))
    return tuple(dict.fromkeys([*ill, *owed]))


def restarted_tasks(spec: PodSpec, pod: Pod) -> tuple[str, ...]:
    """Return the tasks that a restart is about: those that run for ever, and do run."""
    names = [task.name for task in spec.tasks if task.goal is Goal.RUNNING]
    return tuple(n for n in names if (task := pod.task(n)) is not None and task.live)


def _forced_tasks(situation: PlanInputs, pod: Pod) -> set[str]:
    """Return what is launched in the instance by steps of the deploy plan that were forced."""
    if DEPLOY not in situation.orders or not (orders := deploy_orders(situation)).forced:
        return set()
    spec = situation.service.pod(pod.type)
    return {
        task
        for phase in deploy_spec(situation.service, situation.updating).phases
        if phase.pod == pod.type
        for tasks in phase.steps_of(spec, pod.index)
        if (phase.name, step_name(pod.name, tasks)) in orders.forced
        for task in tasks
    }


def decommission_plan(situation: PlanInputs) -> Plan:
    """Return the plan that ends pod instances the service no longer asks for, the last ones
    first."""
    orders = situation.orders.get(DECOMMISSION, PlanOverrides(DECOMMISSION))
    gone = situation.finished.under(situation.target_id).decommission
    leaving = surplus(situation.service, situation.pods)
    phases = (*gone, *(decommission_phase(situation, pod) for pod in leaving))
    return Plan(DECOMMISSION, Strategy.SERIAL, phases, (), orders.interrupted)


def decommission_phase(situation: PlanInputs, pod: Pod) -> Phase:
    """Return what is done with one of them: what it runs to leave, its end, and its records."""
    orders = situation.orders.get(DECOMMISSION, PlanOverrides(DECOMMISSION))
    service, spec_of, now = situation.service, situation.spec_of, situation.now
    steps = list(leaving_steps(service, spec_of, pod, orders, now))
    reason = situation.reasons.get(pod.name, "")
    steps += [
        Step(
            f"kill-{pod.name}-{task.name}",
            pod.name,
            (task.name,),
            Status.COMPLETE if task.dead else Status.IN_PROGRESS,
            "" if task.dead else reason,
        )
        for task in pod.tasks
    ]
    held = sorted(pod.reservation.resource_ids) if pod.reservation else []
    steps += [Step(f"unreserve-{id_}", pod.name, (), Status.PENDING) for id_ in held]
    steps.append(Step(f"erase-{pod.name}", pod.name, (), Status.PENDING))
    return Phase(pod.name, Strategy.SERIAL, tuple(steps), pod.name in orders.phases)


def leaving_steps(
    service: ServiceSpec,
    spec_of: Callable[[Pod], PodSpec],
    pod: Pod,
    orders: PlanOverrides,
    now: float,
) -> Iterator[Step]:
    """Yield the steps of an instance before it is ended; none if it never ran.

    What runs for ever is wanted only for as long as a task that ends has not.
    """
    if not pod.tasks:
        return
    spec = spec_of(pod)
    named = [(step_name(pod.name, names), names) for names in leave_steps(service, pod)]
    open_ = [
        number
        for number, (name, names) in enumerate(named)
        if (pod.name, name) not in orders.forced and not has_left(spec, pod, names, now)
    ]
    for number, (name, names) in enumerate(named):
        status = Status.COMPLETE
        if any(other >= number for other in open_) and (pod.name, name) not in orders.forced:
            status = single_status(spec, pod, names, LEAVE, now)
        yield Step(name, pod.name, names, status)


def step_name(pod: str, tasks: tuple[str, ...]) -> str:
    """As dcos-commons writes it: `etcd-0:[member]`."""
    return f"{pod}:[{', '.join(tasks)}]"


def _phase(situation: PlanInputs, phase: PhaseSpec, orders: PlanOverrides, run: bool) -> Phase:
    spec = situation.service.pod(phase.pod)
    aim = aim_of(situation, phase, orders, run)
    last = [] if run else last_indexes(situation, phase)
    indexes = [*(index for index in phase.indexes(spec) if index not in last), *last]
    steps = tuple(
        _as_leader(situation, step) if index in last else step
        for index in indexes
        for step in instance_steps(situation, phase, spec, orders, aim, index)
    )
    return Phase(phase.name, phase.strategy, steps, phase.name in orders.phases, phase.passes)


def last_indexes(situation: PlanInputs, phase: PhaseSpec) -> list[int]:
    """Return the instances that a phase of the deploy plan takes after all others, in order."""
    last = map(type_and_index, situation.last)
    return [index for pod_type, index in last if pod_type == phase.pod]


def _as_leader(situation: PlanInputs, step: Step) -> Step:
    """Have a step that waits at the end of its phase say why."""
    if step.message or step.status is not Status.PENDING or step.pod not in situation.leads:
        return step
    return replace(step, message=f"it {leads(situation.leads[step.pod])}, so it is updated last")


def aim_of(situation: PlanInputs, phase: PhaseSpec, orders: PlanOverrides, run: bool) -> Aim:
    """Return what counts as done in the phase; `run` for a plan that is run by an operator."""
    return Aim(situation.target(phase.pod), orders.run_id if run else "", orders.run <= 1)


def instance_steps(
    situation: PlanInputs,
    phase: PhaseSpec,
    spec: PodSpec,
    orders: PlanOverrides,
    aim: Aim,
    index: int,
) -> Iterator[Step]:
    """Yield the steps of the phase for one pod instance of the pod `spec`, in order."""
    instance = f"{phase.pod}-{index}"
    pod = situation.pods.get(instance)
    canary = orders.canaries.get(phase.name)
    deployed: Collection[str] = ()
    if pod is not None and pod.deployed and aim.same_config(pod.deployed):
        deployed = situation.deployed_tasks(pod)
    for tasks in phase.steps_of(spec, index):
        name = step_name(instance, tasks)
        status = step_status(spec, pod, tasks, aim, deployed, situation.now)
        status = _with_turn(situation, instance, tasks, status)
        if (phase.name, name) in orders.forced or (phase.name, name) in orders.done:
            status = Status.COMPLETE
        held = canary is not None and name in canary.held and status is not Status.COMPLETE
        reason = situation.reasons.get(instance, "") if status is not Status.COMPLETE else ""
        yield Step(name, instance, tasks, status, reason, held)


def _serves(situation: PlanInputs, pod: Pod | None) -> bool:
    """Return whether an instance does what it is for."""
    if pod is None or not pod.tasks:
        return False
    launched = any_plan_tasks(situation.service, pod.type, pod.index)
    return serves(situation.spec_of(pod), pod, launched)
