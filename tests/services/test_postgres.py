"""services/postgres on a real cluster: no acknowledged write is lost."""

import getpass
import json
import os
import re
import shlex
import shutil
import tempfile
import threading
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from datetime import UTC, datetime
from functools import partial
from pathlib import Path
from typing import Any

import minio
import psycopg
import pytest
import requests

from holdfast_playground.cluster import ClusterSpec, running
from tests.cluster.running_service import Scheduler, holdfast, wait_until
from tests.s3_server import KEY, own_address, serving
from tests.services import harness, switching
from tests.services.harness import Write, Writes

SERVICE = Path(__file__).parents[2] / "services/postgres/svc.yml"
PASSWORD = "pass # 'word\""
NAME = "Orders_database-production-eu-west-00001"  # the longest that is accepted
DEPLOY_SECONDS = 180.0
LOOP_SECONDS = 5  # of Patroni
MOST_GAP_SECONDS = 3.0  # without an acknowledged write, in an update

pytestmark = pytest.mark.skipif(
    not all(map(shutil.which, ("patroni", "pg_lsclusters", "barman-cloud-wal-archive", "restic"))),
    reason="needs PostgreSQL, Patroni, barman-cloud and restic",
)


def settings(store: str) -> dict[str, str]:
    """The settings of the service, with an archive in the object store.

    The tests promote a standby about ten times. Each time leaves one more file of 16 MB within
    `wal_keep_size`, so the smallest volume of 512 MB would rightly be reported as filling.
    """
    return {
        **{"FRAMEWORK_USER": getpass.getuser(), "BACKUP_REPOSITORY": "archive"},
        **{"FRAMEWORK_NAME": NAME, "NODE_CPUS": "0.5", "NODE_MEM": "512", "NODE_DISK": "1024"},
        **{"MAX_CONNECTIONS": "30", "DRILLS": "true"},
        **{"WAL_ARCHIVE": "s3://wal/archive", "WAL_ARCHIVE_OPTIONS": f"--endpoint-url {store}"},
    }


@pytest.fixture(scope="module")
def service(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Scheduler]:
    folder = tmp_path_factory.mktemp("postgres")
    secrets = folder / "secrets" / NAME
    secrets.mkdir(parents=True)
    for name in ("superuser", "patroni"):
        (secrets / name).write_text(f"{PASSWORD}{name}")
    (secrets / "archive-id").write_text(KEY)
    (secrets / "archive-key").write_text(PASSWORD)
    (folder / "archive.env").write_text("RESTIC_PASSWORD=another\n")
    repositories = folder / "repositories.yml"
    repositories.write_text(
        f"repositories: {{archive: {{url: {folder}/archive, env-file: archive.env}}}}\n"
    )
    (folder / "state.key").write_text("11" * 32)
    options = (
        *("--secrets-dir", str(secrets.parent), "--state-key-file", str(folder / "state.key")),
        *("--backup-repositories", str(repositories)),
    )
    # PostgreSQL has another user than the tests, whose own folders are closed to it.
    with tempfile.TemporaryDirectory(prefix="holdfast-") as open_folder:
        os.chmod(open_folder, 0o711)
        spec = ClusterSpec(agents=4)
        with (
            running(Path(open_folder) / "cluster", spec) as cluster,
            serving(folder / "store", PASSWORD) as store,
            harness.Service(
                cluster, "postgres", folder, settings(store.url), options
            ).start() as scheduler,
        ):
            scheduler.wait_well(DEPLOY_SECONDS)
            (folder / "ca.pem").write_text(
                holdfast(scheduler.url, "exec", "postgres-0", "--", "cat", "member.ca")
            )
            yield scheduler


def authority(service: Scheduler) -> Path:
    """What signed for the members, as a client keeps it."""
    return service.log_file.parent / "ca.pem"


def connection(service: Scheduler) -> str:
    """The connection string that the service tells, with the client's own files."""
    told = service.session.get(f"{service.url}/v1/endpoints/connect", timeout=10).text
    (found,) = re.findall(r'psql "(.*)"', told)
    password = f"{PASSWORD}superuser".replace("\\", "\\\\").replace("'", "\\'")
    trusting = found.replace("sslrootcert=postgres.ca", f"sslrootcert={authority(service)}")
    return f"{trusting} password='{password}' connect_timeout=2"


