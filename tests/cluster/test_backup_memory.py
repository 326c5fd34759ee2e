"""A backup never takes the memory of its server, on an agent that enforces limits."""

import os

import pytest

from holdfast_playground.cluster import ClusterSpec, running
from tests.cluster.data_service import place
from tests.cluster.limits import obstacle_to_limits
from tests.cluster.running_service import holdfast, wait_until
from tests.cluster.test_backups import backups, scheduler
from tests.restics import current

pytestmark = [
    pytest.mark.skipif(obstacle_to_limits() is not None, reason="needs limits on memory"),
    pytest.mark.long,
]

TIGHT = """
name: tight
pods:
  node:
    count: 1
    min-ready-secs: 0
    volume: {path: data, type: ROOT, size: 400}
    tasks:
      server:
        goal: RUNNING
        cmd: |
          head -c 300000000 /dev/urandom >data/rows; echo start >>data/starts
          exec python3 -c 'import time; kept = b"x" * (100 << 20); time.sleep(9999)'
        cpus: 1
        memory: 128
        env: {GOMAXPROCS: 16}
backups:
  nightly:
    pod: node
    to: archive
    command: cat data/rows; test ! -e data/greedy || python3 -c 'b"x" * (400 << 20)'
    restore: cat >data/rows
"""


@pytest.mark.parametrize("override", ["", "GOMAXPROCS=16\n"], ids=["bounded", "16 threads"])
def test_the_server_outlives_a_backup_that_needs_too_much(tmp_path, monkeypatch, override):
    monkeypatch.setenv("PATH", f"{os.path.dirname(current('restic'))}:{os.environ['PATH']}")
    (tmp_path / "archive.env").write_text(f"RESTIC_PASSWORD=a-password\n{override}")
    (tmp_path / "repositories.yml").write_text(
        f"repositories: {{archive: {{url: {tmp_path}/archive, env-file: archive.env}}}}\n"
    )
    spec = ClusterSpec(agents=1, launcher="linux")
    with (
        running(tmp_path / "cluster", spec, keep_logs=True) as cluster,
        scheduler(cluster, tmp_path, TIGHT).start() as service,
    ):
        service.wait_well()
        volume = place(service, "node-0", "tight")
        wait_until("it has data", lambda: volume.lines("starts"))

        def is_named():
            return "Raise the backup's `memory`" in " ".join(
                holdfast(service.url, "explain").split()
            )

        holdfast(service.url, "backup", "now", "nightly")
        wait_until("it has ended", lambda: is_named() or backups(service))
        if not override:
            assert backups(service) == ["node-0"]
            (volume.folder / "greedy").touch()
            holdfast(service.url, "backup", "now", "nightly")
            wait_until("the backup is named as the cause", is_named)
        assert volume.lines("starts") == ["start"]
