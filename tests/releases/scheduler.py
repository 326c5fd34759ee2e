"""A scheduler and a command line of any release, used as an operator would."""

import json
import signal
import subprocess
from contextlib import contextmanager
from pathlib import Path

import requests
from kazoo.client import KazooClient

from tests.cluster.running_service import wait_until

PATIENCE = 120.0
SESSION_SECONDS = 20
SNAPSHOT_DIGITS = 64
TAPPED = Path(__file__).with_name("tapped.py")
ENVIRONMENT = {"PATH": "/usr/local/bin:/usr/bin:/bin", "LANG": "C.UTF-8"}
"""Nothing of the tester's own environment reaches a scheduler, and so its records."""


class Scheduler:
    """The process at one address, which each `start` can take from another installation.

    It runs in `folder`, which has the files that `arguments` name, and gets its log.
    """

    def __init__(self, cluster, folder, port, *arguments, **variables):
        self.cluster, self.folder, self.port = cluster, folder, port
        self.host = cluster.zookeeper_address.split(":")[0]
        self.url = f"http://{self.host}:{port}"
        self.arguments = arguments
        self.variables = {"FRAMEWORK_ZOOKEEPER": cluster.zookeeper_address, **variables}
        self.calls_file = folder / f"calls-{port}.jsonl"
        self.installation = self.process = self.log_file = None
        self._starts = self._earlier_calls = 0

    def __enter__(self):
        return self

    def __exit__(self, *_raised):
        if self.process is not None:
            self.process.kill()
            self.process.wait()

    def start(self, installation, *more):
        assert self.process is None or self.process.poll() is not None, "it runs already"
        self.installation = installation
        self._starts += 1
        self.log_file = self.folder / f"scheduler-{self.port}-{self._starts}.log"
        command = [installation.bin / "python", "-P", TAPPED, self.calls_file]
        command += [installation.bin / "holdfast-scheduler", *self.arguments, *more]
        command += [f"--host={self.host}", f"--port={self.port}"]
        command += [f"--session-timeout={SESSION_SECONDS}"]
        self.calls_file.touch()
        self._earlier_calls = len(self.calls())
        with self.log_file.open("wb") as log:
            self.process = subprocess.Popen(
                command,
                cwd=self.folder,
                env=ENVIRONMENT | self.variables,
                stdin=subprocess.DEVNULL,
                stdout=log,
                stderr=log,
            )
        return self

    def stop(self):
        """End it as a supervisor does, so that the next one leads at once."""
        self.process.send_signal(signal.SIGTERM)
        self.exit_code()

    def restart_until_copied(self, framework):
        """Restart it, and return the id of the copy of its records that it makes then."""
        self.stop()
        before = copies_of_records(self, framework)
        self.start(self.installation)
        new = self.wait(
            "the records are copied", lambda: copies_of_records(self, framework) - before
        )
        return new.pop()

    def exit_code(self):
        try:
            return self.process.wait(PATIENCE)
        except subprocess.TimeoutExpired:
            raise AssertionError(f"it has not ended:\n{self.log[-4000:]}") from None

    @property
    def log(self):
        return self.log_file.read_text()

    def calls(self):
        """Return the JSON that the schedulers at this address have sent, oldest first."""
        return [json.loads(line) for line in self.calls_file.read_text().split("\n")[:-1]]

    def kinds_of_calls(self):
        """Return the types of the calls that it has sent to Mesos since its last start."""
        return {call["type"] for call in self.calls()[self._earlier_calls :]}

    def wait(self, what, true):
        """Return the first true result; fail at once if the scheduler ends."""

        def look():
            code = self.process.poll()
            assert code is None, f"the scheduler ended with {code} before: {what}"
            try:
                return true()
            except requests.ConnectionError, requests.HTTPError:
                return None  # not listening yet, or not leading

        try:
            return wait_until(what, look, PATIENCE, every=0.3)
        except AssertionError as error:
            raise AssertionError(f"{error}\n{self.log_file}:\n{self.log[-4000:]}") from None

    def service(self, name=None):
        """Return its only service, or the named one of many."""
        path = f"/v1/service/{name.strip('/').replace('/', '__')}" if name else ""
        return Service(self, self.url + path)


