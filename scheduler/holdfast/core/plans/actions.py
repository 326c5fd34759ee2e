"""Decides the next action for one pod instance: start tasks, stop tasks, or wait.

A plan step names some tasks of an instance, which must reach their goal (RUNNING, FINISH or ONCE).
`next_action` compares these tasks with the record of the instance (`Pod`), and changes nothing.
The caller carries the action out, and asks again when the record has changed.

The main rule is that live tasks which are in the way stop before anything starts. For example,
after a change of the command of `server`, the first action stops `server`. The second action waits
until Mesos reports the end of the task. The third action starts `server` again.

Tasks with the goal FINISH or ONCE are *one-off* tasks. A *definition* is one version of svc.yml,
and a *run* is one execution of a backup or of a custom plan. A task is `live` if it runs or is
about to, and `uncertain` if it may still run on an unreachable agent. A live task with a
`stop_cause` is being killed.
"""

from collections.abc import Iterable, Sequence
from dataclasses import dataclass, replace
from functools import lru_cache

from holdfast.core.launch.executor_release import describe_missing_features
from holdfast.core.plans.older_executor import MissingFeatures, missing_executor_features
from holdfast.core.records.causes import RESIZE_CODES, Cause, CauseCode, has_code
from holdfast.core.records.pods import Pod
from holdfast.core.records.step_status import (
    StepAim,
    is_delayed,
    is_done,
    is_done_without_launch,
    is_under_way,
)
from holdfast.core.records.task_records import Task
from holdfast.core.tasks.cause import describe_failures
from holdfast.mesos.messages import TaskState
from holdfast.service.changes import executor_changed
from holdfast.service.model import Goal, PodSpec

NEW_CONFIGURATION = Cause(CauseCode.NEW_CONFIGURATION, "the pod gets a new configuration")
"""Why all tasks of an instance stop when the instance needs a new executor."""

TASK_REMOVED = Cause(CauseCode.TASK_REMOVED, "svc.yml has no such task any more")
"""Why a task stops that the new definition of the pod does not have."""

RELAUNCH = Cause(CauseCode.RELAUNCH, "it is being restarted")
"""Why a live task stops that a plan step launches again."""

FOR_BACKUP = Cause(CauseCode.FOR_BACKUP, "its volumes are backed up while it is stopped")
"""Why the other tasks stop before a backup that needs a stopped instance."""


@dataclass(frozen=True, slots=True)
class StartTasks:
    """The action that launches tasks as soon as an offer fits."""

    tasks: tuple[str, ...]
    """The names of the tasks."""
    join: bool = False
    """Whether the tasks join the running executor. Otherwise a new executor starts, with the
    complete reservation of the instance."""
    waits_for: str = "an offer fits"
    """The end of the sentence "it waits until ...", which operators see until the launch."""
    has_idle_reservation: bool = False
    """Whether nothing runs on the instance's reservation, so that its agent should offer it."""


@dataclass(frozen=True, slots=True)
class StopTasks:
    """The action that kills live tasks."""

    tasks: tuple[str, ...]
    """The names of the tasks."""
    reason: Cause
    """Why the tasks stop. It is stored with each task."""


@dataclass(frozen=True, slots=True)
class KeepWaiting:
    """The action that does nothing, because no task can start or stop yet."""

    reason: str
    """The explanation for operators."""
    until: float | None = None
    """When the wait ends, in seconds since the epoch. None if that is not known."""


NextAction = StartTasks | StopTasks | KeepWaiting | None
"""The next action. None means that all tasks have reached their goal, or are on their way."""


