"""Backups of replicated volumes on real Ceph: with the driver alone, and on real Mesos."""

import json
import shutil
import sys
from contextlib import suppress
from pathlib import Path

import pytest
from redis import Redis

from holdfast.agent.ceph.rules import requests as ask
from holdfast.agent.ceph.rules.faults import StorageError
from holdfast_playground import leftovers
from holdfast_playground.ceph import NAME, Ceph
from holdfast_playground.cluster import running
from tests.cluster.running_service import Scheduler, holdfast, wait_until
from tests.storage.agents import next_launch, write
from tests.storage.test_on_mesos import OBSTACLE, SPEC
from tests.unit.backup.archive import Archive, needs_restic

pytestmark = [pytest.mark.slow, needs_restic]

REDIS = Path(__file__).parents[2] / "services/redis/svc.yml"
WATCH = "--watch", "--timeout", "180"
WAITS = "touch waits; until [ -e go ]; do sleep 0.1; done"
FILES = 8
WRITER = f"""\
import itertools, os
files = [os.open(f"data/{{n}}", os.O_WRONLY | os.O_CREAT | os.O_DSYNC) for n in range({FILES})]
for number in itertools.count(1):
    for file in files:
        os.pwrite(file, b"%12d" % number, 0)
"""
"""Writes each number to all files in turn. So at any moment they differ by at most one."""

SERVICE = """\
name: counter
pods:
  db:
    count: 1
    min-ready-secs: 0
    volume: {path: data, type: REPLICATED, size: 512, storage: ceph}
    tasks:
      server:
        goal: RUNNING
        cpus: 0.1
        memory: 64
        cmd: |
          cp -r data {{{OUT}}}/copy
          rm -rf {{{OUT}}}/found
          mv {{{OUT}}}/copy {{{OUT}}}/found
          exec {{{PYTHON}}} {{{OUT}}}/writer.py
backups:
  live:
    pod: db
    to: archive
    snapshot: storage
    before: cp data/7 {{{OUT}}}/before; echo not synced >data/note
    after: cp data/0 {{{OUT}}}/after
    verify: {command: test -s data/note && touch data/of-the-trial}
  paused: {pod: db, to: archive, snapshot: clone}
  stopped: {pod: db, to: archive, snapshot: stop}
"""
HANGS_ONCE = """\
name: ledger
pods:
  db:
    count: 1
    min-ready-secs: 0
    volume: {path: data, type: REPLICATED, size: 512, storage: ceph}
    failover: {after-secs: 2}
    tasks:
      server:
        goal: RUNNING
        cpus: 0.1
        memory: 64
        cmd: echo "$(ls data)" >>{{{OUT}}}/starts; sleep 9999
backups:
  nightly:
    pod: db
    to: archive
    command: echo rows
    restore: |
      if mkdir {{{OUT}}}/tried; then
        touch data/half; sync data; touch {{{OUT}}}/hangs; sleep 9999
      fi
      cat >data/whole
"""


def one_moment(folder):
    """Return the number in the writer's last file, if all files are of one moment."""
    numbers = [int((folder / str(n)).read_text()) for n in range(FILES)]
    assert numbers == sorted(numbers, reverse=True)
    assert numbers[0] - numbers[-1] <= 1
    return numbers[-1]


def copies(pool, volume):
    """Return the clones and the snapshots of a volume, also those in Ceph's trash."""
    images = pool.ceph.run("rbd", "ls", NAME).split()
    snapshots = pool.ceph.run("rbd", "snap", "ls", "--all", f"{NAME}/{volume.image}").split()
    return [each for each in images if each.startswith(f"{volume.image}.")] + snapshots


def archive_on(mount, folder):
    """Return a sandbox that has the mounted volume, and a repository."""
    folder.mkdir()
    (folder / "data").symlink_to(mount)
    write(mount / "log", "before\n")
    return Archive(folder)


def held_up(archive, agent):
    """Return a backup whose copy is mounted. It reads that when the sandbox has the file `go`."""
    backup = archive.start(snapshot="storage", replicated=True, after=WAITS)
    log = agent.folder / "run/driver.log"
    wait_until("the copy is mounted", lambda: "a backup reads" in log.read_text())
    return backup


