"""A failover and the speed of a replicated volume beside the same by hand. It needs Ceph."""

import json
import tempfile
import time
from collections.abc import Callable, Iterator, Sequence
from contextlib import closing, contextmanager
from functools import partial
from pathlib import Path
from statistics import harmonic_mean, median
from typing import Any

import requests

from benchmarks import disk_speed, rbd_by_hand, rig
from benchmarks.disk_speed import Speed
from benchmarks.rbd_by_hand import ByHand
from benchmarks.report import Report, Row, shown
from benchmarks.rig import Failed
from benchmarks.turns import time_ratio
from holdfast.core.replicated.near_copy import UNFIT_SECONDS
from holdfast_playground import leftovers
from holdfast_playground.ceph import Ceph, obstacle
from holdfast_playground.checker.redis import PORT, RedisStore
from holdfast_playground.checker.store import Unanswered
from holdfast_playground.cluster import Cluster, ClusterSpec
from holdfast_playground.spec import Agent

ROUNDS = 3
TINY = {"rounds": 1, "turns": 2, "blocks": 4}
TURNS = 10
"""Measurements of throughput for each round."""
LONGER = 1.3
"""So much longer than by hand may a failover take."""
SHARE = 0.95
"""Of the throughput by hand."""
SIZE_MB = 1024
WRITES = 100
WITH_OSD = (1, 2, 3)
SPEC = ClusterSpec(
    agents=5,
    zones=("a", "b", "c", "a", "d"),
    launcher="linux",
    network_namespaces=True,
    ping_timeout_seconds=1,
)


class Bench:
    """One Redis under Holdfast, and one by hand."""

    def __init__(self, cluster: Cluster, by_hand: ByHand, url: str) -> None:
        self._cluster, self._by_hand, self._url = cluster, by_hand, url
        self._left_at: list[float] = []

    def prepare(self) -> None:
        agent = self._agent()
        self._by_hand.create(SIZE_MB, self._enter(agent))
        self._by_hand.start(self._enter(agent), agent.ip)
        _write([agent.ip], rbd_by_hand.PORT, WRITES)

    def failover(self) -> tuple[float, float]:
        """Return the seconds until the first write after a failover, by Holdfast and by hand."""
        self._await_successor()
        former = self._agent()
        count = _write([former.ip], PORT, WRITES)
        self._cluster.agent_kill(former.number)
        _wait(lambda: self._instance()["state"] == "unreachable", "Mesos misses the agent")
        others = [each.ip for each in self._cluster.agents if each.number != former.number]
        began = time.monotonic()
        self._ask("POST", "pod/db-0/failover")
        _continue(others, PORT, count)
        failover = time.monotonic() - began
        self._left_at.append(time.monotonic())
        _wait(lambda: self._instance()["state"] == "running", "the instance runs")
        by_hand = self._failover_by_hand(former, self._agent())
        self._cluster.agent_start(former.number)
        self._cluster.wait_for_agents([former.number])
        return failover, by_hand

    def _await_successor(self) -> None:
        """An agent that the instance was ordered to leave does not get it back for a while."""
        others = len(self._cluster.agents) - 1
        if len(self._left_at) >= others:
            time.sleep(max(0, self._left_at[-others] + UNFIT_SECONDS - time.monotonic()))

    def _failover_by_hand(self, former: Agent, agent: Agent) -> float:
        count = _write([former.ip], rbd_by_hand.PORT, WRITES)
        self._by_hand.lose_power()
        began = time.monotonic()
        addresses = self._by_hand.block()
        self._by_hand.confirm(addresses)
        self._by_hand.attach(self._enter(agent))
        self._by_hand.start(self._enter(agent), agent.ip)
        _continue([agent.ip], rbd_by_hand.PORT, count)
        return time.monotonic() - began

    def speeds(self, turns: int, blocks: int) -> list[Speed]:
        """Return those of Holdfast's mount, of the one by hand, and of a local folder."""
        local = self._agent().work_dir / "local"
        local.mkdir()
        images = [self._mount_point(), self._by_hand.mount_point]
        return [
            *disk_speed.speeds_of(images, turns, blocks),
            *disk_speed.speeds_of([local], turns, blocks),
        ]

    def _mount_point(self) -> Path:
        folder = self._cluster.layout.agent_attachments(self._agent().number)
        return next(each for each in leftovers.mounts_under(folder) if each.name == "mount")

    def _enter(self, agent: Agent) -> list[str]:
        return self._cluster.network.within(agent.name, ())

    def _agent(self) -> Agent:
        ip = self._instance()["agent"]
        return next(each for each in self._cluster.agents if each.ip == ip)

    def _instance(self) -> Any:
        return self._ask("GET", "instances")["pods"][0]["instances"][0]

    def _ask(self, method: str, path: str) -> Any:
        answer = requests.request(method, f"{self._url}/v1/{path}", timeout=30)
        if not answer.ok:
            raise Failed(f"{path}: {answer.text}")
        return answer.json()


