"""services/redis-sentinel/server.py with real Redis servers and Sentinels, without a cluster."""

import os
import shutil
import signal
import subprocess
import sys
from pathlib import Path

import pytest
import requests
from redis import ConnectionError as ConnectionLost
from redis import Redis, ResponseError

from holdfast.service.load import load
from holdfast_executor.output import LONGEST_LINE
from tests.cluster.running_service import wait_until
from tests.ports import free_port
from tests.services import looks, redis_software

SERVICES = Path(__file__).parents[2] / "services"
HOSTS = [f"127.0.0.{number}" for number in (11, 12, 13, 14)]

pytestmark = [
    pytest.mark.slow,
    pytest.mark.timeout(300),
    pytest.mark.skipif(not shutil.which("redis-server"), reason="needs redis-server"),
]


class Servers:
    """Three instances, each with a folder as its sandbox."""

    def __init__(self, folder):
        self.folder, self.hosts, self.passwords = folder, HOSTS[:3], ["first"] * 3
        self.programs = ["redis"] * 3
        self.settings = ""
        self.running = {0: [], 1: [], 2: []}
        self.ports = [free_port(HOSTS[0]) for _ in range(3)]
        names = ",".join(f"IP:{host}" for host in HOSTS)
        make = "openssl req -x509 -newkey ed25519 -nodes -subj /CN=redis -keyout key -out crt"
        command = [*make.split(), "-addext", f"subjectAltName={names}"]
        subprocess.run(command, cwd=folder, check=True, capture_output=True)

    def sandbox(self, index):
        sandbox = self.folder / self.hosts[index]
        if not sandbox.exists():
            (sandbox / "data").mkdir(parents=True)
            for source, name in (("key", "key"), ("crt", "crt"), ("crt", "ca")):
                shutil.copy(self.folder / source, sandbox / f"server.{name}")
            for config in load(SERVICES / "redis-sentinel/svc.yml", {}).pods[0].tasks[0].configs:
                (sandbox / config.dest).write_text(config.content)
            lines = (SERVICES / "redis/redis.conf").read_text().splitlines()
            plain = (line for line in lines if "{{" not in line)
            (sandbox / "redis.conf").write_text("\n".join((*plain, f"bind {self.hosts[index]}")))
        return sandbox

    def spawn(self, index, command, program="server.py", more=None, **options):
        peers = (f"redis-{n}={host}" for n, host in enumerate(self.hosts) if n != index)
        variables = {
            **dict(
                zip(
                    ("REDIS_PORT", "SENTINEL_PORT", "WATCH_PORT"), map(str, self.ports), strict=True
                )
            ),
            **{"POD_INSTANCE": f"redis-{index}", "POD_INSTANCE_INDEX": str(index)},
            **{"MESOS_CONTAINER_IP": self.hosts[index], "POD_PEERS": ",".join(peers)},
            **{"FRAMEWORK_NAME": "redis", "PASSWORD": self.passwords[index]},
            **{"PATH": os.environ["PATH"], "MEMORY_MB": "64", "DOWN_AFTER_MS": "3000"},
            **{"BACKUP_NOTES": "notes", "CATCH_UP_WAIT_S": "2"},
            "REDIS_PROGRAMS": self.programs[index],
            "SETTINGS": self.settings,
            **(more or {}),
        }
        process = subprocess.Popen(
            [sys.executable, program, command],
            cwd=self.sandbox(index),
            env=variables,
            text=True,
            **options,
        )
        self.running[index].append(process)
        return process

    def start(self, *indexes):
        for index in indexes:
            for task in ("sentinel", "run", "watch"):
                self.spawn(index, task)

    def kill(self, *indexes):
        processes = [each for index in indexes for each in self.running[index]]
        for process in processes:
            process.send_signal(signal.SIGKILL)
        for process in processes:
            process.wait()

    def check(self, index):
        """Return what the readiness check says, or "ready"."""
        check = self.spawn(index, "ready", stderr=subprocess.PIPE)
        said = check.communicate()[1].strip()
        return said if check.returncode else "ready"

    def says(self, index, words):
        def found():
            said = self.check(index)
            return said if words in said and (words != "ready" or said == words) else ""

        return wait_until(f"the check of redis-{index} says {words}", found, 60, 0.5)

    def faults(self, index):
        look = self.spawn(index, looks.script("sentinel_alerts"), "-c", stdout=subprocess.PIPE)
        return looks.found(look.communicate()[0])

    def finds(self, index, key):
        return wait_until(f"it finds {key}", lambda: self.faults(index).get(key), 60, 0.5)

    def leading(self):
        pages = (f"http://{host}:{self.ports[2]}/leader" for host in self.hosts)
        return [index for index, page in enumerate(pages) if requests.get(page, timeout=10).ok]

    def refusal(self, index, at=2, **query):
        """Return why the disruption check does not let it restart."""
        url = f"http://{self.hosts[at]}:{self.ports[2]}/may-stop"
        query["placed"] = ",".join(self.hosts)
        asked = {"pod": f"redis-{index}", "action": "restart"}
        return requests.post(url, params=query, json=asked, timeout=30).json()["reason"]

    def client(self, index, port=0):
        access = {"password": self.passwords[index], "ssl_ca_certs": str(self.folder / "crt")}
        return Redis(self.hosts[index], self.ports[port], ssl=True, **access)

    def ask(self, index, *words, port=0):
        with self.client(index, port) as client:
            return client.execute_command(*words)