def test_a_backup_has_the_moment_between_before_and_after(pool, agents, tmp_path):
    here, _ = agents
    volume = pool.create()
    archive = archive_on(here.mount(volume), tmp_path / "sandbox")
    hooks = {"before": "echo not synced >>data/log", "after": "echo later >>data/log"}
    assert archive.run(snapshot="storage", replicated=True, **hooks) == ""
    assert [each.name for each in (archive.folder / "data").iterdir()] == ["log"]
    wait_until("the copy is removed", lambda: not copies(pool, volume))
    here.unmount(volume)
    wait_until("nothing is left on the agent", lambda: not here.leftovers())

    (archive.folder / "data").unlink()
    (archive.folder / "data").mkdir()
    assert archive.restore("", command="", snapshot="stop") == ""
    assert (archive.folder / "data/log").read_text() == "before\nnot synced\n"


@pytest.mark.parametrize("method", ["command", "storage"])
def test_a_fenced_agent_stores_no_backup(pool, agents, tmp_path, method):
    here, there = agents
    volume = pool.create()
    archive = archive_on(here.mount(volume), tmp_path / "sandbox")
    if method == "command":
        backup = archive.start(f"cat data/log; {WAITS}", replicated=True)
    else:
        backup = held_up(archive, here)
    wait_until("it has its data", (archive.folder / "waits").exists)
    there.mount(next_launch(volume))
    (archive.folder / "go").touch()
    assert "volume data takes no write" in archive.end(backup)
    assert archive.backups() == []
    wait_until("the copy is removed", lambda: not copies(pool, volume), 120)


def test_the_copy_of_a_killed_backup_is_removed(pool, agents, tmp_path):
    here, _ = agents
    volume = pool.create()
    archive = archive_on(here.mount(volume), tmp_path / "sandbox")
    backup = held_up(archive, here)
    assert copies(pool, volume)
    backup.kill()
    (archive.folder / "go").touch()
    backup.communicate()
    wait_until("the copy is removed", lambda: not copies(pool, volume))
    here.unmount(volume)
    wait_until("nothing is left on the agent", lambda: not here.leftovers())


@pytest.mark.long
@pytest.mark.parametrize("then", ["mounted", "destroyed"])
def test_the_copy_of_a_lost_agent_is_removed(pool, agents, tmp_path, then):
    here, there = agents
    volume = pool.create()
    archive = archive_on(here.mount(volume), tmp_path / "sandbox")
    backup = held_up(archive, here)
    here.lose_power()
    backup.kill()
    (archive.folder / "go").touch()
    backup.communicate()
    assert copies(pool, volume)

    def is_destroyed():
        with suppress(StorageError):  # Ceph still lists the dead client of the copy
            pool.ask(ask.Remove(volume.volume_id, volume.epoch))
        return volume.image not in pool.ceph.run("rbd", "ls", NAME)

    if then == "mounted":
        there.mount(next_launch(volume))
        wait_until("the copy is removed", lambda: not copies(pool, volume), 150)
    else:
        wait_until("the volume and the copy are removed", is_destroyed, 150)


# -- on Mesos -------------------------------------------------------------------------------------


@pytest.fixture(scope="module")
def site(tmp_path_factory):
    """A function that starts a scheduler on a cluster with Ceph and a repository."""
    if OBSTACLE is not None:
        pytest.skip(str(OBSTACLE))
    folder = tmp_path_factory.mktemp("backups")
    (folder / "archive.env").write_text("RESTIC_PASSWORD=a-password\n")
    (folder / "repositories.yml").write_text(
        f"repositories: {{archive: {{url: {folder}/archive, env-file: archive.env}}}}\n"
    )
    with running(folder / "cluster", SPEC, keep_logs=True) as cluster:
        ceph = Ceph.beside(cluster)
        ceph.up()
        options = [f"--storage={ceph.add_class(cluster)}"]
        options += [f"--backup-repositories={folder}/repositories.yml"]

        def start(svc_yml, logs, **variables):
            variables["FRAMEWORK_USER"] = "root"
            return Scheduler(cluster, svc_yml, logs, options=options, environment=variables).start()

        yield start
    assert not leftovers.marked(leftovers.DRIVER_VARIABLE, folder)
    assert not list(leftovers.mounts_under(folder))


