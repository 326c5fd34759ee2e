"""The members of services/postgres as plain processes, with the commands and files of its svc.yml.

There is a real ZooKeeper, but no Mesos. So a test chooses the moment at which a member dies.
"""

import os
import signal
import subprocess
import tempfile
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager, suppress
from pathlib import Path

import psutil
import psycopg
import requests

from holdfast.service.load import load
from holdfast_executor.contract import mustache
from holdfast_playground import zookeeper
from tests.cluster.running_service import wait_until
from tests.ports import free_port
from tests.services.harness import SERVICES, Writes

NAME, PASSWORD = "ledger", "it's # first"
SECONDS = 240.0
PORTS = ("POSTGRES_PORT", "PATRONI_PORT", "WATCH_PORT", "PGBOUNCER_PORT")
KEY = "-nodes -newkey ec -pkeyopt ec_paramgen_curve:prime256v1"


def freeze_within(folder: Path) -> set[psutil.Process]:
    """Suspend all processes that work in the folder, and return them."""

    def is_within(info: dict) -> bool:
        cwd, cmdline = info.get("cwd"), info.get("cmdline")
        archives = f"--pg1-path={folder}/data/postgres" in (cmdline or ())  # pgBackRest's daemon
        return archives or Path(cwd or "/").is_relative_to(folder)

    def found() -> set[psutil.Process]:
        return {p for p in psutil.process_iter(["cwd", "cmdline"]) if is_within(p.info)}

    frozen: set[psutil.Process] = set()
    while new := found() - frozen:
        frozen |= new
        for process in new:
            with suppress(psutil.NoSuchProcess):
                process.suspend()
    return frozen


def kill_within(folder: Path) -> None:
    for process in freeze_within(folder):
        with suppress(psutil.NoSuchProcess):
            process.kill()


class Member:
    def __init__(self, members: Members, index: int, zone: str) -> None:
        self._members, self._index, self._zone = members, index, zone
        self.name, self.host = f"postgres-{index}", f"127.0.0.{index + 2}"
        self.sandbox = members.folder / self.name
        self.process: subprocess.Popen[bytes] | None = None
        (self.sandbox / "data").mkdir(parents=True)
        (self.sandbox / "member.ca").write_bytes(members.authority.read_bytes())
        command = (
            f"openssl req -x509 {KEY} -CA member.ca -CAkey ../ca.key -keyout member.key"
            f" -out member.crt -subj /CN={self.name}-member.{members.name}"
            f" -addext subjectAltName=IP:{self.host} -addext basicConstraints=CA:FALSE"
        )
        subprocess.run(command.split(), cwd=self.sandbox, check=True, capture_output=True)

    def variables(self, task: str = "member") -> dict[str, str]:
        members = self._members
        peers = (f"{each.name}={each.host}" for each in members.all if each is not self)
        return {
            **members.pod.task(task).env,
            **{port: members.settings[port] for port in PORTS},
            **{"POD_INSTANCE": self.name, "POD_INSTANCE_INDEX": str(self._index)},
            **{"MESOS_CONTAINER_IP": self.host, "MESOS_SANDBOX": str(self.sandbox)},
            **{"FRAMEWORK_NAME": members.name, "POD_PEERS": ",".join(peers), "ZONE": self._zone},
            **members.variables,
        }

    def _write_files(self, task: str) -> None:
        for config in self._members.pod.task(task).configs:
            text, file = config.content, self.sandbox / config.dest
            file.parent.mkdir(exist_ok=True)
            if config.render:
                text = mustache.render(text, self.variables(task), mustache.CONFIG)
            file.write_text(text)

    def start(self) -> None:
        self._write_files("member")
        with (self.sandbox / "stderr").open("ab") as log:
            self.process = subprocess.Popen(
                ("sh", "-c", self._members.pod.task("member").cmd),
                cwd=self.sandbox,
                env=self.variables(),
                stdin=subprocess.DEVNULL,
                stdout=log,
                stderr=log,
                preexec_fn=lambda: signal.signal(signal.SIGINT, signal.SIG_DFL),
            )

    def stop(self) -> None:
        self.process.send_signal(signal.SIGINT)
        self.process.wait(SECONDS)

    def kill(self) -> None:
        """End all its processes at once. They are those that work in its own sandbox."""
        kill_within(self.sandbox)
        if self.process:
            self.process.wait()
        for lock in (*self.sandbox.glob("data/*/postmaster.pid"), *self.sandbox.glob(".s.*.lock")):
            lock.unlink()  # the killed server may be a zombie, whose number is still in use

    def run(self, command: str, task: str = "member", **more: str) -> tuple[int, str]:
        """Return the exit code and the last line of a command."""
        done = subprocess.run(
            ("sh", "-c", command),
            cwd=self.sandbox,
            env=self.variables(task) | more,
            stdin=subprocess.DEVNULL,
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            text=True,
            timeout=SECONDS,
        )
        print(f"{self.name}: {command}: {done.stdout}")
        return done.returncode, done.stdout.strip().rpartition("\n")[2]

    def task(self, name: str, **more: str) -> str:
        """Run a task. Return its last line if it fails; otherwise ""."""
        self._write_files(name)
        code, line = self.run(self._members.pod.task(name).cmd, name, **more)
        return (line or "nothing") if code else ""

    def wait_ready(self) -> None:
        def is_ready() -> bool:
            assert self.process.poll() is None, self.log[-3000:]
            is_up = self.patroni("read-only") is not None
            return is_up and not self.run(self._members.pod.task("member").readiness_check.cmd)[0]

        wait_until(f"{self.name} is ready", is_ready, SECONDS, 1)

    def patroni(self, page: str):
        """Return a page of its Patroni; None unless that answers with a success."""
        url = f"https://{self.host}:{self._members.settings['PATRONI_PORT']}/{page}"
        with suppress(requests.RequestException):
            answer = requests.get(url, verify=str(self._members.authority), timeout=5)
            return answer.json() if answer.ok else None
        return None

    @property
    def log(self) -> str:
        return (self.sandbox / "stderr").read_text(errors="replace")

    @property
    def warnings(self) -> str:
        return (self.sandbox / "warnings").read_text()