@pytest.fixture
def servers(tmp_path):
    servers = Servers(tmp_path)
    try:
        (servers.sandbox(0) / "data/first").touch()
        for index in range(3):
            servers.start(index)
            servers.says(index, "ready")

        def have_met():
            told = (servers.ask(n, "sentinel", "sentinels", "redis", port=1) for n in range(3))
            return all(len(each) == 2 for each in told)

        wait_until("the Sentinels have met", have_met)
        yield servers
    finally:
        servers.kill(0, 1, 2)


def write(servers, key, copies):
    servers.ask(0, "set", key, "kept")
    for index in copies:
        wait_until("the replica has it", lambda index=index: servers.ask(index, "get", key))


def test_the_replica_with_the_latest_data_follows_a_leader_that_never_returns(servers):
    write(servers, "early", [1, 2])
    servers.kill(1)
    write(servers, "late", [2])
    servers.kill(0, 2)
    # Half a command, which Redis cuts off at its start: that is no write.
    file = max((servers.sandbox(1) / "data/appendonlydir").glob("*.incr.aof"))
    before = file.stat()
    file.write_bytes(file.read_bytes() + b"*3\r\n$3\r\nse")
    os.utime(file, ns=(before.st_atime_ns, before.st_mtime_ns))
    servers.start(1)
    servers.says(1, "has no answer from redis-0, redis-2")
    servers.start(2)
    for index in (1, 2):
        said = servers.says(index, "waits for the former leader redis-0")
        assert "`holdfast pod replace redis-0 --force`" in said
        assert len(said) <= LONGEST_LINE

    servers.hosts[0] = HOSTS[3]
    assert servers.spawn(0, "replace").wait() == 0
    servers.start(0)
    for index in range(3):
        servers.says(index, "ready")
        assert servers.ask(index, "mget", "early", "late") == [b"kept", b"kept"]
        told = servers.ask(index, "sentinel", "get-master-addr-by-name", "redis", port=1)
        assert told[0].decode() == HOSTS[2], "no Sentinel was reset during its failover"


