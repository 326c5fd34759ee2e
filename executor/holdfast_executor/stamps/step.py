"""The step that checks the volumes of each task, and stamps them when the task starts and ends."""

from __future__ import annotations

import os
from collections.abc import Callable

from holdfast_executor.contract.launch import TaskLaunch
from holdfast_executor.contract.restore_mark import read_mark, read_restored_mark
from holdfast_executor.contract.stamp import Stamp
from holdfast_executor.contract.transfer import HALF_COPY_MARK
from holdfast_executor.preparation import StartingTask, Step, TaskPlan
from holdfast_executor.reactor import Reactor
from holdfast_executor.stamps import rules
from holdfast_executor.stamps.keeper import StampKeeper
from holdfast_executor.stamps.rules import UNFINISHED, Folder
from holdfast_executor.volumes.last_sync import End
from holdfast_executor.volumes.probe import has_files

PATIENCE = 5.0
"""For so many seconds the last status of a task waits for its stamps."""
PATIENCE_FOR_WORK = 300.0
"""The same after a copy or a restore, which has only finished when its stamps say so."""


class Stamps(Step):
    """Comes after the locks and the keys, and before every step that can write to a volume.

    A failed write keeps no task from starting or running. The volume is then only checked against
    an earlier stamp.
    """

    waits_for = "the disks of its volumes"

    def __init__(self, reactor: Reactor, keeper: StampKeeper, log: Callable[[str], None]) -> None:
        super().__init__()
        self._reactor = reactor
        self._keeper = keeper
        self._log = log
        self._started: dict[str, TaskLaunch] = {}
        """The tasks that change stamps, have passed the check and have not ended, by id."""

    def prepare(self, task: StartingTask) -> None:
        plan, launch = task.plan, task.plan.launch
        expected = launch.stamps.volumes if launch.stamps is not None else ()
        paths = [each.path for each in plan.persistent]
        paths += [each.path for each in expected if each.path not in paths]
        try:
            folders = {path: self._inspect(plan, path) for path in paths}
            refusal = rules.refusal(launch, folders)
            for each in expected if refusal is None and rules.changes_stamps(launch) else ():
                stamp = rules.at_start(launch, each, folders[each.path])
                self._keeper.keep(each.path, os.path.join(plan.sandbox, each.path), stamp)
        except (OSError, ValueError) as error:
            task.fail(f"cannot check its volumes, so nothing was started: {error}")
            return
        if refusal is not None:
            task.fail(refusal.message, refusal.causes)
            return
        if not rules.changes_stamps(launch):
            task.proceed()
            return
        may_write = self._may_write(launch)
        self._started[plan.task_id] = launch
        if may_write:
            self._keeper.write(task.proceed)
        else:
            task.proceed()

    def hook_has_run(self, launch: TaskLaunch) -> bool:
        """Return whether the hook of the launch has succeeded on these volumes before."""
        volumes = self._keeper.volumes.values()
        return rules.has_first_hook(launch) and any(each.stamp.hook_has_run for each in volumes)

    def note_hook(self, launch: TaskLaunch, then: Callable[[], None]) -> None:
        """Note on the volumes that the hook of the launch has succeeded, and call `then`."""
        for volume in self._keeper.volumes.values() if rules.has_first_hook(launch) else ():
            self._keeper.change(volume, volume.stamp._replace(hook_has_run=True))
        self._keeper.write(then)

    def before_report(self, then: Callable[[], None]) -> None:
        """Raise the counters if a server runs, and call `then`."""
        if self._may_write():
            self._keeper.raise_counters(then)
        else:
            then()

    def before_last_status(self, task_id: str, end: End, then: Callable[[End], None]) -> None:
        """Stamp the volumes of a task that has ended. `then` gets the end to report."""
        launch = self._started.pop(task_id, None)
        if launch is None or not self._may_write(launch):
            then(end)
            return
        finished: list[str] = []
        for path, volume in self._keeper.volumes.items() if end.state == "TASK_FINISHED" else ():
            if volume.stamp.state in UNFINISHED:
                finished.append(path)
            self._keeper.change(volume, rules.at_success(launch, volume.stamp))
        is_reported = False

        def report() -> None:
            nonlocal is_reported
            if not is_reported:
                is_reported = True
                timer.cancel()
                then(self._unless_unfinished(end, finished))

        timer = self._reactor.call_later(PATIENCE_FOR_WORK if finished else PATIENCE, report)
        self._keeper.raise_counters(report)

    def durable(self) -> list[Stamp]:
        """Return the stamps that may be reported."""
        stamps = (volume.durable for volume in self._keeper.volumes.values())
        return [stamp._replace(backup="") for stamp in stamps if stamp is not None]

    def errors(self) -> dict[str, str]:
        """Return why the last write of a stamp has failed, by the id of its volume."""
        volumes = self._keeper.volumes.values()
        return {volume.stamp.volume: volume.error for volume in volumes if volume.error}

    def _may_write(self, launch: TaskLaunch | None = None) -> bool:
        return rules.may_write(self._started.values(), launch)

    def _unless_unfinished(self, end: End, paths: list[str]) -> End:
        """Return the end of a copy or a restore. It has failed if a stamp is still unfinished."""
        for path in paths:
            volume = self._keeper.volumes[path]
            if volume.written is not None and volume.written.state in UNFINISHED:
                why = volume.error or "its disk does not respond"
                return End("TASK_FAILED", f"cannot stamp volume {path} as complete: {why}")
        return end

    def _inspect(self, plan: TaskPlan, path: str) -> Folder:
        """Return what is at the path of a volume. Raises OSError."""
        folder = os.path.join(plan.sandbox, path)
        found = Folder(self._keeper.read(path, folder), has_files(folder))
        try:
            return found._replace(
                has_copy_mark=_exists(os.path.join(folder, HALF_COPY_MARK)),
                restore_mark=read_mark(folder),
                restored_mark=read_restored_mark(folder),
            )
        except PermissionError as error:  # moves and restores have the same user as the executor
            self._log(f"volume {path} is taken to have no marks: {error}")
            return found


def _exists(path: str) -> bool:
    try:
        os.lstat(path)
    except FileNotFoundError:
        return False
    return True