def inserts(service: Scheduler) -> Writes:
    """Return what inserts numbers into a new table."""
    with psycopg.connect(connection(service), autocommit=True) as leader:
        leader.execute("DROP TABLE IF EXISTS written")
        leader.execute("CREATE TABLE written (number int PRIMARY KEY)")

    @contextmanager
    def connected() -> Iterator[Write]:
        with psycopg.connect(connection(service), autocommit=True) as leader:
            yield lambda number: leader.execute("INSERT INTO written VALUES (%s)", (number,))

    return Writes(connected, (psycopg.Error, requests.RequestException))


def written(service: Scheduler) -> set[int]:
    with psycopg.connect(connection(service)) as client:
        return {number for (number,) in client.execute("SELECT number FROM written")}


def cluster(service: Scheduler) -> Any:
    """What Patroni tells, asked on any member that answers."""
    for address in service.get("endpoints/patroni")["address"]:
        try:
            url = f"https://{address}/cluster"
            return requests.get(url, verify=str(authority(service)), timeout=3).json()
        except requests.RequestException:
            continue
    return {"members": []}


def leader(service: Scheduler) -> str:
    """Patroni removes the record of a member for a moment when its state changes."""

    def names() -> list[str]:
        return [each["name"] for each in cluster(service)["members"] if each["role"] == "leader"]

    (name,) = wait_until("Patroni names a leader", names, 10)
    return str(name)


def primary(service: Scheduler) -> str | None:
    """The member whose address load balancers get."""
    found = [address.split(":")[0] for address in service.get("endpoints/primary")["address"]]
    return next((n for n, one in service.instances().items() if [one["agent"]] == found), None)


def processes(service: Scheduler) -> set[str]:
    """The ids of the members' tasks."""
    return {id_ for name, id_ in service.task_ids().items() if name.endswith("-member")}


def agent_of(service: Scheduler, name: str) -> int:
    address = service.instances()[name]["agent"]
    return next(agent.number for agent in service.cluster.agents if agent.ip == address)


def replicating(service: Scheduler) -> set[str]:
    """The leader, and the standbys that it streams to."""
    query = "SELECT application_name FROM pg_stat_replication WHERE state = 'streaming'"
    with psycopg.connect(connection(service)) as client:
        return {leader(service), *(name for (name,) in client.execute(query))}


def warnings(service: Scheduler) -> list[str]:
    found = service.get("conditions")["conditions"]
    return [each["text"] for each in found if each["code"] == "service-warns"]


@contextmanager
def without_warnings(service: Scheduler) -> Iterator[None]:
    """Fail if a member warns at any time meanwhile."""
    ended = threading.Event()

    def watch() -> set[str]:
        seen = set()
        while not ended.wait(2):
            seen.update(warnings(service))
        return seen

    with ThreadPoolExecutor(1) as thread:
        watching = thread.submit(watch)
        try:
            yield
        finally:
            ended.set()
    assert watching.result() == set()


@pytest.fixture
def _normal(service: Scheduler) -> Iterator[None]:
    with without_warnings(service):
        yield


@pytest.mark.usefixtures("_normal")
def test_ready_standbys_replicate_and_keep_their_settings(service: Scheduler) -> None:
    assert len(NAME) == len(harness.longest_name("postgres", {}))
    assert replicating(service) == set(service.instances())
    assert not re.findall(r"check.*(?:curl:|Errno|HTTP Error).*", harness.said(service, "postgres"))
    asked = "SELECT current_user, pg_is_in_recovery()"
    assert holdfast(service.url, "connect", "--", "-At", given=asked) == "postgres|f\n"
    harness.probe_works(service)
    standby = f"{connection(service)} target_session_attrs=standby"
    with psycopg.connect(standby, autocommit=True) as client:

        def is_left_alone() -> bool:
            loaded = client.execute("SELECT pg_conf_load_time()").fetchone()
            client.execute("SELECT pg_sleep(%s)", (LOOP_SECONDS + 2,))
            return client.execute("SELECT pg_conf_load_time()").fetchone() == loaded

        wait_until("an idle standby does not reload its settings", is_left_alone, 30)


