"""A wrong password is named and writes nothing, and one command changes it, on a real cluster."""

import json
import shutil

import pytest

from holdfast_playground.cluster import ClusterSpec, running
from tests.cluster.running_service import Scheduler, holdfast, wait_until
from tests.unit.backup.shelf import FIRST, Shelf

SECOND = "second-password"
SVC_YML = """
name: shop
pods:
  node:
    count: %d
    min-ready-secs: 0
    volume: {path: data, type: ROOT, size: 16}
    tasks:
      server: {goal: RUNNING, cmd: exec sleep 100000, cpus: 0.1, memory: 32}
backups:
  nightly: {pod: node, to: archive, command: date, restore: cat >data/rows}
"""
FOLDERS = ("shop/node-0/nightly", "shop/node-1/nightly", "shop/index", "shop/records")


@pytest.mark.long
@pytest.mark.skipif(shutil.which("restic") is None, reason="needs restic")
def test_a_new_password_writes_nothing_until_it_is_declared_and_then_is_the_only_one(tmp_path):
    shelf, svc_yml = Shelf(tmp_path, marked=False), tmp_path / "svc.yml"
    svc_yml.write_text(SVC_YML % 1)
    options = ("--backup-repositories", str(shelf.file))
    with (
        running(tmp_path / "cluster", ClusterSpec(agents=1), keep_logs=True) as cluster,
        Scheduler(cluster, svc_yml, tmp_path, options=options).start() as service,
    ):

        def back_up(fails=False):
            return holdfast(
                service.url, "backup", "now", "--watch", "--timeout", "150", fails=fails
            )

        def notes():
            return " ".join(service.get("health")["notes"])

        service.wait_well()
        back_up()
        wait_until("all is written", lambda: (shelf.root / "shop/records/config").exists())

        shelf.passwords(SECOND)
        wait_until("health names it", lambda: "node-0: wrong password" in notes())
        svc_yml.write_text(SVC_YML % 2)
        holdfast(service.url, "update", "start", str(svc_yml), "--yes", "--watch")
        assert "wrong password" in back_up(fails=True)
        assert "node-0: wrong password" in holdfast(service.url, "backup", "list", fails=True)
        assert not (shelf.root / FOLDERS[1]).exists()

        shelf.passwords(SECOND, FIRST)
        wait_until("either password will do", lambda: "has FORMER_RESTIC_PASSWORD" in notes())
        back_up()
        told = holdfast(service.url, "backup", "change-password", "archive", warns=True)
        shelf.passwords(SECOND)

        assert "All 4 folders" in told
        for folder in FOLDERS:
            assert (shelf.opens(folder, SECOND), shelf.opens(folder, FIRST)) == (True, False)
        listed = json.loads(holdfast(service.url, "backup", "list", "--json"))["backups"]
        assert {each["instance"] for each in listed} == {"node-0", "node-1"}
        journal = holdfast(service.url, "events", "--kind", "command")
        assert "backup change-password archive with result" in journal
        assert not any(word in service.log + journal for word in (FIRST, SECOND))
