"""Runs a command next to the executor, which others can follow into a container with an image.

Backups need programs that no image has, and run commands that only the image has. The container
does nothing itself: it is there for what enters it.
"""

from __future__ import annotations

import os
from collections.abc import Callable, Sequence

from holdfast_executor.checks import CommandCheck
from holdfast_executor.containers.runner import ContainerRunner
from holdfast_executor.contract import SANDBOX_IN_CONTAINER
from holdfast_executor.linux.processes import Process
from holdfast_executor.process_runner import ProcessRunner
from holdfast_executor.reactor import Reactor, Timer
from holdfast_executor.runner import Attached, CheckRun, Exit, Operator, OperatorCommand

LONGEST_REST = 60.0
"""Seconds that the container remains, after the command, for what is still in it."""


class EnteredContainer:
    """`container` runs the container, `id_` is the mark of its processes, and `process` runs the
    command. The container remains while a process has a pipe in the sandbox open.
    """

    def __init__(
        self,
        reactor: Reactor,
        container: ContainerRunner,
        id_: str,
        process: ProcessRunner,
        sandbox: str,
    ) -> None:
        self._reactor = reactor
        self._container = container
        self._process = process
        self._file = f".{id_}.held"
        self._path = os.path.join(sandbox, self._file)
        self._held: int | None = None
        self._runs = False
        self._exited: Exit | None = None
        self._rest: Timer | None = None

    def start(
        self,
        command: str,
        on_started: Callable[[], None],
        on_exit: Callable[[Exit], None],
        on_failure: Callable[[str], None],
    ) -> None:
        try:
            os.mkfifo(self._path, 0o600)
            self._held = os.open(self._path, os.O_RDWR | os.O_NOFOLLOW)
        except OSError as error:
            on_failure(f"cannot prepare its sandbox: {error}")
            return

        def up() -> None:
            self._runs = True
            self._process.start(command, on_started, ended, failed)

        def failed(reason: str) -> None:
            self._runs = False
            self._container.kill()
            on_failure(reason)

        def ended(exited: Exit) -> None:
            self._runs = False
            if self._exited is not None:  # the container has ended before it
                on_exit(self._exited)
                return
            self._exited = exited
            self._let_go()
            self._rest = self._reactor.call_later(LONGEST_REST, self._container.kill)

        def gone(exited: Exit) -> None:
            if self._exited is not None:
                on_exit(self._exited)
            elif self._runs:
                self._exited = exited._replace(description=f"its container: {exited.description}")
                self._process.kill()
            else:
                on_exit(exited)

        pipe = f"{SANDBOX_IN_CONTAINER}/{self._file}"
        self._container.start(f"read -r _ <{pipe}", up, gone, on_failure, wait_for=pipe)

    def _let_go(self) -> None:
        """Let the container end when nobody is in it any more."""
        if self._held is not None:
            os.unlink(self._path)
            os.close(self._held)
            self._held = None

    def terminate(self) -> None:
        if self._runs:
            self._process.terminate()
        elif self._exited is None:
            self._container.terminate()

    def kill(self) -> None:
        if self._runs:
            self._process.kill()
        elif self._exited is None:
            self._container.kill()

    def left(self) -> Sequence[object]:
        return [*self._process.left(), *self._container.left()]

    def processes(self, with_strays: bool) -> Sequence[Process]:
        return [*self._process.processes(with_strays), *self._container.processes(with_strays)]

    def check_run(self, check: CommandCheck) -> CheckRun:
        return self._container.check_run(check)

    def attach(self, command: OperatorCommand, operator: Operator) -> Attached:
        return self._container.attach(command, operator)

    def detach(self) -> None:
        self._process.detach()

    def last_lines(self) -> Sequence[str]:
        return self._process.last_lines()

    def close(self) -> None:
        if self._rest is not None:
            self._rest.cancel()
        self._let_go()
        self._process.close()
        self._container.close()
