"""A restore and a restart on agents that enforce `cpus`, as those of DC/OS do. It needs root."""

import filecmp
import json
import subprocess
import tempfile
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from functools import partial
from pathlib import Path
from statistics import median
from typing import Any

import requests

from benchmarks import rig
from benchmarks.report import Report, Row
from benchmarks.rig import Failed
from benchmarks.turns import in_turns, time_ratio
from holdfast_playground.cluster import Cluster, ClusterSpec
from holdfast_playground.mesos_command import cluster_cgroup
from tests import runtimes

TINY = {"megabytes": 1, "restores": 1, "restarts": 1}
RESTORE_LIMIT, RESTART_LIMIT = 1.2, 1.2
PODS = ("own", "shipped")
"""Each has an agent. That of `shipped` has no Python."""
QUOTA = 100_000
"""One CPU: the server has 0.8, the backup and the executor 0.1 each."""
SERVER = "echo $(date +%s.%N) $(readlink /proc/$PPID/exe) >>{}/$POD_INSTANCE; exec sleep 1000000"
"""Notes when it starts, and the Python of its executor."""


class Bench:
    """The deployed service, with its repository and the notes of its servers in `folder`."""

    def __init__(self, folder: Path, cluster: Cluster, url: str, alive: Callable[[], None]) -> None:
        self._folder, self._url, self._alive = folder, url, alive
        self._cgroup = Path("/sys/fs/cgroup/cpu", cluster_cgroup(cluster.state), "alone")
        self._volumes = cluster.agents[0].work_dir / "volumes/roles/bench-role"
        self._restic = str(runtimes.folder() / "restic/bin/restic")

    def restart(self, pod: str) -> float:
        time.sleep(rig.REVIVE_SECONDS)
        seconds, python = self._until_started(pod, f"pod/{pod}-0/restart")
        if python.startswith("/usr/bin/python") != (pod == "own"):
            raise Failed(f"the executor of {pod} runs on {python}")
        return seconds

    def back_up(self, megabytes: int) -> str:
        """Return the id of a backup of data that cannot be compressed."""
        self._shell(f"head -c {megabytes}M /dev/urandom >rows")
        self._ask("POST", "plans/backup-nightly/start")
        self._await_plan("backup-nightly")
        return str(self._ask("GET", "backups")["backups"][0]["id"])

    def restore(self, backup: str) -> float:
        seconds, _ = self._until_started("own", f"backups/{backup}/restore")
        (restored,) = self._volumes.glob("*/rows")
        self._check_and_delete(restored)
        return seconds

    def restic_alone(self, backup: str) -> float:
        """Return the seconds until the disk has the same snapshot, with the same quota."""
        restic = f"RESTIC_PASSWORD=x {self._restic} -r archive/bench/own-0/nightly --no-cache"
        (snapshot,) = json.loads(self._shell(f"{restic} snapshots --json {backup}"))
        self._cgroup.mkdir(exist_ok=True)  # the playground removes it
        (self._cgroup / "cpu.cfs_quota_us").write_text(str(QUOTA))
        dump = f"{restic} dump --no-lock {backup} {snapshot['paths'][0]} | cat >back"
        self._shell("sync -f .")
        began = time.monotonic()
        self._shell(f"echo $$ >{self._cgroup}/cgroup.procs; {dump}; sync -f .")
        seconds = time.monotonic() - began
        self._check_and_delete(self._folder / "back")
        return seconds

    def _until_started(self, pod: str, command: str) -> tuple[float, str]:
        """Return the seconds from the command to the start of the server, and its Python."""
        notes = self._folder / f"{pod}-0"
        self._shell("sync -f .")
        known, began = len(notes.read_text()), time.time()
        self._ask("POST", command)
        started, python = rig.wait(lambda: notes.read_text()[known:], command, self._alive).split()
        self._await_plan("recovery")
        return float(started) - began, python

    def _check_and_delete(self, restored: Path) -> None:
        if not filecmp.cmp(self._folder / "rows", restored, shallow=False):
            raise Failed(f"{restored} is not what was saved")
        restored.unlink()

    def _await_plan(self, plan: str) -> None:
        def is_complete() -> bool:
            time.sleep(0.5)  # no measured time depends on this
            return bool(self._ask("GET", f"plans/{plan}")["status"] == "COMPLETE")

        rig.wait(is_complete, f"the end of {plan}", self._alive)

    def _ask(self, method: str, path: str) -> Any:
        answer = requests.request(method, f"{self._url}/v1/{path}", timeout=60)
        if not answer.ok:
            raise Failed(f"{path}: {answer.text}")
        return answer.json()

    def _shell(self, command: str) -> bytes:
        return subprocess.check_output(["sh", "-ec", command], cwd=self._folder)


