"""services/redis on a real cluster: what was acknowledged is there after each kind of end."""

import json
import shutil
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

import psutil
import pytest
from redis import Redis
from redis.exceptions import AuthenticationError, RedisError

from holdfast_playground.cluster import ClusterSpec, running
from tests.cluster.drill_site import DrillScheduler
from tests.cluster.running_service import Scheduler, holdfast, wait_until
from tests.collecting import files
from tests.services import harness, redis_software

SERVICE = Path(__file__).parents[2] / "services/redis/svc.yml"
PASSWORD = "pass # 'word"
NAME = harness.longest_name("redis", {})
SETTINGS = {
    "FRAMEWORK_NAME": NAME,
    "PASSWORD_SECRET": "password",
    "NODE_DISK": "128",
    "BACKUP_REPOSITORY": "archive",
    "DRILLS": "true",
}

pytestmark = pytest.mark.skipif(
    not all(map(shutil.which, ("redis-server", "restic"))), reason="needs redis-server and restic"
)


@pytest.fixture(scope="module")
def service(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Scheduler]:
    folder = tmp_path_factory.mktemp("redis")
    (folder / "secrets").mkdir()
    (folder / "secrets" / "password").write_text(PASSWORD)
    spec = ClusterSpec(agents=2, zones=("a",))
    (folder / "archive.env").write_text("RESTIC_PASSWORD=another\n")
    repositories = folder / "repositories.yml"
    repositories.write_text(
        f"repositories: {{archive: {{url: {folder}/archive, env-file: archive.env}}}}\n"
    )
    options = ("--secrets-dir", str(folder / "secrets"), "--backup-repositories", str(repositories))
    with (
        running(folder / "cluster", spec, keep_logs=True) as cluster,
        DrillScheduler(
            cluster, SERVICE, folder, environment=SETTINGS, options=options
        ).start() as scheduler,
    ):
        scheduler.wait_well()
        yield scheduler


def client(service: Scheduler, password: str | None = PASSWORD) -> Redis:
    addresses = service.get("endpoints/redis")["address"]
    if not addresses:
        raise ConnectionError("there is no server")
    host, port = addresses[0].split(":")
    return Redis(host, int(port), password=password, socket_timeout=5, decode_responses=True)


def kill_server(service: Scheduler) -> None:
    """kill -9 of the server, which shows its address as its title."""
    title = "redis-server " + service.get("endpoints/redis")["address"][0]
    (process,) = (
        process
        for process in psutil.process_iter(["cmdline"])
        if " ".join(process.info["cmdline"] or ()).strip() == title
    )
    process.kill()


def work_dir(service: Scheduler) -> Path:
    """Return the folder of the agent that has the server."""
    return service.cluster.agents[harness.agent_of(service, "redis-0") - 1].work_dir


def volume_id(service: Scheduler) -> str:
    return str(service.instances()["redis-0"]["volumes"][0]["id"])


def wait_for_another(service: Scheduler, before: dict[str, str]) -> None:
    wait_until("another task runs", lambda: service.task_ids() != before)
    service.wait_well()


def test_a_password_is_asked_for(service: Scheduler) -> None:
    assert client(service).ping()
    assert holdfast(service.url, "connect", given="ping\n") == "PONG\n"
    assert "NOSUCH" in holdfast(service.url, "connect", "--", "-e", "NOSUCH", fails=True)
    journal = holdfast(service.url, "events")
    assert ("redis-cli runs in server of redis-0" in journal, "NOSUCH" in journal) == (True, False)
    with pytest.raises(AuthenticationError):
        client(service, None).get("anything")


def test_what_was_acknowledged_is_there_after_a_crash(service: Scheduler) -> None:
    client(service).set("crash", "kept")
    before, data = service.task_ids(), volume_id(service)
    kill_server(service)
    wait_for_another(service, before)
    assert client(service).get("crash") == "kept"
    assert volume_id(service) == data


def test_a_restart_ends_it_cleanly_and_keeps_everything(service: Scheduler) -> None:
    client(service).set("restart", "kept")
    before = service.task_ids()
    service.post("pod/redis-0/restart")
    wait_for_another(service, before)
    assert client(service).get("restart") == "kept"
    said = "".join(
        path.read_text(errors="replace")
        for path in files("slaves/*/frameworks/*/executors/*/runs/*/*stdout", work_dir(service))
    )
    assert "Redis is now ready to exit, bye bye..." in said
    harness.probe_works(service)


