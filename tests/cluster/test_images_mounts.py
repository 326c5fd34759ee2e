"""Volumes and files at absolute paths of an image, on a real agent."""

import json
import os
import stat
import tempfile
from contextlib import ExitStack

import pytest

from holdfast_playground.cluster import ClusterSpec, running
from holdfast_playground.launchers import LINUX_ISOLATION
from tests.cluster import csi_plugin, test_images
from tests.cluster.image_archive import PROGRAMS, write_image
from tests.cluster.running_service import Scheduler, holdfast
from tests.cluster.test_disks import PORTS, disk, scalar
from tests.images.layers import Folder, Link, accounts
from tests.loop_disks import mounted, needs_loop_disks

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
    mounts: {/var/run/log: var-lib-db/log, /run/db: sockets}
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
        test ! -e /run/db/socket
        su -s /bin/sh app -c 'touch /run/app/pid'
"""


def write_db(cluster, name, uid):
    """Write an image with the folders of postgres:18, and that id for its user."""
    files = {
        **{path: text.replace(b"999", b"%d" % uid) for path, text in accounts("app", "/").items()},
        "entry.sh": ENTRY_POINT,
        "run/app": Folder(0o755, uid),
        "var/run": Link("/run"),
        "var/lib/db": Folder(0o1777, uid),
        "var/lib/db/seed": b"seed\n",
    }
    config = {"Cmd": ["sh", "/entry.sh"], "Env": ["PATH=/bin", "TASK_NAME=replaced-in-silence"]}
    programs = (*PROGRAMS, "chown", "stat", "su", "tar")
    write_image(cluster.layout.images / f"{name}.tar", files, config, programs)


def start(cluster, tmp_path, svc_yml):
    archive = {"url": f"{tmp_path}/archive", "env-file": "archive.env"}
    for name, text in {
        "svc.yml": svc_yml.replace("FOLDER", str(tmp_path)),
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
    keys = {"options": options, "zookeeper": cluster.zookeeper_address}
    return Scheduler(cluster, tmp_path / "svc.yml", tmp_path, **keys).start()


def backups_of(service):
    return json.loads(holdfast(service.url, "backup", "list", "--json"))["backups"]


@pytest.mark.parametrize("encrypted", [pytest.param("false", marks=pytest.mark.long), "true"])
def test_data_at_an_absolute_path_survives_growth_and_restores(
    cluster_factory, tmp_path, encrypted
):
    spec = ClusterSpec(agents=1, zones=("a",), launcher="linux", agent_disk_mb=1024)
    cluster = cluster_factory(spec)
    write_db(cluster, "db", 999)

    def inside(command):
        service.wait_well()
        return holdfast(service.url, "exec", "db-0", "--", "sh", "-c", f"cd /var/lib/db; {command}")

    row = "db-0-server\nsesame\n"
    with start(cluster, tmp_path, SVC_YML.replace("ENCRYPTED", encrypted)) as service:
        assert inside("cat hook 18/docker/rows; ls log") == f"seed\n{row}started\n"
        assert holdfast(service.url, "exec", "db-0", "--", "sh", "-c", ":", warns=True) == ""
        assert "/var/lib/db" in holdfast(service.url, "volumes", "list")
        holdfast(service.url, "volumes", "grow", "db", "32", "--path", "/var/lib/db", *WATCH)
        assert inside("cat 18/docker/rows") == row * 2
        for name in ("dump", "files"):
            holdfast(service.url, "backup", "now", name, *WATCH)
        inside("touch later")
        for sandbox in test_images.sandboxes(cluster):
            if (sandbox / "sockets").exists():
                os.mknod(sandbox / "sockets/socket", stat.S_IFSOCK)
        inside("test -S /run/db/socket")
        holdfast(service.url, "backup", "verify", *WATCH)
        assert inside("cat 18/docker/rows") == row * 3
        found = backups_of(service)
        assert [each["verified"] for each in found] == [True, True]
        for backup in found:
            holdfast(service.url, "restore", backup["id"], "--yes", *WATCH)
            told = inside("test ! -e later && cat 18/docker/rows && stat -c %u . 18/docker/rows")
            assert told == row * 3 + "999\n999\n"


OTHER_KINDS = """
name: demo
x-small: &small {min-ready-secs: 0, cpus: 0.2, memory: 64, kill-grace-period: 1}
pods:
  drops:
    <<: *small
    image: debian
    cmd: |
      mkdir -p /var/lib/db/18/docker && chown -R app /var/lib/db/18/docker &&
      su app -c 'id -u >>/var/lib/db/18/docker/rows && touch "${TMPDIR:?}/$(id -u)" /tmp/ready' &&
      exec sleep 100000
    readiness-check: {cmd: test -e /tmp/ready, interval: 1}
    volume: {path: /var/lib/db, type: MOUNT, size: 16, encryption: true}
  bare:
    <<: *small
    image: bare
    volume: {path: /data, type: MOUNT, size: 16}
  external:
    <<: *small
    image: bare
    external-volumes:
      data: {type: CSI, plugin: folders.csi.example, volume-id: a, container-path: /var/srv/db}