@pytest.mark.long
@pytest.mark.parametrize("flavor", ["redis", "valkey"])
def test_a_leader_that_returns_with_a_cut_file_copies_the_data_of_a_replica(servers, flavor):
    def restart(*indexes):
        servers.kill(*indexes)
        servers.start(*indexes)
        for index in indexes:
            servers.says(index, "ready")

    def is_marked_alike():
        pages = (f"http://{host}:{servers.ports[2]}/position" for host in servers.hosts)
        found = {tuple(requests.get(page, timeout=10).json()) for page in pages}
        return len(found) == 1 and found.pop()[2] == "redis-0"

    if flavor == "valkey":
        servers.programs = [redis_software.programs(redis_software.valkey())] * 3
    wait_until("all have a mark", is_marked_alike)
    restart(0, 1, 2)
    assert servers.leading() == [0], "a leader with whole files leads again"
    wait_until("all have a mark", is_marked_alike)
    with servers.client(0) as client:
        for number in range(100):
            client.set(f"key{number}", "kept", ex=3600)
        assert client.wait(2, 20000) == 2
    servers.kill(0, 1, 2)
    for index, key in ((0, b"key99"), (1, b"key50")):
        file = max((servers.sandbox(index) / "data/appendonlydir").glob("*.incr.aof"))
        os.truncate(file, file.read_bytes().index(key))

    servers.start(2, 0)
    assert "It waits for all: redis-1" in servers.says(0, "it has LOST writes")
    servers.start(1)
    wait_until("the sound replica leads", lambda: servers.check(2) == "ready", 150, 2)
    for index in range(3):
        servers.says(index, "ready")
        assert servers.ask(index, "dbsize") == 100


def test_a_server_with_another_password_says_so_until_all_have_it(servers):
    write(servers, "early", [1, 2])
    for index, refusing in ((2, "redis-0, redis-1"), (1, "redis-0")):
        servers.kill(index)
        servers.passwords[index] = "second"
        servers.start(index)
        said = servers.says(index, f"its password is refused by {refusing}.")
        assert f"`holdfast pod restart redis-{index}`" in said
        assert len(said) <= LONGEST_LINE

    servers.passwords[0] = "second"
    servers.says(0, "its tasks were started with different passwords")
    servers.kill(0)
    servers.start(0)
    for index in range(3):
        servers.says(index, "ready")
        assert servers.ask(index, "get", "early") == b"kept"


def test_faults_of_servers_that_serve_are_found_and_none_leads_in_a_circle(servers):
    assert [servers.faults(index) for index in range(3)] == [{}] * 3
    assert servers.leading() == [0]

    servers.ask(1, "config", "set", "appendonly", "no")
    file = servers.sandbox(1) / "warnings"
    told = wait_until("it warns", lambda: file.exists() and looks.warnings(file.read_text()), 60)
    assert looks.remedy(told) == "connect server --instance redis-1 -- config set appendonly yes"
    assert servers.check(1) == "ready"
    servers.ask(1, "config", "set", "appendonly", "yes")
    wait_until("the warning ends", lambda: not file.read_text())

    servers.ask(0, "config", "set", "min-replicas-to-write", "3")
    assert "refuses writes" in servers.finds(0, "min-replicas")
    servers.ask(0, "config", "set", "min-replicas-to-write", "1")

    servers.ask(1, "sentinel", "set", "redis", "quorum", "3", port=1)
    servers.ask(1, *looks.remedy(servers.finds(1, "quorum")).partition(" -- ")[2].split(), port=1)
    assert servers.faults(1) == {}

    servers.ask(0, "client", "pause", "600000", "write")
    assert "-- client unpause`" in servers.finds(0, "paused")
    servers.ask(0, "client", "unpause")

    sentinel = servers.running[2][0]
    sentinel.send_signal(signal.SIGSTOP)
    assert "the Sentinel of redis-2 does not answer" in servers.finds(0, "sentinels down")
    assert servers.faults(1) == {}, "one warning is enough"
    sentinel.send_signal(signal.SIGCONT)
    assert "TILT" in servers.finds(2, "tilt")

    servers.ask(0, "replicaof", servers.hosts[1], servers.ports[0])
    assert servers.leading() == []


def test_a_server_that_refuses_the_commands_of_a_failover_warns(servers):
    servers.ask(1, "acl", "setuser", "default", "-client|kill")
    assert "refuses CLIENT, so there is NO FAILOVER" in servers.finds(1, "commands")
    servers.settings = '"rename-command SLAVEOF=hidden"'
    servers.kill(2)
    servers.start(2)
    servers.says(2, "ready")
    assert "refuses SLAVEOF, so" in servers.finds(2, "commands")
    assert "commands" not in servers.faults(0)