@pytest.mark.slow
@pytest.mark.long
@pytest.mark.timeout(600)
def test_a_setting_that_fails_the_start_is_named_before_and_after(service: Scheduler) -> None:
    def edit(value: str) -> None:
        change = ("edit-config", "--force", "--pg", f"ssl_crl_file={value}")
        holdfast(service.url, "connect", "patronictl", "--", *change)

    standby = min(set(service.instances()) - {leader(service)})
    edit("/gone.crl")
    try:
        wait_until("it warns", lambda: "ssl_crl_file=null" in " ".join(warnings(service)), 120, 1)
        holdfast(service.url, "pod", "restart", standby, "--force")
        cause = "FATAL: could not load SSL certificate revocation list"
        wait_until("it says why", lambda: cause in str(service.get("conditions")), 120, 1)
    finally:
        edit("null")
    wait_until("it is well", lambda: service.is_well() and not warnings(service), DEPLOY_SECONDS, 1)


@pytest.mark.slow
@pytest.mark.timeout(400)
def test_a_standby_that_cannot_replicate_is_not_ready(service: Scheduler) -> None:
    leading = leader(service)
    standby, other = sorted(set(service.instances()) - {leading})
    check = ("exec", standby, "--", "python3", "member.py", "ready")
    holdfast(service.url, *check)
    tasks, lost = service.task_ids(), partial(harness.condition, service, "readiness-lost", standby)
    end = "SELECT pg_terminate_backend(pid) FROM pg_stat_replication WHERE application_name = %s"
    with psycopg.connect(connection(service), autocommit=True) as client:
        client.execute("SET synchronous_commit = local")
        client.execute("ALTER ROLE replication NOLOGIN")
        try:
            client.execute(end, (standby,))
            assert "does not replicate" in holdfast(service.url, *check, fails=True)
            assert not may_stop(service, other)
            assert "does not replicate" in wait_until("it is a condition", lost, 90, 1)["text"]
            ready = {each["name"]: each["ready"] for each in service.get("status")["instances"]}
            assert ready == {leading: True, other: True, standby: False}
            refused = holdfast(service.url, "pod", "restart", leading, fails=True)
            assert f"{standby} is no longer ready" in refused
        finally:
            client.execute("ALTER ROLE replication LOGIN")
    wait_until("the condition is over", lambda: not lost(), 90, 1)
    assert service.task_ids() == tasks
    wait_until("it replicates again", lambda: may_stop(service, leading))
    wait_until("no member warns", lambda: not warnings(service), 90, 1)


@pytest.mark.slow
@pytest.mark.timeout(400)
def test_a_warning_ends_with_the_command_that_it_names(service: Scheduler) -> None:
    standby, _ = sorted(set(service.instances()) - {leader(service)})
    tasks = service.task_ids()
    holdfast(service.url, "connect", "patronictl", "--", "pause")
    holdfast(service.url, "connect", "--instance", standby, given="SELECT pg_wal_replay_pause()")
    wait_until("both are told", lambda: len(warnings(service)) == 2, 120, 1)
    assert all(each["ready"] for each in service.get("status")["instances"])
    for text in warnings(service):
        (command,) = re.findall("`holdfast (connect [^`]*)`", text)
        holdfast(service.url, *shlex.split(command))
    wait_until("no member warns", lambda: not warnings(service), 90, 1)
    assert service.task_ids() == tasks


@pytest.mark.slow
@pytest.mark.timeout(400)
def test_a_setting_that_is_not_in_force_is_told(service: Scheduler) -> None:
    wrong = ("--set", "postgresql.pg_hba=[host all all all reject]", "--pg", "work_men=8MB")
    holdfast(service.url, "connect", "patronictl", "--", "edit-config", "--force", *wrong)
    wait_until("both are told", lambda: " ".join(warnings(service)).count("NOT in") == 2, 90, 1)
    with psycopg.connect(connection(service)) as client:
        methods = client.execute("SELECT auth_method FROM pg_hba_file_rules").fetchall()
    assert methods == [("cert",), ("scram-sha-256",)]
    for command in re.findall("`holdfast (connect [^`]*)`", " ".join(warnings(service))):
        holdfast(service.url, *shlex.split(command))
    wait_until("no member warns", lambda: not warnings(service), 90, 1)


