"""The leading scheduler is killed: how soon the standby has an offer accepted."""

import tempfile
import time
from collections.abc import Callable, Iterator
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass
from functools import partial
from pathlib import Path
from statistics import median

import click
import psutil

from benchmarks import workload
from benchmarks.cpu import wait_for_calm
from benchmarks.master_events import MasterEvents
from benchmarks.report import Report, Row
from benchmarks.rig import (
    PORT,
    SCHEDULER_COMMAND,
    check_alive,
    cluster_of,
    process_of,
    record_node,
    task_of,
    wait,
    zookeeper_client,
)
from benchmarks.stored import store_running
from holdfast.http_session import open_session
from holdfast.state.zookeeper import service_root
from holdfast_playground.cluster import Cluster, ClusterSpec

PODS = 1_000
TINY = {"pods": 10, "rounds": 1}
SESSION_SECONDS = 10.0
"""The default of `holdfast-scheduler`."""

IDLE_PERCENT = 5.0

FRAMEWORK_ID = "bench-framework"
"""The master knows it no more, as after a failover of its own, and takes it."""

QUEUE = f"{service_root('bench')}/election"
"""One node for each scheduler: the first leads, the others stand by."""


class Candidates:
    """Schedulers of one service that queue for its lead, started one after the other."""

    def __init__(self, cluster: Cluster, folder: Path, pods: int) -> None:
        self._cluster = cluster
        self._folder = folder
        self._pods = pods
        self._number = 0

    @contextmanager
    def next(self, machine: int) -> Iterator[Candidate]:
        """Those of one `machine` see each other's lock files."""
        address = self._cluster.zookeeper_address
        here = self._folder / f"scheduler-{self._number}"
        here.mkdir()
        svc_yml = workload.write(here / "svc.yml", self._pods, address)
        locks = self._folder / f"machine-{machine}"
        locks.mkdir(exist_ok=True)
        command = [
            *("env", f"RUNTIME_DIRECTORY={locks}"),
            *(*SCHEDULER_COMMAND, str(svc_yml), "--host", address.partition(":")[0]),
            *("--port", str(PORT + self._number), "--session-timeout", f"{SESSION_SECONDS:g}"),
        ]
        self._number += 1
        log = here / "scheduler.log"
        with process_of(command, log) as process:
            yield Candidate(process, log)


@dataclass(frozen=True, slots=True)
class Candidate:
    """One of them."""

    process: psutil.Popen
    log: Path

    def check(self) -> None:
        check_alive(self.process, self.log)

    def is_idle(self) -> bool:
        return bool(self.process.cpu_percent(1.0) < IDLE_PERCENT)


class Service:
    """The service on a cluster, with the scheduler that leads it. Only the first `real` instances
    run; Mesos does not know the others."""

    def __init__(self, stack: ExitStack, folder: Path, pods: int, real: int) -> None:
        self._stack = stack
        self._cluster = stack.enter_context(cluster_of(folder, ClusterSpec(agents=2)))
        store_running(self._cluster.zookeeper_address, pods, FRAMEWORK_ID)
        self._records = stack.enter_context(zookeeper_client(self._cluster.zookeeper_address))
        for number in range(real):
            self._records.delete(record_node(f"node-{number}"))
        self._http = stack.enter_context(open_session())
        self._seen = MasterEvents(self._cluster.leader().removeprefix("http://"), "bench")
        self._candidates = Candidates(self._cluster, folder, pods)
        self._leader = stack.enter_context(self._candidates.next(0))
        wait(lambda: len(self._seen.running) == real, "the instances ran", self._leader.check)

    def take_over(self, machine: int, after: float, fault: Callable[[], None]) -> float:
        """Start a standby there, and kill the leader so long after that is ready. The `fault` comes
        just before, and gives the standby one instance to launch. Return the seconds until it does.
        """
        leader, seen = self._leader, self._seen
        standby = self._leader = self._stack.enter_context(self._candidates.next(machine))
        wait(lambda: self._queued() == 2, "another stands by", standby.check)
        wait(standby.is_idle, "the standby has prepared itself", standby.check)
        wait_for_calm()
        time.sleep(after)
        leader.check()
        launched = len(seen.launched)
        leader.process.suspend()  # or it would repair the fault itself
        fault()
        killed = time.time()
        leader.process.kill()
        leader.process.wait()
        wait(lambda: self._queued() == 1, "it left the queue", standby.check)
        wait(lambda: len(seen.launched) > launched, "the standby launched", standby.check)
        seconds = list(seen.launched.values())[launched] - killed
        click.echo(f"a standby on machine {machine}: {seconds:.2f} s", err=True)
        return seconds

    def kill_task(self, pod: str, until_gone: bool) -> None:
        """With `until_gone`, return when Mesos can offer the volume again."""
        task, before = task_of(self._cluster, pod), self._executors()
        task.kill()
        if until_gone:
            wait(lambda: self._executors() < before, "its executor ended", self._leader.check)

    def _queued(self) -> int:
        return len(self._records.get_children(QUEUE))

    def _executors(self) -> int:
        answer = self._http.get(f"{self._cluster.leader()}/master/frameworks", timeout=10).json()
        return sum(len(framework["executors"]) for framework in answer["frameworks"])


def report(pods: int = PODS, rounds: int = 5) -> Report:
    """Kill the leader so many times with a standby on another machine, and on its own."""
    with tempfile.TemporaryDirectory(prefix="holdfast-bench-") as name, ExitStack() as stack:
        service = Service(stack, Path(name), pods, real=2 * rounds)
        played = []
        for number in range(2 * rounds):
            # Heartbeats come every third of a session: what of one is left differs.
            after = SESSION_SECONDS / 3 * (number % rounds) / rounds
            fault = partial(service.kill_task, f"node-{number}", until_gone=number >= rounds)
            played.append(service.take_over(min(number + 1, rounds), after, fault))
    rows = [
        Row(
            f"A standby on {where} machine replaces a crashed scheduler",
            median(times),
            "s",
            headline=True,
        )
        for where, times in (("another", played[:rounds]), ("the same", played[rounds:]))
    ]
    about = f"{pods:,} pod records, a ZooKeeper session of {SESSION_SECONDS:g} s, {rounds} rounds"
    return Report(about, rows)
