"""Data comes back from backups, with a real restic, on a real cluster."""

import json
import os
import shutil
import subprocess
import time
from collections.abc import Iterator
from datetime import UTC, datetime
from pathlib import Path
from threading import Event, Thread

import pytest
from redis import Redis

from holdfast_playground.cluster import Cluster, ClusterSpec, running
from tests import collecting
from tests.cluster.data_service import place
from tests.cluster.running_service import Scheduler, holdfast, wait_until
from tests.cluster.saved_records import wiped
from tests.cluster.test_multi_service import task_ids, wait_well

pytestmark = pytest.mark.skipif(shutil.which("restic") is None, reason="needs restic")

# It notes the time in milliseconds, again and again, and archives each line beside its volume.
CLOCK_YML = """
name: clock
pods:
  clock:
    count: 1
    volume: {path: data, type: ROOT, size: 16}
    tasks:
      server:
        goal: RUNNING
        cmd: while sleep 0.1; do date +%s%3N | tee -a "$JOURNAL" >>data/log; done
        env: {JOURNAL: '{{{JOURNAL}}}'}
        cpus: 0.1
        memory: 32
backups:
  base:
    pod: clock
    to: archive
    command: cat data/log
    new-identity: echo "$RESTORE_FROM" >data/copied-from
    restore-check: '[ ! -e "$JOURNAL.short" ] || { echo no log until "$RESTORE_TIME"; exit 1; }'
    restore: |
      set -e
      cat >data/log
      [ ! -e "$JOURNAL.broken" ] || { echo the journal is broken >&2; exit 1; }
      [ -z "$RESTORE_TIME" ] ||
        awk -v after="$(tail -n 1 data/log)" -v to="$(date -d "$RESTORE_TIME" +%s%3N)" \\
          '$1 > after && $1 <= to' "$JOURNAL" >>data/log
"""


@pytest.fixture(scope="module")
def folder(tmp_path_factory: pytest.TempPathFactory) -> Path:
    """A folder with the file of a repository."""
    made = tmp_path_factory.mktemp("restores")
    (made / "archive.env").write_text("RESTIC_PASSWORD=a-password\n")
    (made / "repositories.yml").write_text(
        f"repositories: {{archive: {{url: {made}/archive, env-file: archive.env}}}}\n"
    )
    return made


@pytest.fixture(scope="module")
def cluster(folder: Path) -> Iterator[Cluster]:
    with running(folder / "cluster", ClusterSpec(agents=3), keep_logs=True) as started:
        yield started


def scheduler(
    cluster: Cluster, folder: Path, definition: str, port: int = 8080, **environment: str
) -> Scheduler:
    """Return the scheduler of a service whose backups go to the repository."""
    svc_yml = folder / f"svc-{port}.yml"
    svc_yml.write_text(definition)
    options = ("--backup-repositories", str(folder / "repositories.yml"))
    return Scheduler(cluster, svc_yml, folder, environment=environment, port=port, options=options)


def back_up(url: str, name: str) -> str:
    """Make a backup, and return the id of the last one."""
    holdfast(url, "backup", "now", name, "--watch", "--timeout", "60")
    return str(json.loads(holdfast(url, "backup", "list", "--json"))["backups"][0]["id"])


def test_data_returns_to_a_point_in_time(cluster: Cluster, folder: Path) -> None:
    journal = folder / "journal"
    with scheduler(cluster, folder, CLOCK_YML, JOURNAL=str(journal)).start() as service:
        service.wait_well()
        former = place(service, "clock-0", "clock")
        backup = back_up(service.url, "base")
        saved = len(former.lines("log"))
        wait_until("it writes on", lambda: len(former.lines("log")) > saved + 10)
        chosen = int(former.lines("log")[-1])
        moment = datetime.fromtimestamp(chosen / 1000, UTC).isoformat()
        wait_until("it writes on", lambda: int(former.lines("log")[-1]) > chosen + 1000)

        too_early = holdfast(
            service.url, "restore", backup, "--time", "2026-01-01T00:00:00Z", "--yes", fails=True
        )
        assert "no earlier backup" in too_early
        command = "restore", backup, "--time", moment, "--yes", "--watch", "--timeout", "90"
        short, broken = journal.with_suffix(".short"), journal.with_suffix(".broken")
        short.touch()
        assert f"no log until {moment}" in holdfast(service.url, *command, fails=True)
        assert "retired" not in holdfast(service.url, "volumes", "list")

        short.rename(broken)
        failed = holdfast(service.url, *command, fails=True)
        assert "`restore` ended with exit code 1" in failed
        logs = "logs", "clock-0", "backup-base"
        wait_until("the cause", lambda: "is broken" in holdfast(service.url, *logs, warns=True))
        assert f"`holdfast volumes restore {former.volume}`" in failed
        assert f"volumes restore {former.volume}" in holdfast(service.url, "recover")

        broken.unlink()
        assert "No address has changed" in holdfast(service.url, *command)
        service.wait_well()
        now = place(service, "clock-0", "clock")
        assert now.volume != former.volume
        expected = [line for line in former.lines("log") if int(line) <= chosen]
        assert len(expected) > saved
        restored = now.lines("log")
        assert restored[: len(expected)] == expected
        assert int(restored[len(expected)]) > int(former.lines("log")[-1])