@pytest.mark.slow
@pytest.mark.long
@pytest.mark.timeout(900)
def test_standbys_that_lag_too_much_to_take_over_are_named(service: Scheduler) -> None:
    def sql(member: str, statements: str) -> str:
        return holdfast(service.url, "connect", "--instance", member, "--", "-At", given=statements)

    def told(words: str) -> str:
        return wait_until(
            words, lambda: next((w for w in warnings(service) if words in w), ""), 200, 1
        )

    def send_signal(name: str, by_member: dict[str, str]) -> None:
        for member, process in by_member.items():
            holdfast(service.url, "exec", member, "--", "sh", "-c", f"kill -{name} {process}")

    former = leader(service)
    standbys = set(service.instances()) - {former}
    # So the leader keeps a standby that receives nothing, as it does a slow one.
    sql(former, "ALTER SYSTEM SET wal_sender_timeout = 0; SELECT pg_reload_conf();")
    sql(former, "CREATE TABLE acknowledged AS SELECT 4711 AS number")
    wait_until("one is synchronous", lambda: "sync_standby" in str(cluster(service)))
    receivers = {n: sql(n, "SELECT pid FROM pg_stat_wal_receiver").strip() for n in standbys}
    # Otherwise the standbys catch up from the archive, and one takes over by itself.
    archiver = sql(former, "SELECT pid FROM pg_stat_activity WHERE backend_type = 'archiver'")
    send_signal("STOP", {**receivers, former: archiver.strip()})
    load = "CREATE TABLE bulk AS SELECT repeat('x', 1000) FROM generate_series(1, 12000)"
    sql(former, f"BEGIN; {load}; ROLLBACK;")
    assert "lags by more than maximum_lag_on_failover" in told("NO standby takes over")

    lost = agent_of(service, former)
    service.cluster.agent_kill(lost)
    send_signal("CONT", receivers)
    text = told("but no synchronous commit")
    assert f"maximum_lag_on_failover. Bring back {former}. Or lose" in text
    assert "is the better choice" in told("it is not the synchronous standby")
    (command,) = re.findall("`holdfast (connect [^`]*)`", text)
    holdfast(service.url, *shlex.split(command), warns=True)
    assert sql(leader(service), "SELECT number FROM acknowledged") == "4711\n"
    service.cluster.agent_start(lost)
    wait_until("it is well", lambda: service.is_well() and not warnings(service), DEPLOY_SECONDS, 1)
    sql(former, "ALTER SYSTEM RESET wal_sender_timeout; SELECT pg_reload_conf();")


@pytest.mark.slow
@pytest.mark.timeout(900)
@pytest.mark.usefixtures("_normal")
def test_members_move_under_load(service: Scheduler) -> None:
    def known_members(_name: str, host: str) -> dict[str, str]:
        url = f"https://{host}:8008/cluster"
        told = requests.get(url, verify=str(authority(service)), timeout=3).json()
        return {each["name"]: each["host"] for each in told["members"]}

    with inserts(service) as writes:
        harness.move_all(service, "postgres", writes, known_members, lambda: leader(service))
    writes.judge("postgres", written(service))
    assert replicating(service) == set(service.instances())


@pytest.mark.slow
@pytest.mark.long
@pytest.mark.timeout(900)
@pytest.mark.usefixtures("_normal")
def test_an_update_changes_the_leader_once(service: Scheduler) -> None:
    """The limit of the gap needs a machine whose cores are not busy with other work."""

    def timeline() -> int:
        return max(each.get("timeline", 0) for each in cluster(service)["members"])

    before = timeline()
    changed = settings(f"http://{own_address()}:8333") | {"TASKCFG_ALL_Y": "1"}
    with inserts(service) as writes:
        switching.update(service, SERVICE, changed, lambda: leader(service))
        writes.note("update")
    writes.judge("postgres", written(service))
    assert timeline() == before + 1, "each promotion begins a timeline"
    assert writes.gaps["update"] <= MOST_GAP_SECONDS


