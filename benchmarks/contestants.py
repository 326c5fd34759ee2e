"""One deployment, by Holdfast or by the blind launcher, on a cluster of its own."""

import contextlib
import functools
import http.server
import json
import subprocess
import sys
import tempfile
import threading
import time
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import orjson
import psutil

from benchmarks import workload
from benchmarks.master_events import MasterEvents
from benchmarks.rig import (
    DEADLINE_SECONDS,
    PORT,
    SCHEDULER_COMMAND,
    Failed,
    cluster_of,
    process_of,
    record_node,
    tail,
    wait,
    zookeeper_client,
)
from holdfast import programs
from holdfast.core import events as ev
from holdfast.core.core import Core
from holdfast.core.effects import Accept
from holdfast.core.launch.inputs import LaunchSettings
from holdfast.core.records.load import open_ledger
from holdfast.mesos import calls
from holdfast.mesos.messages import MasterInfo
from holdfast.mesos.parse import parse_offer
from holdfast.service.model import ServiceSpec
from holdfast.state.memory import MemoryStore
from holdfast_executor.contract import ARCHIVE_NAME
from holdfast_playground.cluster import Cluster, ClusterSpec

BLIND = Path(__file__).with_name("blind.py")


def holdfast(pods: int, agents: int) -> float:
    """Return the seconds from the subscription until the last RUNNING is stored. Raises Failed."""
    with _new_cluster(agents) as (folder, cluster):
        address, log = cluster.zookeeper_address, folder / "scheduler.log"
        svc_yml, host = workload.write(folder / "svc.yml", pods, address), address.partition(":")[0]
        seen = MasterEvents(cluster.leader().removeprefix("http://"), "bench")
        command = [*SCHEDULER_COMMAND, str(svc_yml), "--host", host, "--port", str(PORT)]
        with zookeeper_client(address) as records, process_of(command, log) as process:
            alive = functools.partial(_check_alive, process, log, seen)
            began = wait(lambda: seen.came, "the scheduler subscribed", alive)
            wait(lambda: len(seen.running) == pods, "every task ran", alive)
            return wait(lambda: _stored(records, pods), "RUNNING was stored", alive) - began


def blindly(pods: int, agents: int) -> float:
    """Return the same for the blind launcher, until it receives the last RUNNING. Raises Failed."""
    with _new_cluster(agents) as (folder, cluster):
        host = cluster.zookeeper_address.partition(":")[0]
        service = workload.service(pods)
        (folder / "artifacts").mkdir()
        executor = programs.executor()
        artifact = executor.write(folder / "artifacts" / ARCHIVE_NAME)
        uri = f"http://{host}:{PORT}/{artifact.name}"
        operations = operations_of_one(service, uri, executor.sha256, host)
        master = cluster.leader().removeprefix("http://")
        seen = MasterEvents(master, "blind")
        with serving(artifact.parent, host):
            _, ended = launch_blindly(orders_of_blind(service, master, operations, pods, agents))
    if seen.came is None:
        raise Failed(f"the master did not tell of the blind launcher, but of {seen.bad}")
    return ended - seen.came


@contextlib.contextmanager
def _new_cluster(agents: int) -> Iterator[tuple[Path, Cluster]]:
    with (
        tempfile.TemporaryDirectory(prefix="holdfast-bench-") as folder,
        cluster_of(Path(folder), ClusterSpec(agents=agents)) as cluster,
    ):
        yield Path(folder), cluster


def orders_of_blind(
    service: ServiceSpec, master: str, operations: list[Any], tasks: int, agents: int
) -> dict[str, Any]:
    """What the blind launcher is to do, as it reads it."""
    return {
        "master": master,
        "framework": calls.framework_info(
            "blind", roles=[service.role], user=service.user, principal=service.principal
        ),
        "tasks": tasks,
        "per_agent": -(-tasks // agents),
        "operations": json.dumps(operations),
    }


def launch_blindly(orders: dict[str, Any]) -> tuple[float, float]:
    """Run the blind launcher: when it first accepted an offer, and when all ran. Raises Failed."""
    done = subprocess.run(
        ["timeout", f"{DEADLINE_SECONDS:g}", sys.executable, "-I", "-S", str(BLIND)],
        input=json.dumps(orders),
        stdout=subprocess.PIPE,
        text=True,
        check=False,
    )
    if done.returncode != 0:
        raise Failed(f"the blind launcher ended with {done.returncode}")
    accepted, ended = map(float, done.stdout.split())
    return accepted, ended


def operations_of_one(
    service: ServiceSpec, executor_uri: str, executor_sha256: str, host: str
) -> list[Any]:
    """What Holdfast sends to start one pod instance, with blanks the blind launcher fills in."""
    numbers = iter(range(1, 1000))
    ledger = open_ledger(MemoryStore().load(), service)
    settings = LaunchSettings(executor_uri, host, PORT, executor_sha256)
    core = Core(ledger, settings, lambda: f"@ID@-{next(numbers)}")
    effects = core.step(
        [
            ev.Subscribed("@FRAMEWORK@", MasterInfo("", "http://master", "1.11.0", region="local")),
            ev.OffersReceived((parse_offer(_offer_for_one(service)),)),
        ],
        time.time(),
    )
    while core.has_unfinished_work:
        effects += core.step([], time.time())
    (accept,) = (effect for effect in effects if isinstance(effect, Accept))
    operations: list[Any] = orjson.loads(orjson.dumps(accept.operations))
    return operations


def _offer_for_one(service: ServiceSpec) -> dict[str, Any]:
    """An offer that one pod instance fits into, and not two."""
    amounts = {"cpus": 0.25, "mem": 100, "disk": 1000}
    return {
        "id": {"value": "offer"},
        "agent_id": {"value": "@AGENT@"},
        "hostname": "agent",
        "allocation_info": {"role": service.role},
        "domain": {"fault_domain": {"region": {"name": "local"}, "zone": {"name": "a"}}},
        "resources": [
            {"name": name, "type": "SCALAR", "scalar": {"value": amount}}
            for name, amount in amounts.items()
        ],
    }


# -- around a run


class _QuietHandler(http.server.SimpleHTTPRequestHandler):
    def log_message(self, format: str, *args: Any) -> None:
        """Nobody reads it."""


@contextlib.contextmanager
def serving(folder: Path, host: str) -> Iterator[None]:
    handler = functools.partial(_QuietHandler, directory=str(folder))
    server = http.server.ThreadingHTTPServer((host, PORT), handler)
    server.request_queue_size = 128
    threading.Thread(target=server.serve_forever, daemon=True).start()
    try:
        yield
    finally:
        server.shutdown()
        server.server_close()


def _stored(records: Any, pods: int) -> float | None:
    """When the last pod was recorded as running (seconds since the epoch), once all are."""
    last = 0.0
    for index in range(pods):
        raw, stat = records.get(record_node(f"node-{index}"))
        if any(task["state"] != "TASK_RUNNING" for task in json.loads(raw)["tasks"]):
            return None
        last = max(last, stat.mtime / 1000)
    return last


def _check_alive(process: psutil.Popen, log: Path, seen: MasterEvents) -> None:
    if process.poll() is not None or seen.bad:
        raise Failed(f"the scheduler, or a task, ended: {seen.bad[:3]}\n{tail(log)}")