SERVICES = Path(__file__).parents[2] / "services"


def tree(folder: Path) -> dict[str, int]:
    """Return the files in a folder with the times of their last change."""
    files = collecting.some(filter(Path.is_file, folder.rglob("*")), f"file in {folder}")
    return {str(path.relative_to(folder)): path.stat().st_mtime_ns for path in files}


def ready_made(
    cluster: Cluster, folder: Path, service: str, port: int, *options: str, **environment: str
) -> Scheduler:
    """Return the scheduler of a ready-made service that backs up to the repository."""
    given = {"BACKUP_REPOSITORY": "archive", "PLACEMENT_CONSTRAINT": "[]", "NODE_DISK": "128"}
    return Scheduler(
        cluster,
        SERVICES / service / "svc.yml",
        folder,
        environment={**given, **environment},
        port=port,
        options=("--backup-repositories", str(folder / "repositories.yml"), *options),
    )


def etcdctl(service: Scheduler, *words: str) -> str:
    """Ask the members of the service."""
    hosts = ",".join(service.get("endpoints/client")["address"])
    done = subprocess.run(
        ["etcdctl", f"--endpoints={hosts}", *words],
        capture_output=True,
        text=True,
        timeout=30,
        env={**os.environ, "ETCDCTL_API": "3"},
    )
    assert done.returncode == 0, done.stderr
    return done.stdout


def values(service: Scheduler) -> dict[str, str]:
    lines = etcdctl(service, "get", "--prefix", "key").splitlines()
    return dict(zip(lines[::2], lines[1::2], strict=True))


@pytest.mark.skipif(shutil.which("etcd") is None, reason="needs etcd")
@pytest.mark.slow
def test_etcd_goes_back_and_a_copy_leaves_it_alone(cluster: Cluster, folder: Path) -> None:
    """All acknowledged writes are in a new service, and in the old one after a mistake."""
    with ready_made(cluster, folder, "etcd", 8080).start() as service:
        service.wait_well(120)
        written = {f"key{number}": str(number) for number in range(50)}
        for key, value in written.items():
            etcdctl(service, "put", key, value)
        backup = back_up(service.url, "nightly")
        etcdctl(service, "put", "later", "yes")
        before = (service.task_ids(), etcdctl(service, "member", "list"), tree(folder / "archive"))

        copy = ready_made(
            cluster,
            folder,
            "etcd",
            8090,
            *("--from-backup", f"etcd/{backup}"),
            FRAMEWORK_NAME="copy",
            CLIENT_PORT="12379",
            PEER_PORT="12380",
        )
        with copy.start():
            copy.wait_well(120)
            assert values(copy) == written
            assert len(etcdctl(copy, "member", "list").splitlines()) == 3
            etcdctl(copy, "del", "--prefix", "")
            back_up(copy.url, "nightly")
            after = (
                *(service.task_ids(), etcdctl(service, "member", "list")),
                {name: at for name, at in tree(folder / "archive").items() if "copy/" not in name},
            )
            assert after == before
            assert values(service) == written
            assert etcdctl(service, "get", "later") == "later\nyes\n"

        etcdctl(service, "del", "--prefix", "")
        volumes = {volume["id"] for volume in service.get("volumes")}
        assert "--confirm etcd" in holdfast(service.url, "restore", backup, "--yes", fails=True)
        holdfast(service.url, "restore", backup, "--yes-all", "etcd", "--watch", "--timeout", "120")
        service.wait_well()
        assert values(service) == written
        assert len(etcdctl(service, "member", "list").splitlines()) == 3
        retired = {v["id"] for v in service.get("volumes") if v["state"] == "retired"}
        assert retired == volumes


def redis(address: str) -> Redis:
    host, port = address.split(":")
    return Redis(host, int(port), socket_timeout=5, decode_responses=True)


def contents(client: Redis) -> dict[str, str]:
    keys = client.keys()
    values = client.mget(keys) if keys else []
    return {str(key): str(value) for key, value in zip(keys, values, strict=True)}


