"""A definition that one team gives to a shared scheduler tries to reach what is others'."""

import tempfile
from collections.abc import Iterator
from pathlib import Path

import pytest
import requests

from holdfast_playground.cluster import Cluster, ClusterSpec, running
from tests.cluster.running_service import Scheduler, wait_until

SVC_YML = """
name: {{NAME}}
scheduler: {user: {{USER}}}
pods:
  node:
    count: 1
    secrets:
      password: {secret: {{SECRET}}, env-key: PASSWORD}
    tasks:
      server:
        goal: RUNNING
        cmd: id -un > who; echo "$PASSWORD" > seen; exec sleep 100000
        cpus: 0.1
        memory: 32
      backup:
        goal: ONCE
        cmd: echo "$SNAPSHOT_NAME" > snapshot
        cpus: 0.1
        memory: 32
plans:
  deploy: {phases: {node: {pod: node, steps: [{default: [[server]]}]}}}
  backup: {phases: {node: {pod: node, steps: [{default: [[backup]]}]}}}
"""


def add(scheduler: Scheduler, name: str, user: str, secret: str) -> requests.Response:
    body = {"yaml": SVC_YML, "environment": {"NAME": name, "USER": user, "SECRET": secret}}
    url = f"http://{scheduler.host}:{scheduler.port}/v1/multi/{name}"
    return requests.post(url, json=body, timeout=15)


def written(cluster: Cluster, name: str) -> set[str]:
    """What files of that name in all sandboxes have."""
    sandboxes = cluster.agents[0].work_dir / "slaves"
    return {file.read_text().strip() for file in sandboxes.rglob(name) if file.is_file()}


@pytest.fixture
def cluster() -> Iterator[Cluster]:
    """In a folder that other users can enter; those of pytest are closed."""
    with tempfile.TemporaryDirectory(prefix="holdfast-test-") as folder:
        Path(folder).chmod(0o755)
        with running(Path(folder) / "cluster", ClusterSpec(agents=1, zones=("a",))) as cluster:
            yield cluster


@pytest.mark.timeout(120)
def test_neither_users_nor_secrets_nor_programs_of_others(cluster: Cluster, tmp_path: Path) -> None:
    for path, value in {"web/password": "own", "db/password": "another's"}.items():
        file = tmp_path / "secrets" / path
        file.parent.mkdir(parents=True)
        file.write_text(value)
    options = ("--user", "nobody", "--secrets-dir", str(tmp_path / "secrets"))
    with Scheduler(cluster, None, tmp_path, multi="teams", options=options).start() as scheduler:
        wait_until("it is subscribed", scheduler.is_subscribed)
        refused = add(scheduler, "evil", "root", "password")
        assert refused.status_code == 400
        assert "this scheduler allows only nobody" in refused.json()["message"]
        assert add(scheduler, "evil", "nobody", "../db/password").status_code == 400

        assert add(scheduler, "evil", "nobody", "db/password").status_code == 200
        assert add(scheduler, "web", "nobody", "password").status_code == 200
        wait_until("web runs", lambda: written(cluster, "seen") == {"own"}, 60)
        assert written(cluster, "who") == {"nobody"}
        waits = str(scheduler.get("service/evil/instances"))
        assert f"{tmp_path}/secrets/evil/db/password does not exist" in waits

        url = f"http://{scheduler.host}:{scheduler.port}/v1/service/web/v1/plans/backup/start"
        command = {"BASH_ENV": "$(touch /tmp/holdfast-was-here)"}
        assert requests.post(url, json=command, timeout=15).status_code == 400
        assert requests.post(url, json={"SNAPSHOT_NAME": "daily"}, timeout=15).status_code == 200
        wait_until("the backup ran", lambda: written(cluster, "snapshot") == {"daily"}, 60)
        assert written(cluster, "seen") == {"own"}
