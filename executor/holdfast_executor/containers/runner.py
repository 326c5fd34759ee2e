"""Runs a task's commands in nested containers with the task's image and the pod's volumes.

The executor's sandbox, with the volumes in it, is mounted over the container's own, so the task
finds the same files as a task without an image. Its output comes through named pipes in the sandbox
into the same limited files.
"""

from __future__ import annotations

import contextlib
import os
import signal
from collections.abc import Callable, Mapping
from functools import partial
from typing import Any

from holdfast_executor import proctree, safe_files
from holdfast_executor.checks import CommandCheck
from holdfast_executor.containers.attached import AttachedContainer
from holdfast_executor.containers.check import ContainerCheck, command_info
from holdfast_executor.containers.entry import ImageEntry, Start, with_remedy
from holdfast_executor.containers.name_files import remove_name_files, write_name_files
from holdfast_executor.containers.nested import NestedContainer
from holdfast_executor.contract import ENV_ATTACHED, ENV_LAUNCH, SANDBOX_IN_CONTAINER
from holdfast_executor.contract.mounts import LENT
from holdfast_executor.linux.processes import Process, read_processes
from holdfast_executor.linux.starter import NO_SHELL
from holdfast_executor.operator_api import Message, OperatorApi
from holdfast_executor.output import FILE_LIMIT, Pump, Sink, make_fifo, telling_line
from holdfast_executor.preparation import TaskPlan
from holdfast_executor.process import kill
from holdfast_executor.reactor import Reactor
from holdfast_executor.runner import (
    Attached,
    CannotAttach,
    CheckRun,
    Exit,
    Operator,
    OperatorCommand,
)
from holdfast_executor.volumes.paths import Volumes

ASK_AGAIN = 0.1
"""Seconds between checks of what still runs in a container that was asked to end."""
CGROUP_RESOURCES = ("cpus", "mem")
NO_CORES = "ulimit -S -c 0; "
"""A core dump would have data of encrypted volumes. The agent gives containers its own limit."""