def _write(ips: Sequence[str], port: int, count: int) -> int:
    """Write as soon as one of the addresses answers. Return the position of the last write."""
    with closing(RedisStore(ips, port)) as store:

        def written() -> int | None:
            for _ in ips:
                try:
                    return store.write("key", "value").position
                except Unanswered:
                    continue
            return None

        return [rig.wait(written, "a write", lambda: None) for _ in range(count)][-1]


def _continue(ips: Sequence[str], port: int, count: int) -> None:
    """Return after the first write of a server that has the `count` former ones."""
    if (found := _write(ips, port, 1) - 1) < count:
        raise Failed(f"after the failover Redis has {found} of {count} writes")


def _wait(found: Callable[[], bool], what: str) -> None:
    rig.wait(found, what, lambda: None)


@contextmanager
def _deployed(cluster: Cluster, folder: Path, *options: str) -> Iterator[str]:
    """Run Redis on a replicated volume, and yield the URL of its scheduler."""
    redis = f"exec {rbd_by_hand.REDIS} --bind $MESOS_CONTAINER_IP --port {PORT}"
    pod = {
        "count": 1,
        "min-ready-secs": 0,
        "volume": {"path": "data", "size": SIZE_MB, "type": "REPLICATED", "storage": "ceph"},
        "tasks": {"server": {"goal": "RUNNING", "cmd": redis, "cpus": 1, "memory": 256}},
    }
    settings = {"zookeeper": cluster.zookeeper_address, "user": "root"}
    file, output = folder / "svc.yml", folder / "scheduler.log"
    file.write_text(json.dumps({"name": "bench", "scheduler": settings, "pods": {"db": pod}}))
    host = cluster.zookeeper_address.split(":")[0]
    command = [*rig.SCHEDULER_COMMAND, str(file), f"--host={host}", f"--port={rig.PORT}", *options]
    with rig.process_of(command, output) as scheduler:
        alive = partial(rig.check_alive, scheduler, output)
        rig.wait(lambda: "the service is deployed" in output.read_text(), "the deployment", alive)
        yield f"http://{host}:{rig.PORT}"


@contextmanager
def bench_in(folder: Path) -> Iterator[Bench]:
    """Yield the bench once both servers run."""
    with rig.cluster_of(folder, SPEC) as cluster:
        ceph = Ceph.beside(cluster, WITH_OSD)
        ceph.up()
        storage = ceph.add_class(cluster)
        by_hand = ByHand(ceph, folder / "by-hand")
        with _deployed(cluster, folder, f"--storage={storage}") as url:
            try:
                bench = Bench(cluster, by_hand, url)
                bench.prepare()
                yield bench
            finally:
                by_hand.lose_power()


def speed_rows(ours: Speed, by_hand: Speed, local: Speed) -> list[Row]:
    """Throughput is all data by all time: a median would hide a stall that only some turns have."""
    rows = []
    for what, turns in (
        ("Writing to", (ours.write, by_hand.write)),
        ("Reading from", (ours.read, by_hand.read)),
    ):
        own, other = map(harmonic_mean, turns)
        name, unit = f"{what} a replicated volume", "times the rate of an image mounted by hand"
        note = f"{shown(own)} MB/s"
        rows.append(Row(name, own / other, unit, SHARE, at_least=True, headline=True, note=note))
    return [
        *rows,
        Row("a commit on a replicated volume", 1000 * median(ours.commit), "ms"),
        Row("a commit on a local volume", 1000 * median(local.commit), "ms"),
        Row("writing to a local volume", harmonic_mean(local.write), "MB/s"),
        Row("reading from a local volume", harmonic_mean(local.read), "MB/s"),
    ]


def report(rounds: int = ROUNDS, turns: int = TURNS, blocks: int = disk_speed.BLOCKS) -> Report:
    """Measure replicated volumes beside the same by hand."""
    if why := obstacle():
        raise Failed(f"replicated volumes do not work here: {why}")
    with tempfile.TemporaryDirectory() as folder, bench_in(Path(folder)) as bench:
        ours, by_hand = zip(*(bench.failover() for _ in range(rounds)), strict=True)
        rows = [time_ratio("A failover of a replicated volume", ours, by_hand, "by hand", LONGER)]
        rows += speed_rows(*bench.speeds(turns * rounds, blocks))
    return Report(f"Ceph on this machine; medians of {rounds}, {turns * rounds} turns", rows)
