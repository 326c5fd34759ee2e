"""Kills tasks, and compares the time until they run again with a launch by the blind launcher."""

import dataclasses
import json
import tempfile
import time
from collections.abc import Callable
from contextlib import ExitStack
from functools import partial
from pathlib import Path
from statistics import median
from typing import Any

from benchmarks import workload
from benchmarks.contestants import launch_blindly, operations_of_one, orders_of_blind
from benchmarks.cpu import wait_for_calm
from benchmarks.master_events import MasterEvents
from benchmarks.report import Report, Row
from benchmarks.rig import (
    PORT,
    REVIVE_SECONDS,
    SCHEDULER_COMMAND,
    check_alive,
    cluster_of,
    process_of,
    record_node,
    task_of,
    wait,
    zookeeper_client,
)
from benchmarks.turns import time_ratio
from holdfast_playground.cluster import ClusterSpec

TINY = {"rounds": 1}
INTERVAL_SECONDS = 1
"""The default of the master's `--allocation_interval`: the wait for one offer."""

LAUNCHES = 1.5
"""A recovery may take so many launches, and the wait for one offer."""


class Service:
    """One pod instance on each agent, deployed by a scheduler as users run it."""

    def __init__(self, stack: ExitStack, folder: Path, agents: int) -> None:
        spec = ClusterSpec(agents=agents, allocation_interval_ms=1000 * INTERVAL_SECONDS)
        self.cluster = stack.enter_context(cluster_of(folder, spec))
        self._address = self.cluster.zookeeper_address
        self._host = self._address.partition(":")[0]
        self._master = self.cluster.leader().removeprefix("http://")
        self._log = folder / "scheduler.log"
        self._seen = MasterEvents(self._master, "bench")
        svc_yml = workload.write(folder / "svc.yml", agents, self._address, workload.UNIQUE)
        command = [*SCHEDULER_COMMAND, str(svc_yml), "--host", self._host, "--port", str(PORT)]
        self._process = stack.enter_context(process_of(command, self._log))
        self._wait(lambda: len(self._seen.running) == agents, "every task ran")
        self._wait(lambda: "the service is deployed" in self._log.read_text(), "the deployment")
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
        self._wait(lambda: self._seen.running.keys() - known, "a new task ran")
        (task,) = self._seen.running.keys() - known
        return self._seen.running[task] - killed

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


def report(rounds: int = 5) -> Report:
    """Kill so many instances, each once: a task that fails again soon waits on purpose."""
    launches, recoveries = [], []
    with tempfile.TemporaryDirectory(prefix="holdfast-bench-") as folder, ExitStack() as stack:
        service = Service(stack, Path(folder), rounds)
        began = time.monotonic()
        for number in range(rounds):
            wait_for_calm()
            launches.append(service.blind())
            # The kills are spread evenly over the allocator's interval.
            phase = began + INTERVAL_SECONDS * number / rounds
            time.sleep(REVIVE_SECONDS + (phase - time.monotonic()) % INTERVAL_SECONDS)
            recoveries.append(service.crash(f"node-{number}"))
    allowed = [LAUNCHES * each + INTERVAL_SECONDS for each in launches]
    other = f"{LAUNCHES} bare launches plus {INTERVAL_SECONDS} s for an offer"
    rows = [
        time_ratio("A killed task runs again", recoveries, allowed, other, limit=1),
        Row("one launch of the blind launcher, median", median(launches), "s"),
    ]
    return Report(f"{rounds} agents, an allocation interval of {INTERVAL_SECONDS} s", rows)
