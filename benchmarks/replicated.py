"""A failover and the speed of a replicated volume beside the same by hand. It needs root and Ceph.

python -m benchmarks replicated
"""

import json
import re
import tempfile
import time
from collections.abc import Callable, Iterator, Sequence
from contextlib import closing, contextmanager
from datetime import datetime
from functools import partial
from itertools import pairwise
from math import log, sqrt
from pathlib import Path
from statistics import harmonic_mean, median, stdev
from typing import Any, NamedTuple

import requests

from benchmarks import disk_speed, rbd_by_hand, rig
from benchmarks.disk_speed import Speed
from benchmarks.rbd_by_hand import ByHand
from benchmarks.report import Report, Row, within
from benchmarks.rig import Failed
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
BUSY_WRITES = 500
"""Before a failover. XFS replays each of them if another file has changed before them."""
LOCAL_OFFSET = 2
"""Is added to the ports of the Redis on a local volume, and of its scheduler."""
WITH_OSD = (1, 2, 3)
SPEC = ClusterSpec(
    agents=5,
    zones=("a", "b", "c", "a", "d"),
    launcher="linux",
    network_namespaces=True,
    ping_timeout_seconds=1,
)
READERS = {
    1: "on an agent with a copy: from that agent",
    4: "on an agent in a zone with a copy: from that zone",
    5: "on an agent in a zone without a copy: from the same OSD",
}
"""By the number of the agent. The OSD in question is that of the first one."""


class Times(NamedTuple):
    """The seconds of one round: a failover, its driver, and the steps by hand."""

    failover: float
    driver: float
    block: float
    confirm: float
    attach: float
    start: float

    @property
    def by_hand(self) -> float:
        return self.block + self.confirm + self.attach + self.start


class Bench:
    """One Redis under Holdfast, and one by hand."""

    def __init__(self, cluster: Cluster, ceph: Ceph, by_hand: ByHand, url: str) -> None:
        self._cluster, self._ceph, self._by_hand, self._url = cluster, ceph, by_hand, url
        self._left_at: list[float] = []

    def prepare(self) -> None:
        agent = self._agent()
        self._by_hand.create(SIZE_MB, self._enter(agent))
        self._by_hand.start(self._enter(agent), agent.ip)
        _write([agent.ip], rbd_by_hand.PORT, WRITES)

    def failover(self, is_busy: bool) -> Times:
        self._await_successor()
        former = self._agent()
        count = _load(self._mount_point(), former.ip, PORT, is_busy)
        self._cluster.agent_kill(former.number)
        _wait(lambda: self._instance()["state"] == "unreachable", "Mesos misses the agent")
        others = [each.ip for each in self._cluster.agents if each.number != former.number]
        began = time.monotonic()
        self._ask("POST", "pod/db-0/failover")
        _continue(others, PORT, count)
        failover = time.monotonic() - began
        self._left_at.append(time.monotonic())
        _wait(lambda: self._instance()["state"] == "running", "the instance runs")
        agent = self._agent()
        told = (self._cluster.layout.agent_attachments(agent.number) / "driver.log").read_text()
        driver = float(re.findall(r"mounted \S+ in ([\d.]+) s", told)[-1])
        by_hand = self._failover_by_hand(former, agent, is_busy)
        self._cluster.agent_start(former.number)
        self._cluster.wait_for_agents([former.number])
        return Times(failover, driver, *by_hand)

    def _await_successor(self) -> None:
        """An agent that the instance was ordered to leave does not get it back for a while."""
        others = len(self._cluster.agents) - 1
        if len(self._left_at) >= others:
            time.sleep(max(0, self._left_at[-others] + UNFIT_SECONDS - time.monotonic()))

    def _failover_by_hand(self, former: Agent, agent: Agent, is_busy: bool) -> list[float]:
        count = _load(self._by_hand.mount_point, former.ip, rbd_by_hand.PORT, is_busy)
        self._by_hand.lose_power()
        moments = [time.monotonic()]
        addresses = self._by_hand.block()
        moments.append(time.monotonic())
        self._by_hand.confirm(addresses)
        moments.append(time.monotonic())
        self._by_hand.attach(self._enter(agent))
        moments.append(time.monotonic())
        self._by_hand.start(self._enter(agent), agent.ip)
        _continue([agent.ip], rbd_by_hand.PORT, count)
        return [end - start for start, end in pairwise([*moments, time.monotonic()])]

    def starts(self, folder: Path, rounds: int) -> list[float]:
        """Return the seconds from the launch to the first write of a Redis on a local volume."""
        local = self._cluster, folder, "local", {"type": "ROOT"}, rig.PORT + LOCAL_OFFSET
        with _deployed(*local) as (url, output):
            ips = [each.ip for each in self._cluster.agents]
            return [_start(url, output, ips) for _ in range(rounds)]

    def speeds(self, turns: int, blocks: int) -> list[Speed]:
        """Return those of Holdfast's mount, of the one by hand, and of a local folder."""
        local = self._agent().work_dir / "local"
        local.mkdir()
        disk_speed.write(self._mount_point() / "cold", range(blocks))
        disk_speed.write(self._by_hand.mount_point / "cold", range(blocks))
        images = [self._mount_point(), self._by_hand.mount_point]
        return [
            *disk_speed.speeds_of(images, turns, blocks),
            *disk_speed.speeds_of([local], turns, blocks),
        ]

    def read_shares(self, blocks: int) -> list[Row]:
        """Return which part of a file the first OSD sends. `speeds` has written that file."""
        rows = []
        for number, name in READERS.items():
            self._move_to(self._cluster.agents[number - 1])
            before = self._sent()
            disk_speed.read(self._mount_point() / "cold", range(blocks))
            sent = [now - then for now, then in zip(self._sent(), before, strict=True)]
            if sum(sent) < disk_speed.BLOCK * blocks:
                raise Failed(f"the OSDs have counted only {sent} bytes")
            rows.append(Row(f"reads {name}", 100 * sent[0] / sum(sent), "%"))
        return rows

    def _move_to(self, agent: Agent) -> None:
        def runs_there() -> bool:
            now = self._instance()
            return bool(now["agent"] == agent.ip and now["state"] == "running")

        if not runs_there():
            self._ask("POST", f"pod/db-0/move?to={agent.ip}")
            _wait(runs_there, f"the move to {agent.name}")

    def _sent(self) -> list[int]:
        dumps = (self._ceph.ceph("tell", f"osd.{number}", "perf", "dump") for number in WITH_OSD)
        return [each["osd"]["op_r_out_bytes"] for each in dumps]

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


