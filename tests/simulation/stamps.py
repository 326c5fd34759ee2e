"""The simulated executors check and write stamps, by the real rules of the executor."""

from holdfast_executor.contract.launch import TaskLaunch
from holdfast_executor.contract.report import Report
from holdfast_executor.contract.stamp import NO_ATTRIBUTES, STAMP_LABEL
from holdfast_executor.stamps import rules
from tests.simulation.clock import START
from tests.simulation.machine import Executor, Folder, Stamping, Task


class Stamps:
    """Does for the executors of one machine what `stamps/step.py` and `stamps/keeper.py` do.

    A write takes no time. The parts for moves and backups judge unfinished volumes themselves, so
    only a wrong or a vanished volume keeps a task from starting here. So does a half restored one
    if the records were replaced, because the scheduler then relies on the executor.
    """

    has_attributes = True
    """Whether the machine's disk has extended attributes."""

    def __init__(self, agent, clock) -> None:
        self._agent, self._clock = agent, clock
        self.fails_until = 0.0
        """Until then the disk is full, and refuses each stamp."""

    def mount(self, executor: Executor) -> None:
        """The executor keeps its folders, also if others take their places on the machine."""
        volumes = self._agent.volumes
        executor.stamping = {
            id_: Stamping(volumes[id_].folder) for id_ in executor.volumes if id_ in volumes
        }

    def refusal(self, executor: Executor, task: Task):
        """Return why the task must not start. Otherwise stamp its volumes, and return None."""
        launch = TaskLaunch.decode(task.info["data"])
        expected = launch.stamps.volumes if launch.stamps else ()
        folders = {each.path: self._inspect(executor, each.volume) for each in expected}
        judge = self._agent.world.judge.stamps
        refusal = rules.refusal(launch, folders)
        if refusal is not None and refusal.causes.mismatches:
            found = {each.volume: self._folder(executor, each.volume) for each in expected}
            judge.refused(task, launch, found)
            return refusal
        if refusal is not None and "vanished" in refusal.message:
            return refusal
        if refusal is not None and refusal.causes.restore_mark and judge.has_other_records:
            return refusal
        for each in expected:
            stamping = executor.stamping[each.volume]
            judge.starts(task, each.volume, self._folder(executor, each.volume))
            if rules.changes_stamps(launch):
                stamping.stamp = rules.at_start(launch, each, folders[each.path])
        if not rules.changes_stamps(launch):
            return None
        stamps = [each.stamp for each in executor.stamping.values() if each.stamp]
        task.skips_hook = rules.has_first_hook(launch) and any(s.hook_has_run for s in stamps)
        self._write(executor, launch)
        task.stamped_launch = launch
        return None

    def command_starts(self, executor: Executor, task: Task) -> None:
        """The hook of the task, if any, has succeeded."""
        if task.stamped_launch and rules.has_first_hook(task.stamped_launch):
            for each in executor.stamping.values():
                each.stamp = each.stamp and each.stamp._replace(hook_has_run=True)
            self._write(executor, always=True)

    def ended(self, executor: Executor, task: Task, state: str) -> None:
        launch, task.stamped_launch = task.stamped_launch, None
        if launch is None:
            return
        for id_, each in executor.stamping.items():
            if each.stamp and state == "TASK_FINISHED":
                each.stamp = rules.at_success(launch, each.stamp)
                if launch.transfer and launch.transfer.sends:
                    self._agent.world.judge.stamps.senders[id_] = task.id
        self._write(executor, launch)

    def labels(self, executor: Executor) -> list:
        stamps = (each.durable for each in executor.stamping.values() if each.durable)
        return [{"key": STAMP_LABEL, "value": stamp.encode()} for stamp in stamps]

    def reported(self, executor: Executor, report: Report) -> Report:
        """Return the report with the executor's stamps."""
        states = dict(report.volumes)
        for id_, each in executor.stamping.items():
            if id_ in states:
                stamp = each.durable.encode() if each.durable else ""
                states[id_] = states[id_]._replace(stamp=stamp, stamp_error=each.error)
        return report._replace(volumes=states)

    def before_report(self, executor: Executor) -> None:
        if any(task.stamped_launch for task in executor.tasks.values()):
            self._write(executor)

    def _folder(self, executor: Executor, id_: str) -> Folder:
        is_emptied = id_ in self._agent.reports.emptied
        return Folder() if is_emptied else executor.stamping[id_].folder

    def _inspect(self, executor: Executor, id_: str) -> rules.Folder:
        folder, stamping = self._folder(executor, id_), executor.stamping[id_]
        remembered = stamping.stamp if folder is stamping.folder else None
        return rules.Folder(remembered or folder.stamp, has_files=bool(folder.writes))

    def _write(self, executor: Executor, launch=None, always: bool = False) -> None:
        """The tasks have written data, and the executor writes the stamps if it may."""
        judge = self._agent.world.judge.stamps
        running = [task.stamped_launch for task in executor.tasks.values() if task.stamped_launch]
        may_write = always or rules.may_write(running, launch)
        for id_, each in executor.stamping.items():
            if each.stamp is None:
                continue
            judge.written(id_, each.folder)
            if not may_write:
                continue
            each.stamp = rules.raised(each.stamp, START + self._clock.now)
            if not self.has_attributes:
                each.error = NO_ATTRIBUTES
            elif self._clock.now < self.fails_until:
                each.error = "No space left on device"
            else:
                each.folder.stamp, each.durable, each.error = each.stamp, each.stamp, ""
                judge.stamped(each.stamp, each.folder)
            (judge.unstamped.add if each.error else judge.unstamped.discard)(id_)
