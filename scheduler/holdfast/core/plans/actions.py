"""Decides the next action for one pod instance. Pure: a record and some work in, one action out."""

from collections.abc import Iterable
from dataclasses import dataclass, replace
from functools import lru_cache

from holdfast.core.launch.executor_release import lacks_in_words
from holdfast.core.plans.older_executor import Lack, executor_lack
from holdfast.core.records.causes import RESIZES, Cause, CauseCode, has_code
from holdfast.core.records.pods import Pod, Task
from holdfast.core.records.step_status import Aim, is_delayed, is_done, is_spared, is_under_way
from holdfast.core.tasks.cause import how_failed
from holdfast.mesos.messages import TaskState
from holdfast.service.changes import executor_changed
from holdfast.service.model import Goal, PodSpec

NEW_CONFIGURATION = Cause(CauseCode.NEW_CONFIGURATION, "the pod gets a new configuration")
TASK_REMOVED = Cause(CauseCode.TASK_REMOVED, "svc.yml has no such task any more")
RELAUNCH = Cause(CauseCode.RELAUNCH, "it is being restarted")
FOR_BACKUP = Cause(CauseCode.FOR_BACKUP, "its volumes are backed up while it is stopped")


@dataclass(frozen=True, slots=True)
class Start:
    """Launch these tasks as soon as an offer fits. `waits_for` ends "it waits until ...".

    `join` them to the executor that runs; otherwise a new one starts, with the whole reservation.
    """

    tasks: tuple[str, ...]
    join: bool = False
    waits_for: str = "an offer fits"


@dataclass(frozen=True, slots=True)
class Stop:
    """Kill these live tasks before anything else."""

    tasks: tuple[str, ...]
    reason: Cause


@dataclass(frozen=True, slots=True)
class Wait:
    """Nothing can be done yet. `until` is a time in seconds since the epoch, when it is known."""

    reason: str
    until: float | None = None


Move = Start | Stop | Wait | None


@dataclass(frozen=True, slots=True)
class Work:
    """Some tasks of a pod instance that a plan wants brought to their goal.

    `spec` is the pod under the configuration they should have. The work of the recovery plan is
    about what runs, not about what was reached once (`recovers`). `restart` says why tasks that
    run as they should are restarted all the same.
    """

    spec: PodSpec
    tasks: tuple[str, ...]
    aim: Aim
    recovers: bool = False
    restart: Cause | None = None

    @property
    def known(self) -> tuple[str, ...]:
        """The tasks that the pod has under that configuration."""
        return tuple(filter(self.spec.set_ids.__contains__, self.tasks))

    def restarts_by(self, move: Move) -> bool:
        """Return whether the move is the stop that `restart` asks for."""
        return isinstance(move, Stop) and has_code(self.restart, move.reason.code)


def next_move(work: Work, pod: Pod | None, former: PodSpec | None, now: float) -> Move:
    """Return the next move for the work; None when all of it is under way or done.

    `former` is the pod as its live tasks were launched.
    """
    if pod is not None and pod.spared and not work.recovers:
        # They have no record, but their work is in the data, as after a restore.
        spared = [n for n in work.known if is_spared(work.spec.task(n), pod, work.aim)]
        work = replace(work, tasks=tuple(n for n in work.tasks if pod.task(n) or n not in spared))
    if pod is None or not pod.tasks:
        return _start(work, pod, work.known, now) if work.known else None
    if any(task.uncertain for task in pod.tasks):
        return _unreachable(work, pod, now)
    open_ = [name for name in work.known if not _is_settled(work, pod.task(name), name)]
    if not open_ and work.restart:
        return _stop(_ended_by_restart(work, pod), work.restart)
    if not open_:
        return None
    lack = executor_lack(pod, former, work.spec, open_, work.aim.run, work.recovers)
    open_ = [name for name in open_ if name not in lack.held]
    if not open_:
        held = ", ".join(lack.held)
        return Wait(f"{held} cannot start, because {lacks_in_words(pod, lack.features)}")
    in_the_way = _in_the_way(work, pod, former, open_, lack)
    if in_the_way:
        return in_the_way
    if any((task := pod.task(name)) and task.live for name in open_):
        messages = (task.message.text for task in pod.tasks if task.live and task.stopping)
        hanging = next(filter(None, messages), "")
        return Wait(f"its tasks are being stopped{hanging and f': {hanging}'}")
    return _start(work, pod, tuple(open_), now)


