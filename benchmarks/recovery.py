"""What failed runs again: tasks that are killed, and what ran on a machine that comes back.

Beside it, on the same cluster and at the same times, the blind launcher starts one task: what any
launch takes here.

python -m benchmarks recovery
"""

import dataclasses
import http.client
import json
import tempfile
import time
from collections.abc import Callable
from contextlib import ExitStack
from dataclasses import dataclass
from functools import partial
from pathlib import Path
from statistics import median
from typing import Any

import click

from benchmarks import workload
from benchmarks.contestants import launch_blindly, operations_of_one, orders_of_blind
from benchmarks.cpu import wait_for_calm
from benchmarks.master_events import MasterEvents
from benchmarks.report import Report, Row, shown, table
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
from holdfast_playground.cluster import ClusterSpec

AGENTS = 8
"""Each has one instance, of which half are killed and half lose their machine: a task that fails
again soon waits on purpose."""

ROUNDS = AGENTS // 2
TINY = {"rounds": 1}
PINGS, PING_SECONDS = 3, 1
"""After so many unanswered pings an agent is unreachable."""

LAUNCHES = 1.5
"""A recovery may take one interval of Mesos' allocator and so many launches."""

UNIQUE = '[["hostname", "UNIQUE"]]'


@dataclass(frozen=True, slots=True)
class Round:
    """Seconds of one blind launch, from a kill to RUNNING, from a re-registration to RUNNING."""

    blind: float
    crash: float
    back: float


class Service:
    """One pod instance on each agent, deployed by a scheduler as users run it."""

    def __init__(self, stack: ExitStack, folder: Path, agents: int) -> None:
        spec = ClusterSpec(
            agents=agents, ping_timeout_seconds=PING_SECONDS, max_ping_timeouts=PINGS
        )
        self.cluster = stack.enter_context(cluster_of(folder, spec))
        self._address = self.cluster.zookeeper_address
        self._host = self._address.partition(":")[0]
        self._master = self.cluster.leader().removeprefix("http://")
        self._log = folder / "scheduler.log"
        self._seen = MasterEvents(self._master, "bench")
        svc_yml = workload.write(folder / "svc.yml", agents, self._address, UNIQUE)
        command = [*SCHEDULER_COMMAND, str(svc_yml), "--host", self._host, "--port", str(PORT)]
        self._process = stack.enter_context(process_of(command, self._log))
        self._wait(lambda: len(self._seen.running) == agents, "every task ran")
        self._wait(lambda: len(self._instances("running")) == agents, "the service is well")
        self._orders = self._orders_of_blind()

    def blind(self) -> float:
        """The launch of one task on one of these agents, which have the executor already."""
        accepted, ended = launch_blindly(self._orders)
        return ended - accepted

    def crash(self, name: str) -> float:
        """Kill what runs as the task of that pod instance."""
        process = task_of(self.cluster, name)
        known = set(self._seen.running)
        killed = time.time()
        process.kill()
        return self._next_running(known) - killed

    def reboot(self, name: str) -> float:
        """Take the power from the agent of that pod instance, and start it again when given up."""
        hostname = self._instances("running")[name]
        number = next(agent.number for agent in self.cluster.agents if agent.ip == hostname)
        self.cluster.agent_kill(number)
        self._wait(lambda: name in self._instances("unreachable"), f"{name} is unreachable")
        known = set(self._seen.running)
        self.cluster.agent_start(number)
        running = self._next_running(known)
        (agent,) = (
            agent
            for agent in self._get(self._master, "/master/slaves")["slaves"]
            if agent["hostname"] == hostname
        )
        return running - float(agent["reregistered_time"])

    def _next_running(self, known: set[str]) -> float:
        self._wait(lambda: self._seen.running.keys() - known, "a new task ran")
        (task,) = self._seen.running.keys() - known
        return self._seen.running[task]

    def _instances(self, state: str) -> dict[str, str]:
        """The hostnames of the pod instances in that state, by their names."""
        pods = self._get(f"{self._host}:{PORT}", "/v1/instances")["pods"]
        return {
            one["name"]: one["agent"]
            for pod in pods
            for one in pod["instances"]
            if one["state"] == state
        }

    def _orders_of_blind(self) -> dict[str, Any]:
        """One task, in a role of its own, with the executor that Holdfast serves."""
        with zookeeper_client(self._address) as records:
            raw, _ = records.get(record_node("node-0"))
        uri = json.loads(raw)["executor"]["command"]["uris"][0]["value"]
        service = dataclasses.replace(workload.service(1), name="blind")
        digest = uri.rpartition("-")[2].removesuffix(".pyz")
        operations = operations_of_one(service, uri, digest, self._host)
        return orders_of_blind(service, self._master, operations, tasks=1, agents=1)

    def _wait(self, found: Callable[[], object], what: str) -> None:
        wait(found, what, partial(check_alive, self._process, self._log))

    def _get(self, address: str, path: str) -> Any:
        connection = http.client.HTTPConnection(address, timeout=10)
        try:
            connection.request("GET", path)
            return json.loads(connection.getresponse().read())
        finally:
            connection.close()


def play(rounds: int) -> list[Round]:
    """Let each instance fail once. Raises Failed."""
    with tempfile.TemporaryDirectory(prefix="holdfast-bench-") as name, ExitStack() as stack:
        service = Service(stack, Path(name), 2 * rounds)
        played = []
        for number in range(rounds):
            wait_for_calm()
            blind = service.blind()
            crash = service.crash(f"node-{number}")
            back = service.reboot(f"node-{rounds + number}")
            played.append(Round(blind, crash, back))
            click.echo(f"round {number + 1}: {played[-1]}", err=True)
        return played


def report(rounds: int = ROUNDS) -> Report:
    """Kill so many tasks, and as many agents. Raises Failed."""
    played = play(rounds)
    blind = median(one.blind for one in played)
    interval = ClusterSpec().allocation_interval_ms / 1000
    limit = round(interval + LAUNCHES * blind, 2)
    crash, back = median(one.crash for one in played), median(one.back for one in played)
    rows = [
        Row("one launch of the blind launcher, median", blind, "s"),
        Row("killed task to RUNNING, median", crash, "s", limit, headline=True),
        Row("agent back to RUNNING, median", back, "s", limit, headline=True),
    ]
    each = [
        (str(number), *(f"{shown(value)} s" for value in dataclasses.astuple(one)))
        for number, one in enumerate(played, 1)
    ]
    about = f"{2 * rounds} agents, an allocation interval of {interval:g} s"
    return Report(about, rows, table(("round", "blind launch", "killed task", "agent back"), each))