@pytest.mark.slow
@pytest.mark.timeout(900)
def test_a_switchover_to_any_standby_outlasts_the_scheduler(service: Scheduler) -> None:
    def standby(role: str) -> str | None:
        """A former leader follows only after it has archived its WAL."""
        members = cluster(service)["members"]
        settled = all(each["state"] in ("running", "streaming") for each in members)
        return next((each["name"] for each in members if settled and each["role"] == role), None)

    def follow_by_files(name: str) -> bool:
        """Otherwise the next reload of its settings would cut a standby off."""
        asked = "SELECT setting FROM pg_file_settings WHERE name = 'primary_conninfo' AND applied"
        hosts = {each: told["agent"] for each, told in service.instances().items()}
        wanted, any_role = [hosts.pop(name)], {"target_session_attrs": "any"}
        for host in hosts.values():
            try:
                with psycopg.connect(connection(service), host=host, **any_role) as client:
                    found = " ".join(setting for (setting,) in client.execute(asked))
            except psycopg.OperationalError:  # the former leader is starting again
                return False
            if re.findall(r"\bhost=(\S+)", found)[-1:] != wanted:
                return False
        return True

    def shared_settings() -> str:
        return holdfast(service.url, "connect", "patronictl", "--", "show-config")

    before = shared_settings()
    with inserts(service) as writes:
        for role in ("sync_standby", "replica"):
            wait_until("a standby is synchronous", partial(standby, "sync_standby"), DEPLOY_SECONDS)
            name = wait_until(f"there is a {role}", partial(standby, role))
            switching.switch_to(service, name, writes, lambda: leader(service))
            wait_until("files name the leader", partial(follow_by_files, name), DEPLOY_SECONDS, 1.0)
        wait_until("a standby is synchronous", partial(standby, "sync_standby"), DEPLOY_SECONDS)
        name = wait_until("one standby is not synchronous", partial(standby, "replica"))
        order = partial(service.session.post, f"{service.url}/v1/leaders/switchovers?to={name}")
        wait_until("it is ready again, and may lead", lambda: order(timeout=20).ok, every=1)
        wait_until("the command has begun", lambda: shared_settings() != before, every=0.01)
        service.kill()
        service.start().wait_well(DEPLOY_SECONDS)
        harness.wait_for(
            service, "it has ended", lambda: switching.switchovers(service)[-1]["ended"]
        )
        assert switching.switchovers(service)[-1]["state"] == "done"
        assert leader(service) == primary(service) == name
        writes.note("switchover without a scheduler")
    writes.judge("postgres", written(service))
    # The command was killed with the scheduler. The leader undoes what it has left.
    wait_until("one standby is synchronous again", lambda: shared_settings() == before, 90, 2)
    everybody = set(service.instances())
    wait_until("all replicate", lambda: replicating(service) == everybody, DEPLOY_SECONDS)
    assert warnings(service) == []


@pytest.mark.timeout(900)
@pytest.mark.usefixtures("_normal")
def test_no_acknowledged_write_is_lost(service: harness.Service) -> None:
    def leading() -> str:
        wait_until("load balancers lead to the leader", lambda: primary(service) == leader(service))
        return leader(service)

    def release() -> str:
        return holdfast(service.url, "connect", "--", "-Atc", "SHOW server_version").split()[0]

    service.settings = {**service.settings, "MAX_CONNECTIONS": "60"}  # for the rolling update
    harness.survive(service, leading, release)
    # After the loss of all agents a member may get ready as the leader, and then lose the lead.
    service.wait_for("all replicate", lambda: replicating(service) == set(service.instances()))
    with psycopg.connect(connection(service)) as client:
        assert client.execute("SHOW max_connections").fetchone() == ("60",)


