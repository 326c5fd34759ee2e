"""Failures of a real cluster that `Cluster` does not cover: of containers, disks and records.

`Cluster` turns agents off (`agent_kill`, then `agent_start`: a reboot), removes them
(`agent_remove`), and kills and freezes the processes of agents, masters and ZooKeeper.
`Cluster.network` cuts connections. Nothing here waits until Mesos or a scheduler notices.
"""

import os
import signal
import threading
import time
from collections.abc import Iterable, Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path
from typing import Final

from holdfast_playground import disks, leftovers, processes
from holdfast_playground.cluster import Cluster
from holdfast_playground.errors import PlaygroundError
from holdfast_playground.processes import ProcessRecord

SANDBOX: Final = b"MESOS_DIRECTORY"
EXECUTOR: Final = b"MESOS_EXECUTOR_ID"
TASK: Final = b"MESOS_TASK_ID"
STOP_SECONDS: Final = 10.0
FULL_CHUNK: Final = 1 << 20


@dataclass(frozen=True, slots=True)
class Container:
    """An executor's container with its current processes.

    `tasks` has all processes of each task, by task id; `executor` has all others.
    """

    executor_id: str
    sandbox: Path
    executor: tuple[ProcessRecord, ...]
    tasks: dict[str, tuple[ProcessRecord, ...]]

    @property
    def processes(self) -> tuple[ProcessRecord, ...]:
        """Return all processes, the executor's first."""
        return (*self.executor, *(record for some in self.tasks.values() for record in some))


def containers(cluster: Cluster, agent: int) -> tuple[Container, ...]:
    """Return the running containers of an agent, found by the environment that Mesos sets in
    each.
    """
    inside = os.fsencode(cluster.agents[agent - 1].work_dir) + b"/"
    found: dict[tuple[str, Path], list[tuple[str, ProcessRecord]]] = {}
    boot = processes.boot_id()
    for facts in processes.all_processes():
        try:
            environment = processes.environment_of(facts.pid)
        except OSError:
            continue  # the process has ended, or belongs to another user and so not to the cluster
        sandbox = environment.get(SANDBOX, b"")
        if facts.state in "ZX" or not sandbox.startswith(inside):
            continue
        executor_id = (
            environment.get(EXECUTOR, b"").decode() or Path(os.fsdecode(sandbox)).parts[-3]
        )
        record = ProcessRecord(facts.pid, facts.started, boot)
        task = environment.get(TASK, b"").decode()
        found.setdefault((executor_id, Path(os.fsdecode(sandbox))), []).append((task, record))
    return tuple(
        Container(
            executor_id,
            sandbox,
            tuple(record for task, record in records if not task),
            {
                name: tuple(record for task, record in records if task == name)
                for name in {task for task, _ in records if task}
            },
        )
        for (executor_id, sandbox), records in found.items()
    )


def in_containers(cluster: Cluster, agent: int) -> tuple[ProcessRecord, ...]:
    """Return the processes of all its containers with their descendants.

    `containers` misses a server that has overwritten its environment with a title, as Redis does.
    """
    found = {each.pid: each for one in containers(cluster, agent) for each in one.processes}
    boot, others = processes.boot_id(), processes.all_processes()
    while children := [p for p in others if p.parent in found and p.pid not in found]:
        found |= {each.pid: ProcessRecord(each.pid, each.started, boot) for each in children}
    return tuple(found.values())


def executor_kill(container: Container) -> None:
    """Kill an executor and all other processes in its container except tasks. Mesos then ends the
    tasks.
    """
    processes.kill(container.executor)


def task_kill(container: Container, task_id: str) -> None:
    """Kill every process of a task; its executor keeps running."""
    processes.kill(container.tasks[task_id])


def freeze(records: Iterable[ProcessRecord]) -> None:
    """Send SIGSTOP and return when all have stopped."""
    left = list(records)
    for record in left:
        processes.send(record, signal.SIGSTOP)
    deadline = time.monotonic() + STOP_SECONDS
    while left:
        left = [each for each in left if (processes.state_of(each) or "T") not in "Tt"]
        if time.monotonic() > deadline:
            raise TimeoutError(
                f"these processes still run after SIGSTOP: {[record.pid for record in left]}"
            )
        time.sleep(processes.POLL_SECONDS)


