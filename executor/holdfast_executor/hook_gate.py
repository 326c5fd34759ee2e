"""Runs the pod's hook once per executor, before its tasks: one task runs it, the others wait."""

from __future__ import annotations

from holdfast_executor.preparation import Failure, StartingTask, Step


class HookGate(Step):
    """After a success the hook does not run again; a failure applies to all waiting tasks.

    If the task that runs it is killed, the next task runs it from the beginning.
    """

    waits_for = "the hook"

    def __init__(self) -> None:
        super().__init__()
        self._passed = False

    def prepare(self, task: StartingTask) -> None:
        hook = task.plan.launch.hook
        if hook is not None:
            task.report(f"the {hook.name} hook runs")
        if hook is None or self._passed:
            task.proceed()
            return
        self.waiting.append(task)
        if len(self.waiting) == 1:
            self._run()

    def release(self, task: StartingTask, failure: Failure | None) -> None:
        ran_it = self.waiting[:1] == [task]
        super().release(task, failure)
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
        first, *others = self.take_waiting()
        for task in (*others, first):
            task.proceed()