def may_stop(service: Scheduler, instance: str) -> bool:
    """Return the answer of another member to the disruption check."""
    agents = {name: told["agent"] for name, told in service.instances().items()}
    other = next(agent for name, agent in agents.items() if name != instance)
    url = f"http://{other}:8009/may-stop?placed={','.join(agents.values())}"
    answer = requests.post(url, json={"pod": instance, "action": "replace"}, timeout=10).json()
    return bool(answer["allow"])


def is_complete(service: Scheduler, plan: str) -> bool:
    return bool(service.get(f"plans/{plan}")["status"] == "COMPLETE")


@pytest.mark.timeout(900)
@pytest.mark.usefixtures("_normal")
def test_deleted_rows_come_back_from_the_second_before(service: Scheduler) -> None:
    with psycopg.connect(connection(service), autocommit=True) as client:
        client.execute("CREATE TABLE accounts AS SELECT generate_series(1, 1000) AS number")
    with inserts(service) as writes:
        for word, plan in (("now nightly", "backup-nightly"), ("verify", "verify-nightly")):
            holdfast(service.url, "backup", *word.split())
            complete = partial(is_complete, service, plan)
            wait_until(f"{plan} is complete", complete, DEPLOY_SECONDS)
        (backup,) = backups(service)
        with psycopg.connect(connection(service), autocommit=True) as client:
            client.execute("INSERT INTO accounts SELECT generate_series(1001, 2000)")
            (moment,) = client.execute("SELECT clock_timestamp()").fetchall()[0]
            acknowledged = set(writes.acknowledged)
            client.execute("SELECT pg_sleep(1)")
            client.execute("DELETE FROM accounts WHERE number > 500")
    assert backup["verified"] is True
    after_the_accident = datetime.now(UTC).isoformat()
    later = ("edit-config", "--force", "--pg", "work_mem=5MB")
    holdfast(service.url, "connect", "patronictl", "--", *later)
    order = ("restore", backup["id"], "--time", moment.isoformat(), "--yes-all", "postgres")
    holdfast(service.url, *order)
    wait_until("it is restored", service.is_well, DEPLOY_SECONDS)
    with psycopg.connect(connection(service)) as client:
        assert client.execute("SELECT count(*) FROM accounts").fetchone() == (2000,)
        assert client.execute("SHOW work_mem").fetchone() == ("5MB",)
        limit = holdfast(service.url, "exec", "postgres-0", "--", "printenv", "MAX_CONNECTIONS")
        assert client.execute("SHOW max_connections").fetchone() == (limit.strip(),)
    assert not acknowledged - written(service)
    assert [each["state"] for each in cluster(service)["members"]] == ["running"] * 3

    # The archive has no write after that time, and PostgreSQL follows the newest history.
    order = ("restore", backup["id"], "--time", after_the_accident, "--yes-all", "postgres")
    holdfast(service.url, *order)
    wait_until("it is restored", service.is_well, DEPLOY_SECONDS)
    with psycopg.connect(connection(service)) as client:
        assert client.execute("SELECT count(*) FROM accounts").fetchone() == (500,)


def archived() -> set[str]:
    """The names of the files in the archive."""
    store = minio.Minio(f"{own_address()}:8333", access_key=KEY, secret_key=PASSWORD, secure=False)
    found = store.list_objects("wal", recursive=True)
    return {str(each.object_name).rpartition("/")[2] for each in found}


def backups(service: Scheduler) -> Any:
    return json.loads(holdfast(service.url, "backup", "list", "--json"))["backups"]


def back_up(service: Scheduler) -> Any:
    """Make a backup, and return it as it is listed."""
    former = {each["id"] for each in backups(service)}
    holdfast(service.url, "backup", "now", "nightly")
    harness.wait_complete(service, "backup-nightly")
    (made,) = (each for each in backups(service) if each["id"] not in former)
    return made


def refusal(service: Scheduler, backup: str) -> str:
    """Return why the backup is not restored to this moment. No member may stop for that."""
    before = processes(service)
    order = ("restore", backup, "--time", datetime.now(UTC).isoformat(), "--yes-all", "postgres")
    told = holdfast(service.url, *order, fails=True)
    assert processes(service) == before
    assert replicating(service) == set(service.instances())
    return told