class ContainerRunner:
    """`executor` is the id of the executor's container, `task` the TaskInfo."""

    def __init__(
        self,
        reactor: Reactor,
        plan: TaskPlan,
        outputs: tuple[Sink, Sink],
        *,
        api: OperatorApi,
        executor: Message,
        task: Message,
    ) -> None:
        container = plan.launch.container
        assert container is not None
        self._reactor = reactor
        self._plan = plan
        self._api = api
        self._executor = executor
        self._container = container  # the steps still change its image and its volumes
        self._cgroup = own_cgroup(container, task)
        self._mount_points = volumes_in_sandbox(container)
        self._environment = {**plan.environment, ENV_LAUNCH: plan.mark}
        self._sandbox = plan.sandbox
        self._no_cores = NO_CORES if plan.launch.encryption and not limits_cores(container) else ""
        self._mark = plan.mark
        self._outputs = outputs
        self._kill_signal: int = signal.Signals[plan.launch.kill_signal]
        self._count = 0
        self._current: NestedContainer | None = None
        self._pumps: list[Pump] = []
        self._fifos: list[str] = []
        self._complaint = ""
        self._asked: set[int] = set()
        self._runs_image = False
        self._entry: ImageEntry | None = None
        if plan.launch.entry is not None:
            self._entry = ImageEntry(plan, plan.launch.entry, bool(self._no_cores))
            self._environment.update(self._entry.variables)

    def start(
        self,
        command: str,
        on_started: Callable[[], None],
        on_exit: Callable[[Exit], None],
        on_failure: Callable[[str], None],
        wait_for: str = "",
    ) -> None:
        """`wait_for` names the pipe if the command only waits for one, which needs no shell."""
        entry = self._entry
        if entry is None:
            self._run(partial(self._in_shell, command), on_started, on_exit, on_failure)
        elif why := entry.learn():
            on_failure(why)
        else:
            self._runs_image = not command
            first = partial(entry.first, command, wait_for, self._environment)
            self._run(first, on_started, on_exit, on_failure)

    def _in_shell(self, command: str, pipes: list[str]) -> str:
        return f"{self._no_cores}exec 1>{pipes[0]} 2>{pipes[1]}\n{command}"

    def _run(
        self,
        command_for: Callable[[list[str]], str | Start],
        on_started: Callable[[], None],
        on_exit: Callable[[Exit], None],
        on_failure: Callable[[str], None],
    ) -> None:
        """`command_for` takes the pipes for the output, and returns a script or a start."""
        self._close_output()
        self._count += 1
        name = f"{self._mark}-{self._count}"
        try:
            for path, is_file in self._mount_points:
                make_mount_point(self._sandbox, path, is_file)
            name_files = write_name_files(self._plan)
            command = command_for(self._open_output(name))
        except OSError as error:
            on_failure(f"cannot prepare its sandbox: {error}")
            return
        except ValueError as error:
            on_failure(str(error))
            return
        if isinstance(command, str):
            info = command_info(command, self._environment)
        else:
            info = command_info("", command.environment, command.arguments)
        container = with_sandbox(self._container)
        container["volumes"] += self._entry.volumes if self._entry else ()
        container["volumes"] += name_files
        launch = {**self._cgroup, "container": container, "command": info}

        def ended(exited: Exit) -> None:
            self._complaint = self._complaint_of(name)
            on_exit(exited)

        self._current = NestedContainer(
            self._reactor,
            self._api,
            {"value": name, "parent": self._executor},
            launch,
            on_started,
            ended,
            on_failure,
            lambda: bool(self.processes(True)),
        )

    def terminate(self) -> None:
        """Send the kill signal to the command's process group and to daemons that left it.

        An agent signals only the first process, which is usually a shell. So it is only asked to
        signal processes that are invisible from here. A container that has not started yet is
        killed.
        """
        self._asked.clear()
        if self._entry is not None and self._runs_image:
            self._kill_signal = self._entry.stop_signal
        if self._runs_image and (processes := self.processes(True)):
            self._ask_image(processes)
        elif self._processes():
            self._ask()
        elif self._current is not None and self._current.launched:
            self._current.signal(self._kill_signal)
        elif self._current is not None:
            self._current.kill()

    def _ask_image(self, processes: list[Process]) -> None:
        """Signal the first process of an image's own command, as Docker does.

        A wrapper script would die of that, and its container with it. So its servers stop first.
        """
        first, servers = _first(processes), proctree.servers_among(processes, self._kill_signal)
        if first in servers:
            self._ask_once(first.pid)
            return
        for server in servers:
            self._ask_once(server.pid)

        def ask_wrapper() -> None:
            living = {process.pid for process in self.processes(True)}
            if any(server.pid in living for server in servers):
                self._reactor.call_later(ASK_AGAIN, ask_wrapper)
            elif first.pid in living:
                self._ask_once(first.pid)

        ask_wrapper()

    def _ask(self) -> None:
        """Signal the processes; the first one last if it does not handle SIGTERM, such as the shell
        of `prepare && server`.
        """
        processes = self._processes()
        if not processes:
            return
        first = _first(processes)
        members = {process.pid for process in processes}
        groups = {process.group for process in processes if process.parent not in members}
        for process in processes:
            if process is not first and process.group in groups:
                self._ask_once(process.pid)
        if len(processes) == 1 or proctree.handles(first.pid, self._kill_signal):
            self._ask_once(first.pid)
        else:
            self._reactor.call_later(ASK_AGAIN, self._ask)

    def _ask_once(self, pid: int) -> None:
        if pid not in self._asked:
            self._asked.add(pid)
            with contextlib.suppress(ProcessLookupError):
                os.kill(pid, self._kill_signal)

    def kill(self) -> None:
        kill([process.pid for process in self.processes(True)])
        if self._current is not None:
            self._current.kill()

    def left(self) -> list[str]:
        if self._current is None or self._current.ended:
            return []
        pids = [f"process {process.pid}" for process in self.processes(True)]
        return pids or [f"container {self._current.id['value']}"]

    def processes(self, with_strays: bool) -> list[Process]:
        """Servers such as Redis overwrite their environment, so the cgroup counts as a mark."""
        if self._current is None or self._current.ended:
            return []
        name = self._current.id["value"]

        def mark_of(pid: int) -> str | None:
            mark = proctree.read_mark(pid)
            is_inside = mark == self._mark if mark else proctree.is_in_container(pid, name)
            # With a PID namespace the launcher adopts checks and the commands of operators.
            return self._mark if is_inside and not proctree.is_launcher(pid) else None

        return proctree.marked(read_processes(), self._mark, mark_of)

    def check_run(self, check: CommandCheck) -> CheckRun:
        assert self._current is not None
        environment: Mapping[str, str]
        environment = {**self._environment, **check.environment, ENV_ATTACHED: "check"}
        if self._entry is not None:
            words = check.arguments or ("/bin/sh", "-c", check.command)
            arguments, environment = self._entry.command(words, environment)
            check = check._replace(arguments=arguments)
        return ContainerCheck(self._api, self._current.id, check, environment)

    def attach(self, command: OperatorCommand, operator: Operator) -> Attached:
        if self._current is None or not self._current.launched or self._current.ended:
            raise CannotAttach("its container does not run")
        # So marked, they are not taken for processes of the task that are to be asked to end.
        variables = {**self._environment, **command.environment, ENV_ATTACHED: os.urandom(8).hex()}
        command = command._replace(environment=variables)
        if self._entry is not None:
            start = self._entry.command(command.arguments, variables)
            command = command._replace(arguments=start.arguments, environment=start.environment)
        return AttachedContainer(self._api, self._current.id, command, operator)

    def detach(self) -> None:
        """The agent ends them with the task's container."""

    def last_lines(self) -> list[str]:
        lines = [pump.telling_line() for pump in reversed(self._pumps)]
        if self._entry is not None:
            lines = [with_remedy(line) for line in lines]
        return lines if any(lines) else [self._complaint]

    def close(self) -> None:
        self._close_output()
        remove_name_files(self._plan)
        if self._entry is not None:
            self._entry.close()

    def _processes(self) -> list[Process]:
        """Return the container's living processes that have the mark, or descend from one
        that has.
        """
        processes = read_processes()
        return proctree.marked(processes, self._mark, proctree.read_mark)

    # Output

    def _open_output(self, name: str) -> list[str]:
        """Create the pipes, and return their paths in the container."""
        paths = []
        self._pumps = []
        for stream, sink in zip(("stdout", "stderr"), self._outputs):
            file = f".{name}.{stream}"
            path = os.path.join(self._sandbox, file)
            self._fifos.append(path)
            self._pumps.append(Pump(self._reactor, sink.write, make_fifo(path)))
            paths.append(f"{SANDBOX_IN_CONTAINER}/{file}")
        return paths

    def _close_output(self) -> None:
        for pump in self._pumps:
            pump.started()
            pump.finish()
        for path in self._fifos:
            with contextlib.suppress(FileNotFoundError):  # the starter removes them
                os.unlink(path)
        self._fifos = []

    def _complaint_of(self, name: str) -> str:
        """Return why Mesos could not run the command, from the container's own output file."""
        path = os.path.join(self._sandbox, "containers", name, "stderr")
        try:
            line = telling_line(safe_files.read(path, Volumes(self._sandbox, ()), FILE_LIMIT))
        except OSError:
            return ""
        if line.startswith("Failed to execute 'sh': No such file"):
            return f"{line}: {NO_SHELL}"
        return line if line.startswith("Failed to") or LENT in line else ""