def fails_over(servers):
    try:
        servers.ask(0, "sentinel", "failover", "redis", port=1)
    except ResponseError as error:
        if "NOGOODSLAVE" not in str(error):
            raise
        return False
    return True


def test_users_and_values_warn_until_they_are_in_the_settings(servers):
    for index in range(3):
        assert servers.spawn(index, "settled").wait() == 0
    servers.ask(0, "acl", "setuser", "shop", "on", ">pw", "~*", "+@all")
    servers.ask(0, "config", "set", "timeout", "300")
    servers.ask(0, "config", "rewrite")
    users, values = servers.faults(0)
    assert "ACL users (shop)" in users
    assert looks.remedy(values) == 'connect server --instance redis-0 -- config set timeout "0"'

    line = servers.ask(0, "acl", "list")[1].decode()
    given = {"SETTINGS": 'timeout=300 "{} {}={}"'.format(*line.split(" ", 2))}
    task = load(SERVICES / "redis-sentinel/svc.yml", given).pods[0].tasks[0]
    servers.settings = task.env["SETTINGS"]
    for index in (2, 1, 0):
        if index == 0:
            wait_until("its Sentinel knows a replica again", lambda: fails_over(servers), 60)
            wait_until("it follows", lambda: servers.ask(0, "role")[0] == b"slave", 60)
        servers.kill(index)
        servers.start(index)
        servers.says(index, "ready")
        assert servers.ask(index, "acl", "list")[1].decode() == line
    for index in range(3):
        assert "UNDOES" not in str(servers.faults(index))


def test_a_replica_that_lacks_keys_is_named_and_keeps_the_leader_from_stopping(servers):
    refusal = servers.refusal
    write(servers, "precious", (1, 2))
    wait_until("the leader may stop", lambda: not refusal(0), 60)
    servers.ask(1, "config", "set", "replica-read-only", "no")
    servers.ask(1, "flushall")
    servers.ask(1, *looks.remedy(servers.finds(1, "writable")).partition(" -- ")[2].split())
    assert servers.faults(1) == {}
    assert "redis-1 LACKS 1 keys" in servers.finds(0, f"keys {servers.hosts[1]}")
    wait_until("the leader stays", lambda: "redis-1 lacks keys" in refusal(0), 60)
    wait_until("the replica may go", lambda: not refusal(1), 60)

    def member():
        return servers.spawn(1, "replica", stderr=subprocess.PIPE).communicate()[1]

    wait_until("it makes no backup", lambda: "lacks keys" in member(), 60)

    def is_chosen_last():
        assert servers.check(1) == "ready"
        return servers.ask(1, "info", "replication")["slave_priority"] == 200

    wait_until("it is chosen last", is_chosen_last, 60, 0.5)
    servers.kill(0)
    wait_until("the other replica leads", lambda: servers.ask(2, "role")[0] == b"master", 60)
    assert servers.ask(2, "get", "precious") == b"kept"
    assert "redis-1 LACKS 1 keys" in servers.finds(2, f"keys {servers.hosts[1]}")


def monitor(servers, index, leader):
    """Give a Sentinel its leader by hand, as the README does."""
    for order in (
        "remove redis",
        f"monitor redis {servers.hosts[leader]} {servers.ports[0]} 2",
        "set redis auth-pass first",
        "set redis down-after-milliseconds 3000 failover-timeout 30000",
    ):
        servers.ask(index, "sentinel", *order.split(), port=1)


