"""Moves of what needs more of the agents: another user, an image, whole disks that get full."""

import json
import os
import subprocess
import tempfile
import threading
from pathlib import Path

import pytest

from holdfast_playground.cluster import ClusterSpec, running
from holdfast_playground.launchers import obstacle_to_linux
from tests.cluster.image_archive import BUSYBOX, write_image
from tests.cluster.moving import (
    agent_of,
    dying_at_each_step,
    folder_of,
    listing,
    move_through_deaths,
)
from tests.cluster.running_service import Scheduler, holdfast, wait_until
from tests.cluster.small_service import small_service
from tests.cluster.test_disks import PORTS, disk, mount, scalar

__all__ = ["mount"]

POSTGRES = sorted(Path("/usr/lib/postgresql").glob("*/bin"))
pytestmark = [pytest.mark.slow, pytest.mark.skipif(os.geteuid() != 0, reason="needs root")]

PORT = 25432
SERVER = {
    "cpus": 0.5,
    "memory": 512,
    "kill-signal": "SIGINT",
    "kill-grace-period": 60,
    "ports": {"db": {"port": PORT}},
}


class Bench:
    """Runs pgbench against wherever the server is, and counts what that has acknowledged."""

    def __init__(self, hosts, folder):
        self.login = ["-h", ",".join(hosts), "-p", str(PORT), "-U", "postgres"]
        self._folder, self._ends = folder, threading.Event()
        self._thread = threading.Thread(target=self._run)

    def run(self, program, *words, check=True):
        command = [str(POSTGRES[-1] / program), *self.login, *words, "postgres"]
        return subprocess.run(command, capture_output=True, text=True, check=check, timeout=200)

    def _run(self):
        self.runs = 0
        while not self._ends.wait(0.1):
            self.runs += 1
            log = f"--log-prefix={self._folder}/acknowledged{self.runs}"
            self.run("pgbench", "-n", "-c", "2", "-R", "100", "-T", "3", "-l", log, check=False)

    def acknowledged(self):
        logs = self._folder.glob("acknowledged*")
        return sum(len(log.read_text().splitlines()) for log in logs)

    def __enter__(self):
        self._thread.start()
        return self

    def __exit__(self, *_):
        self._ends.set()
        self._thread.join()


@pytest.mark.skipif(not POSTGRES, reason="needs PostgreSQL")
def test_postgres_under_pgbench_loses_nothing_with_the_scheduler_killed_at_each_step(tmp_path):
    ready = f'{POSTGRES[-1]}/pg_isready -h "$MESOS_CONTAINER_IP" -p {PORT}'
    server = SERVER | {
        "cmd": f"""
            PATH={POSTGRES[-1]}:$PATH
            test -e data/db/PG_VERSION || {{
              initdb -k -D data/db -U postgres -A trust
              echo 'host all all 127.0.0.0/8 trust' >>data/db/pg_hba.conf
            }}
            exec postgres -D data/db -k "" -h "$MESOS_CONTAINER_IP" -p {PORT}""",
        "readiness-check": {"cmd": ready, "interval": 1, "delay": 0, "timeout": 5},
    }
    svc_yml = tmp_path / "svc.yml"
    user = {"scheduler": {"user": "postgres", "zookeeper": "{{{FRAMEWORK_ZOOKEEPER}}}"}}
    volume = {"path": "data", "type": "ROOT", "size": 1024}
    svc_yml.write_text(small_service(of_task=server, of_service=user, volume=volume))
    # PostgreSQL has another user than the tests, whose own folders are closed to it.
    with tempfile.TemporaryDirectory(prefix="holdfast-") as open_folder:
        os.chmod(open_folder, 0o711)
        with (
            running(Path(open_folder) / "cluster", ClusterSpec(agents=2)) as cluster,
            dying_at_each_step(cluster, svc_yml, tmp_path).start() as service,
        ):
            service.wait_well()
            before = agent_of(service)
            bench = Bench([agent.ip for agent in cluster.agents], tmp_path)
            bench.run("pgbench", "-i", "-q", "-s", "3")
            with bench:
                wait_until("pgbench writes", bench.acknowledged)
                move_through_deaths(service)
                so_far = bench.acknowledged()
                wait_until("pgbench writes on the target", lambda: bench.acknowledged() > so_far)
            assert agent_of(service).number != before.number
            sums = (
                "SELECT count(*), sum(delta), (SELECT sum(abalance) FROM pgbench_accounts)"
                " FROM pgbench_history"
            )
            found, deltas, balances = bench.run("psql", "-Atc", sums).stdout.strip().split("|")
            print(f"{bench.acknowledged()} transactions acknowledged, {found} found")
            # Each of the two clients may have had a commit under way at the stop.
            assert 0 <= int(found) - bench.acknowledged() <= 2
            assert deltas == balances
            bench.run("pg_amcheck", "--install-missing", "--heapallindexed")