def backed_up(service, name):
    """Make a backup, and return its id."""
    holdfast(service.url, "backup", "now", name, *WATCH)
    listed = json.loads(holdfast(service.url, "backup", "list", "--json"))["backups"]
    (made,) = (each for each in listed if each["name"] == name)
    assert [each["id"] for each in made["manifest"]["volumes"]] == [in_use(service)["id"]]
    return made["id"]


def in_use(service):
    (volume,) = (each for each in service.get("volumes") if each["state"] == "in-use")
    return volume


@pytest.mark.timeout(900)
def test_each_kind_of_backup_under_a_writer_is_one_moment(site, tmp_path):
    (tmp_path / "svc.yml").write_text(SERVICE)
    (tmp_path / "writer.py").write_text(WRITER)
    found = tmp_path / "found"

    def started_on(*command):
        shutil.rmtree(found)
        holdfast(service.url, *command, "--yes", *WATCH)
        wait_until("the server has its files", found.exists)
        return one_moment(found)

    with site(tmp_path / "svc.yml", tmp_path, OUT=str(tmp_path), PYTHON=sys.executable) as service:
        service.wait_well(180)
        first, server = in_use(service)["id"], service.task_ids()["db-0-server"]
        live, paused = backed_up(service, "live"), backed_up(service, "paused")
        holdfast(service.url, "backup", "verify", live, *WATCH)
        assert service.task_ids()["db-0-server"] == server
        shutil.rmtree(found)
        stopped = backed_up(service, "stopped")
        wait_until("the server has started again", found.exists, 180)
        service.wait_well(180)

        at_live = started_on("restore", live)
        before, after = (int((tmp_path / name).read_text()) for name in ("before", "after"))
        assert before <= at_live <= after
        assert (found / "note").read_text() == "not synced\n"
        assert at_live < started_on("restore", paused) < started_on("restore", stopped)
        assert started_on("volumes", "restore", first) > 0
        assert in_use(service)["id"] == first
        assert sorted(each.name for each in found.iterdir()) == [*map(str, range(FILES)), "note"]


@pytest.mark.timeout(600)
@pytest.mark.skipif(shutil.which("redis-server") is None, reason="needs redis-server")
def test_redis_gets_its_keys_back_on_a_new_volume(site, tmp_path):
    def client():
        host, port = service.get("endpoints/redis")["address"][0].split(":")
        return Redis(host, int(port), socket_timeout=30, decode_responses=True)

    with site(REDIS, tmp_path, STORAGE="ceph", BACKUP_REPOSITORY="archive") as service:
        service.wait_well(180)
        former = in_use(service)["id"]
        client().set("colour", "blue")
        backup = backed_up(service, "nightly")
        client().set("colour", "red")
        holdfast(service.url, "backup", "verify", *WATCH)
        holdfast(service.url, "restore", backup, "--yes", *WATCH)
        service.wait_well(180)
        assert client().get("colour") == "blue"
        assert in_use(service)["id"] != former
        holdfast(service.url, "volumes", "restore", former, "--yes", *WATCH)
        service.wait_well(180)
        assert client().get("colour") == "red"


@pytest.mark.timeout(600)
def test_a_restore_begins_again_after_a_failover(site, tmp_path):
    (tmp_path / "svc.yml").write_text(HANGS_ONCE)
    with site(tmp_path / "svc.yml", tmp_path, OUT=str(tmp_path)) as service:
        service.wait_well(180)
        holdfast(service.url, "restore", backed_up(service, "nightly"), "--yes")
        wait_until("it is half restored", (tmp_path / "hangs").exists, 180)
        half, address = in_use(service), service.instances()["db-0"]["agent"]
        assert half["half_restored"]
        (agent,) = (each for each in service.cluster.agents if each.ip == address)
        service.cluster.agent_kill(agent.number)
        starts = tmp_path / "starts"
        wait_until("the server starts", lambda: starts.read_text().count("\n") > 1, 180)
        assert starts.read_text() == "\nwhole\n"
        assert in_use(service)["id"] == half["id"]
        service.cluster.agent_start(agent.number)
