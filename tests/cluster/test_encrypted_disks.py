"""What real services write to encrypted volumes is nowhere in the images of their agents' disks."""

import fcntl
import json
import os
import shutil
import struct
import subprocess
import tempfile
from contextlib import ExitStack
from pathlib import Path
from types import SimpleNamespace

import psutil
import pytest

from holdfast.secrets import sealing
from holdfast_executor.contract.encryption import SUBFOLDER, identifier_of
from holdfast_playground import faults
from holdfast_playground.cluster import ClusterSpec, running
from holdfast_playground.launchers import obstacle_to_linux
from tests.cluster import secret_search
from tests.cluster.image_archive import BUSYBOX, PROGRAMS, write_image
from tests.cluster.moving import agent_of, folder_of
from tests.cluster.running_service import Scheduler, holdfast, wait_until
from tests.cluster.test_disks import PORTS, disk, scalar
from tests.collecting import files
from tests.loop_disks import Disk, has, mounted, needs_loop_disks, opened, policy_of

POSTGRES = sorted(Path("/usr/lib/postgresql").glob("*/bin"))
WATCH = ("--watch", "--timeout", "90")
SHUTDOWN, NO_LOG_FLUSH = 0x8004587D, 2
"""ext4 stops at once, and writes nothing any more (EXT4_IOC_SHUTDOWN)."""

pytestmark = [needs_loop_disks, pytest.mark.long]


@pytest.fixture(scope="module")
def site():
    """Two agents with MOUNT and PATH disks. The PATH disk of agent-2 cannot encrypt."""
    with ExitStack() as stack:
        # PostgreSQL has another user than the tests, whose own folders are closed to it.
        folder = Path(stack.enter_context(tempfile.TemporaryDirectory(prefix="holdfast-")))
        folder.chmod(0o711)
        disks = {
            name: stack.enter_context(
                mounted(folder / f"{name}.image", folder / name, 64, name != "path-2")
            )
            for name in ("mount-1", "spare-1", "path-1", "mount-2", "path-2")
        }
        settings = []
        for number in (1, 2):
            has_ = [scalar("cpus", 4), scalar("mem", 4096), scalar("disk", 1024), PORTS]
            has_ += [
                disk("PATH" if "path" in name else "MOUNT", each.top, 48)
                for name, each in disks.items()
                if name.endswith(str(number))
            ]
            settings.append({"MESOS_RESOURCES": json.dumps(has_)})
        spec = ClusterSpec(agents=2, agent_disk_mb=1024, agent_settings=tuple(settings))
        cluster = stack.enter_context(running(folder / "cluster", spec))
        yield SimpleNamespace(cluster=cluster, disks=disks)


@pytest.fixture
def start(site, tmp_path):
    """Starts the scheduler of a svc.yml, with a state key, a secret and a repository."""
    for name in ("keys", "secrets"):
        (tmp_path / name).mkdir(mode=0o700)
    for name in ("state.key", "secrets/disk"):
        (tmp_path / name).touch(0o600)
        (tmp_path / name).write_text(os.urandom(32).hex())
    (tmp_path / "archive.env").write_text("RESTIC_PASSWORD=a-password\n")
    (tmp_path / "repositories.yml").write_text(
        f"repositories: {{archive: {{url: {tmp_path}/archive, env-file: archive.env}}}}\n"
    )
    (tmp_path / "policy.yml").write_text("classes: {secret: {encryption-at-rest: required}}\n")
    files = {
        "--policy": "policy.yml",
        "--state-key-file": "state.key",
        "--volume-keys-dir": "keys",
        "--secrets-dir": "secrets",
        "--backup-repositories": "repositories.yml",
    }
    options = [word for option, name in files.items() for word in (option, str(tmp_path / name))]

    def started(text):
        (tmp_path / "svc.yml").write_text(text)
        return Scheduler(site.cluster, tmp_path / "svc.yml", tmp_path, options=options).start()

    return started


def own_disk(cluster, agent):
    return Disk(cluster.layout.agent_disk(agent.number), cluster.layout.agent(agent.number))


def cut_power(cluster, agent):
    """Leave the agent's image as its disk would be: with nothing that was only in memory."""
    disk_ = own_disk(cluster, agent)
    faults.machine_freeze(cluster, agent.number)
    # Mesos does not sync its own records, and does not start if one of them is torn.
    records = files("agents/0/work/meta/**/*", cluster.layout.agent(agent.number))
    subprocess.run(("sync", *filter(Path.is_file, records)), check=True)
    with opened(disk_.top) as top:
        fcntl.ioctl(top, SHUTDOWN, struct.pack("I", NO_LOG_FLUSH))
    left = disk_.image.with_suffix(".left")
    subprocess.run(["cp", "--sparse=always", disk_.image, left], check=True)
    cluster.agent_kill(agent.number)
    left.replace(disk_.image)


def update(service, text):
    changed = service.log_file.with_name("changed.yml")
    changed.write_text(text)
    command = ("update", "start", str(changed), "--yes", *WATCH)
    holdfast(service.url, *command, variables={"FRAMEWORK_ZOOKEEPER": "unused"})