def _ended_by_restart(work: Work, pod: Pod) -> list[Task]:
    """Return the tasks that the pending restart stops.

    A volume is resized only when no task uses it. The gate decides whether one-off tasks may stop.
    """
    live = [task for task in pod.tasks if task.live]
    own = [task for task in live if task.name in work.known]
    resizes = work.restart is not None and work.restart.code in RESIZES
    return live if own and resizes else own


def _executor_changed(former: PodSpec, spec: PodSpec) -> bool:
    return former is not spec and _compared(_Same(former), _Same(spec))


@dataclass(frozen=True, slots=True, eq=False)
class _Same:
    """A key of a cache. To hash or compare a whole pod would cost too much."""

    spec: PodSpec

    def __hash__(self) -> int:
        return id(self.spec)

    def __eq__(self, other: object) -> bool:
        return isinstance(other, _Same) and other.spec is self.spec


@lru_cache(maxsize=64)
def _compared(former: _Same, new: _Same) -> bool:
    """An update asks the same of each instance."""
    return executor_changed(former.spec, new.spec)


def _is_settled(work: Work, task: Task | None, name: str) -> bool:
    """Nothing is to be done for the task now: it is where it should be, or on the way."""
    if task is None:
        return False
    if work.recovers:
        done = work.spec.task(name).goal is not Goal.RUNNING and task.reached is not None
        if not work.aim.run:
            return (task.live and task.stopping is None) or done
        of_run = task.run == work.aim.run or work.spec.task(name).goal is Goal.RUNNING
        return of_run and ((task.live and task.stopping is None) or done)
    return is_done(work.spec.task(name), task, work.aim) or is_under_way(task, work.aim)


def _in_the_way(
    work: Work, pod: Pod, former: PodSpec | None, open_: Iterable[str], lack: Lack
) -> Stop | Wait | None:
    """Return the live tasks that must go before the open ones can be launched.

    One that prepares or migrates data, and may go on as it is, is waited for: stopped halfway, it
    could leave data that nothing can use.
    """
    opened = list(open_)
    changed = former is not None and pod.has_live_tasks and _executor_changed(former, work.spec)
    if changed or lack.restarts:
        for task in pod.tasks:
            ends = work.spec.ends(task.name) and not (task.run or task.paused)
            if ends and task.name not in opened and is_under_way(task, work.aim):
                return Wait(
                    f"{task.name} is preparing data and must finish first. To stop it anyway, type"
                    f" `holdfast pod restart {pod.name}`"
                )
        text = f"its definition needs a later executor ({', '.join(lack.features)})"
        cause = NEW_CONFIGURATION if changed else Cause(CauseCode.NEW_CONFIGURATION, text)
        return _stop([t for t in pod.tasks if t.live], cause)
    has = work.spec.set_ids
    gone = [t for t in pod.tasks if t.live and t.stopping is None and t.name not in has]
    if gone:
        return _stop(gone, TASK_REMOVED)
    outdated = [t for t in pod.tasks if t.live and t.name in opened]
    if outdated and not all(task.stopping for task in outdated):
        return _stop(outdated, RELAUNCH)
    if work.spec.stops_for(work.aim.run.rpartition("/")[0]):
        others = [t for t in pod.tasks if t.live and t.name not in opened]
        for task in others:  # it may have started since the instance got its turn
            if work.spec.ends(task.name) and not (task.paused or task.stopping):
                return Wait(f"a stop for its backup would break off its task {task.name}")
        if (stop := _stop(others, FOR_BACKUP)) is not None:
            return stop
    essential = [name for name in opened if work.spec.task(name).essential]
    if work.recovers and essential:
        # What was launched after the failure is fresh already.
        down = max((t.since for t in pod.tasks if t.name in essential), default=0.0)
        others = [
            t
            for t in pod.tasks
            if t.live and t.name in work.tasks and t.stopping is None and t.launched <= down
        ]
        if others:
            text = f"essential task {essential[0]} failed"
            return _stop(others, Cause(CauseCode.ESSENTIAL_FAILED, text, essential[0]))
    sets = {work.spec.set_ids[name] for name in opened}
    same_set = [
        task
        for task in pod.tasks
        if task.live
        and task.stopping is None
        and task.name not in opened
        and task.name in has
        and work.spec.set_ids[task.name] in sets
    ]
    if not same_set:
        return None
    text = f"its resources are needed by {opened[0]}"
    return _stop(same_set, Cause(CauseCode.RESOURCES_NEEDED, text))


