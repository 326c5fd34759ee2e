"""The warnings of services/redis with the real server, without a cluster."""

import os
import shlex
import shutil
import socket
import subprocess
from contextlib import ExitStack, contextmanager

import pytest

from holdfast.service.load import load
from tests.cluster.running_service import wait_until
from tests.ports import free_port
from tests.services import harness, looks

pytestmark = [pytest.mark.slow, harness.needs("redis-server")]


class Server:
    """A server in a folder as its sandbox."""

    def __init__(self, sandbox):
        self.sandbox, self.service = sandbox, load(harness.SERVICES / "redis/svc.yml", {})
        self.task = self.service.pods[0].tasks[0]
        self.address = ("127.0.0.1", free_port())
        self.variables = {
            **{"PATH": os.environ["PATH"], "POD_INSTANCE": "redis-0", "MEMORY_MB": "32"},
            **{"MESOS_CONTAINER_IP": self.address[0], "REDIS_PORT": str(self.address[1])},
        }
        (sandbox / "data").mkdir()
        for config in self.task.configs:
            (sandbox / config.dest).write_text(config.content)
        lines = (sandbox / "redis.conf").read_text().splitlines()
        own = "bind {}\nport {}".format(*self.address)
        (sandbox / "redis.conf").write_text("\n".join((*(x for x in lines if "{{" not in x), own)))

    def run(self, cmd, *words):
        options = {"cwd": self.sandbox, "env": self.variables, "text": True, "timeout": 30}
        return subprocess.run(["sh", "-c", cmd, "sh", *words], capture_output=True, **options)

    def type(self, words):
        return self.run(self.service.clients[0].cmd, "-e", *shlex.split(words)).check_returncode()

    def warnings(self):
        """Return the warnings of the readiness check, which must pass."""
        done = self.run(self.task.readiness_check.cmd)
        assert done.returncode == 0, done.stderr
        return looks.warnings(done.stdout)

    def follow(self, words):
        """Wait for the warning with these words, and end it with the command that it names."""
        wait_until(f"it warns: {words}", lambda: words in self.warnings())
        self.type(looks.remedy(self.warnings()).removeprefix("connect -- "))
        wait_until("the warning ends", lambda: not self.warnings())


@contextmanager
def running(server, **settings):
    env = load(harness.SERVICES / "redis/svc.yml", settings).pods[0].tasks[0].env
    options = {"cwd": server.sandbox, "env": {**env, **server.variables}}
    with subprocess.Popen(server.task.cmd, shell=True, **options) as redis:
        try:
            wait_until("it is ready", lambda: not server.run("sh server.sh ready").returncode)
            assert server.warnings() == ""
            yield server
        finally:
            redis.kill()


@pytest.fixture
def server(tmp_path):
    with running(Server(tmp_path)) as server:
        yield server


def test_users_and_values_warn_until_they_are_in_the_settings(tmp_path):
    with running(Server(tmp_path)) as server:
        server.type("acl setuser shop on >pw ~* +@all")
        server.type("acl setuser till on >pw ~till:* +get")
        server.type("config set timeout 300")
        server.type("config rewrite")
        assert "UNDOES the changes to its ACL users (shop and 1 more)" in server.warnings()
        assert "UNDOES CONFIG SET of timeout." in server.warnings()
        users = server.run(server.service.clients[0].cmd, "acl", "list").stdout
    lines = ('"{} {}={}"'.format(*line.split(" ", 2)) for line in users.splitlines()[1:])
    with running(server, SETTINGS=f"timeout=300 {' '.join(lines)}"):
        assert server.run(server.service.clients[0].cmd, "acl", "list").stdout == users
        server.type("--user shop --pass pw set key value")
        server.type("config set timeout 5")
        server.follow('config set timeout "300"')
        server.type("acl deluser till")
        assert "ACL users (till)" in server.warnings(), "it would come back"
        server.type("acl setuser default -flushall")
        assert "ACL user default" in server.warnings()
    with running(server):
        assert server.run(server.service.clients[0].cmd, "acl", "users").stdout == "default\n"


def test_users_of_an_aclfile_warn_until_they_are_saved(tmp_path):
    server = Server(tmp_path)
    (tmp_path / "data/users.acl").touch()
    with running(server, SETTINGS="aclfile=users.acl"):
        server.type("acl setuser shop on >pw ~* +@all")
        server.follow("ACL users (shop)")


def test_a_pause_of_writes_warns_until_it_is_ended(server):
    server.type("client pause 600000 write")
    server.follow("its writes hang")
    assert server.run(server.service.clients[0].cmd, "dbsize").stdout == "0\n"


def test_deleted_files_warn_until_they_are_written_again(server):
    server.type("set precious yes")
    shutil.rmtree(server.sandbox / "data/appendonlydir")
    server.follow("are GONE")
    files = server.sandbox / "data/appendonlydir"
    wait_until("it is saved", lambda: any(files.glob("*.base.*")))
    assert b"precious" in next(files.glob("*.base.*")).read_bytes()


def test_a_failed_save_and_changed_settings_warn_until_the_remedy_is_typed(server):
    server.type("config set appendonly no")
    server.follow("does not write its append-only file")

    wait_until("the rewrite is over", lambda: server.run("ls data/temp*").returncode)
    (server.sandbox / "data/dump.rdb").mkdir()
    server.type("bgsave schedule")
    wait_until("it fails", server.warnings)
    (server.sandbox / "data/dump.rdb").rmdir()
    server.follow("its last save failed")

    server.type("replicaof {} {}".format(*server.address))
    server.follow("is the replica of another server")


def test_limits_warn_before_they_are_reached(server):
    server.type("setrange large 13000000 x")
    assert "over 80% of its maxmemory of 16.00M" in server.warnings()
    server.type("config set maxmemory-policy volatile-lru")
    assert "80%" in server.warnings(), "it has no key that it may drop"
    server.type("mset " + " ".join(f"key{number} x" for number in range(100)))
    server.type("expire key0 3600")
    assert "80%" in server.warnings(), "one such key frees almost nothing"
    for number in range(1, 30):
        server.type(f"expire key{number} 3600")
    assert "80%" not in server.warnings()
    server.type("config set maxmemory-policy allkeys-lru")
    assert "80%" not in server.warnings(), "a cache is meant to be full"

    server.type("config set maxclients 20")
    with ExitStack() as clients:
        for _ in range(17):
            clients.enter_context(socket.create_connection(server.address))
        assert "over 80% of its 20 clients" in server.warnings()


def test_the_check_passes_if_the_warnings_fail(server):
    (server.sandbox / "warnings.awk").write_text("not { awk")
    assert server.warnings() == ""


@pytest.mark.parametrize("password", ["false", "".join(map(chr, range(1, 256)))], ids=len)
def test_any_password_and_quoted_settings_reach_the_server(tmp_path, password):
    server = Server(tmp_path)
    server.variables["REDISCLI_AUTH"] = password
    with running(server, SETTINGS="notify-keyspace-events=''\nsave='900\n1'"):
        client = server.service.clients[0].cmd
        assert server.run(client, "config", "get", "save").stdout == "save\n900 1\n"
        del server.variables["REDISCLI_AUTH"]
        assert "NOAUTH" in server.run(client, "ping").stdout