backups:
  files: {pod: bare, to: archive, snapshot: stop}
"""


@pytest.fixture
def with_disks(tmp_path):
    """Two agents, each with three MOUNT disks and a CSI plugin."""
    volumes, plugins, settings = tmp_path / "volumes", tmp_path / "plugins", []
    (volumes / "a/lost+found").mkdir(parents=True)
    plugins.mkdir()
    with ExitStack() as stack:
        socket = f"{stack.enter_context(tempfile.TemporaryDirectory())}/socket"
        stack.enter_context(csi_plugin.serving(socket, volumes))
        endpoints = [{"csi_service": "NODE_SERVICE", "endpoint": f"unix://{socket}"}]
        config = {"type": csi_plugin.NAME, "endpoints": endpoints}
        (plugins / "folders.json").write_text(json.dumps(config))
        for names in ("abc", "def"):
            resources = [scalar("cpus", 4), scalar("mem", 4096), scalar("disk", 1024), PORTS]
            for name in names:
                stack.enter_context(mounted(tmp_path / f"{name}.image", tmp_path / name, 64, True))
                resources.append(disk("MOUNT", tmp_path / name, 48))
            settings.append(
                {
                    "MESOS_RESOURCES": json.dumps(resources),
                    "MESOS_ISOLATION": f"{LINUX_ISOLATION},volume/csi",
                    "MESOS_CSI_PLUGIN_CONFIG_DIR": str(plugins),
                }
            )
        spec = ClusterSpec(
            agents=2, launcher="linux", agent_disk_mb=1024, agent_settings=tuple(settings)
        )
        yield stack.enter_context(running(tmp_path / "cluster", spec, keep_logs=True))


@pytest.mark.long
@pytest.mark.timeout(600)
def test_the_users_of_images_can_write_to_whole_disks_and_external_volumes(with_disks, tmp_path):
    cluster = with_disks
    write_db(cluster, "debian", 999)
    write_db(cluster, "alpine", 70)
    config = {"Cmd": ["sleep", "100000"], "User": "65532"}
    files = {"var/srv": Link(str(tmp_path))}  # Mesos would follow it on the agent
    write_image(
        cluster.layout.images / "bare.tar", files, config, ("chmod", "ls", "sleep", "touch")
    )

    def inside(pod, command):
        service.wait_well()
        return holdfast(service.url, "exec", f"{pod}-0", "--", *command.split()).split()

    with start(cluster, tmp_path, OTHER_KINDS) as service:
        inside("external", "touch /var/srv/db/row")
        assert os.listdir(tmp_path / "volumes/a") == ["row"]
        inside("bare", "touch /data/first")
        inside("bare", "chmod 775 /data")
        for pod in ("drops-0", "bare-0"):
            holdfast(service.url, "pod", "move", pod, *WATCH)
        holdfast(service.url, "backup", "now", "files", *WATCH)
        inside("bare", "touch /data/first /data/later")
        holdfast(service.url, "restore", backups_of(service)[0]["id"], "--yes", *WATCH)
        inside("bare", "touch /data/second")
        assert inside("bare", "ls -A /data") == ["first", "second"]
        assert inside("bare", "ls -dln /data")[:3:2] == ["drwxrwxr-x", "65532"]

        changed = tmp_path / "changed.yml"
        changed.write_text(OTHER_KINDS.replace("debian", "alpine"))
        holdfast(service.url, "update", "start", str(changed), "--yes", *WATCH)
        assert inside("drops", "cat /var/lib/db/18/docker/rows") == ["999", "999", "70"]
