"""Decides which plan may work on which tasks of a pod instance."""

from collections.abc import Container, Mapping, Sequence, Set
from dataclasses import dataclass
from functools import lru_cache

from holdfast.core.disruption.gate import Action
from holdfast.core.instances.availability import has_arrived
from holdfast.core.instances.pod_plans import LEAVE, replace_steps
from holdfast.core.instances.requirement import Reason, Requirement
from holdfast.core.plans.actions import Start, Stop, Work
from holdfast.core.plans.derive import (
    BUILT_IN,
    DECOMMISSION,
    DEPLOY,
    RECOVERY,
    paused_recovery,
    paused_words,
    step_name,
)
from holdfast.core.plans.progress import Share
from holdfast.core.records.causes import RESIZES, CauseCode
from holdfast.core.records.kept_kind import fitted
from holdfast.core.records.ledger import Ledger
from holdfast.core.records.lost_definition import UNCONFIRMED, is_lost
from holdfast.core.records.overrides import PlanOverrides
from holdfast.core.records.plan import AT_WORK, UNDER_WAY, Phase, Plan, Status, Step
from holdfast.core.records.pods import Pod
from holdfast.core.records.step_status import Aim, planned_tasks, turn_status
from holdfast.core.records.turns import is_check
from holdfast.service.instance_names import type_and_index
from holdfast.service.model import PodSpec, Strategy

_no_orders = lru_cache(maxsize=64)(PlanOverrides)

Need = tuple[str, str]
"""A `task` or a resource `set` of the pod instance, by name."""


@dataclass(frozen=True, slots=True)
class Job:
    """The work a step of a plan has with a pod instance."""

    index: int
    config_id: str
    work: Work
    parameters: Mapping[str, str]
    leaves: bool = False
    """Whether it is what the instance runs before it goes for good."""
    anew: bool = False
    """Whether its new volumes are yet to be filled, so that recovery also brings updates."""

    @property
    def backs_up(self) -> bool:
        """Whether it makes a backup of the instance."""
        tasks = (self.work.spec.task(name) for name in self.work.known)
        run = self.work.aim.run
        return bool(run) and not is_check(run) and any(task.backup is not None for task in tasks)

    @property
    def leaves_servers_alone(self) -> bool:
        """Whether it is a backup for which no server stops or starts."""
        return self.backs_up and not self.work.spec.stops_for(self.work.aim.run.rpartition("/")[0])

    def action(self, stop: Stop) -> Action:
        """Return the row of the gate's table that applies to a stop for this job."""
        if self.leaves:
            return Action.DECOMMISSION_STEP
        if self.anew and stop.reason.code is CauseCode.NEW_CONFIGURATION:
            return Action.UPDATE_OF_REPLACEMENT
        if stop.reason.code in RESIZES:
            return Action.RESIZE
        if self.work.recovers:
            return Action.PENDING_RESTART if self.work.restarts_by(stop) else Action.RECOVERY
        if stop.reason.code is CauseCode.FOR_BACKUP:
            return Action.BACKUP
        return Action.PLAN if self.work.aim.run else Action.UPDATE

    def wanted(self, name: str, start: Start) -> Requirement:
        return Requirement(
            name,
            self.work.spec,
            self.index,
            self.config_id,
            start.tasks,
            start.join,
            None if self.work.recovers and not self.work.aim.run else self.work.aim.run,
            self.parameters,
        )


def jobs_of(ledger: Ledger, name: str, shares: Sequence[Share]) -> list[Job]:
    """Return what the plans want of a pod instance, in the order of their claims on it.

    What one plan is starting or stopping is not touched by another, nor the resource set of
    a task that runs to its end. A plan of the operator's that needs what recovery needs, in
    order to launch it itself, goes first: otherwise they would undo each other's work.
    """
    # Recovery may still have to restart what is under way.
    open_ = [
        (plan, step)
        for plan, steps in shares
        for step in steps
        if plan.name == RECOVERY or step.status not in UNDER_WAY
    ]
    if not open_:
        return []
    pod_type, index = type_and_index(name)
    spec, pod = ledger.service.pod(pod_type), ledger.pods.get(name)
    sets = spec.set_ids
    anew = is_recoverys(ledger, name)
    tasks = pod.tasks if pod is not None else ()
    coming = {t.name for t in tasks if t.live and not has_arrived(ledger, pod_type, t)}
    claimed = _claims(spec, pod, sets, anew, shares, coming)
    needs = {
        id(step): {("task", task) for task in _involved(spec, plan, step)}
        | {("set", sets[task]) for task in step.tasks if task in sets}
        for plan, step in open_
    }
    recovering = {key for plan, step in open_ if plan.name == RECOVERY for key in needs[id(step)]}

    def rank(entry: tuple[Plan, Step]) -> int:
        plan, step = entry
        if plan.name in BUILT_IN:
            return 0 if plan.name == DEPLOY else 2
        if is_check(f"{plan.name}/"):  # somebody waits for it, and a server may never start
            return 1
        return 1 if recovering & needs[id(step)] else 3

    return [
        _job(ledger, pod_type, index, pod, anew, plan.name, step)
        for plan, step in sorted(open_, key=rank)
        if all(claimed.get(key, plan.name) == plan.name for key in needs[id(step)])
    ]


def turn_shares(ledger: Ledger, pod: Pod) -> list[Share]:
    """Return what the tasks of backups are to do in an instance, as plans of one step."""
    shares: list[Share] = []
    spec = ledger.spec_of(pod)
    for turn in ledger.turns.get(pod.name, {}).values():
        task = pod.task(turn.task)
        if turn is not ledger.turn_of(pod.name, turn.task) or (task and turn.is_over(task)):
            continue
        status = turn_status(spec, pod, turn.task, turn.run)
        step = Step(step_name(pod.name, (turn.task,)), pod.name, (turn.task,), status)
        phase = Phase(pod.type, Strategy.SERIAL, (step,))
        shares.append((Plan(turn.plan, Strategy.SERIAL, (phase,)), (step,)))
    return shares