def _first(processes: list[Process]) -> Process:
    return min(processes, key=lambda process: (process.started, process.pid))


def limits_cores(container: Mapping[str, Any]) -> bool:
    """Return whether svc.yml has set the size of core dumps."""
    limits = container.get("rlimit_info", {}).get("rlimits", ())
    return any(limit.get("type") == "RLMT_CORE" for limit in limits)


def volumes_in_sandbox(container: Mapping[str, Any]) -> list[tuple[str, bool]]:
    """Return the sandbox paths of the container's volumes, and which of them are files."""
    return [
        (volume["container_path"], _is_file(volume.get("source", {})))
        for volume in container.get("volumes", ())
        if not volume["container_path"].startswith("/")
    ]


def _is_file(source: Mapping[str, Any]) -> bool:
    path = source.get("host_path", {}).get("path", "")
    return source.get("type") == "SECRET" or os.path.isfile(path)


def make_mount_point(sandbox: str, path: str, is_file: bool) -> None:
    """Create the folder or file if it is missing. Raises OSError."""
    place = os.path.join(sandbox, path)
    if os.path.exists(place):
        return
    inner = place if is_file else os.path.join(place, "")
    with safe_files.located(inner, Volumes(sandbox, ())) as (folder, name):
        if is_file:
            os.close(safe_files.open_own(name, os.O_WRONLY, 0o644, folder))


def with_sandbox(container: Mapping[str, Any]) -> Message:
    """Return the ContainerInfo with the executor's sandbox and volumes mounted.

    Relative paths of volumes become absolute: Mesos would look for them in the container's own
    sandbox, which is hidden.
    """
    sandbox = {
        "mode": "RW",
        "container_path": SANDBOX_IN_CONTAINER,
        "source": {"type": "SANDBOX_PATH", "sandbox_path": {"type": "PARENT", "path": "."}},
    }
    others = [
        {**volume, "container_path": os.path.join(SANDBOX_IN_CONTAINER, volume["container_path"])}
        for volume in container.get("volumes", ())
    ]
    return {**container, "volumes": [sandbox, *others]}


def own_cgroup(container: Mapping[str, Any], task: Message) -> Message:
    """Return the cpus and memory of a container with its own cgroups."""
    if container.get("linux_info", {}).get("share_cgroups", True):
        return {}
    totals: dict[str, float] = {}
    for resource in task.get("resources", ()):
        if resource["name"] in CGROUP_RESOURCES:
            amount = float(resource["scalar"]["value"])
            totals[resource["name"]] = totals.get(resource["name"], 0.0) + amount
    found: Message = {
        "resources": [
            {"name": name, "type": "SCALAR", "scalar": {"value": amount}}
            for name, amount in totals.items()
        ]
    }
    if task.get("limits"):
        found["limits"] = task["limits"]
    return found
