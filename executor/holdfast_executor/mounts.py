"""The step that checks a task's image, and adds the mounts at absolute paths to its container."""

from __future__ import annotations

import os
from functools import partial

from holdfast_executor.containers.surroundings import Surroundings
from holdfast_executor.contract.causes import NOT_STARTED, Causes
from holdfast_executor.linux.mounted_folder import drop_lost_and_found
from holdfast_executor.operator_api import Message
from holdfast_executor.preparation import StartingTask, Step
from holdfast_executor.volumes.child_call import call_in_child


class Mounts(Step):
    """Prepares one task at a time: tasks share volumes."""

    waits_for = "its image"

    def __init__(self, executor: Surroundings) -> None:
        super().__init__()
        self._executor = executor
        self._is_busy = False

    def prepare(self, task: StartingTask) -> None:
        plan = task.plan
        for volume in plan.persistent if plan.launch.mounts or plan.launch.entry else ():
            drop_lost_and_found(os.path.join(plan.sandbox, volume.path))
        if plan.launch.container is None or plan.launch.transfer is not None:
            task.proceed()
            return
        self.waiting.append(task)
        self._next()

    def _next(self) -> None:
        from holdfast_executor.containers import image_view
        from holdfast_executor.containers.nested import NestedContainer

        if self._is_busy or not self.waiting:
            return
        self._is_busy = True
        executor, task, mark = self._executor, self.waiting[0], os.urandom(8).hex()
        container = task.plan.launch.container
        assert container is not None

        def read() -> None:
            work = partial(image_view.volumes_or_problem, task.plan, mark)
            if not call_in_child(executor.reactor, executor.groups, work, done):
                done(None)

        def done(result: list[Message] | str | None) -> None:
            viewer.kill()
            self._is_busy = False
            self.release(task, None)
            if isinstance(result, list):
                container["volumes"] = result
                task.proceed()
            else:
                why = result or "the process that prepares its mounts has failed"
                task.fail(f"command could not start: {why}", Causes((NOT_STARTED,)))
            self._next()

        id_ = {"value": mark, "parent": executor.parent()}
        launch = image_view.launch_of(container, mark)
        viewer = NestedContainer(
            executor.reactor, executor.api, id_, launch, read, lambda _: None, done, lambda: False
        )