@pytest.mark.skipif(shutil.which("redis-server") is None, reason="needs redis-server")
@pytest.mark.long
def test_redis_begins_anew_in_another_cluster_while_the_first_serves(
    cluster: Cluster, folder: Path
) -> None:
    """Alone, and as one of many. All that was acknowledged before the backup is there."""
    with (
        ready_made(cluster, folder, "redis", 8050).start() as service,
        running(folder / "elsewhere", ClusterSpec(agents=2), keep_logs=True) as elsewhere,
    ):
        service.wait_well()
        first = redis(service.get("endpoints/redis")["address"][0])
        acknowledged: list[float] = []
        stop = Event()

        def write() -> None:
            while not stop.is_set():
                first.set(f"key{len(acknowledged)}", "written")
                acknowledged.append(time.time())

        writer = Thread(target=write)
        writer.start()
        try:
            back_up(service.url, "nightly")
        finally:
            stop.set()
            writer.join()
        (backup,) = json.loads(holdfast(service.url, "backup", "list", "--json"))["backups"]
        expected = {f"key{n}" for n, at in enumerate(acknowledged) if at < backup["at"]}
        assert len(expected) > 10

        def state() -> tuple[object, ...]:
            of_others = tree(folder / "archive").items()
            files = {name: at for name, at in of_others if name.startswith("redis/")}
            return service.task_ids(), contents(first), files

        before = state()
        source = f"redis/{backup['id']}"
        copy = ready_made(
            elsewhere, folder, "redis", 8051, "--from-backup", source, FRAMEWORK_NAME="copy"
        )
        with copy.start():
            copy.wait_well()
            second = redis(copy.get("endpoints/redis")["address"][0])
            assert expected <= set(contents(second)) <= set(contents(first))
            second.flushall()
            back_up(copy.url, "nightly")
        assert state() == before

        own = folder / "fleet.yml"
        own.write_text(
            f"repositories:\n  archive:\n    url: {folder}/archive\n    env-file: archive.env\n"
            "    services: [one]\n"
        )
        (folder / "one.env").write_text(
            "FRAMEWORK_NAME=one\nBACKUP_REPOSITORY=archive\nNODE_DISK=128\nREDIS_PORT=6390\n"
        )
        options = ("--backup-repositories", str(own))
        fleet = Scheduler(elsewhere, None, folder, multi="fleet", port=8052, options=options)
        with fleet.start():
            wait_until("it is subscribed", fleet.is_subscribed)
            given = (str(SERVICES / "redis/svc.yml"), "--env-file", str(folder / "one.env"))
            watched = ("--from", source, "--watch", "--timeout", "90")
            holdfast(fleet.url, "service", "add", *given, *watched)
            one = redis(fleet.get("service/one/endpoints/redis")["address"][0])
            assert expected <= set(contents(one)) <= set(contents(first))
        assert state() == before


@pytest.mark.slow
def test_of_many_services_each_has_backups_and_all_lost_records_come_back(
    cluster: Cluster, folder: Path
) -> None:
    own = folder / "many.yml"
    own.write_text(
        f"repositories:\n  archive:\n    url: {folder}/many\n    env-file: archive.env\n"
        "    services: [clock, copy]\nrecords: archive\n"
    )
    options = ("--backup-repositories", str(own))
    framework = Scheduler(cluster, None, folder, multi="many", port=8070, options=options)
    (folder / "many.env").write_text(f"JOURNAL={folder}/many-journal\n")

    def add(name: str, *words: str) -> str:
        """Add a service; return its address."""
        svc_yml = folder / f"{name}.yml"
        svc_yml.write_text(CLOCK_YML.replace("name: clock", f"name: {name}", 1))
        given = (str(svc_yml), "--env-file", str(folder / "many.env"), *words)
        holdfast(framework.url, "service", "add", *given, "--watch", "--timeout", "60")
        return f"{framework.url}/v1/service/{name}"

    with framework.start():
        wait_until("it is subscribed", framework.is_subscribed)
        backup = back_up(add("clock"), "base")
        add("copy", "--from", f"clock/{backup}")
        (copied_from,) = (
            found
            for agent in cluster.agents
            for found in agent.work_dir.glob("volumes/roles/copy-role/*/copied-from")
        )
        assert copied_from.read_text() == "clock\n"

        holdfast(add("other"), "backup", "now", "base")
        plan = "service/other/plans/backup-base"
        wait_until("it says why it waits", lambda: "not for other" in str(framework.get(plan)))

        wait_well(framework, "clock", "copy", "other")

        def servers() -> dict[str, str]:
            keys = ("clock", "copy", "other")
            return {key: task_ids(framework, key)["clock-0-server"] for key in keys}

        before = servers()
        ids = framework.get("state/frameworkId")
        framework.end()
        copies = framework.log.count("records were copied")
        framework.start()
        wait_until(
            "its records are copied", lambda: framework.log.count("records were copied") > copies
        )
        framework.end()
        wiped(cluster)
        framework.start().exit_code()
        assert "--restore-records latest" in framework.log

        framework.set_environment(HOLDFAST_RESTORE_RECORDS="latest")
        framework.start()
        wait_well(framework, *before)
        assert servers() == before
        assert framework.get("state/frameworkId") == ids