@pytest.mark.long
def test_the_last_server_keeps_its_data_by_the_steps_of_the_readme(servers):
    write(servers, "early", [2])
    servers.kill(0, 1)
    servers.hosts[0] = HOSTS[3]
    hook = servers.spawn(0, "replace", more={"JOIN_WAIT_S": "0"}, stderr=subprocess.PIPE)
    assert "'Lost majority'" in hook.communicate()[1]
    monitor(servers, 2, 2)
    (servers.sandbox(2) / "data/first").touch()
    servers.kill(2)
    servers.start(2)
    assert servers.spawn(0, "replace").wait() == 0
    servers.start(0)
    servers.says(0, "ready")
    assert servers.ask(0, "get", "early") == b"kept"


def test_a_tie_of_the_sentinels_makes_no_second_leader(servers):
    def restart():
        """Restart redis-2, and return the file that its server gets when it starts."""
        servers.kill(2)
        file = servers.sandbox(2) / "own.conf"
        file.unlink()
        servers.start(2)
        return file

    write(servers, "early", [1, 2])
    monitor(servers, 2, 2)
    file = restart()
    wait_until("it starts", lambda: file.exists() and file.read_text())
    assert f"replicaof {servers.hosts[0]} " in file.read_text()

    monitor(servers, 1, 2)
    file = restart()
    said = servers.says(2, "most name redis-2, but redis-0 says that it leads")
    assert len(said) <= LONGEST_LINE
    assert not file.exists()

    for index in (1, 2):
        monitor(servers, index, 0)
    servers.says(2, "ready")
    assert servers.leading() == [0]
    assert servers.ask(2, "get", "early") == b"kept"


def test_sentinels_that_disagree_are_named_and_the_remedy_of_the_readme_helps(servers):
    for index in (1, 2):
        monitor(servers, index, index)
    for index in (1, 2):
        said = servers.says(index, f"its own names redis-{index}, that of redis-0 names redis-0.")
        assert len(said) <= LONGEST_LINE
    heading = said.split('"')[1]
    assert f"### {heading}\n" in (SERVICES / "redis-sentinel/README.md").read_text()

    for index in (1, 2):
        monitor(servers, index, 0)
    for index in range(3):
        servers.says(index, "ready")
    assert servers.leading() == [0]
    write(servers, "later", [1, 2])


def test_a_replica_backs_up_only_with_all_writes_of_the_leader(servers):
    def run(command):
        process = servers.spawn(
            1, command, stdout=subprocess.PIPE, stderr=subprocess.PIPE, errors="replace"
        )
        output, said = process.communicate()
        return process.returncode, said if process.returncode else output

    notes = servers.sandbox(1) / "notes"
    # Its link stays up, but it applies nothing.
    servers.ask(1, "client", "pause", "100000", "write")
    servers.ask(0, "set", "recent", "kept")
    for command in ("replica", "backup"):
        code, said = run(command)
        assert (code, "bytes of the leader redis-0" in said) == (1, True), said
    servers.ask(1, "client", "unpause")
    wait_until("it has caught up", lambda: run("replica")[0] == 0)
    assert "recent" in run("backup")[1]
    assert "MAY_LACK_WRITES" not in notes.read_text()

    servers.ask(1, "config", "set", "masterauth", "another")
    servers.ask(1, "client", "kill", "type", "master")
    assert "does not replicate from the leader redis-0" in run("replica")[1]
    servers.ask(1, "config", "set", "masterauth", servers.passwords[1])
    wait_until("it has caught up", lambda: run("replica")[0] == 0)

    for index in (0, 2):
        servers.running[index][0].kill()  # its Sentinel
    assert "no leader could be asked" in run("replica")[1]
    assert "recent" in run("backup")[1]
    assert "MAY_LACK_WRITES=no leader" in notes.read_text()


def test_a_priority_that_was_set_by_hand_is_overwritten(servers):
    """Operators expect that a priority of 0 stays (kubeblocks-addons 2985). See the README."""
    for priority in ("0", "50"):
        servers.ask(1, "config", "set", "replica-priority", priority)
        servers.check(1)
        assert servers.ask(1, "info", "replication")["slave_priority"] == 100


