"""Runs the guides whose commands need PostgreSQL, NATS or the ready-made Ceph, on a playground."""

import re
import shlex
import tempfile
from contextlib import contextmanager
from datetime import UTC, datetime
from pathlib import Path
from xml.etree import ElementTree

import pytest

from holdfast_playground import scheduler
from holdfast_playground.cluster import ClusterSpec, running
from tests.cluster.running_service import wait_until
from tests.cluster.test_docs_backups import newest
from tests.guides import ROOT, Terminal, block, commands, missing
from tests.services import harness, nats_software

pytestmark = pytest.mark.timeout(1500)


@contextmanager
def playground(agents):
    """Yield a terminal whose commands go to the scheduler of its own playground."""
    with tempfile.TemporaryDirectory(prefix="holdfast-") as name:
        folder = Path(name)
        folder.chmod(0o711)  # PostgreSQL has another user, to which pytest's folders are closed
        spec = ClusterSpec(agents=agents, resources=scheduler.RESOURCES)
        with (
            running(folder / "state/holdfast/playground", spec) as cluster,
            Terminal.beside(cluster, folder) as terminal,
        ):
            url, secrets = scheduler.for_many_services(cluster.directory)
            run = f"env -u HOLDFAST_CONTEXT holdfast run --directory {cluster.directory}"
            terminal.own["holdfast run"] = run
            del terminal.variables["HOLDFAST_URL"]
            terminal.variables["HOLDFAST_CONTEXT"] = "playground"
            terminal.own |= {"http://10.0.0.5:8080": url, "secrets/ceph": secrets / "ceph"}
            terminal.seconds = 600
            yield terminal


def sql(terminal, query):
    return terminal.run(f"holdfast connect -- -Atc {shlex.quote(query)}").strip()


def passed(terminal):
    """Return the number of drills in drills.xml that have passed."""
    cases = ElementTree.fromstring(terminal.read("drills.xml")).iter("testcase")
    return sum(not {"failure", "error", "skipped"} & {part.tag for part in one} for one in cases)


@harness.needs("patroni")
def test_clients_switchover_and_point_in_time_recovery():
    with playground(agents=3) as terminal:
        terminal.run("mkdir -m 777 wal")
        terminal.run("holdfast run postgres -o BACKUP_REPOSITORY=archive -o WAL_FOLDER=$PWD/wal")
        clients(terminal)
        leaders(terminal)

        terminal.own["00853ee9"] = newest(terminal.paste("backups", "backup now"))
        sql(terminal, "insert into orders values ('wanted')")
        terminal.own["2026-11-24T07:30:00Z"] = time = datetime.now(UTC).isoformat()
        sql(terminal, "delete from orders")
        sql(terminal, "select pg_switch_wal()")

        def is_archived():
            return terminal.until("holdfast backup times 00853ee9", r"up to (\S+)")[1] > time

        wait_until("the deletion is archived", is_archived, 180, every=3)
        terminal.paste("restoring", "backup times")
        terminal.paste("restoring", "--time 2026", answer="postgres")
        terminal.until("holdfast connect -- -c 'table orders'", "wanted")


def clients(terminal):
    terminal.write("dump.sql", "create table orders (item text);\n")
    typed, with_arguments, from_file, in_instance = commands("endpoints", "holdfast connect")
    for command in (typed, in_instance):
        assert "42" in terminal.run(command, answer="select 6 * 7;")
    assert "(1 row)" in terminal.run(with_arguments)
    assert "CREATE TABLE" in terminal.run(from_file)


def leaders(terminal):
    def follows(instance):
        ask = f"holdfast connect --instance {instance} -- -Atc 'select pg_is_in_recovery()'"
        return terminal.run(ask).split()[-1] == "t"

    successor = next(filter(follows, ("postgres-2", "postgres-1")))
    terminal.own |= {"postgres-2": successor, "redis-1": successor}
    terminal.paste("switchover", "switchover --to")
    assert not follows(successor)
    assert successor in terminal.paste("endpoints", "--leader")

    terminal.own["127.0.0.1"] = host = terminal.own["10.0.0.5"]
    (serve,) = commands("endpoints", "dns --listen")
    terminal.start(serve.text)
    address = sql(terminal, "select inet_server_addr()")
    name = "primary.postgres.autoip.dcos.thisdcos.directory"
    terminal.until(f"dig +short @{host} -p 5353 {name}", re.escape(address))
    terminal.settle()


@harness.needs("patroni")
def test_single_drills_and_their_reports():
    with playground(agents=3) as terminal:
        terminal.run("holdfast run postgres -o DRILLS=false")
        assert "--confirm postgres" in terminal.paste("drills", "drill list")
        terminal.own["--count 300"] = "--count 3"
        _all_drills, soak = commands("drills", "--count")  # the next test runs the first
        terminal.run(soak)
        assert "freeze-task" in terminal.read("soak.html")
        terminal.paste("drills", "drill report")
        assert passed(terminal)
        assert "kill-leader" in terminal.read("drills.html")
        terminal.paste("drills", "DRILL_EVERY")
        assert "Europe/Berlin" in terminal.run("holdfast describe")


@harness.needs("redis-server")
def test_all_drills_of_a_single_server():
    """Few drills are possible with the only copy of the data, so this is quick."""
    with playground(agents=2) as terminal:
        terminal.own |= {"SERVICE": "redis", "postgres": "redis"}
        terminal.run("holdfast run redis")
        terminal.paste("production-checklist", "drill run")
        assert "passed" in terminal.read("drills.html")
        terminal.run(commands("drills", "--count")[0])
        assert passed(terminal)


@harness.needs("patroni")
@pytest.mark.long
@pytest.mark.timeout(3000)
def test_a_first_drill():
    with playground(agents=4) as terminal:
        terminal.seconds = 2400
        output = terminal.paste("drills", "holdfast run postgres")
        assert not missing(block("drills", "ACKNOWLEDGED").text, output)
        assert "kill-leader" in terminal.read("drills.html")


def test_nats():
    with playground(agents=5) as terminal:
        terminal.variables["NATS_URI"] = str(nats_software.archive())
        terminal.own["NODE_COUNT=5"] = "NODE_COUNT=5 -o NATS_URI=$NATS_URI"
        terminal.paste("services", "holdfast run")
        assert "nats-4" in terminal.run("holdfast pod list")
        assert "passed" in terminal.paste("services", "drill run")


def test_nats_with_its_own_scheduler(tmp_path):
    with (
        running(tmp_path / "cluster", ClusterSpec(agents=3), keep_logs=True) as cluster,
        Terminal.beside(cluster, tmp_path) as terminal,
    ):
        terminal.variables["NATS_URI"] = str(nats_software.archive())
        (tmp_path / "services").symlink_to(ROOT / "services")
        terminal.paste("services", "--secrets-dir")
        terminal.settle()
        assert "nats-2" in terminal.run("holdfast certificates show")


@harness.needs("ceph-mon", "ceph-mgr", "ceph-osd", "rbd", "qemu-storage-daemon", "redis-server")
def test_the_ready_made_ceph():
    with playground(agents=4) as terminal:
        terminal.paste("storage-classes", "holdfast run ceph")
        terminal.until("holdfast -s redis volumes list", r"redis-0 .* ceph .* 3 of 3")
        terminal.paste("storage-classes", "--secret")
        assert "client.holdfast" in terminal.read("fast.keyring")
        assert "fast:" in terminal.read("storage.yml")
