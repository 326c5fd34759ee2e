"""Times `pod restart` often enough to show a difference of a few percent between two commits.

One restart varies by a third, because Mesos polls for the end of an executor. A scheduler asks for
offers only every few seconds, so several services take turns.
"""

import json
import random
import tempfile
import time
from collections.abc import Callable
from contextlib import ExitStack
from functools import partial
from math import sqrt
from pathlib import Path
from statistics import mean, stdev

import requests

from benchmarks import rig
from benchmarks.report import Report, Row
from holdfast_playground.cluster import Cluster, ClusterSpec

TINY = {"services": 1, "rounds": 2}
SETTLE_SECONDS = 0.3
"""After a start, the status updates and their writes must not delay the next restart."""


class Service:
    """One instance with a volume, and its scheduler. The server notes when it starts."""

    def __init__(self, stack: ExitStack, folder: Path, cluster: Cluster, number: int) -> None:
        name, port = f"bench{number}", rig.PORT + number
        host = cluster.zookeeper_address.partition(":")[0]
        self._url, self._starts = f"http://{host}:{port}/v1", folder / f"{name}.starts"
        self._starts.touch()
        command = f"date +%s.%N >>{self._starts}; exec sleep 1000000"
        server = {"goal": "RUNNING", "cmd": command, "cpus": 0.1, "memory": 32}
        volume = {"path": "data", "type": "ROOT", "size": 32}
        pod = {"count": 1, "min-ready-secs": 0, "volume": volume, "tasks": {"server": server}}
        scheduler = {"zookeeper": cluster.zookeeper_address}
        svc_yml, log = folder / f"{name}.yml", folder / f"{name}.log"
        svc_yml.write_text(json.dumps({"name": name, "scheduler": scheduler, "pods": {"db": pod}}))
        options = [f"--host={host}", f"--port={port}", str(svc_yml)]
        process = stack.enter_context(rig.process_of([*rig.SCHEDULER_COMMAND, *options], log))
        self._alive: Callable[[], None] = partial(rig.check_alive, process, log)
        rig.wait(lambda: "the service is deployed" in log.read_text(), name, self._alive)
        self._started = time.time()

    def restart(self) -> float:
        """Return the seconds from the request until the server starts."""
        rest = max(SETTLE_SECONDS, self._started + rig.REVIVE_SECONDS - time.time())
        time.sleep(rest + random.uniform(0.0, 0.1))  # or each would meet the same phase of a poll
        known, began = len(self._starts.read_text()), time.time()
        answer = requests.post(f"{self._url}/pod/db-0/restart", timeout=60)
        if not answer.ok:
            raise rig.Failed(f"the restart was refused: {answer.text}")
        noted = rig.wait(lambda: self._starts.read_text()[known:], "the restart", self._alive)
        self._started = float(noted)
        return self._started - began


def report(services: int = 8, rounds: int = 8) -> Report:
    """Restart the instance of each service once in each round."""
    with tempfile.TemporaryDirectory(prefix="holdfast-bench-") as top, ExitStack() as stack:
        folder = Path(top)
        cluster = stack.enter_context(rig.cluster_of(folder, ClusterSpec(agents=1)))
        deployed = [Service(stack, folder, cluster, number) for number in range(services)]
        seconds = [each.restart() for _ in range(rounds) for each in deployed]
    rows = [
        Row("a restart until the server starts, mean", mean(seconds), "s"),
        Row("the standard error of that mean", stdev(seconds) / sqrt(len(seconds)), "s"),
    ]
    return Report(f"{len(seconds)} restarts", rows)