DATABASES = """
name: databases
scheduler: {{user: postgres}}
pods:
  app:
    count: 1
    min-ready-secs: 0
    volume: {{path: data, type: ROOT, size: 128, encryption: true}}
    tasks: &tasks
      server:
        goal: RUNNING
        cmd: |
          PATH={programs}:$PATH
          test -e data/db/PG_VERSION || initdb -D data/db -U postgres -A trust >/dev/null
          rm -f data/db/postmaster.pid  # its process id may be in use again
          exec postgres -D data/db -k "" -h {listen} -p "$PORT_DB"
        cpus: 0.5
        memory: 256
        kill-signal: SIGINT
        kill-grace-period: 30
        ports: {{db: {{port: 0}}}}
        readiness-check:
          cmd: {programs}/pg_isready -h {listen} -p "$PORT_DB"
          interval: 1
          delay: 0
          timeout: 5
  plain:
    count: 1
    min-ready-secs: 0
    placement: '[["hostname", "IS", "{where}"]]'
    volume: {{path: data, type: ROOT, size: 128{more}}}
    tasks: *tasks
"""


def sql(service, name, statement):
    """Return the answer of an instance's PostgreSQL, once that takes connections."""
    lock = folder_of(service, name) / "db/postmaster.pid"

    def ask():
        try:
            port = lock.read_text().splitlines()[3]
        except OSError, IndexError:  # it is locked, or the server starts
            return None
        address = ["-h", agent_of(service, name).ip, "-p", port, "-U", "postgres"]
        command = [POSTGRES[-1] / "psql", *address, "-XAt", "-v", "ON_ERROR_STOP=1"]
        done = subprocess.run(command, input=statement, capture_output=True, text=True)
        return done.returncode == 0 and done.stdout

    return wait_until(f"{name} answers", ask, every=0.5).strip()


def own_key(folder, volume):
    (file,) = folder.glob(f"keys/*/{volume.name}.key")
    state_keys = [(folder / "state.key").read_text()]
    return sealing.unsealed(json.loads(file.read_text())["sealed"], volume.name, state_keys)[0]


@pytest.mark.skipif(not POSTGRES, reason="needs PostgreSQL")
def test_a_row_of_postgres_is_never_on_a_disk_in_plain_text(site, start, tmp_path):
    cluster, markers = site.cluster, {name: os.urandom(16).hex() for name in ("app-0", "plain-0")}
    secret, control = (each.encode() for each in markers.values())
    first, second = cluster.agents
    values = {"programs": POSTGRES[-1], "listen": '"$MESOS_CONTAINER_IP"', "where": first.ip}

    def showing(text):
        return [each.number for each in cluster.agents if own_disk(cluster, each).shows(text)]

    def assert_rows_are_there():
        service.wait_well()
        for name, marker in markers.items():
            assert sql(service, name, "SELECT DISTINCT note FROM notes") == marker

    def move(name, *options):
        source = folder_of(service, name)
        holdfast(service.url, "pod", "move", name, *options, *WATCH)
        assert folder_of(service, name) != source
        assert_rows_are_there()
        return source

    with start(DATABASES.format(**values, more="")) as service:
        service.wait_well()
        if agent_of(service).number != 1:
            holdfast(service.url, "pod", "move", "app-0", "--to", first.ip, *WATCH)
        for name, marker in markers.items():
            sql(service, name, f"CREATE TABLE notes AS SELECT '{marker}' AS note; CHECKPOINT")
        assert (showing(secret), showing(control)) == ([], [1])

        key = own_key(tmp_path, folder_of(service))
        assert policy_of(folder_of(service)) == identifier_of(key)
        secret_search.assert_nowhere(service, key, key.hex().encode())
        for trace in (*secret_search.traces(key), key.hex().encode()):
            assert not showing(trace)
            for each in faults.in_containers(cluster, 1):
                assert trace not in environment_of(each.pid)

        # These rows are only in the write-ahead log.
        for name, marker in markers.items():
            sql(service, name, f"INSERT INTO notes VALUES ('{marker}')")
        tasks = service.task_ids()
        cut_power(cluster, first)
        image = own_disk(cluster, first).image
        assert (has(image, secret), has(image, control)) == (False, True)
        cluster.agent_start(1)
        wait_until(
            "both start again", lambda: not {*tasks.values()} & {*service.task_ids().values()}
        )
        assert_rows_are_there()
        assert sql(service, "app-0", "SELECT count(*) FROM notes") == "2"

        source = move("app-0")
        assert agent_of(service).number == 2
        assert policy_of(source) == identifier_of(key) != policy_of(folder_of(service)) != ""
        wait_until("it is locked", lambda: not own_disk(cluster, first).has_key(identifier_of(key)))
        assert not showing(secret)
        holdfast(service.url, "volumes", "destroy", source.name, "--yes-destroy", source.name)
        wait_until("Mesos has deleted the locked files", lambda: not source.exists())

        values["where"] = second.ip
        update(service, DATABASES.format(**values, more=", encryption: true"))
        assert not policy_of(move("plain-0"))
        assert policy_of(folder_of(service, "plain-0"))
        assert showing(control) == [1]


