"""What the jobs of a probe share: their files, their command, and their end."""

from __future__ import annotations

import os
from collections.abc import Callable

from holdfast_executor.contract import SANDBOX_IN_CONTAINER
from holdfast_executor.contract.drill import Job, JobState
from holdfast_executor.drills import probe_files
from holdfast_executor.drills.command import Command
from holdfast_executor.drills.site import Site
from holdfast_executor.process import shell
from holdfast_executor.reactor import Timer
from holdfast_executor.runner import CannotAttach, Exit, OperatorCommand

ENV_FILES = "PROBE_FILES"
TASK_ENDED = "its task has ended"


class RunningJob:
    """One number of a job. It calls `changed` with whether the news must leave at once."""

    def __init__(self, site: Site, order: Job, changed: Callable[[bool], None]) -> None:
        self._site = site
        self.order = order
        self._changed = changed
        self.state = JobState(until=order.until)
        self._folder = probe_files.new_name()
        self._command: Command | None = None
        self._deadline: Timer | None = None
        self._next: Timer | None = None

    @property
    def active(self) -> bool:
        return not self.state.ended

    def start(self) -> None:
        try:
            probe_files.write(os.path.join(self._site.sandbox, self._folder), self.order.files)
        except (OSError, ValueError) as error:
            self.end(f"the files of the probe cannot be written to the sandbox: {error}")
            return
        self._end_in_time()
        if self.active:
            self._begin()

    def renew(self, order: Job) -> None:
        """Take the time and the variables of a later order. Nothing follows an `until` of 0."""
        if self.state.until <= 0:
            return
        self.state = self.state._replace(until=order.until)
        if self.active:
            self.order = self.order._replace(variables=order.variables or self.order.variables)
            self._end_in_time()

    def end(self, failure: str = "") -> None:
        """End now, for good."""
        if not self.active:
            return
        for timer in (self._deadline, self._next):
            if timer is not None:
                timer.cancel()
        self._kill_command()
        try:
            probe_files.remove(os.path.join(self._site.sandbox, self._folder))
        except OSError as error:
            self._site.log(
                f"drill {self.order.drill}: {self._folder} stays in the sandbox: {error}"
            )
        self.order = self.order._replace(files={})
        self.state = self.state._replace(ended=True, failure=failure or self.state.failure)
        self._changed(True)

    def _begin(self) -> None:
        raise NotImplementedError

    def _on_time(self) -> None:
        raise NotImplementedError

    def _on_lines(self, lines: bytes) -> None:
        raise NotImplementedError

    def _on_exit(self, exited: Exit) -> None:
        raise NotImplementedError

    def _end_in_time(self) -> None:
        if self._deadline is not None:
            self._deadline.cancel()
        left = self.state.until - self._site.reactor.now()
        if left > 0:
            self._deadline = self._site.reactor.call_later(left, self._on_time)
        else:
            self._on_time()

    def _later(self, seconds: float, step: Callable[[], None]) -> None:
        """Make that the one next step."""
        if self._next is not None:
            self._next.cancel()
        self._next = self._site.reactor.call_later(seconds, step)

    def _start_command(self, most: int) -> Command:
        """`most` are the bytes that it may print for one input. Raises CannotAttach."""
        task = self._site.tasks().get(self.order.task_id)
        if task is None:
            raise CannotAttach(TASK_ENDED)
        if task.plan.launch.container is None:
            sandbox, arguments = self._site.sandbox, shell(self.order.cmd)
        else:
            sandbox, arguments = SANDBOX_IN_CONTAINER, ("/bin/sh", "-c", self.order.cmd)
        variables = {**self.order.variables, ENV_FILES: os.path.join(sandbox, self._folder)}
        command = OperatorCommand(arguments, variables, None)
        reactor = self._site.reactor
        self._command = Command(reactor, task, command, most, self._on_lines, self._on_exit)
        return self._command

    def _kill_command(self) -> None:
        if self._command is not None:
            self._command.kill()
            self._command = None

    def _explained(self, what: str) -> str:
        return what if self._command is None else self._command.explained(what)