def _start(url: str, output: Path, ips: Sequence[str]) -> float:
    """Restart the instance. Neither its stop nor the wait for an offer counts."""

    def launches() -> list[str]:
        return re.findall(r"(?m)^(\S+) .*starting db-0 on", output.read_text())

    count, before = _write(ips, PORT + LOCAL_OFFSET, WRITES), len(launches())
    requests.post(f"{url}/v1/pod/db-0/restart", timeout=30).raise_for_status()
    _wait(lambda: len(launches()) > before, "the launch")
    _continue(ips, PORT + LOCAL_OFFSET, count)
    return time.time() - datetime.fromisoformat(launches()[-1]).timestamp()


def _load(folder: Path, ip: str, port: int, is_busy: bool) -> int:
    """Make the writes before a failover, and return the position of the last one."""
    if is_busy:
        tempfile.TemporaryFile(dir=folder).close()
    return _write([ip], port, BUSY_WRITES if is_busy else WRITES)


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
def _deployed(
    cluster: Cluster, folder: Path, name: str, volume: dict[str, Any], port: int, *options: str
) -> Iterator[tuple[str, Path]]:
    """Run Redis on that volume. Yield the URL and the log of its scheduler, which has `port`."""
    redis = f"exec {rbd_by_hand.REDIS} --bind $MESOS_CONTAINER_IP --port {PORT + port - rig.PORT}"
    pod = {
        "count": 1,
        "min-ready-secs": 0,
        "volume": {"path": "data", "size": SIZE_MB, **volume},
        "tasks": {"server": {"goal": "RUNNING", "cmd": redis, "cpus": 1, "memory": 256}},
    }
    settings = {"zookeeper": cluster.zookeeper_address, "user": "root"}
    file, output = folder / f"{name}.yml", folder / f"{name}.log"
    file.write_text(json.dumps({"name": name, "scheduler": settings, "pods": {"db": pod}}))
    host = cluster.zookeeper_address.split(":")[0]
    command = [*rig.SCHEDULER_COMMAND, str(file), f"--host={host}", f"--port={port}", *options]
    with rig.process_of(command, output) as scheduler:
        alive = partial(rig.check_alive, scheduler, output)
        rig.wait(lambda: "the service is deployed" in output.read_text(), "the deployment", alive)
        yield f"http://{host}:{port}", output


