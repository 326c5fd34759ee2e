"""The backup of services/mariadb-galera with real servers, without a cluster."""

import os
import shutil
import subprocess
import sys
import tempfile
from contextlib import ExitStack
from pathlib import Path

import pytest

from holdfast_executor.output import telling_line
from tests.cluster.running_service import wait_until
from tests.ports import free_port
from tests.services.harness import SERVICES, needs
from tests.unit.services.test_backup_settings import nightly

pytestmark = [pytest.mark.slow, needs("mariadb-backup")]
GALERA = "/usr/lib/galera/libgalera_smm.so"
AS_ROOT = ["--user=root"] if os.geteuid() == 0 else []
TABLES = {"plain": "", "pages": "page_compressed=1", "zipped": "row_format=compressed"}


class Server:
    def __init__(self, sandbox):
        self.sandbox, self.data, self.port = sandbox, sandbox / "data/mysql", free_port()
        self.client = ("mariadb", "--no-defaults", f"--socket={self.data}/mysqld.sock", "-Nn")
        settings = sandbox.parent / "my.cnf"
        settings.write_text("[sst]\nsockopt=bind=127.0.0.1\n")
        self.options = [f"--defaults-file={settings}", f"--datadir={self.data}", *AS_ROOT]
        self.options += ["--innodb-buffer-pool-size=32M", "--innodb-log-file-size=8M"]

    def start(self, stack, joins=None):
        """The server that begins the cluster keeps the majority alone."""
        provider = f"gmcast.listen_addr=tcp://127.0.0.1:{self.port};gcache.size=16M"
        provider += f";ist.recv_addr=127.0.0.1:{free_port()};pc.weight={1 if joins else 2}"
        group = f"127.0.0.1:{joins.port}" if joins else ""
        galera = ["--wsrep-on", f"--wsrep-provider={GALERA}", "--wsrep-node-address=127.0.0.1"]
        galera += [f"--wsrep-provider-options={provider}", "--wsrep-sst-method=mariabackup"]
        galera += [f"--wsrep-sst-receive-address=127.0.0.1:{free_port()}"]
        galera += [f"--wsrep-cluster-address=gcomm://{group}", "--binlog-format=ROW"]
        program = shutil.which("mariadbd") or "/usr/sbin/mariadbd"
        local = ("--skip-networking", "--socket=mysqld.sock")
        process = stack.enter_context(subprocess.Popen([program, *self.options, *local, *galera]))
        stack.callback(process.kill)
        self.process = process
        wait_until("it is synced", lambda: self.has("local_state_comment", "Synced"))

    def stop(self):
        self.process.terminate()
        self.process.wait()

    def sql(self, text, check=True):
        done = subprocess.run(self.client, input=text, capture_output=True, text=True)
        assert not (check and done.returncode), done.stderr
        return done.stdout.strip()

    def has(self, name, value):
        return self.sql(f"SHOW STATUS LIKE 'wsrep_{name}'", False).endswith(f"\t{value}")

    def run(self, command, seconds=1):
        """Return the line that Holdfast shows of a failure; "" for a success."""
        folders = (SERVICES / "mariadb-galera", SERVICES / "shared")
        variables = {
            **{"PATH": os.environ["PATH"], "PYTHONPATH": ":".join(map(str, folders))},
            **{"POD_INSTANCE": "mariadb-1", "POD_INSTANCE_INDEX": "1", "POD_PEERS": ""},
            **{"MESOS_CONTAINER_IP": "127.0.0.1"},
            "CATCH_UP_WAIT_S": str(seconds),
        }
        done = subprocess.run(
            ("sh", "-ec", command), cwd=self.sandbox, env=variables, capture_output=True
        )
        return (telling_line(done.stderr) or "failed") if done.returncode else ""

    def back_up(self, seconds=1):
        return self.run(f"{sys.executable} -m mariadb backup >copy", seconds)


@pytest.fixture
def stack():
    with ExitStack() as stack:
        yield stack


@pytest.fixture
def first(stack):
    server = Server(Path(stack.enter_context(tempfile.TemporaryDirectory())) / "first")
    server.data.mkdir(parents=True)
    subprocess.run(("mariadb-install-db", *server.options), check=True, capture_output=True)
    return server