def thaw(records: Iterable[ProcessRecord]) -> None:
    """Send SIGCONT after `freeze`."""
    for record in records:
        processes.send(record, signal.SIGCONT)


def machine_freeze(cluster: Cluster, agent: int) -> tuple[ProcessRecord, ...]:
    """Freeze an agent with its executors, its tasks and the clients of its replicated volumes, like
    a machine that hangs; use `thaw` to resume.
    """
    cluster.agent_stop(agent)
    pid = cluster.agents[agent - 1].pid
    record = processes.record_of(pid) if pid is not None else None
    records = in_containers(cluster, agent)
    freeze(records)
    # Last, because a task stops only when its write has been answered.
    marked = leftovers.marked(leftovers.DRIVER_VARIABLE, cluster.layout.agent(agent))
    clients = [each for each in marked if each != record and each not in records]
    for client in clients:
        processes.send(client, signal.SIGSTOP)
    return (*clients, *((record,) if record else ()), *records)


def agent_reboot(cluster: Cluster, agent: int) -> None:
    """Reboot an agent's machine: new boot id, same disk."""
    cluster.agent_kill(agent)
    cluster.agent_start(agent)


def agent_forget_id(cluster: Cluster, agent: int) -> None:
    """Reboot an agent that has lost its id, as after a change of its attributes.

    Its reservations and volumes remain, under a new agent id.
    """
    (_power_off(cluster, agent) / "meta" / "slaves" / "latest").unlink()
    cluster.agent_start(agent)


def agent_forget(cluster: Cluster, agent: int) -> None:
    """Reboot an agent whose records were deleted: it knows no reservation, volume or task.

    The volumes' directories are still on its disk. `Cluster.agent_remove` deletes them, too.
    """
    leftovers.remove_directory(_power_off(cluster, agent) / "meta")
    cluster.agent_start(agent)


def _power_off(cluster: Cluster, agent: int) -> Path:
    """Turn an agent off and return its work_dir, to change it."""
    cluster.agent_kill(agent)
    megabytes = cluster.state.spec.agent_disk_mb
    if megabytes is not None:
        disks.mount(cluster.layout.agent_disk(agent), megabytes, cluster.layout.agent(agent))
    return cluster.agents[agent - 1].work_dir


def disk_fill(cluster: Cluster, agent: int) -> None:
    """Fill an agent's disk completely; needs ClusterSpec.agent_disk_mb."""
    if cluster.state.spec.agent_disk_mb is None:
        raise PlaygroundError(
            f"agent-{agent} shares the machine's disk, and filling that would harm other "
            "programs. Start the cluster with agent_disk_mb."
        )
    with cluster.layout.agent_ballast(agent).open("ab", buffering=0) as file:
        size = FULL_CHUNK
        while size:
            try:
                written = file.write(b"\0" * size)
            except OSError:
                written = 0
            size = size if written == size else size // 2


def disk_free(cluster: Cluster, agent: int) -> None:
    """Delete the file that `disk_fill` wrote."""
    cluster.layout.agent_ballast(agent).unlink(missing_ok=True)


@contextmanager
def slow_zookeeper(
    cluster: Cluster, away_seconds: float = 0.3, there_seconds: float = 0.02
) -> Iterator[None]:
    """Slow ZooKeeper down within the `with` block: it answers up to `away_seconds` late."""
    over = threading.Event()
    failed: list[PlaygroundError] = []

    def stutter() -> None:
        try:
            while not over.is_set():
                cluster.zookeeper_pause()
                over.wait(away_seconds)
                cluster.zookeeper_continue()
                over.wait(there_seconds)
        except PlaygroundError as error:
            failed.append(error)

    thread = threading.Thread(target=stutter, name="slow-zookeeper")
    thread.start()
    try:
        yield
    finally:
        over.set()
        thread.join()
    if failed:
        raise failed[0]