def environment_of(pid):
    try:
        return Path(f"/proc/{pid}/environ").read_bytes()
    except OSError:  # a check that has ended
        return b""


STORE = """
name: store
data-class: secret
pods:
  app:
    count: 1
    min-ready-secs: 0
    image: busybox
    placement: '[["hostname", "IS", "{where}"]]'
    volumes:
      whole: {{path: whole, type: MOUNT, size: 16, encryption: {{secret: disk}}}}
      share: {{path: share, type: PATH, size: 8, encryption: true}}
    tasks:
      server:
        goal: RUNNING
        cmd: ulimit -c >whole/cores; echo start >>whole/starts; exec sleep 100000
        cpus: 0.1
        memory: 32
backups:
  nightly:
    pod: app
    to: archive
    snapshot: stop
    before: cat whole/rows >copy; cat copy >"$TMPDIR/copy"; sync
    after: test -s copy
    verify: {{command: 'test -s whole/rows && test -s share/rows && sync && test ! -e whole/late'}}
"""


@pytest.mark.skipif(
    bool(obstacle_to_linux()) or not BUSYBOX.exists() or not shutil.which("restic"),
    reason="needs images and restic",
)
def test_disks_of_a_pod_with_an_image_stay_encrypted_through_its_life(site, start):
    cluster, marker = site.cluster, os.urandom(16).hex()
    first, second = cluster.agents
    write_image(cluster.layout.images / "busybox.tar", programs=(*PROGRAMS, "sync"))
    mounts, path = [site.disks["mount-1"], site.disks["spare-1"]], site.disks["path-1"]
    disks = [*site.disks.values(), *(own_disk(cluster, each) for each in cluster.agents)]

    def folders():
        (id_,) = (v["id"] for v in service.instances()["app-0"]["volumes"] if v["path"] == "share")
        return whole.top / SUBFOLDER, path.top / "volumes/roles/store-role" / id_

    def started_again(change):
        before = (folders()[0] / "starts").read_text()
        change()

        def has_started():
            try:
                return (folders()[0] / "starts").read_text() > before
            except OSError:  # it is locked
                return False

        wait_until("it runs again", has_started)
        service.wait_well()
        assert [(each / "rows").read_text() for each in folders()] == [marker] * 2
        assert not any(each.shows(marker.encode()) for each in disks)

    with start(STORE.format(where=second.ip)) as service:
        wait_until("the API answers", service.answers)
        command = f"tune2fs -O encrypt {site.disks['path-2'].device}"
        wait_until("it says why", lambda: command in holdfast(service.url, "explain", "app-0"))
        update(service, STORE.format(where=first.ip))
        service.wait_well()
        whole, spare = sorted(mounts, key=lambda each: not (each.top / SUBFOLDER).exists())
        wait_until("it has written", (folders()[0] / "starts").exists)
        for each in folders():
            (each / "rows").write_text(marker)
        assert (folders()[0] / "cores").read_text() == "0\n"
        rules = service.get("compliance")["services"][0]["rules"]
        assert {each["id"]: each["status"] for each in rules}["encryption-at-rest"] == "pass"

        started_again(lambda: holdfast(service.url, "backup", "now", "nightly", *WATCH))
        (folders()[0] / "late").touch()
        holdfast(service.url, "backup", "verify", *WATCH)
        (backup,) = json.loads(holdfast(service.url, "backup", "list", "--json"))["backups"]
        assert backup["verified"] is True
        grow = ("volumes", "grow", "app-0", "16", "--path", "share", "--yes", *WATCH)
        started_again(lambda: holdfast(service.url, *grow))

        def kill_executor():
            (its,) = (
                c
                for c in faults.containers(cluster, 1)
                if (c.sandbox / "whole").is_symlink() and c.executor
            )
            processes = (psutil.Process(each.pid) for each in its.executor)
            pythons = [each for each in processes if "holdfast-executor.pyz" in each.cmdline()]
            (executor,) = (each for each in pythons if each.parent() not in pythons)
            executor.kill()

        started_again(kill_executor)

        former = folders()
        keys = list(zip((whole, path), map(policy_of, former), strict=True))
        assert all(each.has_key(key) for each, key in keys)
        holdfast(service.url, "restore", backup["id"], "--yes", *WATCH)
        whole = spare
        assert not any(each.has_key(key) for each, key in keys)
        assert [(each / "rows").read_text() for each in folders()] == [marker] * 2
        assert not (folders()[0] / "late").exists()
        assert len({*map(policy_of, (*former, *folders()))} - {""}) == 4
        assert not any(each.shows(marker.encode()) for each in disks)

        (old,) = (
            v
            for v in service.get("volumes")
            if v["state"] == "retired" and v["path"] == "whole" and v["agent"] == first.ip
        )
        holdfast(service.url, "volumes", "destroy", old["id"], "--yes-destroy", old["id"])
        wait_until("Mesos has deleted the locked files", lambda: not former[0].exists())
