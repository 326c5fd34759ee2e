"""Downloads and unpacks fetched files once per executor, before its first task starts."""

from __future__ import annotations

import os
import sys
from collections.abc import Callable, Mapping

from holdfast_executor import sandbox_bootstrap
from holdfast_executor.checks import Warnings
from holdfast_executor.contract import FETCHED_FOLDER, UNPACK_NAME
from holdfast_executor.contract.causes import NO_CAUSES
from holdfast_executor.downloads.runner import DownloadRunner
from holdfast_executor.output import Pump
from holdfast_executor.preparation import Failure, StartingTask, Step, TaskPlan
from holdfast_executor.process import SpawnError, describe_exit, exit_code
from holdfast_executor.reactor import Reactor


class FetchedFiles(Step):
    """Separate processes do the work, so it can take any time. They write nothing to volumes."""

    waits_for = "fetched files"

    def __init__(
        self,
        reactor: Reactor,
        environment: Mapping[str, str],
        write: Callable[[bytes], None],
        log: Callable[[str], None],
    ) -> None:
        """`write` receives the output of the process that unpacks."""
        super().__init__()
        self._reactor = reactor
        self._environment = environment
        self._write = write
        self._log = log
        self._doing = ""
        self._begun = False
        self._ready = False
        self._failure: Failure | None = None

    def prepare(self, task: StartingTask) -> None:
        if not self._begun:
            self._begin(task.plan)
        if self._ready:
            task.proceed()
        elif self._failure:
            task.fail(*self._failure)
        else:
            self.waiting.append(task)
            if self._doing:
                task.report(self._doing)

    def _begin(self, plan: TaskPlan) -> None:
        """Start with the first task: the container can use the memory of its tasks only then."""
        self._begun = True
        if not plan.downloads:
            self._unpack(plan)
            return

        def ended(failure: Failure | None) -> None:
            if failure is None:
                self._unpack(plan)
            else:
                self._end(failure)

        runner = DownloadRunner(self._reactor, self._log, self._report, self._warn, ended)
        runner.start(plan, self._environment)

    def _warn(self, text: str) -> None:
        """Log each warning, and report the first: it has the remedy."""
        self._log(text)
        if not self.warnings.lines:
            self.warnings = Warnings(text, self._reactor.now())

    def _report(self, doing: str) -> None:
        self._doing = doing
        for task in self.waiting:
            task.report(doing)

    def _unpack(self, plan: TaskPlan) -> None:
        sandbox = plan.sandbox
        if not os.path.isdir(os.path.join(sandbox, FETCHED_FOLDER)):
            self._done(sandbox, "")
            return
        pump = Pump(self._reactor, self._write)
        program = os.path.abspath(sys.argv[0])
        arguments = (sys.executable, "-SE", program, UNPACK_NAME, sandbox, *plan.volumes.paths)
        try:
            pid = pump.spawn(arguments, self._environment, sandbox)
        except SpawnError as error:
            self._done(sandbox, str(error))
            return

        def ended(status: int) -> None:
            pump.finish()
            code = exit_code(status)
            self._done(sandbox, (pump.telling_line() or describe_exit(code)) if code else "")

        self._reactor.on_exit(pid, ended)
        self._report("unpacking fetched files")

    def _done(self, sandbox: str, failure: str) -> None:
        if not failure:
            sandbox_bootstrap.write(sandbox)  # unless the service has its own
        self._end(Failure(failure, NO_CAUSES) if failure else None)

    def _end(self, failure: Failure | None) -> None:
        self._ready, self._failure = failure is None, failure
        for task in self.take_waiting():
            self.prepare(task)