@dataclass(frozen=True, slots=True)
class PlanWork:
    """The tasks of one instance that a plan step must bring to their goal."""

    spec: PodSpec
    """The pod in the definition that the tasks must run with."""
    tasks: tuple[str, ...]
    """The names of the tasks. `spec` may lack some of them."""
    aim: StepAim
    """Says under which definition, and in which run of a plan, a task counts as done."""
    is_recovery: bool = False
    """Whether the work belongs to the plan `recovery` or `decommission`. These plans need their
    tasks to run now. For other plans it is enough that a task has reached its goal once."""
    restart_cause: Cause | None = None
    """Why the tasks must restart even if they run correctly, for example to resize a volume."""

    @property
    def defined_tasks(self) -> tuple[str, ...]:
        """The names in `tasks` that `spec` has. The keys of `spec.set_ids` are all its tasks."""
        # This is read for each instance of a deployment, and `filter` is cheaper than a loop.
        return tuple(filter(self.spec.set_ids.__contains__, self.tasks))

    def is_pending_restart(self, stop: StopTasks) -> bool:
        """Return whether `stop` is the stop that `restart_cause` asks for."""
        return has_code(self.restart_cause, stop.reason.code)


def next_action(
    work: PlanWork, pod: Pod | None, launched_as: PodSpec | None, now: float
) -> NextAction:
    """Return the next action for the work, or None if all of the work is under way or done.

    `pod` is None if the instance has no record yet. `launched_as` is the pod in the definition that
    its tasks were launched with, or None if it has no tasks.

    The first case that applies decides:

    1. The instance has no tasks yet: start them.
    2. A task may run on an unreachable agent: wait for that agent.
    3. No task needs a launch: do nothing, unless the work asks for a restart.
    4. The running executor is too old for all tasks that need a launch: wait.
    5. Live tasks are in the way: stop them, and wait for their end.
    6. Otherwise start the tasks.
    """
    if pod is not None and pod.tasks_counted_as_done and not work.is_recovery:
        work = _without_spared_tasks(work, pod)
    if pod is None or not pod.tasks:
        tasks = work.defined_tasks
        return _start_action(work, pod, tasks, now) if tasks else None
    if any(task.uncertain for task in pod.tasks):
        return _action_while_unreachable(work, pod, now)

    to_launch = [name for name in work.defined_tasks if not _is_settled(work, pod.task(name), name)]
    if not to_launch:
        if work.restart_cause:
            return _stop_action(_tasks_to_restart(work, pod), work.restart_cause)
        return None

    # An executor outlives an upgrade of the scheduler, so it may lack features that a task needs.
    missing = missing_executor_features(
        pod, launched_as, work.spec, to_launch, work.aim.run, work.is_recovery
    )
    to_launch = [name for name in to_launch if name not in missing.blocked_tasks]
    if not to_launch:
        blocked = ", ".join(missing.blocked_tasks)
        why = describe_missing_features(pod, missing.features)
        return KeepWaiting(f"{blocked} cannot start, because {why}")

    before_launch = _action_before_launch(work, pod, launched_as, to_launch, missing)
    if before_launch is not None:
        return before_launch
    # A task that is still live here is being killed. Its next launch waits for its end.
    for name in to_launch:
        task = pod.task(name)
        if task is not None and task.live:
            return _wait_for_kills(pod)
    return _start_action(work, pod, tuple(to_launch), now)


def _without_spared_tasks(work: PlanWork, pod: Pod) -> PlanWork:
    """Return the work without the tasks that count as done although they have no record.

    The result of such a task is already in the volumes, for example after a restore.
    """
    done_without_launch = [
        name
        for name in work.defined_tasks
        if is_done_without_launch(work.spec.task(name), pod, work.aim)
    ]
    remaining = tuple(
        name for name in work.tasks if pod.task(name) or name not in done_without_launch
    )
    return replace(work, tasks=remaining)


def _is_settled(work: PlanWork, task: Task | None, name: str) -> bool:
    """Return whether the task needs no launch, because it is at its goal or on its way there."""
    if task is None:
        return False
    task_spec = work.spec.task(name)
    if not work.is_recovery:
        return is_done(task_spec, task, work.aim) or is_under_way(task, work.aim)
    # For recovery, a server must be live now. A one-off task may also have finished.
    is_one_off = task_spec.goal is not Goal.RUNNING
    if is_one_off and work.aim.run and task.plan_run != work.aim.run:
        return False  # Another plan has launched the task, so this plan must launch it again.
    if task.live and task.stop_cause is None:
        return True
    return is_one_off and task.goal_reached_under is not None


