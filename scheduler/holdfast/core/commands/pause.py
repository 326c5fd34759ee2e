"""Pauses tasks, so that an operator can look at their data and sandbox.

A paused task is launched with a command that only sleeps, without its health check, and with a
readiness check that fails, so that no plan goes past it. Which tasks are to be paused is stored for
each pod instance, and outlives everything until they are resumed. As in dcos-commons.
"""

from collections.abc import Collection, Iterable
from dataclasses import dataclass, replace

from holdfast.core.errors import NotFound
from holdfast.core.orders import PausePod, ResumePod
from holdfast.core.records.causes import Cause, CauseCode
from holdfast.core.records.ledger import Ledger
from holdfast.core.records.pods import Pod, Task
from holdfast.mesos.messages import TaskState
from holdfast.service.instance_names import type_of

PAUSED, PAUSING, RESUMING = "PAUSED", "PAUSING", "RESUMING"
"""How tasks and steps are shown (dcos-commons, GoalStateOverride)."""


def shown(task: Task | None, wanted: bool) -> str | None:
    """Return where the task is on the way to being paused or resumed; None when it is neither."""
    if task is None:
        return PAUSING if wanted else None
    if wanted:
        settled = task.paused and task.state is TaskState.RUNNING and task.stopping is None
        return PAUSED if settled else PAUSING
    return RESUMING if task.paused else None


def step_shown(pod: Pod | None, tasks: Iterable[str], paused: Collection[str]) -> str | None:
    """Return the same for a step; None unless all of its tasks are to be paused."""
    names = list(tasks)
    if pod is None or not names or not set(names) <= set(paused):
        return None
    each = {shown(pod.task(name), wanted=True) for name in names}
    return PAUSED if each == {PAUSED} else PAUSING


@dataclass(frozen=True, slots=True)
class PauseChange:
    """That tasks of a pod instance, by their short names, are to be paused or resumed.

    `tasks` are those the order is about, `paused` all that are to be paused then.
    """

    pod: str
    pause: bool
    tasks: tuple[str, ...]
    paused: frozenset[str]
    before: frozenset[str]

    @property
    def changed(self) -> frozenset[str]:
        return self.before ^ self.paused

    @property
    def cause(self) -> Cause:
        code = CauseCode.PAUSED if self.pause else CauseCode.RESUMED
        return Cause(code, f"{self.verb} by the operator")

    @property
    def verb(self) -> str:
        return "paused" if self.pause else "resumed"


def ordered_change(ledger: Ledger, command: PausePod | ResumePod) -> PauseChange:
    """Return what the order comes to: all tasks of the pod instance when it names none.

    Raises CommandRefused.
    """
    name, given, pause = command.target, command.tasks, isinstance(command, PausePod)
    known = _task_names(ledger, name)
    chosen = [known_name for known_name in known if not given or known_name in _short(name, given)]
    unknown = set(_short(name, given)) - set(known)
    if unknown:
        raise NotFound(
            f"{name} has no task {', '.join(sorted(unknown))}; it has {', '.join(known)}."
            " Nothing was changed",
        )
    before = ledger.paused.get(name, frozenset())
    after = before | set(chosen) if pause else before - set(chosen)
    return PauseChange(name, pause, tuple(chosen), after, before)


def stopped_by(ledger: Ledger, change: PauseChange) -> tuple[str, ...]:
    """Return what may run of the pod instance and is stopped: with an essential task, all others
    too."""
    pod = ledger.pods.get(change.pod)
    if pod is None or not pod.tasks:
        return ()
    essential = {task.name for task in ledger.spec_of(pod).tasks if task.essential}
    alive = [task.name for task in pod.tasks if not task.dead]
    direct = [name for name in alive if name in change.changed]
    return tuple(alive if essential.intersection(direct) else direct)


def carry_out(ledger: Ledger, change: PauseChange, down: Iterable[str]) -> str:
    """Return the words for the operator warn of other instances that are `down`.

    Who orders again what was ordered before is told that there is nothing to change.
    """
    name, pod = change.pod, ledger.pods.get(change.pod)
    are = "is" if len(change.tasks) == 1 else "are"
    if not change.changed:
        state = "paused already" if change.pause else "not paused"
        return f"{_full(change)} {are} {state}; nothing was changed"
    ledger.put_paused(name, change.paused)
    if pod is not None:
        tasks = (_relaunched(t, change.cause, t.name in change.changed) for t in pod.tasks)
        ledger.put_pod(replace(pod, tasks=tuple(tasks)))
    text = f"{_full(change)} {are} being {change.verb}, on the same volumes"
    others = sorted(down)
    if change.pause and others:
        text += f". Note: {', '.join(others)} {'is' if len(others) == 1 else 'are'} down, too"
    return text


def _full(change: PauseChange) -> str:
    return ", ".join(f"{change.pod}-{task}" for task in change.tasks)


def _task_names(ledger: Ledger, name: str) -> list[str]:
    """Return the tasks of the instance: those asked for, and those that were launched."""
    pod = ledger.pods.get(name)
    launched = [task.name for task in pod.tasks] if pod else []
    if name in ledger.instance_names():
        launched = [t.name for t in ledger.service.pod(type_of(name)).tasks] + launched
    if not launched:
        raise NotFound(f"there is no pod instance {name}; nothing was changed")
    return list(dict.fromkeys(launched))


def _short(pod: str, given: Iterable[str]) -> list[str]:
    """`server` and `hello-0-server` are both the task `server` of `hello-0`."""
    return [name.removeprefix(f"{pod}-") for name in given]


def _relaunched(task: Task, cause: Cause, changed: bool) -> Task:
    """On its way to be launched anew, its failures forgiven. What has ended stays as it is.

    One on an agent out of reach may come back with it, and is stopped then.
    """
    if not changed or task.dead:
        return task
    return replace(task, stopping=cause, failures=0, not_before=0.0)
