"""The step that gets an image into the agent's store, and gives its name there to the task."""

from __future__ import annotations

from holdfast_executor.containers.surroundings import Surroundings
from holdfast_executor.contract.causes import NOT_STARTED, Causes
from holdfast_executor.operator_api import Message
from holdfast_executor.preparation import Failure, StartingTask, Step


class ImagePull(Step):
    """Pulls one image at a time. An image that a task here uses needs no other pull."""

    waits_for = "its image"

    def __init__(self, executor: Surroundings) -> None:
        super().__init__()
        self._executor = executor
        self._used: dict[StartingTask, tuple[str, str]] = {}
        self._is_pulling = False

    def prepare(self, task: StartingTask) -> None:
        if not (task.plan.launch.container and task.plan.launch.pull):
            task.proceed()
        elif stored := dict(self._used.values()).get(_image(task)["name"]):
            self._proceed(task, stored)
        else:
            self.waiting.append(task)
            if not self._is_pulling:
                self._pull(task)

    def release(self, task: StartingTask, failure: Failure | None) -> None:
        super().release(task, failure)
        self._used.pop(task, None)

    def _pull(self, first: StartingTask) -> None:
        from holdfast_executor.pull.attempt import Attempt  # it would slow every start

        def ended(problem: str) -> None:
            self._is_pulling = False
            for task in self.take_waiting():
                if _image(task)["name"] != name:
                    self.prepare(task)
                elif problem:
                    task.fail(f"its image could not be pulled: {problem}", Causes((NOT_STARTED,)))
                else:
                    self._proceed(task, attempt.name)

        name, self._is_pulling = _image(first)["name"], True
        image = first.plan.launch.pull
        assert image is not None
        first.report(f"preparing the image {name}, which is downloaded unless the agent has it")
        attempt = Attempt(self._executor, image, name, ended)
        attempt.start(first.plan.image_login, first.plan.address)

    def _proceed(self, task: StartingTask, stored: str) -> None:
        self._used[task] = _image(task)["name"], stored
        _image(task)["name"] = stored  # all containers of the task are made from this message
        task.proceed()


def _image(task: StartingTask) -> Message:
    image: Message = (task.plan.launch.container or {})["mesos"]["image"]["docker"]
    return image