def _tasks_to_restart(work: PlanWork, pod: Pod) -> list[Task]:
    """Return the live tasks that the restart for `work.restart_cause` stops.

    A resize stops all tasks, because no task may use a volume while it is resized. The caller
    still checks whether a one-off task may be interrupted.
    """
    live_tasks = [task for task in pod.tasks if task.live]
    tasks_of_work = [task for task in live_tasks if task.name in work.defined_tasks]
    is_resize = work.restart_cause is not None and work.restart_cause.code in RESIZE_CODES
    return live_tasks if tasks_of_work and is_resize else tasks_of_work


def _wait_for_kills(pod: Pod) -> KeepWaiting:
    """Return the wait for tasks that are being killed, with the first message that one has."""
    text = "its tasks are being stopped"
    for task in pod.tasks:
        if task.live and task.stop_cause and task.message.text:
            return KeepWaiting(f"{text}: {task.message.text}")
    return KeepWaiting(text)


# -- live tasks that are in the way of a launch ---------------------------------------------------


def _action_before_launch(
    work: PlanWork,
    pod: Pod,
    launched_as: PodSpec | None,
    to_launch: Sequence[str],
    missing: MissingFeatures,
) -> StopTasks | KeepWaiting | None:
    """Return the action for live tasks that must end before the tasks `to_launch` can start.

    If the instance needs a new executor, all of its tasks stop. Otherwise the first of five
    narrower reasons decides which tasks stop. Return None if no further task must be stopped.
    """
    executor_differs = (
        launched_as is not None and pod.has_live_tasks and _executor_differs(launched_as, work.spec)
    )
    if executor_differs:
        return _stop_for_new_executor(work, pod, to_launch, NEW_CONFIGURATION)
    if missing.restarts_instance:
        text = f"its definition needs a later executor ({', '.join(missing.features)})"
        cause = Cause(CauseCode.NEW_CONFIGURATION, text)
        return _stop_for_new_executor(work, pod, to_launch, cause)

    live_tasks = [task for task in pod.tasks if task.live]
    if not live_tasks:
        return None
    return (
        _stop_removed_tasks(work, live_tasks)
        or _stop_for_relaunch(live_tasks, to_launch)
        or _stop_for_backup(work, live_tasks, to_launch)
        or _stop_after_essential_failure(work, pod, to_launch)
        or _stop_for_resource_sets(work, live_tasks, to_launch)
    )


def _stop_for_new_executor(
    work: PlanWork, pod: Pod, to_launch: Sequence[str], cause: Cause
) -> StopTasks | KeepWaiting | None:
    """Return the stop of all live tasks, so that a new executor can start.

    A one-off task that prepares or migrates data finishes first, unless the task itself must be
    launched again. If it were stopped halfway, it could leave data that nothing can use.
    """
    for task in pod.tasks:
        # `ends` is true for a one-off task. Without a `plan_run`, the deploy plan or recovery has
        # launched it. A paused task only sleeps.
        prepares_data = work.spec.ends(task.name) and not task.plan_run and not task.paused
        if prepares_data and task.name not in to_launch and is_under_way(task, work.aim):
            return KeepWaiting(
                f"{task.name} is preparing data and must finish first. To stop it anyway, type"
                f" `holdfast pod restart {pod.name}`"
            )
    return _stop_action([task for task in pod.tasks if task.live], cause)


def _stop_removed_tasks(work: PlanWork, live_tasks: Sequence[Task]) -> StopTasks | None:
    """Return the stop of the tasks that `work.spec` does not have."""
    removed = [task for task in live_tasks if task.name not in work.spec.set_ids]
    return _stop_action(removed, TASK_REMOVED)


def _stop_for_relaunch(live_tasks: Sequence[Task], to_launch: Sequence[str]) -> StopTasks | None:
    """Return the stop of the previous launches of the tasks `to_launch`."""
    return _stop_action([task for task in live_tasks if task.name in to_launch], RELAUNCH)


