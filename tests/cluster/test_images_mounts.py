"""Volumes and files at absolute paths of an image, on a real agent."""

import json
import os

import pytest

from holdfast_playground.cluster import ClusterSpec
from tests.cluster import test_images
from tests.cluster.image_archive import PROGRAMS, write_image
from tests.cluster.running_service import Scheduler, holdfast
from tests.images.layers import Folder, Link, accounts
from tests.loop_disks import needs_loop_disks

pytestmark = [*test_images.pytestmark, needs_loop_disks]

WATCH = "--watch", "--timeout", "150"

ENTRY_POINT = b"""set -e
mkdir -p /var/lib/db/18/docker
chown app /var/lib/db/18/docker
su -s /bin/sh app -c 'cat /etc/db.conf /run/secrets/key >>/var/lib/db/18/docker/rows'
touch /var/run/log/started /tmp/ready
exec sleep 100000
"""

SVC_YML = """
name: demo
pods:
  db:
    image: db
    min-ready-secs: 0
    cpus: 0.5
    memory: 64
    kill-grace-period: 1
    volume: {path: /var/lib/db, size: 16, encryption: ENCRYPTED}
    mounts: {/var/run/log: var-lib-db/log}
    host-volumes: {shared: {host-path: FOLDER/shared, container-path: /var/lib/db/shared}}
    secrets: {key: {secret: key, file: /run/secrets/key}}
    configs: {db: {template: db.conf, dest: /etc/db.conf}}
    hooks: {create: {cmd: cat /var/lib/db/seed >/var/lib/db/hook, timeout: 60}}
    readiness-check: {cmd: test -e /tmp/ready -a -e /var/lib/db/hook, interval: 1}
backups:
  files: {pod: db, to: archive, snapshot: stop, verify: {command: test ! -e /var/lib/db/later}}
  dump:
    pod: db
    to: archive
    command: |
      ls /etc/db.conf /run/secrets/key /var/lib/db/shared/live >&2
      tar -c -C /var/lib/db 18 hook
    restore: tar -x -C /var/lib/db
    verify:
      command: |
        su -s /bin/sh app -c 'cat /var/lib/db/18/docker/rows /etc/db.conf /run/secrets/key'
        test ! -e /var/lib/db/later -a ! -e /run/log/started -a ! -e /var/lib/db/shared/live
"""


@pytest.mark.parametrize("encrypted", [pytest.param("false", marks=pytest.mark.long), "true"])
def test_data_at_an_absolute_path_survives_growth_and_restores(
    cluster_factory, tmp_path, encrypted
):
    spec = ClusterSpec(agents=1, zones=("a",), launcher="linux", agent_disk_mb=1024)
    cluster = cluster_factory(spec)
    files = {
        **accounts("app", "/tmp"),
        "entry.sh": ENTRY_POINT,
        "var/run": Link("/run"),
        "var/lib/db": Folder(0o1777, 999),
        "var/lib/db/seed": b"seed\n",
    }
    config, programs = {"Cmd": ["sh", "/entry.sh"]}, (*PROGRAMS, "chown", "stat", "su", "tar")
    write_image(cluster.layout.images / "db.tar", files, config, programs)
    archive = {"url": f"{tmp_path}/archive", "env-file": "archive.env"}
    for name, text in {
        "svc.yml": SVC_YML.replace("FOLDER", str(tmp_path)).replace("ENCRYPTED", encrypted),
        "db.conf": "{{TASK_NAME}}\n",
        "shared/live": "",
        "secrets/key": "sesame\n",
        "state.key": os.urandom(32).hex(),
        "archive.env": "RESTIC_PASSWORD=a-password\n",
        "repositories.yml": json.dumps({"repositories": {"archive": archive}}),
    }.items():
        (tmp_path / name).parent.mkdir(exist_ok=True)
        (tmp_path / name).write_text(text)
    (tmp_path / "keys").mkdir()
    options = [
        *(f"--state-key-file={tmp_path}/state.key", f"--volume-keys-dir={tmp_path}/keys"),
        f"--secrets-dir={tmp_path}/secrets",
        f"--backup-repositories={tmp_path}/repositories.yml",
    ]

    def inside(command):
        service.wait_well()
        return holdfast(service.url, "exec", "db-0", "--", "sh", "-c", f"cd /var/lib/db; {command}")

    row, zookeeper = "db-0-server\nsesame\n", cluster.zookeeper_address
    service = Scheduler(
        cluster, tmp_path / "svc.yml", tmp_path, options=options, zookeeper=zookeeper
    )
    with service.start():
        assert inside("cat hook 18/docker/rows; ls log") == f"seed\n{row}started\n"
        assert "/var/lib/db" in holdfast(service.url, "volumes", "list")
        holdfast(service.url, "volumes", "grow", "db", "32", "--path", "/var/lib/db", *WATCH)
        assert inside("cat 18/docker/rows") == row * 2
        for name in ("dump", "files"):
            holdfast(service.url, "backup", "now", name, *WATCH)
        inside("touch later")
        holdfast(service.url, "backup", "verify", *WATCH)
        assert inside("cat 18/docker/rows") == row * 3
        found = json.loads(holdfast(service.url, "backup", "list", "--json"))["backups"]
        assert [each["verified"] for each in found] == [True, True]
        for backup in found:
            holdfast(service.url, "restore", backup["id"], "--yes", *WATCH)
            told = inside("test ! -e later && cat 18/docker/rows && stat -c %u . 18/docker/rows")
            assert told == row * 3 + "999\n999\n"