def paused_by(shares: Sequence[Share]) -> Reason | None:
    """Return which plan has work with a pod instance and is paused; None when none is."""
    for plan, _ in shares:
        for phase in plan.phases if plan.name in BUILT_IN else ():
            stopped = plan.interrupted or phase.interrupted
            if stopped and any(step.status is not Status.COMPLETE for step in phase.steps):
                names = (plan.name,) if plan.interrupted else (plan.name, phase.name)
                return Reason(paused_words(names))
    return None


def recovery_pause(ledger: Ledger, name: str) -> str | None:
    """Return what holds up the recovery of a pod instance, in words; None if nothing does."""
    paused = paused_recovery(ledger.orders.get(RECOVERY), name)
    return paused_words(paused) if paused else unconfirmed(ledger, ledger.pods.get(name))


def unconfirmed(ledger: Ledger, pod: Pod | None) -> str | None:
    """Return why no server of the instance may start after a rebuild; None if one may."""
    orders = ledger.orders.get(DEPLOY)
    is_paused = orders is not None and orders.interrupted
    return UNCONFIRMED if is_paused and _has_lost_definition(ledger, pod) else None


def _has_lost_definition(ledger: Ledger, pod: Pod | None) -> bool:
    return pod is not None and bool(pod.tasks) and is_lost(ledger.spec_of(pod))


def is_recoverys(ledger: Ledger, name: str) -> bool:
    """Return whether recovery alone works on the instance: its new volumes are yet to be filled."""
    return bool(replace_steps(ledger.service, ledger.pods.get(name)))


def _involved(spec: PodSpec, plan: Plan, step: Step) -> Sequence[str]:
    """Return the tasks of a step, and those that must not run beside them."""
    return [task.name for task in spec.tasks] if spec.stops_for(plan.name) else step.tasks


def _claims(
    spec: PodSpec,
    pod: Pod | None,
    sets: Mapping[str, str],
    anew: bool,
    shares: Sequence[Share],
    coming: Set[str],
) -> dict[Need, str]:
    """Return which plan is at work on what of an instance, given its share in each.

    `sets` are the resource sets that its tasks run on, `coming` those tasks that have yet
    to reach their goal. If it is made `anew`, recovery alone works on it.
    """
    claimed: dict[Need, str] = {}
    ending = {
        task.name
        for task in (pod.tasks if pod else ())
        if task.live and task.name in sets and spec.ends(task.name)
    }
    for plan, steps in sorted(shares, key=lambda entry: entry[0].name == RECOVERY):
        if plan.name == DEPLOY:
            for step in _later(plan, steps, coming):
                for task in step.tasks:
                    claimed.setdefault(("task", task), plan.name)
        for step in plan.steps() if plan.name == RECOVERY or not anew else ():
            if step.status is Status.STARTING or (step.status is Status.PREPARED and step in steps):
                for task in _involved(spec, plan, step):
                    claimed.setdefault(("task", task), plan.name)
            if step.status in UNDER_WAY:
                for task in _involved(spec, plan, step) if spec.stops_for(plan.name) else ():
                    claimed.setdefault(("task", task), plan.name)
                for task in ending.intersection(step.tasks):
                    claimed.setdefault(("set", sets[task]), plan.name)
    return claimed


def _job(
    ledger: Ledger,
    pod_type: str,
    index: int,
    pod: Pod | None,
    anew: bool,
    plan: str,
    step: Step,
) -> Job:
    recovers = plan in (RECOVERY, DECOMMISSION)
    # No update comes to an instance that only this plan uses.
    alone = plan in ledger.triggers and not planned_tasks(ledger.service, pod_type, index)
    lost = plan == RECOVERY and _has_lost_definition(ledger, pod) and not unconfirmed(ledger, pod)
    config_id = ledger.config_for(pod, may_move=plan == DEPLOY or anew or alone or lost)
    orders = ledger.orders.get(plan) or _no_orders(plan)
    is_run = plan not in BUILT_IN
    run = LEAVE if plan == DECOMMISSION else orders.run_id if is_run else ""
    parameters = orders.parameters if is_run else {}
    turn = ledger.turn_of(step.pod, step.tasks[0]) if is_run and step.tasks else None
    if turn is not None and turn.plan == plan:
        run, parameters = turn.run, turn.parameters
    aim = Aim(ledger.configs.asks_the_same(pod_type, config_id), run, orders.run <= 1)
    spec = fitted(ledger, ledger.configs[config_id].pod(pod_type), f"{pod_type}-{index}")
    restart = pod.restart if pod is not None and plan == RECOVERY and not anew else None
    work = Work(spec, step.tasks, aim, recovers, restart)
    return Job(index, config_id, work, parameters, plan == DECOMMISSION, anew)


def _later(plan: Plan, candidates: Container[Step], coming: Set[str]) -> list[Step]:
    """Return the steps whose turn comes after one of their instance that is at work.

    Recovery must not be before them. A step is at work until its tasks, which are `coming`, reach
    their goal, also when the plan wants something else of them by now.
    """
    later = []
    for phase in plan.phases:
        at_work: set[str] = set()
        for step in phase.steps:
            if step.pod in at_work and step.status is not Status.COMPLETE:
                later.append(step)
            is_next = step in candidates and step.status in AT_WORK
            if is_next or not coming.isdisjoint(step.tasks):
                at_work.add(step.pod)
    return later