def _stop_for_backup(
    work: PlanWork, live_tasks: Sequence[Task], to_launch: Sequence[str]
) -> StopTasks | KeepWaiting | None:
    """Return the stop of all other tasks, if the work is a backup that needs a stopped instance."""
    plan_name = work.aim.run.rpartition("/")[0]  # A run is named PLAN/NUMBER.
    if not work.spec.stops_for(plan_name):
        return None
    other_tasks = [task for task in live_tasks if task.name not in to_launch]
    for task in other_tasks:
        # A one-off task may have started since the backup chose this instance.
        if work.spec.ends(task.name) and not task.paused and not task.stop_cause:
            return KeepWaiting(f"a stop for its backup would break off its task {task.name}")
    return _stop_action(other_tasks, FOR_BACKUP)


def _stop_after_essential_failure(
    work: PlanWork, pod: Pod, to_launch: Sequence[str]
) -> StopTasks | None:
    """Return the stop of the work's other tasks, if recovery launches an essential task again.

    When an essential task fails, the other tasks of its instance restart with it. A task that was
    launched after the failure needs no restart.
    """
    if not work.is_recovery:
        return None
    essential = [name for name in to_launch if work.spec.task(name).essential]
    if not essential:
        return None
    # `since` is when a task entered its current state, which here is its failure.
    failed_at = max((task.since for task in pod.tasks if task.name in essential), default=0.0)
    older_tasks = [
        task
        for task in pod.tasks
        if task.live and task.name in work.tasks and task.launched_at <= failed_at
    ]
    text = f"essential task {essential[0]} failed"
    return _stop_action(older_tasks, Cause(CauseCode.ESSENTIAL_FAILED, text, essential[0]))


def _stop_for_resource_sets(
    work: PlanWork, live_tasks: Sequence[Task], to_launch: Sequence[str]
) -> StopTasks | None:
    """Return the stop of other tasks that run on a resource set which the launch needs.

    A resource set is a named share of the instance's reservation. One task uses it at a time.
    """
    set_ids = work.spec.set_ids  # The id of each task's resource set, by the task's name.
    needed_sets = {set_ids[name] for name in to_launch}
    occupants = [
        task
        for task in live_tasks
        if task.name not in to_launch and set_ids.get(task.name) in needed_sets
    ]
    if not occupants:
        return None
    text = f"its resources are needed by {to_launch[0]}"
    return _stop_action(occupants, Cause(CauseCode.RESOURCES_NEEDED, text))


def _stop_action(tasks: Iterable[Task], reason: Cause) -> StopTasks | None:
    """Return the stop of the tasks that are not being killed yet, or None if there are none."""
    names = tuple(task.name for task in tasks if task.stop_cause is None)
    return StopTasks(names, reason) if names else None


def _executor_differs(launched_as: PodSpec, spec: PodSpec) -> bool:
    """Return whether `spec` needs another executor than `launched_as`."""
    if launched_as is spec:
        return False
    return _cached_executor_differs(_SpecByIdentity(launched_as), _SpecByIdentity(spec))


@dataclass(frozen=True, slots=True, eq=False)
class _SpecByIdentity:
    """A cache key that compares by identity. To hash or compare a `PodSpec` costs too much."""

    spec: PodSpec
    """The key holds the object, so that no other object can get its `id`."""

    def __hash__(self) -> int:
        return id(self.spec)

    def __eq__(self, other: object) -> bool:
        return isinstance(other, _SpecByIdentity) and other.spec is self.spec


@lru_cache(maxsize=64)
def _cached_executor_differs(old: _SpecByIdentity, new: _SpecByIdentity) -> bool:
    """Compare the executors once. An update asks the same question for each instance."""
    return executor_changed(old.spec, new.spec)


# -- launches -------------------------------------------------------------------------------------


