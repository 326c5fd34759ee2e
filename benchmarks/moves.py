"""The time and the pause of a move beside the same by hand, on a real cluster. It needs root."""

import json
import os
import shutil
import subprocess
import tempfile
import time
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from functools import partial
from itertools import pairwise
from pathlib import Path
from statistics import median
from typing import Any, NamedTuple

import requests

from benchmarks import rig
from benchmarks.report import Report, Row, shown, within
from benchmarks.rig import Failed
from holdfast_playground.cluster import Cluster, ClusterSpec
from holdfast_playground.spec import Agent

ROUNDS = 2
TINY = {"rounds": 1, "cases": (("a few files", 3, 4096),)}
LONGER = 1.2
"""So much longer than by hand may a move take."""
LINK = ("rate", "1gbit", "burst", "1mb", "latency", "50ms")
RSYNC_PORT = 18873
RSYNC = ("rsync", "-aHAXS", "--numeric-ids", "--inplace", "--delete-before", "--modify-window=-1")

SERVER = """
import os, time
beats = os.open("data/beats", os.O_WRONLY | os.O_CREAT | os.O_APPEND)
os.makedirs("data/new", exist_ok=True)
while True:
    with open(f"data/new/{time.time_ns()}", "wb") as file:
        file.write(os.urandom(100_000))
    for _ in range(20):
        os.write(beats, f"{time.time()}\\n".encode())
        time.sleep(0.02)
"""
"""It writes a new file now and then, and notes when it runs: the longest gap is the pause."""


class Case(NamedTuple):
    name: str
    files: int
    size: int


class Times(NamedTuple):
    """The seconds of one round. `restart` is the pause of a stop and a start in place."""

    rsync: float
    second_pass: float
    restart: float
    last_pass: float
    checksums: float
    move: float
    pause: float


CASES = (
    Case("1 GB in 100 files", 100, 10_000_000),
    Case("100,000 files of 4 KiB", 100_000, 4096),
)


