"""Describes the plans that are under way. Their pace comes from the launch times of their tasks."""

from collections.abc import Iterator, Sequence
from itertools import pairwise
from statistics import median

from holdfast.core.instances.data_loss import duration
from holdfast.core.instances.ownership import is_adopting, why_not_ours
from holdfast.core.plans.derive import BUILT_IN, DECOMMISSION, DEPLOY, RECOVERY
from holdfast.core.progress.item import WorkItem
from holdfast.core.records.moves import MovePhase
from holdfast.core.records.plan import AT_WORK, ONE_BY_ONE, Plan, Status, Step
from holdfast.core.records.pods import Task
from holdfast.core.view import View

OVERDUE = 3.0
"""A step that takes so many times as long as usual ends the estimate."""


def plans_under_way(view: View) -> Iterator[WorkItem]:
    """Yield an item for each plan that has begun and has steps left."""
    for plan in view.plans:
        # Recovery keeps the phases of former failures.
        phases = (p for p in plan.phases if plan.name != RECOVERY or p.status != Status.COMPLETE)
        steps = [step for phase in phases for step in phase.steps]
        if plan.name == RECOVERY:
            steps = [step for step in steps if not _rests(view, step.pod)]
        elif plan.name == DEPLOY and is_adopting(view):  # the adoption shows the others
            steps = [step for step in steps if not why_not_ours(view, view.pods.get(step.pod))]
        left = [step for step in steps if step.status is not Status.COMPLETE]
        if left and _has_begun(view, plan, left):
            yield _item(view, plan, steps, left)


def _rests(view: View, name: str) -> bool:
    """Return whether an instance is meant not to serve: it is paused, in maintenance, or
    stopped for a move."""
    pod = view.pods.get(name)
    held = pod.reservation if pod is not None else None
    move = view.moves.get(name)
    if move is not None and move.phase is MovePhase.STOPPED:
        return True
    return name in view.paused or (held is not None and held.hostname in view.upkeep.cordons)


def _has_begun(view: View, plan: Plan, left: Sequence[Step]) -> bool:
    if plan.has_runs:
        log = view.runs.get(plan.name)
        is_open = log is not None and log.latest is not None and not log.latest.ended
        return is_open and not plan.errors
    return plan.name in BUILT_IN or not plan.interrupted or any(s.status in AT_WORK for s in left)


def _item(view: View, plan: Plan, steps: Sequence[Step], left: Sequence[Step]) -> WorkItem:
    kind, title = _kind(view, plan, left)
    done, launches = len(steps) - len(left), _launches(view, plan, steps)
    waits = [view.starting[step.pod] for step in left if step.pod in view.starting]
    since = min((*launches, *waits), default=view.at)
    if plan.has_runs and (run := view.runs[plan.name].latest) is not None:
        since = run.began
    if view.uninstalling is not None:
        since = view.uninstalling.at
    usual = _seconds_per_step(plan, launches, view.at)
    seconds = None
    parts = [f"{done} of {len(steps)} {'instances' if plan.has_runs else 'steps'}"]
    if usual is not None:
        begun = min(view.at - launches[-1], usual) if left[0].status in _LAUNCHED else 0.0
        seconds = usual * len(left) - begun or None
        parts.append(f"{duration(usual)} each")
    if seconds is not None:
        parts.append(f"about {duration(seconds)} left")
    if plan.stopped or plan.status is Status.WAITING:
        parts.append("paused")
    return WorkItem(
        kind=kind,
        name=plan.name.partition("-")[2] if plan.has_runs else plan.name,
        plan=plan.name,
        instance=None,
        since=since,
        text=f"{title}: {', '.join(parts)}",
        done=done,
        total=len(steps),
        rate=1 / usual if usual else None,
        seconds_left=seconds,
    )


_LAUNCHED = (Status.STARTING, Status.STARTED)


def _kind(view: View, plan: Plan, left: Sequence[Step]) -> tuple[str, str]:
    """Return the kind of the work, and its name for people."""
    if view.uninstalling is not None:
        return "uninstall", "uninstall"
    if plan.name == DEPLOY:
        return "deployment", "update" if view.updating else "deployment"
    if plan.name == RECOVERY:
        pods = [view.pods[step.pod] for step in left if step.pod in view.pods]
        if any(pod.home or pod.source for pod in pods):
            return RECOVERY, "restore"
        tasks = (
            task for pod in pods for task in pod.tasks if task.name not in view.service.backups
        )
        has_failed = any(task.failures or task.uncertain for task in tasks)
        return RECOVERY, RECOVERY if has_failed or any(p.replaced for p in pods) else "restart"
    if plan.name == DECOMMISSION:
        return plan.name, plan.name
    if plan.has_runs:
        name = plan.name.partition("-")[2]
        if plan.name in view.service.backups:
            return "backup", f"backup {name}"
        return "test-restore", f"test restore of {name}"
    return "plan", f"plan {plan.name}"


def _launches(view: View, plan: Plan, steps: Sequence[Step]) -> list[float]:
    """Return when this run of the plan launched each step so far, the oldest first."""
    found = []
    for step in steps:
        pod = view.pods.get(step.pod)
        if pod is not None and (step.status is Status.COMPLETE or step.status in _LAUNCHED):
            tasks = (task for task in pod.tasks if task.name in step.tasks)
            own = [task.launched for task in tasks if _is_of_run(view, plan, step, task)]
            found += [min(own)] if own else []
    return sorted(found)


def _is_of_run(view: View, plan: Plan, step: Step, task: Task) -> bool:
    if plan.name == DEPLOY and view.deployed != view.target_id:
        return task.config_id == view.target_id
    if plan.name in BUILT_IN:  # nothing tells whether a complete step was launched just now
        return step.status is not Status.COMPLETE
    if plan.has_runs:
        run = view.runs[plan.name].latest
        return run is not None and task.launched >= run.began
    orders = view.orders.get(plan.name)
    return orders is not None and task.run == orders.run_id


def _seconds_per_step(plan: Plan, launches: Sequence[float], now: float) -> float | None:
    """Return the usual time of a step, if the steps follow each other and keep that pace."""
    in_turn = all(phase.strategy in ONE_BY_ONE for phase in plan.phases) and (
        plan.strategy in ONE_BY_ONE or len(plan.phases) == 1
    )
    if len(launches) < 2 or not in_turn or plan.status in (Status.WAITING, Status.DELAYED):
        return None
    usual = median(later - earlier for earlier, later in pairwise(launches))
    return usual if usual > 0 and now - launches[-1] <= OVERDUE * usual else None
