"""Runs the pod's hook once per executor, before its tasks: one task runs it, the others wait."""

from __future__ import annotations

from holdfast_executor.preparation import Failure, StartingTask, Step
from holdfast_executor.stamps.step import Stamps


class HookGate(Step):
    """After a success the hook does not run again; a failure applies to all waiting tasks.

    If the task that runs it is killed, the next task runs it from the beginning. The stamps of
    the volumes remember a success, because the scheduler may never learn of it.
    """

    waits_for = "the hook"

    def __init__(self, stamps: Stamps) -> None:
        super().__init__()
        self._stamps = stamps
        self._passed = False

    def prepare(self, task: StartingTask) -> None:
        hook = task.plan.launch.hook
        if not self._passed and self._stamps.hook_has_run(task.plan.launch):
            hook = None
        if hook is not None:
            task.report(f"the {hook.name} hook runs")
        if hook is None or (self._passed and not self.waiting):
            task.proceed()
            return
        self.waiting.append(task)
        if len(self.waiting) == 1:
            self._run()

    def release(self, task: StartingTask, failure: Failure | None) -> None:
        ran_it = self.waiting[:1] == [task]
        super().release(task, failure)
        if self._passed:
            return
        if ran_it and failure is not None:
            for other in self.take_waiting():
                other.fail(failure.message, failure.causes)
        elif ran_it and self.waiting:
            self._run()

    def _run(self) -> None:
        """Run the hook in the first of the waiting tasks."""
        task = self.waiting[0]
        assert task.plan.launch.hook is not None
        task.run(task.plan.launch.hook, self._on_success)

    def _on_success(self) -> None:
        self._passed = True
        self._stamps.note_hook(self.waiting[0].plan.launch, self._open)

    def _open(self) -> None:
        waiting = self.take_waiting()
        for task in (*waiting[1:], *waiting[:1]):
            task.proceed()