def _action_while_unreachable(work: PlanWork, pod: Pod, now: float) -> NextAction:
    """Return the action for an instance with a task that may run on an unreachable agent.

    The instance starts again only when its complete reservation is offered. Mesos offers nothing
    that is in use, so that offer proves that the task has ended.
    """
    if pod.has_live_tasks:
        return KeepWaiting("one of its tasks is on an unreachable agent")
    tasks = tuple(n for n in work.defined_tasks if not _is_settled(work, pod.task(n), n))
    if not tasks:
        return None
    backoff = _wait_for_backoff(work, pod, tasks, now)
    if backoff is not None:
        return backoff
    return StartTasks(tasks, waits_for=_describe_awaited_agent(pod))


def _describe_awaited_agent(pod: Pod) -> str:
    """Return `StartTasks.waits_for` for an instance whose tasks are unreachable or lost."""
    reservation = pod.reservation
    host = reservation.hostname if reservation else "?"
    if any(task.uncertain and task.message.code is CauseCode.BACK_AS_ANOTHER for task in pod.tasks):
        return f"agent {host}, which is back with another id, offers its volumes again"
    if any(task.state is TaskState.UNREACHABLE for task in pod.tasks):
        has_data = reservation and reservation.volumes
        state = "has its data and is unreachable" if has_data else "is unreachable"
        return f"agent {host}, which {state}, is back"
    return f"agent {host}, whose tasks Mesos lost, offers the reservation again"


def _start_action(
    work: PlanWork, pod: Pod | None, tasks: tuple[str, ...], now: float
) -> StartTasks | KeepWaiting:
    """Return the start of the tasks, or a wait for their backoff or for other tasks to end."""
    if pod is None:
        return StartTasks(tasks)
    if work.is_recovery:
        # Essential tasks do not wait for the backoff of a task that is not essential.
        startable = [
            name
            for name in tasks
            if work.spec.task(name).essential or not _is_in_backoff(work, pod.task(name), now)
        ]
        tasks = tuple(startable) or tasks
    backoff = _wait_for_backoff(work, pod, tasks, now)
    if backoff is not None:
        return backoff
    # Without a reservation any agent will do. With one, the message names the awaited agent.
    if pod.reservation is None:
        return StartTasks(tasks)

    host = pod.reservation.hostname
    if pod.drained:
        return StartTasks(tasks, waits_for=f"agent {host}, which Mesos drained, is reactivated")
    if not pod.has_live_tasks:
        awaited = f"agent {host} offers its reservation again"
        return StartTasks(tasks, waits_for=awaited, has_idle_reservation=True)
    # The executor runs, so the tasks join it. But first the tasks that are being killed must end.
    for task in pod.tasks:
        if task.live and task.stop_cause and not _is_hanging_backup(work, task, now):
            return KeepWaiting("other tasks of it are being stopped")
    return StartTasks(tasks, join=True, waits_for=f"agent {host} offers its resources again")


def _is_hanging_backup(work: PlanWork, task: Task, now: float) -> bool:
    """Return whether a killed backup task has not ended in time, so that no start waits for it.

    In a backup task that is being killed, `backoff_ends_at` has another meaning than usual. It is
    the time until which other tasks wait for the task's end, or 0 if no such time is set.
    """
    is_backup = any(spec.name == task.name and spec.backup for spec in work.spec.tasks)
    return is_backup and bool(task.plan_run) and 0.0 < task.backoff_ends_at <= now


def _is_in_backoff(work: PlanWork, task: Task | None, now: float) -> bool:
    """Return whether the task has failed, and the pause before its next launch is not over."""
    return task is not None and is_delayed(task, work.aim, now)


def _wait_for_backoff(
    work: PlanWork, pod: Pod, names: Iterable[str], now: float
) -> KeepWaiting | None:
    """Return the wait for the longest backoff among the tasks, or None if no task has a backoff.

    The tasks are launched together, so they wait for each other.
    """
    delayed = []
    for name in names:
        task = pod.task(name)
        if task is not None and is_delayed(task, work.aim, now):
            delayed.append(task)
    if not delayed:
        return None
    latest = max(delayed, key=lambda task: task.backoff_ends_at)
    return KeepWaiting(
        f"{describe_failures(latest)} and is retried after a pause", latest.backoff_ends_at
    )
