"""The interface for running a task's commands, in processes or containers."""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from typing import NamedTuple, Protocol

from holdfast_executor.checks import CommandCheck
from holdfast_executor.linux.processes import Process


class Exit(NamedTuple):
    """The end of a command: `code` as in Popen (-9 for SIGKILL), None if unknown.

    `reason` is the TaskStatus reason if something else ended it, such as its memory limit.
    `causes` are the codes of what the executor has found out about it.
    """

    code: int | None
    description: str
    reason: str | None = None
    causes: tuple[str, ...] = ()


class CheckResult(NamedTuple):
    """The result of one check; `code` None means that it did not start or timed out.

    `warnings` has a line for each warning in its output.
    """

    code: int | None
    explanation: str
    warnings: str = ""


class Refusal(NamedTuple):
    """The agent did not run a check, so nothing is known of the task. A refusal that `lasts` comes
    from the agent's settings.
    """

    explanation: str
    lasts: bool


class CheckRun(Protocol):
    """Runs the command of one check, each time it is started."""

    def start(self, on_done: Callable[[CheckResult | Refusal | None], None]) -> None:
        """Start; `on_done` is called at the end, with None if there is no result."""

    def kill(self) -> None:
        """End a running check; `on_done` is still called."""


class Terminal(NamedTuple):
    """The size of an operator's terminal, in characters."""

    rows: int
    columns: int


class OperatorCommand(NamedTuple):
    """What an operator runs in a task's container; `environment` is added to the task's."""

    arguments: Sequence[str]
    environment: Mapping[str, str]
    terminal: Terminal | None


class Operator(Protocol):
    """The operator at the other end of a command that he runs in a task's container."""

    def output(self, stream: int, data: bytes) -> None:
        """What the command writes: `stream` is 1 or 2."""

    def exited(self, exited: Exit) -> None:
        """The last call."""

    def hold_input(self, held: bool) -> None:
        """Whether to wait with more input, as the command does not read."""


class Attached(Protocol):
    """A command that an operator runs in a task's container."""

    def write(self, data: bytes) -> None:
        """Give it input."""

    def end_input(self) -> None: ...

    def resize(self, terminal: Terminal) -> None: ...

    def hold_output(self, held: bool) -> None:
        """Whether to wait with more output, as the operator's connection is slow."""

    def kill(self) -> None:
        """End it, with all that it has started."""


class CannotAttach(Exception):
    """Why a command cannot run in the container now."""


class Runner(Protocol):
    """Runs a task's commands, one after the other."""

    def start(
        self,
        command: str,
        on_started: Callable[[], None],
        on_exit: Callable[[Exit], None],
        on_failure: Callable[[str], None],
    ) -> None:
        """Run a shell command; call `on_started` and then `on_exit`, or `on_failure` with the
        reason.
        """

    def terminate(self) -> None:
        """Send the task's kill signal, which asks it to end."""

    def kill(self) -> None:
        """Send SIGKILL to everything that is left."""

    def left(self) -> Sequence[object]:
        """Return what is left of the task, for messages; empty if nothing is."""

    def processes(self, with_strays: bool) -> Sequence[Process]:
        """Return the task's own processes: not those of its checks, or of operators. Strays are
        those of unknown origin."""

    def check_run(self, check: CommandCheck) -> CheckRun:
        """Return a check of the running command."""

    def attach(self, command: OperatorCommand, operator: Operator) -> Attached:
        """Run an operator's command beside the task's. Raises CannotAttach."""

    def detach(self) -> None:
        """Kill all that operators run there: the task is over."""

    def last_lines(self) -> Sequence[str]:
        """Return the last lines of the last command's stderr and stdout; empty without output."""

    def close(self) -> None:
        """Release resources, after the task has ended and nothing is left of it."""
