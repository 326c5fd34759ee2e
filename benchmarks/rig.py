"""What a benchmark on real parts stands on: clusters, processes, ZooKeeper, waiting."""

import contextlib
import os
import signal
import socket
import subprocess
import sys
import time
from collections.abc import Callable, Iterator, Sequence
from functools import partial
from pathlib import Path
from typing import Any

import psutil
from kazoo.client import KazooClient

from benchmarks.catalog import OTHER_PYTHON
from benchmarks.cpu import wait_for_calm
from benchmarks.ending import Failed as Failed  # exported
from holdfast.service.hosted import record_path
from holdfast.state.zookeeper import service_root
from holdfast_playground import zookeeper
from holdfast_playground.addresses import ZOOKEEPER_PORT
from holdfast_playground.cluster import Cluster, ClusterSpec, running

PRODUCT_PYTHON = os.environ.get(OTHER_PYTHON, sys.executable)
"""Runs the programs that are measured. With `--against` it may have another commit installed."""

SCHEDULER_COMMAND: Sequence[str] = (PRODUCT_PYTHON, "-m", "holdfast.daemon.main")
"""What `holdfast-scheduler` starts."""

PORT = 8080
_CLAIM_PORT = 18079
DEADLINE_SECONDS = 120.0
POLL_SECONDS = 0.02
REVIVE_SECONDS = 5
"""The scheduler asks for offers only so often. Quicker restarts would measure that wait."""


def record_node(pod: str) -> str:
    """Return where the record of a pod instance of the service `bench` is in ZooKeeper."""
    return f"{service_root('bench')}/{record_path('bench', f'pods/{pod}')}"


@contextlib.contextmanager
def cluster_of(folder: Path, spec: ClusterSpec) -> Iterator[Cluster]:
    """A cluster that is up, on a machine as calm as it gets."""
    with running(folder / "cluster", spec) as cluster:
        wait_for_calm()
        yield cluster


@contextlib.contextmanager
def process_of(command: Sequence[str], log: Path) -> Iterator[psutil.Popen]:
    """A process that is ended with SIGTERM; its output goes to `log`."""
    with log.open("ab") as output:
        process = psutil.Popen(command, stdout=output, stderr=output, stdin=subprocess.DEVNULL)
        try:
            yield process
        finally:
            with contextlib.suppress(psutil.NoSuchProcess):
                process.send_signal(signal.SIGTERM)
            try:
                process.wait(10)
            except psutil.TimeoutExpired:
                process.kill()
                process.wait()


@contextlib.contextmanager
def zookeeper_alone(folder: Path) -> Iterator[str]:
    """The "ip:port" of a ZooKeeper on a loopback address of its own, without Mesos."""
    log = folder / "zookeeper.log"
    with (
        own_address() as ip,
        process_of(
            zookeeper.command(ip, folder / "zookeeper", java=zookeeper.LARGE), log
        ) as process,
    ):
        wait(lambda: zookeeper.answers(ip), "ZooKeeper answers", partial(check_alive, process, log))
        yield f"{ip}:{ZOOKEEPER_PORT}"


@contextlib.contextmanager
def own_address() -> Iterator[str]:
    """Yield a loopback address that no other benchmark has meanwhile."""
    for number in range(1, 255):
        ip = f"127.67.{number}.1"
        with socket.socket() as claim:
            try:
                claim.bind((ip, _CLAIM_PORT))
                with socket.socket() as probe:  # a killed benchmark may have left its ZooKeeper
                    probe.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
                    probe.bind((ip, ZOOKEEPER_PORT))
            except OSError:
                continue
            yield ip
            return
    raise Failed("no loopback address is free")


@contextlib.contextmanager
def zookeeper_client(address: str) -> Iterator[Any]:
    client = KazooClient(address)
    client.start()
    try:
        yield client
    finally:
        client.stop()
        client.close()


def task_of(cluster: Cluster, pod: str) -> psutil.Process:
    """Return the process of a pod instance of the service `bench`."""

    def is_task(process: psutil.Process) -> bool:
        try:
            return (
                process.cmdline()[:1] == ["sleep"]
                and Path(process.cwd()).is_relative_to(cluster.directory)
                and process.environ().get("FRAMEWORK_NAME") == "bench"
                and process.environ().get("POD_INSTANCE") == pod
            )
        except psutil.NoSuchProcess, psutil.ZombieProcess:
            return False

    (process,) = filter(is_task, psutil.process_iter())
    return process


def cpu_of(process: psutil.Process) -> float:
    """Seconds so far."""
    times = process.cpu_times()
    return float(times.user + times.system)


def peak_mb(process: psutil.Process) -> float:
    """The most memory the process ever had at once."""
    for line in Path(f"/proc/{process.pid}/status").read_text().splitlines():
        if line.startswith("VmHWM:"):
            return int(line.split()[1]) / 1024
    raise Failed(f"process {process.pid} has ended")


def check_alive(process: psutil.Popen, log: Path) -> None:
    """Raises Failed, with the end of its log, when the process has ended."""
    if process.poll() is not None:
        raise Failed(f"{log.stem} ended\n{tail(log)}")


def tail(log: Path) -> str:
    return "\n".join(log.read_text(errors="replace").splitlines()[-20:])


def wait[T](found: Callable[[], T | None], what: str, alive: Callable[[], None]) -> T:
    """The first truthy result of `found`. Raises Failed when there is none, or `alive` does."""
    deadline = time.monotonic() + DEADLINE_SECONDS
    while not (result := found()):
        alive()
        if time.monotonic() > deadline:
            raise Failed(f"not within {DEADLINE_SECONDS:g} s: {what}")
        time.sleep(POLL_SECONDS)
    return result