@contextmanager
def bench_in(folder: Path) -> Iterator[Bench]:
    """Yield the bench once both servers run."""
    with rig.cluster_of(folder, SPEC) as cluster:
        ceph = Ceph.beside(cluster, WITH_OSD)
        ceph.up()
        volume, storage = {"type": "REPLICATED", "storage": "ceph"}, ceph.add_class(cluster)
        by_hand = ByHand(ceph, folder / "by-hand")
        with _deployed(cluster, folder, "bench", volume, rig.PORT, f"--storage={storage}") as found:
            try:
                bench = Bench(cluster, ceph, by_hand, found[0])
                bench.prepare()
                yield bench
            finally:
                by_hand.lose_power()


def failover_rows(case: str, rounds: Sequence[Times]) -> list[Row]:
    times = Times(*map(median, zip(*rounds, strict=True)))
    by_hand = median(each.by_hand for each in rounds)
    unconfirmed = median(each.by_hand - each.confirm for each in rounds)
    rows = [
        Row("by hand: block the former client", times.block, "s"),
        Row("read the blocklist back", times.confirm, "s"),
        Row("attach", times.attach, "s"),
        Row("start of a bare process, until the first write", times.start, "s"),
        Row("all by hand", by_hand, "s"),
        Row("by Holdfast, from the decision to the first write", times.failover, "s"),
        Row("of that, fence and attach by the driver", times.driver, "s"),
        Row("times as long as by hand", times.failover / by_hand, "", LONGER, headline=True),
        Row(
            "times as long as by hand without reading back",
            times.failover / unconfirmed,
            "",
            LONGER,
        ),
    ]
    return within(f"failover, {case}", rows)


def speed_rows(ours: Speed, by_hand: Speed, local: Speed) -> list[Row]:
    """Throughput is all data by all time: a median would hide a stall that only some turns have."""
    rows = []
    for what in ("write", "read"):
        turns = [getattr(each, what) for each in (ours, by_hand, local)]
        own, other, disk = map(harmonic_mean, turns)
        ratios = [log(one / two) for one, two in zip(turns[0], turns[1], strict=True)]
        found = [
            Row("replicated volume", own, "MB/s"),
            Row("times the image by hand", own / other, "", SHARE, at_least=True, headline=True),
            Row("two standard errors of that", 2 * own / other * stdev(ratios) / sqrt(len(ratios))),
            Row("local volume", disk, "MB/s"),
            Row("replicated, times the local volume", own / disk),
        ]
        rows += within(what, found)
    own, other, disk = (median(each.commit) for each in (ours, by_hand, local))
    found = [
        Row("replicated volume", 1000 * own, "ms"),
        Row("times as long as on the image by hand", own / other),
        Row("local volume", 1000 * disk, "ms"),
        Row("replicated, times as long as on the local volume", own / disk),
    ]
    return [*rows, *within("a commit", found)]


def report(rounds: int = ROUNDS, turns: int = TURNS, blocks: int = disk_speed.BLOCKS) -> Report:
    """Measure replicated volumes beside the same by hand."""
    if why := obstacle():
        raise Failed(f"replicated volumes do not work here: {why}")
    with tempfile.TemporaryDirectory() as folder, bench_in(Path(folder)) as bench:
        failovers = [(bench.failover(False), bench.failover(True)) for _ in range(rounds)]
        rows = failover_rows("one file changes", [quiet for quiet, _ in failovers])
        rows += failover_rows("other files change too", [busy for _, busy in failovers])
        start = median(bench.starts(Path(folder), rounds))
        rows.append(Row("a start through Mesos on a local volume", start, "s"))
        rows += speed_rows(*bench.speeds(turns * rounds, blocks))
        rows += bench.read_shares(blocks)
    return Report(f"Ceph on this machine; medians of {rounds}, {turns * rounds} turns", rows)
