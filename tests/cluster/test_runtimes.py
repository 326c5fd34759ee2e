"""An agent without Python and curl is named as such, and runs the service once it gets runtimes."""

import json

import pytest

from holdfast_playground.cluster import ClusterSpec, running
from tests.cluster.running_service import holdfast, wait_until
from tests.cluster.test_service_tasks import start, volume
from tests.small_runtimes import PYTHON, bare_path, write_runtimes

DATABASE = """\
pods:
  db:
    count: 1
    min-ready-secs: 0
    runtimes: ['db-{{VERSION}}']
    volume: {path: data, type: ROOT, size: 16}
    tasks:
      server:
        goal: RUNNING
        cmd: db >> data/starts && exec sleep 100000
        env: {PATH: /bin}
        cpus: 0.1
        memory: 64
"""


@pytest.mark.slow
def test_from_a_bare_agent_to_a_version_that_is_rolled_back(tmp_path):
    path = bare_path(tmp_path / "bin")
    (path / "curl").unlink()
    variables = json.dumps({"PATH": str(path), "HOLDFAST_FETCH_CACHE_DIR": str(tmp_path)})
    settings = {"MESOS_EXECUTOR_ENVIRONMENT_VARIABLES": variables}
    scripts = {"python-3": PYTHON, "db-1": "printf 1", "db-2": "printf 2"}
    with (
        running(tmp_path / "cluster", ClusterSpec(agents=1, agent_settings=(settings,))) as cluster,
        start(cluster, tmp_path, DATABASE, VERSION="agent") as service,
    ):

        def update(version, fails=False):
            words = ("update", "start", str(tmp_path / "svc.yml"), "-o", f"VERSION={version}")
            return holdfast(service.url, *words, "--yes", fails=fails)

        told = f"Install Python 3.8 or later as python3 on agent {cluster.agents[0].ip}"
        wait_until("the remedy", lambda: told in service.log)
        service.end()
        folder = write_runtimes(tmp_path / "runtimes", scripts)
        service.set_environment(HOLDFAST_RUNTIMES=str(folder), VERSION="1")
        service.start().wait_well()
        assert "the scheduler has only db-1, db-2" in update(3, fails=True)
        starts = volume(service, "db-0", "data") / "starts"
        for version, expected in ((2, "12"), (1, "121")):
            update(version)
            wait_until(expected, lambda expected=expected: starts.read_text() == expected)
            service.wait_well()


@pytest.mark.slow
def test_a_scheduler_that_has_lost_its_python_says_so(tmp_path):
    folder = write_runtimes(tmp_path / "runtimes", {"python-3": PYTHON})
    text = DATABASE.replace("cmd: db", "cmd: echo")
    with (
        running(tmp_path / "cluster", ClusterSpec(agents=1)) as cluster,
        start(cluster, tmp_path, text, VERSION="agent", HOLDFAST_RUNTIMES=str(folder)) as service,
    ):
        service.wait_well()
        assert "runtime-missing" not in str(service.get("conditions"))
        service.end()
        service.set_environment(HOLDFAST_RUNTIMES=None)
        service.start().wait_well()
        assert "runtime-missing" in str(service.get("conditions"))
