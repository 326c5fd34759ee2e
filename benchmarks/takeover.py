"""The leading scheduler is killed: how soon the standby has an offer accepted.

python -m benchmarks takeover
"""

import tempfile
import time
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass
from pathlib import Path
from statistics import median

import click
import psutil
from kazoo.client import KazooClient

from benchmarks import workload
from benchmarks.cpu import wait_for_calm
from benchmarks.master_events import MasterEvents
from benchmarks.report import Report, Row
from benchmarks.rig import (
    PORT,
    SCHEDULER_COMMAND,
    check_alive,
    cluster_of,
    cpu_of,
    process_of,
    record_node,
    wait,
    zookeeper_client,
)
from benchmarks.stored import store_running
from holdfast.state.zookeeper import service_root
from holdfast_playground.cluster import Cluster, ClusterSpec

PODS = 1_000
TINY = {"pods": 10, "rounds": 1}
SESSION_SECONDS = 10.0
"""The default of `holdfast-scheduler`."""

LIMIT_SECONDS = 1.0
"""Beyond the session of the dead one, when that began with its last sign of life."""

ON_ONE_MACHINE = 2.0
"""Seconds, where the standby does not wait for the session."""

IDLE_PERCENT = 5.0

TICK_SECONDS = 0.5
"""By as much ZooKeeper may end a session late (`tickTime`), so the standby has this less."""

FRAMEWORK_ID = "bench-framework"
"""The master knows it no more, as after a failover of its own, and takes it."""

QUEUE = f"{service_root('bench')}/election"
"""One node for each scheduler: the first leads, the others stand by."""


@dataclass(frozen=True, slots=True)
class Takeover:
    """Seconds from the kill to the first launch by the standby; `freed` is when the node of the
    dead one had left the queue. `cpu` is what the standby used for it.
    """

    seconds: float
    freed: float
    cpu: float


class Candidates:
    """Schedulers of one service that queue for its lead, started one after the other."""

    def __init__(self, cluster: Cluster, folder: Path, pods: int) -> None:
        self._cluster = cluster
        self._folder = folder
        self._pods = pods
        self._number = 0

    @contextmanager
    def next(self, machine: int) -> Iterator["Candidate"]:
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


def play(pods: int, rounds: int) -> tuple[list[Takeover], list[Takeover]]:
    """Kill the leader so many times with a standby on another machine, and as often with one on its
    own. Raises Failed.
    """
    with tempfile.TemporaryDirectory(prefix="holdfast-bench-") as name, ExitStack() as stack:
        folder = Path(name)
        cluster = stack.enter_context(cluster_of(folder, ClusterSpec(agents=2)))
        store_running(cluster.zookeeper_address, pods, FRAMEWORK_ID)
        records = stack.enter_context(zookeeper_client(cluster.zookeeper_address))
        seen = MasterEvents(cluster.leader().removeprefix("http://"), "bench")
        candidates = Candidates(cluster, folder, pods)
        leader = stack.enter_context(candidates.next(0))
        wait(lambda: seen.came, "the first scheduler subscribed", leader.check)
        played = []
        for number in range(2 * rounds):
            standby = stack.enter_context(candidates.next(min(number + 1, rounds)))
            wait(lambda: len(records.get_children(QUEUE)) == 2, "another stands by", standby.check)
            wait(standby.is_idle, "the standby has prepared itself", standby.check)
            wait_for_calm()
            # Heartbeats come every third of a session: what of one is left differs.
            time.sleep(SESSION_SECONDS / 3 * (number % rounds) / rounds)
            leader.check()
            played.append(_kill(records, seen, leader, standby, f"node-{number}"))
            click.echo(f"round {number + 1}: {played[-1]}", err=True)
            leader = standby
        return played[:rounds], played[rounds:]


def _kill(
    records: KazooClient, seen: MasterEvents, leader: Candidate, standby: Candidate, pod: str
) -> Takeover:
    """Take `pod` off the records, and kill the leader: the standby launches it once it leads."""
    launched = len(seen.launched)
    leader.process.suspend()  # or it could write the record again
    records.delete(record_node(pod))
    cpu = cpu_of(standby.process)
    killed = time.time()
    leader.process.kill()
    leader.process.wait()
    wait(lambda: len(records.get_children(QUEUE)) == 1, "it left the queue", standby.check)
    freed = time.time()
    wait(lambda: len(seen.launched) > launched, "the standby launched", standby.check)
    used = cpu_of(standby.process) - cpu
    return Takeover(
        seconds=list(seen.launched.values())[launched] - killed,
        freed=freed - killed,
        cpu=used,
    )


def report(pods: int = PODS, rounds: int = 5) -> Report:
    """Kill the leading scheduler so many times. Raises Failed."""
    played, beside = play(pods, rounds)
    limit = SESSION_SECONDS + LIMIT_SECONDS
    left = LIMIT_SECONDS - TICK_SECONDS  # whatever part of its session the dead one had used up
    whole, after = [o.seconds for o in played], [o.seconds - o.freed for o in played]
    at_once = [o.seconds for o in beside]
    rows = [
        Row("kill to first launch, median", median(whole), "s", headline=True),
        Row("kill to first launch, worst round", max(whole), "s", limit),
        Row("until ZooKeeper ended the session, median", median(o.freed for o in played), "s"),
        Row("end of the session to first launch, median", median(after), "s", headline=True),
        Row("end of the session to first launch, worst round", max(after), "s", left),
        Row("CPU of the standby for it, median", median(o.cpu for o in played), "s"),
        Row("kill to first launch on one machine, median", median(at_once), "s", headline=True),
        Row("kill to first launch on one machine, worst round", max(at_once), "s", ON_ONE_MACHINE),
    ]
    about = f"{pods:,} pod records, a ZooKeeper session of {SESSION_SECONDS:g} s, {rounds} rounds"
    return Report(about, rows)