class Members:
    """`variables` are those that the agent and the secrets give to all tasks."""

    def __init__(self, folder: Path, store: str, zones: str, name: str = NAME) -> None:
        self.name = name
        self.folder, self.authority = folder, folder / "ca.crt"
        self.settings = {
            **{port: str(free_port()) for port in PORTS},
            **{"FRAMEWORK_NAME": name, "FRAMEWORK_ZOOKEEPER": store},
            **{"NODE_MEM": "256", "NODE_DISK": "512", "MAX_CONNECTIONS": "30"},
        }
        self.variables = {"PATH": "/usr/bin:/bin", "SUPERUSER_PASSWORD": PASSWORD}
        self.variables["PATRONI_RESTAPI_PASSWORD"] = "another"
        command = f"openssl req -x509 {KEY} -keyout ca.key -out ca.crt -subj /CN=authority"
        subprocess.run(command.split(), cwd=folder, check=True, capture_output=True)
        self.all = [Member(self, index, zone) for index, zone in enumerate(zones)]
        self.define()

    def define(self, **settings: str) -> None:
        """Change settings, for the next start of each task."""
        self.settings |= settings
        (self.pod,) = load(SERVICES / "postgres/svc.yml", self.settings).pods

    def begin(self) -> None:
        """Start the first member with a new database."""
        (self.all[0].sandbox / "data/new").touch()
        self.all[0].start()
        self.all[0].wait_ready()

    def wait_ready(self) -> None:
        for member in self.all:
            member.wait_ready()
        self.synchronous()

    def task(self, name: str, *only: Member, **more: str) -> set[str]:
        """Run a task in all members at once, and return the results."""
        with ThreadPoolExecutor() as pool:
            return set(pool.map(lambda each: each.task(name, **more), only or self.all))

    def leader(self, page: str = "primary") -> Member:
        def found() -> Member | None:
            return next((each for each in self.all if each.patroni(page)), None)

        return wait_until("one leads", found, SECONDS, 0.5)

    def synchronous(self) -> Member:
        def found() -> Member | None:
            return next((each for each in self.all if each.patroni("synchronous")), None)

        return wait_until("one is synchronous", found, SECONDS, 0.5)

    def connect(self, **changed: str) -> psycopg.Connection:
        usual = {
            **{"host": ",".join(each.host for each in self.all), "dbname": "postgres"},
            **{"port": self.settings["POSTGRES_PORT"], "target_session_attrs": "read-write"},
            **{"user": "postgres", "password": self.variables["SUPERUSER_PASSWORD"]},
            **{"sslmode": "verify-full", "sslrootcert": self.authority, "connect_timeout": 10},
        }
        return psycopg.connect(autocommit=True, prepare_threshold=None, **usual | changed)

    def sql(self, text: str, **changed: str) -> list:
        """Return the first column of the result."""
        with self.connect(**changed) as client:
            result = client.execute(text)
            return [row[0] for row in result] if result.description else []

    def inserts(self, **changed: str) -> Writes:
        """Return what inserts numbers into the table `written`."""
        self.sql("CREATE TABLE IF NOT EXISTS written (number int PRIMARY KEY)", **changed)

        @contextmanager
        def connected():
            with self.connect(**changed) as client:
                yield lambda number: client.execute("INSERT INTO written VALUES (%s)", (number,))

        return Writes(connected, (psycopg.Error,))


@contextmanager
def running(zones: str = "abc", service: str = NAME) -> Iterator[Members]:
    """Yield three members in these zones. None is started yet."""
    with tempfile.TemporaryDirectory(prefix="holdfast-") as name:
        os.chmod(name, 0o711)  # PostgreSQL has another user than the tests
        folder, port = Path(name), str(free_port())
        command = zookeeper.command("127.0.0.1", folder / "zookeeper", {"clientPort": port})
        members = Members(folder, f"127.0.0.1:{port}", zones, service)
        with subprocess.Popen(command, stderr=subprocess.DEVNULL) as store:
            try:
                yield members
            finally:
                for member in members.all:
                    member.kill()
                    if member.process:
                        print(f"--- {member.name}\n{member.log[-30000:]}")
                store.kill()