@pytest.mark.long
@pytest.mark.timeout(900)
def test_an_undone_restore_leaves_a_whole_service(service: Scheduler) -> None:
    def write(word: str) -> str:
        """Return the time after the write."""
        with psycopg.connect(connection(service), autocommit=True) as client:
            client.execute("CREATE TABLE IF NOT EXISTS words (word text)")
            client.execute("INSERT INTO words VALUES (%s)", (word,))
            return str(client.execute("SELECT clock_timestamp()").fetchall()[0][0].isoformat())

    def words() -> list[str]:
        with psycopg.connect(connection(service)) as client:
            return [word for (word,) in client.execute("SELECT word FROM words")]

    def change_volumes(*command: str) -> str:
        left = harness.change_volumes(service, *command)
        wait_until("all replicate", lambda: replicating(service) == set(service.instances()))
        return left

    def is_archived() -> bool:
        with psycopg.connect(connection(service), autocommit=True) as client:
            query = "SELECT name FROM pg_ls_archive_statusdir() WHERE name LIKE '%.ready'"
            return not client.execute(query).fetchall()

    write("saved")
    restore = ("restore", back_up(service)["id"], "--yes-all", "postgres")
    write("former")
    former = change_volumes(*restore)
    write("undone")
    wait_until("the restore is archived", is_archived, DEPLOY_SECONDS)
    before = archived()

    change_volumes("volumes", "restore", former, "--yes")
    assert words() == ["saved", "former"]
    members = cluster(service)["members"]
    assert max(each["timeline"] for each in members) > int(max(before)[:8], 16)
    write("after")

    leading = leader(service)
    wait_until("the others follow", lambda: may_stop(service, leading), DEPLOY_SECONDS)
    tasks = processes(service)
    holdfast(service.url, "pod", "restart", leading)
    wait_until(
        "it is back", lambda: processes(service) != tasks and service.is_well(), DEPLOY_SECONDS
    )
    assert leader(service) != leading
    moment = write("failover")
    write("too late")
    back_up(service)  # it is complete only when all is archived
    assert {name for name in before if "history" in name} <= archived()

    change_volumes(*restore, "--time", moment)
    assert words() == ["saved", "former", "after", "failover"]


@pytest.mark.long
@pytest.mark.timeout(900)
def test_wal_is_pruned_and_a_time_without_it_is_refused(service: Scheduler, tmp_path: Path) -> None:
    def update_members(**changed: str) -> None:
        before = processes(service)
        variables = settings(f"http://{own_address()}:8333") | changed
        holdfast(service.url, "update", "start", str(definition), variables=variables)
        wait_until(
            "all members were restarted",
            lambda: service.is_well() and before.isdisjoint(processes(service)),
            DEPLOY_SECONDS,
        )

    for folder in ("postgres", "shared"):
        shutil.copytree(SERVICE.parents[1] / folder, tmp_path / folder)
    definition = tmp_path / "postgres/svc.yml"
    text, found = re.subn(r"daily: \S+\s+weekly: \S+", "last: 1", SERVICE.read_text())
    assert found == 1
    definition.write_text(text)
    update_members(MAX_CONNECTIONS="130")

    first = back_up(service)["manifest"]["notes"]
    assert f"{first['FIRST_WAL']}.gz" in archived()
    histories = {name for name in archived() if "history" in name}
    with psycopg.connect(connection(service), autocommit=True) as client:
        client.execute("CREATE TABLE later AS SELECT 1")
        client.execute("CHECKPOINT")
    second = back_up(service)
    notes = second["manifest"]["notes"]
    assert (notes["SYSTEM_ID"], notes["VERSION"][:3]) == (first["SYSTEM_ID"], "15.")
    segments = {name[8:24] for name in archived() - histories if "backup" not in name}
    assert min(segments) == notes["FIRST_WAL"][8:] > first["FIRST_WAL"][8:]
    assert histories <= archived()

    update_members(WAL_ARCHIVE="")
    assert "there is no WAL archive" in refusal(service, second["id"])