def _stop(tasks: Iterable[Task], reason: Cause) -> Stop | None:
    names = tuple(task.name for task in tasks if task.stopping is None)
    return Stop(names, reason) if names else None


def _unreachable(work: Work, pod: Pod, now: float) -> Move:
    """Some task may run where the master cannot see it: only its whole place on offer helps."""
    if pod.has_live_tasks:
        return Wait("one of its tasks is on an unreachable agent")
    names = tuple(name for name in work.known if not _is_settled(work, pod.task(name), name))
    if not names:
        return None
    held = pod.reservation
    where = held.hostname if held else "?"
    which = "has its data and is unreachable" if held and held.volumes else "is unreachable"
    if any(t.message.code is CauseCode.BACK_AS_ANOTHER for t in pod.tasks if t.uncertain):
        waits_for = f"agent {where}, which is back with another id, offers its volumes again"
    elif any(task.state is TaskState.UNREACHABLE for task in pod.tasks):
        waits_for = f"agent {where}, which {which}, is back"
    else:
        waits_for = f"agent {where}, whose tasks Mesos lost, offers the reservation again"
    return _delayed(work, pod, names, now) or Start(names, waits_for=waits_for)


def _start(work: Work, pod: Pod | None, tasks: tuple[str, ...], now: float) -> Move:
    if pod is not None and work.recovers:
        # What must run does not wait for what need not.
        ready = [n for n in tasks if work.spec.task(n).essential or not _pauses(work, pod, n, now)]
        tasks = tuple(ready) or tasks
    delayed = _delayed(work, pod, tasks, now)
    if delayed is not None or pod is None or pod.reservation is None:
        return delayed or Start(tasks)
    where = pod.reservation.hostname
    if pod.drained:
        return Start(tasks, waits_for=f"agent {where}, which Mesos drained, is reactivated")
    if not pod.has_live_tasks:
        return Start(tasks, waits_for=f"agent {where} offers its reservation again")
    if any(t.live and t.stopping and not _is_given_up(work, t, now) for t in pod.tasks):
        return Wait("other tasks of it are being stopped")
    return Start(tasks, join=True, waits_for=f"agent {where} offers its resources again")


def _is_given_up(work: Work, task: Task, now: float) -> bool:
    """Return whether it is the task of a backup that was killed long ago, and does not end."""
    is_backup = any(spec.name == task.name and spec.backup for spec in work.spec.tasks)
    return is_backup and bool(task.run) and 0.0 < task.not_before <= now


def _pauses(work: Work, pod: Pod, name: str, now: float) -> bool:
    task = pod.task(name)
    return task is not None and is_delayed(task, work.aim, now)


def _delayed(work: Work, pod: Pod | None, tasks: Iterable[str], now: float) -> Wait | None:
    """Return the pause after a failure. The tasks of a launch wait for each other."""
    paused = [name for name in tasks if pod and _pauses(work, pod, name, now)]
    failed = [task for name in paused if pod and (task := pod.task(name))]
    if not failed:
        return None
    worst = max(failed, key=lambda task: task.not_before)
    return Wait(f"{how_failed(worst)} and is retried after a pause", worst.not_before)