class Bench:
    """One instance on one of two agents. Each round takes it to the other one."""

    def __init__(self, cluster: Cluster, folder: Path, url: str) -> None:
        self._cluster, self._folder, self._url = cluster, folder, url

    def fill(self, case: Case) -> None:
        volume = self._place()[1]
        for number in range(case.files):
            (volume / str(number // 500)).mkdir(exist_ok=True)
            (volume / str(number // 500) / str(number)).write_bytes(os.urandom(case.size))
        _run("sync", "-f", volume)

    def round(self) -> Times:
        copy, second_pass, last_pass, checksums = self._by_hand()
        restart = self._paused_by("pod/db-0/restart")[1]
        source = self._place()[1]
        move, pause = self._paused_by("pod/db-0/move")
        self.ask("DELETE", f"volumes/{source.name}")
        self._wait(lambda: not source.exists(), "the source is destroyed")
        return Times(copy, second_pass, restart, last_pass, checksums, move, pause)

    def _by_hand(self) -> tuple[float, float, float, float]:
        """Return the seconds of three passes, and of comparing all checksums."""
        agent, volume = self._place()
        other = next(each for each in self._cluster.agents if each.ip != agent.ip)
        copy, config = self._folder / "copy", self._folder / "rsyncd.conf"
        copy.mkdir()
        config.write_text(f"[copy]\npath={copy}\nread only=no\nuid=0\ngid=0\nreverse lookup=no\n")
        options = (f"--config={config}", f"--address={other.ip}", f"--port={RSYNC_PORT}")
        within = self._cluster.network.within
        daemon = within(other.name, ["rsync", "--daemon", "--no-detach", *options])
        url = f"rsync://{other.ip}:{RSYNC_PORT}/copy/"

        def timed(*more: str) -> float:
            began = time.monotonic()
            _run(*within(agent.name, [*RSYNC, *more, f"{volume}/", url]))
            _run("sync", "-f", copy)
            return time.monotonic() - began

        with rig.process_of(daemon, self._folder / "rsyncd.log"):
            listing = partial(subprocess.run, ["rsync", url], capture_output=True, check=False)
            self._wait(lambda: listing().returncode == 0, "rsync listens")
            _run("sync", "-f", copy)
            first, second, last = timed(), timed(), timed()
            checksums = timed("--checksum", "--dry-run")
        shutil.rmtree(copy)
        return first, second, last, checksums

    def _paused_by(self, command: str) -> tuple[float, float]:
        """Return the seconds from the command until the server runs anew, and its pause."""
        _run("sync", "-f", self._folder)
        task, began = self._instance()["tasks"][0]["id"], time.time()
        self.ask("POST", command)

        def runs_anew() -> bool:
            time.sleep(0.5)  # the times come from the server's own notes
            now = self._instance()["tasks"][0]
            return bool(now["id"] != task and now["status"] == "RUNNING")

        self._wait(runs_anew, f"the end of {command}")
        file, running = self._place()[1] / "beats", time.time()
        self._wait(lambda: float(file.read_text().split()[-1]) > running, "the server writes")
        beats = [at for at in map(float, file.read_text().split()) if at > began - 1]
        before, after = max(pairwise(beats), key=lambda pair: pair[1] - pair[0])
        return after - began, after - before

    def _place(self) -> tuple[Agent, Path]:
        instance = self._instance()
        agent = next(each for each in self._cluster.agents if each.ip == instance["agent"])
        return agent, agent.work_dir / "volumes/roles/bench-role" / instance["volumes"][0]["id"]

    def _instance(self) -> Any:
        return self.ask("GET", "instances")["pods"][0]["instances"][0]

    def ask(self, method: str, path: str) -> Any:
        answer = requests.request(method, f"{self._url}/v1/{path}", timeout=30)
        if not answer.ok:
            raise Failed(f"{path}: {answer.text}")
        return answer.json()

    def _wait(self, found: Any, what: str) -> None:
        rig.wait(found, what, lambda: None)


@contextmanager
def bench_in(folder: Path) -> Iterator[Bench]:
    """Yield the bench once its instance runs, with both agents behind a slow link."""
    with rig.cluster_of(folder, ClusterSpec(agents=2, network_namespaces=True)) as cluster:
        for agent in cluster.agents:
            shape = ["tc", "qdisc", "add", "dev", "eth0", "root", "tbf", *LINK]
            _run(*cluster.network.within(agent.name, shape))
        server = {"goal": "RUNNING", "cmd": 'exec python3 -c "$SERVER"', "env": {"SERVER": SERVER}}
        pod = {
            "count": 1,
            "min-ready-secs": 0,
            "volume": {"path": "data", "type": "ROOT", "size": 8192},
            "tasks": {"server": {**server, "cpus": 1, "memory": 256}},
        }
        settings = {"zookeeper": cluster.zookeeper_address}
        definition = {"name": "bench", "scheduler": settings, "pods": {"db": pod}}
        (folder / "svc.yml").write_text(json.dumps(definition))
        host, log = cluster.zookeeper_address.split(":")[0], folder / "scheduler.log"
        command = [*rig.SCHEDULER_COMMAND, str(folder / "svc.yml"), "--host", host]
        with rig.process_of([*command, "--port", str(rig.PORT)], log) as scheduler:
            alive = partial(rig.check_alive, scheduler, log)
            rig.wait(lambda: "the service is deployed" in log.read_text(), "the deployment", alive)
            yield Bench(cluster, folder, f"http://{host}:{rig.PORT}")


def _run(*arguments: str | Path) -> None:
    done = subprocess.run(arguments, capture_output=True, text=True, check=False)
    if done.returncode:
        raise Failed(f"{arguments[0]}: {done.stderr.strip()}")


def measure(case: Case, rounds: int) -> list[Row]:
    """Return the medians of a case."""
    with tempfile.TemporaryDirectory() as folder, bench_in(Path(folder)) as bench:
        bench.fill(case)
        times = Times(*map(median, zip(*(bench.round() for _ in range(rounds)), strict=True)))
    whole_job = times.rsync + times.second_pass + times.restart + times.last_pass + times.checksums
    name, unit = f"Moving {case.name} to another agent", "times as long as the whole job by hand"
    note = f"{shown(times.move)} s, with a pause of {shown(times.pause)} s"
    parts = [Row(part.replace("_", " "), seconds, "s") for part, seconds in times._asdict().items()]
    return [
        Row(name, times.move / whole_job, unit, LONGER, headline=True, note=note),
        *within(case.name, parts),
    ]


def report(rounds: int = ROUNDS, cases: Sequence[tuple[str, int, int]] = CASES) -> Report:
    """Measure moves of volumes with so many files of that size."""
    rows = [row for case in cases for row in measure(Case(*case), rounds)]
    return Report(f"a link of 1 Gbit/s, medians of {rounds}", rows)
