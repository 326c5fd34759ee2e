"""Runs a task's commands as processes next to the executor."""

from __future__ import annotations

import contextlib
import os
import signal
from collections.abc import Callable

from holdfast_executor import proctree
from holdfast_executor.attached_process import AttachedProcess
from holdfast_executor.check_output import CheckOutput
from holdfast_executor.checks import CommandCheck
from holdfast_executor.contract import ENV_ATTACHED
from holdfast_executor.contract.causes import OUT_OF_MEMORY
from holdfast_executor.linux.processes import Process, read_processes
from holdfast_executor.output import Pump, Sink
from holdfast_executor.preparation import TaskPlan
from holdfast_executor.process import (
    SpawnError,
    describe_exit,
    exit_code,
    kill,
    killed_for_memory,
    shell,
    signal_group,
    spawn,
)
from holdfast_executor.reactor import Reactor
from holdfast_executor.runner import (
    Attached,
    CheckResult,
    CheckRun,
    Exit,
    Operator,
    OperatorCommand,
)


class ProcessRunner:
    """`groups` maps process groups to launch marks and is shared by all tasks.

    `is_alone` returns whether no other task lives, the sender of a move aside: then processes of
    unknown origin belong to this task.
    """

    def __init__(
        self,
        reactor: Reactor,
        plan: TaskPlan,
        outputs: tuple[Sink, Sink],
        *,
        groups: dict[int, str],
        is_alone: Callable[[], bool],
    ) -> None:
        self._reactor = reactor
        self._plan = plan
        self._stdout, self._stderr = outputs
        self._groups = groups
        self._is_alone = is_alone
        self._kill_signal = signal.Signals[plan.launch.kill_signal]
        self._pumps: list[Pump] = []
        self._pid: int | None = None
        self._group: int | None = None

    def start(
        self,
        command: str,
        on_started: Callable[[], None],
        on_exit: Callable[[Exit], None],
        on_failure: Callable[[str], None],
    ) -> None:
        if self._group is not None:
            signal_group(self._group, signal.SIGKILL)
            self._groups.pop(self._group, None)
        stdout = Pump(self._reactor, self._stdout.write)
        stderr = Pump(self._reactor, self._stderr.write)
        self._pumps += [stdout, stderr]
        failure = None
        killed_before = killed_for_memory()
        try:
            pid = self._spawn(command, stdout.write_end, stderr.write_end)
        except SpawnError as error:
            failure = str(error)
        finally:
            stdout.started()
            stderr.started()
        if failure is not None:
            on_failure(failure)
            return
        self._pid = self._group = pid
        self._groups[pid] = self._plan.mark
        self._reactor.on_exit(pid, lambda status: self._on_exit(status, killed_before, on_exit))
        on_started()

    def _spawn(self, command: str, stdout: int, stderr: int) -> int:
        plan, limits = self._plan, self._plan.launch.rlimits
        return spawn(shell(command), plan.environment, plan.sandbox, stdout, stderr, limits)

    def _on_exit(self, status: int, killed_before: int, on_exit: Callable[[Exit], None]) -> None:
        self._pid = None
        code = exit_code(status)
        description = describe_exit(code)
        killed = code in (-signal.SIGKILL, 128 + signal.SIGKILL)  # the second is a shell's
        causes: tuple[str, ...] = ()
        if killed and killed_for_memory() > killed_before:
            description += ": the agent ran out of memory, and the kernel ended processes"
            causes = (OUT_OF_MEMORY,)
        on_exit(Exit(code, description, causes=causes))

    def terminate(self) -> None:
        """Send the kill signal to the process group and to daemons that left it."""
        processes, owners = self._owners()
        owned = proctree.owned_by(owners, self._plan.mark, self._is_alone())
        if self._pid is not None:
            signal_group(self._pid, self._kill_signal)
        for process in processes:
            strayed = process.parent == os.getpid() and process.group != self._pid
            if strayed and process.pid in owned:
                with contextlib.suppress(ProcessLookupError):
                    os.kill(process.pid, self._kill_signal)

    def kill(self) -> None:
        kill(self._owned())

    def left(self) -> list[str]:
        return [f"{proctree.name_of(pid)} (process {pid})" for pid in self._owned()]

    def processes(self, with_strays: bool) -> list[Process]:
        mark, processes = self._plan.mark, read_processes()
        groups = {
            group: "check" if owner == mark and group != self._group else owner
            for group, owner in self._groups.items()
        }
        owners = proctree.attribute(processes, os.getpid(), groups, proctree.read_mark)
        owned = set(proctree.owned_by(owners, mark, with_strays))
        return [process for process in processes if process.pid in owned]

    def _owned(self) -> list[int]:
        """The task's processes, and those that operators run beside them."""
        owners = self._owners()[1]
        return [
            *proctree.owned_by(owners, self._plan.mark, self._is_alone()),
            *proctree.attached_to(owners, self._plan.mark),
        ]

    def _owners(self) -> tuple[list[Process], dict[int, str | None]]:
        processes = read_processes()
        return processes, proctree.attribute(
            processes, os.getpid(), self._groups, proctree.read_mark
        )

    def attach(self, command: OperatorCommand, operator: Operator) -> Attached:
        attached_as = os.urandom(8).hex()
        mark = proctree.attached_mark(self._plan.mark, attached_as)

        def end() -> None:
            kill(proctree.owned_by(self._owners()[1], mark, alone=False))
            self._groups.pop(attached.pid, None)

        variables = {**self._plan.environment, **command.environment, ENV_ATTACHED: attached_as}
        command = command._replace(environment=variables)
        attached = AttachedProcess(
            self._reactor, command, self._plan.sandbox, self._plan.launch.rlimits, operator, end
        )
        self._groups[attached.pid] = mark
        return attached

    def detach(self) -> None:
        kill(proctree.attached_to(self._owners()[1], self._plan.mark))

    def check_run(self, check: CommandCheck) -> CheckRun:
        return _ProcessCheck(self._reactor, check, self._plan, self._groups)

    def last_lines(self) -> list[str]:
        return [pump.telling_line() for pump in reversed(self._pumps[-2:])]

    def close(self) -> None:
        for pump in self._pumps:
            pump.finish()
        if self._group is not None:
            self._groups.pop(self._group, None)