def test_it_comes_back_with_its_machine(service: Scheduler) -> None:
    client(service).set("machine", "kept")
    harness.drill(service, "power-cut", "--only-copy", "redis-0")
    assert client(service).get("machine") == "kept"


def test_lost_files_are_told_and_not_taken_for_none(service: Scheduler) -> None:
    folder = work_dir(service) / "volumes" / "roles" / f"{NAME}-role" / volume_id(service)
    wait_until("it has served", (folder / "served").exists)
    (folder / "appendonlydir").rename(folder / "lost")
    kill_server(service)
    box = work_dir(service)
    told = "the append-only files of Redis are gone from the volume"
    wait_until(
        "it says so",
        lambda: any(
            told in path.read_text(errors="replace")
            for path in files("slaves/*/frameworks/*/executors/*/runs/*/*stderr", box)
        ),
    )
    assert not (folder / "appendonlydir").exists()
    (folder / "lost").rename(folder / "appendonlydir")
    service.wait_well(120)
    assert client(service).get("machine") == "kept"


def test_deleted_keys_come_back_from_a_backup(service: Scheduler) -> None:
    client(service).set("colour", "blue")
    holdfast(service.url, "backup", "now", "nightly", "--watch", "--timeout", "60")
    (backup,) = json.loads(holdfast(service.url, "backup", "list", "--json"))["backups"]
    assert (backup["name"], backup["instance"]) == ("nightly", "redis-0")
    notes = backup["manifest"]["notes"]
    assert client(service).info()["redis_version"] in notes["VERSION"]
    assert notes["FORMAT"].startswith("REDIS00")
    holdfast(service.url, "backup", "verify", "--watch", "--timeout", "60")

    client(service).delete("colour")
    before = volume_id(service)
    holdfast(service.url, "restore", backup["id"], "--yes", "--watch", "--timeout", "60")
    service.wait_well()
    assert client(service).get("colour") == "blue"
    states = {volume["id"]: volume["state"] for volume in service.get("volumes")}
    assert states == {before: "retired", volume_id(service): "in-use"}


def test_it_moves_under_load(service: Scheduler) -> None:
    @contextmanager
    def adding() -> Iterator[harness.Write]:
        with client(service) as server:
            yield lambda number: server.sadd("numbers", number)

    def listens_at(_name: str, _host: str) -> dict[str, str]:
        return dict(client(service).config_get("bind"))

    with harness.Writes(adding, (RedisError, OSError)) as writes:
        harness.move_all(service, "redis", writes, listens_at)
    writes.judge("redis", set(map(int, client(service).smembers("numbers"))))


@pytest.mark.slow
def test_it_changes_to_valkey_with_its_data_and_backups_but_not_back(service: Scheduler) -> None:
    def update(fails=False, **settings):
        words = ("update", "start", str(SERVICE))
        return holdfast(service.url, *words, variables=SETTINGS | settings, fails=fails)

    client(service).set("flavour", "kept")
    holdfast(service.url, "backup", "now", "nightly", "--watch", "--timeout", "60")
    of_redis, *_ = json.loads(holdfast(service.url, "backup", "list", "--json"))["backups"]

    update(REDIS_FLAVOR="valkey", REDIS_BIN="/none")
    told = "has no program /none/valkey-server"
    wait_until("it says why", lambda: told in holdfast(service.url, "explain"), 90, 1)
    update()
    service.wait_well(120)

    before = service.task_ids()
    update(**redis_software.valkey())
    wait_for_another(service, before)
    assert client(service).info()["valkey_version"] == "9.1.0"
    assert holdfast(service.url, "connect", given="get flavour\n") == "kept\n"
    assert "cannot return to redis" in update(fails=True)

    client(service).delete("flavour")
    holdfast(service.url, "backup", "now", "nightly", "--watch", "--timeout", "60")
    holdfast(service.url, "backup", "verify", "--watch", "--timeout", "60")
    holdfast(service.url, "restore", of_redis["id"], "--yes", "--watch", "--timeout", "60")
    service.wait_well()
    assert client(service).get("flavour") == "kept"