def _agent(folder: Path, pod: str) -> dict[str, str]:
    """Return the settings of the pod's agent. The agents differ only in their programs."""
    (folder / pod).mkdir()
    for program in Path("/usr/bin").iterdir():
        if pod == "own" or not program.name.startswith("python"):
            (folder / pod / program.name).symlink_to(program)
    variables = {"PATH": str(folder / pod), "HOLDFAST_FETCH_CACHE_DIR": str(folder)}
    return {
        "MESOS_CGROUPS_ENABLE_CFS": "true",
        "MESOS_ATTRIBUTES": f"python:{pod}",
        "MESOS_EXECUTOR_ENVIRONMENT_VARIABLES": json.dumps(variables),
        "MESOS_RESOURCES": "cpus:4;mem:8192;disk:1000000",
    }


def _definition(folder: Path, zookeeper: str, megabytes: int) -> dict[str, object]:
    server = {"goal": "RUNNING", "cmd": SERVER.format(folder), "cpus": 0.8, "memory": 256}
    volume = {"path": "data", "type": "ROOT", "size": 2 * megabytes + 100}
    pod = {"count": 1, "min-ready-secs": 0, "volume": volume, "tasks": {"server": server}}
    commands = {"command": f"cat {folder}/rows", "restore": "cat >data/rows"}
    return {
        "name": "bench",
        "scheduler": {"zookeeper": zookeeper, "user": "root"},
        "pods": {name: {**pod, "placement": f"python:IS:{name}"} for name in PODS},
        "backups": {"nightly": {"pod": "own", "to": "archive", "check-every": "never", **commands}},
    }


@contextmanager
def bench_in(folder: Path, megabytes: int) -> Iterator[Bench]:
    """Yield the bench once the service is deployed."""
    options = [f"--runtimes={runtimes.folder()}", f"--backup-repositories={folder}/archive.yml"]
    agents = tuple(_agent(folder, pod) for pod in PODS)
    spec = ClusterSpec(agents=len(agents), launcher="linux", agent_settings=agents)
    with rig.cluster_of(folder, spec) as cluster:
        for name, text in {
            "svc.yml": json.dumps(_definition(folder, cluster.zookeeper_address, megabytes)),
            "archive.yml": f"repositories: {{archive: {{url: {folder}/archive, env-file: env}}}}",
            "env": "RESTIC_PASSWORD=x",
        }.items():
            (folder / name).touch(0o600)
            (folder / name).write_text(text)
        host, log = cluster.zookeeper_address.split(":")[0], folder / "scheduler.log"
        options += [f"--host={host}", f"--port={rig.PORT}", str(folder / "svc.yml")]
        with rig.process_of([*rig.SCHEDULER_COMMAND, *options], log) as scheduler:
            alive = partial(rig.check_alive, scheduler, log)
            rig.wait(lambda: "the service is deployed" in log.read_text(), "the deployment", alive)
            yield Bench(folder, cluster, f"http://{host}:{rig.PORT}", alive)


def report(megabytes: int = 2000, restores: int = 2, restarts: int = 8) -> Report:
    """Measure so many restores and restarts of each kind."""
    with tempfile.TemporaryDirectory() as folder, bench_in(Path(folder), megabytes) as bench:
        own, shipped = in_turns([partial(bench.restart, pod) for pod in PODS], restarts)
        backup = bench.back_up(megabytes)
        both = partial(bench.restore, backup), partial(bench.restic_alone, backup)
        ours, restic = in_turns(both, restores)
    restore = f"A restore of {megabytes:,} MB with one CPU, until the server starts"
    restart = "Restarting an instance on an agent without Python"
    rows = [
        time_ratio(restore, ours, restic, "restic alone", RESTORE_LIMIT),
        time_ratio(restart, shipped, own, "with Python", RESTART_LIMIT),
        Row("a restart on an agent with Python, median", median(own), "s"),
    ]
    return Report(f"enforced CPUs; {restarts} restarts, {restores} restores", rows)