class _ProcessCheck:
    """Runs a check. Its process group is in `groups` while it lives, so that it ends with
    the task.
    """

    def __init__(
        self, reactor: Reactor, check: CommandCheck, plan: TaskPlan, groups: dict[int, str]
    ) -> None:
        self._reactor = reactor
        self._check = check
        self._plan = plan
        self._groups = groups
        self._pid: int | None = None

    def start(self, on_done: Callable[[CheckResult | None], None]) -> None:
        output = CheckOutput()
        pump = Pump(self._reactor, output.add)
        arguments = self._check.arguments or shell(self._check.command)
        environment = {**self._plan.environment, **self._check.environment}
        try:
            pid = pump.spawn(arguments, environment, self._plan.sandbox)
        except SpawnError as error:
            on_done(CheckResult(None, str(error)))
            return
        self._pid = pid
        self._groups[pid] = self._plan.mark

        def on_exit(status: int) -> None:
            self._pid = None
            signal_group(pid, signal.SIGKILL)
            self._groups.pop(pid, None)
            pump.finish()
            on_done(output.result(exit_code(status)))

        self._reactor.on_exit(pid, on_exit)

    def kill(self) -> None:
        """Kill the command with all its descendants, also in other process groups."""
        if self._pid is None:
            return
        processes = read_processes()
        owners = proctree.attribute(processes, os.getpid(), {self._pid: "run"}, lambda _: "other")
        kill(proctree.owned_by(owners, "run", alone=False))