@pytest.mark.skipif(bool(obstacle_to_linux()) or not BUSYBOX.exists(), reason="no images here")
def test_a_pod_with_an_image_moves_with_the_files_of_other_users(cluster_factory, tmp_path):
    cluster = cluster_factory(ClusterSpec(agents=2, launcher="linux"))
    write_image(cluster.layout.images / "busybox.tar", {})
    server = {
        "cmd": """
            mkdir -m 700 data/own && echo x >data/own/x && chown -R 999 data/own
            trap 'echo stopped >>data/log; exit' TERM
            echo started >>data/log
            while :; do sleep 0.1; done""",
        "kill-grace-period": 30,
        "readiness-check": {"cmd": "test -s data/log", "interval": 1, "delay": 0, "timeout": 20},
    }
    (tmp_path / "svc.yml").write_text(small_service(of_task=server, image="busybox"))
    with Scheduler(cluster, tmp_path / "svc.yml", tmp_path).start() as service:
        service.wait_well()
        source = folder_of(service)
        holdfast(service.url, "pod", "move", "app-0", "--watch", "--timeout", "90")
        target = folder_of(service)
        assert listing(target / "own") == listing(source / "own")
        assert (target / "own" / "x").stat().st_uid == 999
        log, before = target / "log", (source / "log").read_text()
        wait_until("it has started", lambda: log.read_text().count("started") == 2)
        assert log.read_text() == f"{before}started\n"
        assert before == "started\nstopped\n"


def test_a_move_gives_another_kind_of_disk_and_a_full_one_changes_nothing(
    cluster_factory, tmp_path, mount
):
    full, free = mount("full"), mount("free")
    subprocess.run(["mount", "-o", "remount,size=1m", str(full)], check=True, timeout=10)
    usual = [scalar("cpus", 2), scalar("mem", 1024), PORTS]
    disks = ([scalar("disk", 100)], [disk("MOUNT", full, 64)], [disk("MOUNT", free, 64)])
    settings = tuple({"MESOS_RESOURCES": json.dumps(usual + each)} for each in disks)
    cluster = cluster_factory(ClusterSpec(agents=3, agent_settings=settings))
    svc_yml = tmp_path / "svc.yml"
    svc_yml.write_text(small_service())
    with Scheduler(cluster, svc_yml, tmp_path).start() as service:
        service.wait_well()
        source, tasks = folder_of(service), service.task_ids()
        (source / "rows").write_bytes(os.urandom(8 << 20))
        svc_yml.write_text(small_service(volume={"path": "data", "type": "MOUNT", "size": 50}))
        variables = {"FRAMEWORK_ZOOKEEPER": cluster.zookeeper_address}
        holdfast(service.url, "update", "start", str(svc_yml), "--yes", variables=variables)
        service.wait_well()
        assert "holdfast pod move app-0" in holdfast(service.url, "explain")

        move = ("pod", "move", "app-0", "--watch", "--timeout", "60")
        said = holdfast(service.url, *move, "--to", cluster.agents[1].ip, fails=True)
        assert cluster.agents[1].ip in said
        assert service.task_ids() == tasks
        wait_until("the half copy is gone", lambda: not any(full.iterdir()))

        holdfast(service.url, *move)
        assert agent_of(service).number == 3
        assert (free / "rows").read_bytes() == (source / "rows").read_bytes()
