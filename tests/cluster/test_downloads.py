"""After one start, an instance comes back while the server of its files is away."""

import getpass
import json
import os
import tempfile
import threading
from pathlib import Path

import pytest

from holdfast_playground.cluster import ClusterSpec, running
from tests.cluster.image_archive import BUSYBOX, write_image
from tests.cluster.running_service import holdfast, wait_until
from tests.cluster.test_service_tasks import start, volume
from tests.file_server import FileServer, begin, sha512
from tests.unit.executor.test_unpack import tar

DATABASE = """\
  user: '{{{RUN_AS}}}'
pods:
  db:
    count: 1
    min-ready-secs: 0
    volume: {path: data, type: ROOT, size: 16}
    uris: [ITEM]
    hooks: {create: {cmd: cat db/version > data/created}}
    tasks:
      server:
        goal: RUNNING
        cmd: cat db/version >> data/starts && exec sleep 100000
        cpus: 0.1
        memory: 64
"""
USER = {"RUN_AS": "nobody" if os.geteuid() == 0 else getpass.getuser()}


@pytest.fixture
def cluster():
    """In a folder that other users can enter; those of pytest are closed."""
    with tempfile.TemporaryDirectory(prefix="holdfast-test-") as folder:
        Path(folder).chmod(0o755)
        with running(Path(folder) / "cluster", ClusterSpec(agents=1, zones=("a",))) as started:
            yield started


@pytest.fixture
def release(tmp_path):
    tar(tmp_path / "db.tgz", {"db/version": "1"})
    return (tmp_path / "db.tgz").read_bytes()


def defined(item):
    return DATABASE.replace("ITEM", json.dumps(item))


def wait_for_starts(service, number):
    starts = volume(service, "db-0", "data") / "starts"
    wait_until(f"start {number}", lambda: starts.exists() and len(starts.read_text()) == number)
    service.wait_well()


@pytest.mark.slow
def test_a_restart_and_a_power_cut_need_no_server(cluster, tmp_path, release):
    go = threading.Event()

    def held_back(handler):
        go.wait(25)
        begin(handler, 200)
        handler.wfile.write(release)

    with FileServer({"/db.tgz": held_back}) as server:
        item = {"uri": f"http://me:MARK@{server.host}/db.tgz"}
        with start(cluster, tmp_path, defined(item), **USER) as service:
            wait_until("the request", lambda: server.requests)
            doing = f"is being started: downloading db.tgz from {server.host}"
            wait_until(doing, lambda: doing in holdfast(service.url, "explain", "db-0"))
            go.set()
            service.wait_well()
            server.stop()

            tasks, svc_yml = service.task_ids(), tmp_path / "svc.yml"
            proven = item | {"sha512": sha512(release), "mirrors": [f"{server.url}/m/db.tgz"]}
            svc_yml.write_text(svc_yml.read_text().replace(json.dumps(item), json.dumps(proven)))
            service.end()
            service.start().wait_well()
            assert sha512(release) in json.dumps(service.get("definitions/target"))
            assert service.task_ids() == tasks

            service.post("pod/db-0/restart")
            wait_for_starts(service, 2)
            cluster.agent_kill(1)
            cluster.agent_start(1)
            wait_for_starts(service, 3)
            assert "MARK" not in service.log + json.dumps(service.get("pod/db-0/info"))
            assert "taken from" in holdfast(service.url, "logs", "db-0", "--stderr")


@pytest.mark.slow
def test_the_agent_fetches_what_the_executor_is_refused(cluster, tmp_path, release):
    """With an image, where this machine can run one."""

    def for_agents(handler):
        begin(handler, 403 if handler.headers["User-Agent"] == "holdfast" else 200)
        handler.wfile.write(release)

    with FileServer({"/db.tgz": for_agents}) as server:
        item = {"uri": f"{server.url}/db.tgz", "sha512": sha512(release)}
        text = defined(item)
        if cluster.state.launcher == "linux" and BUSYBOX.exists():
            write_image(cluster.layout.images / "busybox.tar")
            text = text.replace("    count: 1\n", "    count: 1\n    image: busybox\n")
        with start(cluster, tmp_path, text, **USER) as service:
            service.wait_well()
            assert f"cannot fetch db.tgz: {server.host}: HTTP 403 Forbidden" in service.log
            server.stop()
            service.post("pod/db-0/restart")
            wait_for_starts(service, 2)
