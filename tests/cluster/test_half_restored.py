"""The records are lost during a restore, and later call a half restored volume whole."""

import json
import shutil
from collections.abc import Iterator
from pathlib import Path

import pytest

from holdfast_executor.contract.restore_mark import FILE
from holdfast_executor.contract.stamp import HALF_RESTORED
from holdfast_executor.linux.stamp_attribute import read_stamp
from holdfast_playground.cluster import Cluster, ClusterSpec, running
from tests.cluster.data_service import place
from tests.cluster.running_service import holdfast, wait_until
from tests.cluster.saved_records import wiped
from tests.cluster.test_restores import back_up, scheduler

pytestmark = pytest.mark.skipif(shutil.which("restic") is None, reason="needs restic")

ROWS_YML = """
name: rows
pods:
  node:
    count: 1
    min-ready-secs: 1
    volume: {path: data, type: ROOT, size: 16}
    tasks:
      server:
        goal: RUNNING
        cmd: |
          [ -e data/rows ] || seq 1000 >data/rows
          wc -l <data/rows >>{{{TRACE}}}/starts; exec sleep 9999
        cpus: 0.1
        memory: 32
backups:
  base:
    pod: node
    to: archive
    command: cat data/rows
    restore: |
      cat >all; head -n 500 all >>data/rows; touch {{{TRACE}}}/half
      while [ -e {{{TRACE}}}/slow ]; do sleep 0.2; done
      tail -n +501 all >>data/rows
"""


@pytest.fixture
def folder(tmp_path: Path) -> Path:
    """A folder with the file of a repository."""
    (tmp_path / "archive.env").write_text("RESTIC_PASSWORD=a-password\n")
    (tmp_path / "repositories.yml").write_text(
        f"repositories: {{archive: {{url: {tmp_path}/archive, env-file: archive.env}}}}\n"
    )
    return tmp_path


@pytest.fixture
def cluster(folder: Path) -> Iterator[Cluster]:
    with running(folder / "cluster", ClusterSpec(agents=1), keep_logs=True) as started:
        yield started


@pytest.mark.long
def test_a_server_waits_for_all_data_whatever_the_records_say(
    cluster: Cluster, folder: Path
) -> None:
    starts, half, slow = (folder / name for name in ("starts", "half", "slow"))
    with scheduler(cluster, folder, ROWS_YML, 8060, TRACE=str(folder)).start() as service:
        service.wait_well()
        former = place(service, "node-0", "rows").volume
        backup = back_up(service.url, "base")
        slow.touch()
        holdfast(service.url, "restore", backup, "--yes")
        wait_until("half of it is there", half.exists)
        service.end()
        wiped(cluster)
        service.set_environment(HOLDFAST_REBUILD="rows")
        service.start()
        wait_until("it is subscribed", service.is_subscribed)
        (filling,) = (each["id"] for each in service.get("volumes") if "half_restored" in each)
        (data,) = (
            found
            for agent in cluster.agents
            for found in agent.work_dir.glob(f"volumes/roles/rows-role/{filling}")
        )
        stamp = read_stamp(str(data))
        assert stamp is not None
        assert (stamp.state, json.loads(stamp.backup)["id"]) == (HALF_RESTORED, backup)
        slow.unlink()
        wait_until("it starts", lambda: len(starts.read_text().split()) == 2)
        service.wait_well()

        (data / "rows").write_text("1\n")
        (data / FILE).write_text(stamp.backup)  # the mark of an earlier release
        holdfast(service.url, "pod", "restart", "node-0")
        wait_until("it starts again", lambda: len(starts.read_text().split()) == 3)
        assert starts.read_text().split() == ["1000"] * 3
        retired = (each for each in service.get("volumes") if each["state"] == "retired")
        kept = {each["id"]: "half_restored" in each for each in retired}
        assert kept == {former: False, filling: True}