def test_a_server_backs_up_only_when_it_has_applied_all(first, stack):
    second = Server(first.sandbox.with_name("second"))
    first.start(stack)
    first.stop()
    shutil.copytree(first.sandbox, second.sandbox)
    first.start(stack)
    second.start(stack, joins=first)
    # Without a key the other server reads the table for each row, and falls behind.
    first.sql("USE test; CREATE TABLE t (n int); INSERT INTO t SELECT seq FROM seq_1_to_4000")
    first.sql("DELETE FROM test.t ORDER BY n DESC")
    wait = "import catch_up, mariadb_backup as b; catch_up.wait(b.lag)"
    assert second.run(f"{sys.executable} -c '{wait}'", 120) == ""
    assert second.sql("SELECT count(*) FROM test.t") == "0"

    pipe = subprocess.PIPE
    with subprocess.Popen(second.client, stdin=pipe, stdout=pipe, bufsize=0) as session:
        session.stdin.write(b"FLUSH TABLES WITH READ LOCK; SELECT 1;\n")
        session.stdout.readline()
        first.sql("INSERT INTO test.t VALUES (1)")
        assert "is still behind" in second.back_up()
    assert second.back_up(60) == ""

    second.sql("SET GLOBAL wsrep_provider_options = 'gmcast.isolate=1'")
    wait_until("it is cut off", lambda: second.has("cluster_status", "non-Primary"))
    assert "cut off from the majority" in second.back_up()


def test_compressed_tables_are_sound_and_a_damaged_table_is_named(first, stack):
    rows = "SELECT seq AS n, md5(seq) AS v FROM seq_1_to_3000"
    first.start(stack)
    for name, options in TABLES.items():
        first.sql(f"USE test; CREATE TABLE {name} (n int PRIMARY KEY) {options} {rows}")
    first.stop()
    verify = nightly("mariadb-galera").backup.verify
    assert first.run(verify) == ""
    with (first.data / "test/plain.ibd").open("r+b") as file:
        file.seek(5 * 16384 + 200)
        file.write(b"damaged")
    assert first.run(verify) == "FATAL: DAMAGED data in test/plain.ibd"
    (first.data / "ib_buffer_pool").unlink()
    first.start(stack)
    said = first.back_up(60)
    assert said.startswith("FATAL: DAMAGED data in test/plain.ibd. If others are sound")


def test_a_server_without_the_file_of_a_table_makes_no_backup(first, stack):
    elsewhere = first.sandbox / "elsewhere"
    elsewhere.mkdir()
    first.start(stack)
    for table in (
        "orders (n int PRIMARY KEY)",
        "`größe #1` (n int PRIMARY KEY, t text, FULLTEXT (t))",
        "parts (n int PRIMARY KEY) PARTITION BY HASH (n) PARTITIONS 2",
        f"far (n int PRIMARY KEY) DATA DIRECTORY='{elsewhere}'",
    ):
        first.sql(f"SET NAMES utf8mb4; USE test; CREATE TABLE {table}")
    assert first.back_up(60) == ""
    (first.data / "test/orders.ibd").unlink()
    assert "its table test/orders is GONE" in first.back_up(60)
    first.stop()
    first.start(stack)
    assert "its table test/orders is GONE" in first.back_up(60)
    first.sql("SET SESSION wsrep_on=OFF; DROP TABLE test.orders")
    assert first.back_up(60) == ""
    for file, table in (
        (first.data / "test/parts.frm", "parts"),
        (elsewhere / "test/far.ibd", "far"),
    ):
        aside = file.rename(first.sandbox / "aside")
        assert f"its table test/{table}" in first.back_up(60)
        aside.rename(file)


def test_a_server_that_does_not_replicate_is_not_ready_and_makes_no_backup(first, stack):
    first.start(stack)
    ready = f"{sys.executable} -m mariadb ready"
    first.sql("SET GLOBAL wsrep_on=OFF")
    assert first.run(ready) == "mariadb-1: wsrep_on is OFF: it does not replicate its writes"
    assert first.back_up().endswith("wsrep_on is OFF")
    first.sql("SET GLOBAL wsrep_on=ON")
    assert first.run(ready) == ""
