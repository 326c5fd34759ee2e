"""Neither a backup that hangs nor a repository that is away holds up anything."""

import json
import shutil
import socket

import pytest

from holdfast_playground.cluster import ClusterSpec, running
from tests.cluster.data_service import place
from tests.cluster.running_service import Scheduler, holdfast, wait_until

pytestmark = pytest.mark.skipif(shutil.which("restic") is None, reason="needs restic")

SVC_YML = """
name: shards
pods:
  node:
    count: 2
    min-ready-secs: 0
    volume: {path: data, type: ROOT, size: 16}
    tasks:
      server: {goal: RUNNING, cmd: echo start >>data/starts; exec sleep 9999, cpus: 0.1, memory: 32}
backups:
  dump:
    pod: node
    to: archive
    command: while [ -e data/hold ]; do touch data/waits; sleep 0.1; done; cat data/starts
    restore: cat >data/starts
  hangs:
    pod: node
    to: archive
    snapshot: stop
    timeout: 15s
    before: test ! -e data/hold || sleep 999
  away: {pod: node, to: away, snapshot: stop}
"""


def results(service, plan):
    runs = json.loads(holdfast(service.url, "backup", "runs", "--json"))["runs"]
    return next(run["instances"] for run in runs if run["plan"] == plan)


@pytest.mark.slow
def test_runs_have_deadlines_and_results(tmp_path):
    (tmp_path / "archive.env").write_text("RESTIC_PASSWORD=a-password\n")
    (tmp_path / "svc.yml").write_text(SVC_YML)
    with (
        running(tmp_path / "cluster", ClusterSpec(agents=1), keep_logs=True) as cluster,
        socket.socket() as silent,
    ):
        silent.bind((cluster.zookeeper_address.split(":")[0], 0))
        away = "rest:http://{}:{}".format(*silent.getsockname())
        (tmp_path / "repositories.yml").write_text(
            f"repositories: {{archive: {{url: {tmp_path}/archive, env-file: archive.env}},"
            f" away: {{url: '{away}', env-file: archive.env}}}}\n"
        )
        options = ("--backup-repositories", str(tmp_path / "repositories.yml"))
        with Scheduler(cluster, tmp_path / "svc.yml", tmp_path, options=options).start() as service:
            service.wait_well()
            first, second = (place(service, f"node-{n}", "shards") for n in (0, 1))

            (first.folder / "hold").touch()
            holdfast(service.url, "backup", "now", "dump")
            wait_until("the first one hangs", (first.folder / "waits").exists)
            holdfast(service.url, "backup", "now", "dump")
            wait_until("the other has one", lambda: results(service, "backup-dump")[1]["backup"])
            (first.folder / "hold").unlink()
            wait_until("it has a new one", lambda: results(service, "backup-dump")[0]["backup"])
            listed = service.get("backups")
            runs = {each["id"]: each["run"] for each in listed["backups"]}
            assert sorted(runs.values()) == [1, 2, 2]
            assert [runs[each["backup"]] for each in results(service, "backup-dump")] == [2, 2]

            (first.folder / "hold").touch()
            holdfast(service.url, "backup", "now", "hangs")
            wait_until("the other is done", lambda: results(service, "backup-hangs")[1]["ended"])
            assert results(service, "backup-hangs")[0]["result"] == "timed_out"
            wait_until("both serve", lambda: first.lines("starts") == second.lines("starts"))
            service.wait_well()

            silent.listen()  # it accepts connections, and never answers
            holdfast(service.url, "backup", "now", "away")
            shown = ("plan", "show", "backup-away")
            wait_until("it is checked", lambda: "is checked" in holdfast(service.url, *shown))
            holdfast(service.url, "plan", "stop", "backup-away")
            assert first.lines("starts") == second.lines("starts") == ["start", "start"]