def test_a_switchover_ends_every_kind_of_connection_to_the_former_leader(servers):
    """Subscribers would stay with a replica (redis 13118)."""
    with servers.client(0) as client:
        commands = ("ping", "subscribe news", "psubscribe n*", "ssubscribe news", "monitor")
        connections = {each: client.connection_pool.get_connection() for each in commands}
        for command, connection in connections.items():
            connection.send_command(*command.split())
            connection.read_response(push_request=True)
        program = SERVICES / "redis-sentinel/switchover.py"
        more = {"SWITCHOVER_CANDIDATES": f"redis-1={servers.hosts[1]}"}
        assert servers.spawn(0, "", program, more).wait() == 0
        assert servers.leading() == [1]
        assert [command for command, each in connections.items() if is_open(each)] == []


def is_open(connection):
    try:
        while connection.can_read(timeout=1):
            connection.read_response(push_request=True)
    except ConnectionLost:
        return False
    return True


def test_a_killed_switchover_leaves_no_server_preferred(servers):
    servers.ask(1, "config", "set", "masterauth", "wrong")
    servers.ask(1, "client", "kill", "type", "master")
    for index in range(3):  # the leader, a replica without its link, and one with it
        servers.ask(index, "config", "set", "replica-priority", "1")
        servers.check(index)
        assert "100" in str(servers.ask(index, "config get", "replica-priority"))


def test_no_server_stops_for_programs_that_cannot_read_its_data(servers):
    valkey, later = map(
        redis_software.programs, (redis_software.valkey(), redis_software.later_redis())
    )

    def change(index, programs):
        wait_until("it may stop", lambda: not servers.refusal(index, programs=programs), 60)
        servers.kill(index)
        servers.programs[index] = programs
        servers.start(index)
        servers.says(index, "ready")
        assert servers.ask(index, "get", "early") == b"kept"

    def has_rewritten(index):
        told = servers.ask(index, "info", "persistence")
        return (
            told["aof_enabled"]
            and not told["aof_rewrite_in_progress"] + told["aof_rewrite_scheduled"]
        )

    write(servers, "early", [1, 2])
    assert "has no program /none/valkey-server" in servers.refusal(1, programs="/none/valkey")
    assert servers.refusal(1, valkey="runtime", only="programs") == ""
    change(1, later)
    assert "format REDIS0012" in servers.refusal(2, at=1, valkey="runtime")
    said = servers.refusal(1, programs=valkey)
    assert "redis-1 would not start: Valkey 9.1.0 cannot read its data" in said
    assert "REDIS0012" in said
    change(2, valkey)
    assert "the format VALKEY080" in servers.refusal(2, programs="redis")

    # After --force, or a change of the packages.
    wait_until("it has written its files", lambda: has_rewritten(1))
    servers.kill(1)
    files = sorted((servers.sandbox(1) / "data/appendonlydir").iterdir())
    before = [file.read_bytes() for file in files]
    servers.programs[1] = valkey
    said = servers.spawn(1, "run", stderr=subprocess.PIPE).communicate()[1]
    assert "the format REDIS0012. Nothing was started" in said
    assert [file.read_bytes() for file in files] == before


def test_the_probe_counts_no_write_that_only_the_leader_has(servers):
    variables = {"PROBE_ID": "one", "PROBE_ADDRESSES": ",".join(servers.hosts)}
    variables["PYTHONPATH"] = str(SERVICES / "shared")

    def probe(command, given=""):
        program, pipe = SERVICES / "redis-sentinel/probe.py", subprocess.PIPE
        process = servers.spawn(0, command, program, variables, stdin=pipe, stdout=pipe)
        return process.communicate(given)[0]

    wait_until("it is acknowledged", lambda: probe("write", "1\n") == "1\n")
    servers.ask(0, "rpush", "holdfast-probe", *["other:7"] * 6000, "one:2")
    assert probe("read") == "1\n2\n"
    probe("clean")
    assert probe("read") == ""
    servers.kill(1, 2)
    wait_until("it is alone", lambda: not servers.ask(0, "info", "replication")["connected_slaves"])
    assert probe("write", "3\n").startswith("3 ")