class Service:
    """The API of one service, or of a framework with many."""

    def __init__(self, scheduler, url):
        self.scheduler, self.url = scheduler, url

    def wait(self, what, true):
        """Return the first true result; a failure shows the instances as they are."""
        try:
            return self.scheduler.wait(what, true)
        except AssertionError as error:
            if self.scheduler.process.poll() is None:
                for name, one in self.instances().items():
                    statuses = [task.get("status") for task in one["tasks"]]
                    error.add_note(f"{name}: {one['state']}, {statuses}, {one['reason']}")
            raise

    def request(self, method, path, **details):
        with requests.Session() as session:
            session.trust_env = False
            return session.request(method, f"{self.url}/v1/{path}", timeout=30, **details)

    def get(self, path):
        answer = self.request("GET", path)
        answer.raise_for_status()
        return answer.json()

    def holdfast(self, *words, using=None, code=0):
        """Run the command line of its scheduler's release, or of another; return the output."""
        programs = (using or self.scheduler.installation).bin
        done = subprocess.run(
            [programs / "python", programs / "holdfast", "--url", self.url, *words],
            cwd=self.scheduler.folder,
            env=ENVIRONMENT,
            stdin=subprocess.DEVNULL,
            capture_output=True,
            text=True,
            timeout=PATIENCE,
        )
        assert done.returncode == code, f"{words}: {done.returncode}\n{done.stdout}{done.stderr}"
        return done.stdout

    def instances(self):
        """Return the pod instances by name. 0.1.0 has them under `pod/status`."""
        missing = self.request("GET", "instances").status_code == 404
        body = self.get("pod/status" if missing else "instances")
        return {one["name"]: one for pod in body["pods"] for one in pod["instances"]}

    def tasks(self):
        """Return the id and status of each task that was launched, by name."""
        tasks = (task for one in self.instances().values() for task in one["tasks"])
        return {task["name"]: (task["id"], task["status"]) for task in tasks if "status" in task}

    def volumes(self):
        """Return the instance, state and size of each volume, by id."""
        return {v["id"]: (v["pod"], v["state"], v["size"]) for v in self.get("volumes")}

    def is_complete(self, *plans):
        return all(self.get(f"plans/{plan}")["status"] == "COMPLETE" for plan in plans)

    def wait_deployed(self):
        self.wait(f"{self.url} is deployed", lambda: self.is_complete("deploy", "recovery"))

    def wait_status(self, task, *statuses):
        self.wait(f"{task} is {statuses}", lambda: self.tasks().get(task, "--")[1] in statuses)

    @contextmanager
    def relaunching(self, task):
        """Wait after the block until `task` runs under another id."""
        before, _ = self.tasks()[task]
        yield

        def runs_again():
            id_, status = self.tasks().get(task, (before, None))
            return id_ != before and status in ("RUNNING", "PAUSED")

        self.wait(f"{task} of {self.url} runs again", runs_again)


def operator_call(cluster, kind, **body):
    """Call the operator API of the cluster's master."""
    with requests.Session() as session:
        session.trust_env = False
        answer = session.post(
            f"{cluster.leader()}/api/v1",
            json={"type": kind, **({kind.lower(): body} if body else {})},
            headers={"Accept": "application/json"},
            timeout=30,
        )
    assert answer.status_code == 200, answer.text
    return answer.json() if answer.text else None


@contextmanager
def _zookeeper(cluster):
    client = KazooClient(cluster.zookeeper_address)
    client.start(timeout=30)
    try:
        yield client
    finally:
        client.stop()
        client.close()


def candidates(cluster, framework):
    """Return how many schedulers of the framework lead or wait as standbys."""
    with _zookeeper(cluster) as client:
        return len(client.get_children(f"/holdfast/{framework}/election"))


def nodes(cluster, framework):
    """Return the bytes of all persistent nodes below the framework's root, by relative path."""

    def below(client, path):
        for name in sorted(client.get_children(path)):
            data, stat = client.get(f"{path}/{name}")
            if not stat.ephemeralOwner:
                yield f"{path}/{name}", data or b""
                yield from below(client, f"{path}/{name}")

    root = f"/holdfast/{framework}"
    with _zookeeper(cluster) as client:
        return {path.removeprefix(f"{root}/"): data for path, data in below(client, root)}


def copies_of_records(scheduler, framework):
    """Return the ids of the copies of the records in the repository."""
    files = (scheduler.folder / "safe" / framework / "records").glob("snapshots/*")
    return {file.name[:8] for file in files if len(file.name) == SNAPSHOT_DIGITS}
