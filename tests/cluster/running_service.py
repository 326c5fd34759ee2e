"""A scheduler process under test: started, killed and asked as an operator would."""

import os
import re
import signal
import subprocess
import sys
import time
from collections.abc import Callable, Mapping, Sequence
from pathlib import Path
from typing import Any, Self, TypeVar

import requests

from holdfast_playground.cluster import Cluster
from holdfast_playground.network import client_name
from tests.cluster import invariants, preloaded
from tests.cluster.preloaded import CLI, MAIN, Preloaded

DEADLINE_SECONDS = 60.0
EXIT_LEADERSHIP_LOST = 8
SESSION_SECONDS = 4.0
T = TypeVar("T")


def wait_until(
    what: str, true: Callable[[], Any], seconds: float = DEADLINE_SECONDS, every: float = 0.1
) -> Any:
    """The first truthy result of `true`; fails with `what` when it stays falsy."""
    deadline = time.monotonic() + seconds
    while True:
        result = true()
        if result:
            return result
        if time.monotonic() > deadline:
            raise AssertionError(f"not within {seconds:g} s: {what}")
        time.sleep(every)


def holdfast(
    url: str,
    *words: str,
    fails: bool = False,
    warns: bool = False,
    variables: Mapping[str, str] | None = None,
    given: str | None = None,
    seconds: float = 120,
) -> str:
    """Type a command for the service at the URL, with these variables and this input; return what
    it prints, with its standard error if it is to fail or to warn.

    A command with `--timeout` has the time to end by itself, and to say what it has waited for.
    """
    arguments = ["--url", url, *words]
    if own := re.search(r"--timeout[= ](\d+)", " ".join(map(str, words))):
        seconds = max(seconds, int(own[1]) + 30)
    environment = {**os.environ, **(variables or {})}
    if preloaded.is_wanted():
        done = preloaded.run_cli(arguments, environment, given, seconds)
    else:
        command = [sys.executable, "-m", CLI, *arguments]
        done = subprocess.run(
            command, input=given, capture_output=True, text=True, timeout=seconds, env=environment
        )
    assert bool(done.returncode) is fails, done.stdout + done.stderr
    return done.stdout + done.stderr if fails or warns else done.stdout


class Told(dict[str, T]):
    """A part of an answer by name; asked for what is missing, it fails with all of the answer."""

    def __init__(self, part: Mapping[str, T], of: str) -> None:
        super().__init__(part)
        self._of = of

    def __missing__(self, name: str) -> T:
        raise AssertionError(f"there is no {name!r} in {self._of}")


class Scheduler:
    """One `holdfast-scheduler` on a cluster. Its log is in `folder`."""

    def __init__(
        self,
        cluster: Cluster,
        svc_yml: Path | None,
        folder: Path,
        *,
        environment: Mapping[str, str] | None = None,
        port: int = 8080,
        master: str | None = None,
        zookeeper: str | None = None,
        options: Sequence[str] = (),
        scheme: str = "http",
        multi: str | None = None,
        program: Sequence[str] = (MAIN,),
        client: int | None = None,
    ) -> None:
        """Of the service in `svc_yml`, or, without one, of the framework `multi`.

        `options` are more of the command line's; `session` sends what the API asks for then.
        `program` is the module that runs, with arguments before those of the scheduler. With
        `client` it runs in that namespace of the cluster's own network.
        """
        self.cluster = cluster
        self.session = requests.Session()
        self.host = cluster.zookeeper_address.split(":")[0]
        self.program = tuple(program)
        self._client = client
        if client is not None:
            self.host = cluster.network.block.client(client)
        self.port = port
        self.log_file = folder / f"scheduler-{port}.log"
        self._what = ["--multi", multi] if multi else [str(svc_yml)]
        self._environment = {
            **os.environ,
            "FRAMEWORK_ZOOKEEPER": cluster.zookeeper_address,
            **(environment or {}),
        }
        self.url = f"{scheme}://{self.host}:{port}"
        self._options = [*options, *(["--master", master] if master else [])]
        self._options += ["--zookeeper", zookeeper] if zookeeper else []
        self._process: subprocess.Popen[bytes] | Preloaded | None = None
        self.volumes = invariants.Volumes(cluster)

    def set_environment(self, **variables: str | None) -> None:
        """Change what the next start gets; None takes a variable away."""
        for name, value in variables.items():
            self._environment.pop(name, None)
            if value is not None:
                self._environment[name] = value

    def start(self) -> Scheduler:
        """Another process, once the one before has ended: two would have one address."""
        assert self._process is None or self.has_ended, f"process {self._process.pid} runs"
        arguments = [
            *(*self._what, "--host", self.host, "--port", str(self.port)),
            *("--session-timeout", str(SESSION_SECONDS), *self._options),
        ]
        if self.program == (MAIN,) and self._client is None and preloaded.is_wanted():
            files = (os.devnull, self.log_file, self.log_file)
            self._process = Preloaded(MAIN, arguments, self._environment, files)
            return self
        command = [sys.executable, "-m", "tests.cluster.at_once", *self.program, *arguments]
        if self._client is not None:
            command = self.cluster.network.within(client_name(self._client), command)
        with self.log_file.open("ab") as log:
            self._process = subprocess.Popen(
                command, env=self._environment, stdout=log, stderr=log, stdin=subprocess.DEVNULL
            )
        return self

    def send(self, number: int) -> None:
        """Send the signal."""
        assert self._process is not None
        self._process.send_signal(number)

    def end(self, number: int = signal.SIGKILL) -> int:
        """Send the signal and return the exit code."""
        assert self._process is not None
        self.send(number)
        return self._process.wait(timeout=30)

    @property
    def pid(self) -> int:
        assert self._process is not None
        return self._process.pid

    def ended_with(self) -> int | None:
        """Its exit code, None while it runs."""
        assert self._process is not None
        return self._process.poll()

    def kill(self) -> None:
        """End it, if it runs, whatever state things are in."""
        if self._process is not None and self._process.poll() is None:
            self.end()

    def exit_code(self, seconds: float = DEADLINE_SECONDS) -> int:
        assert self._process is not None
        return self._process.wait(timeout=seconds)

    @property
    def has_ended(self) -> bool:
        """Whether the process is over, however it ended."""
        return self._process is not None and self._process.poll() is not None

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_raised: object) -> None:
        self.close()

    def close(self) -> None:
        """End it, if it runs; before that check the invariants, unless a test is failing anyhow."""
        if self._process is None or self._process.poll() is not None:
            return
        try:
            if sys.exc_info()[0] is None:
                invariants.check(self, self.volumes)
        finally:
            self.kill()

    @property
    def log(self) -> str:
        return self.log_file.read_text()

    def get(self, path: str) -> Any:
        """The JSON at `path` under /v1, whatever the status."""
        return self.session.get(f"{self.url}/v1/{path}", timeout=10).json()

    def post(self, path: str) -> Any:
        answer = self.session.post(f"{self.url}/v1/{path}", timeout=10)
        assert answer.status_code == 200, answer.text
        return answer.json()

    def answers(self) -> bool:
        try:
            return bool(self.get("state/frameworkId"))
        except requests.ConnectionError, requests.Timeout:
            return False

    def is_subscribed(self) -> bool:
        """After a restart the API answers from the records before that."""
        return self.answers() and bool(self.told("health")["connected"])

    def has_reconciled(self) -> bool:
        """Whether it is subscribed, and Mesos has told this process which tasks run."""
        if not self.answers():
            return False
        health = self.told("health")
        return health["connected"] and not any(
            each["severity"] != "info" and "has not yet told which tasks run" in each["text"]
            for each in health["conditions"]
        )

    def told(self, path: str) -> Told[Any]:
        """The JSON object at `path` under /v1, whatever the status."""
        body = self.get(path)
        of = self._described(path, body)
        assert isinstance(body, dict), f"there is no object in {of}"
        return Told(body, of)

    def instances(self) -> Told[dict[str, Any]]:
        """The pod instances by name, as /v1/instances tells them."""
        body = self.told("instances")
        named = {one["name"]: one for pod in body["pods"] for one in pod["instances"]}
        return Told(named, self._described("instances", body))

    def task_ids(self) -> Told[str]:
        """The id of each task by its name, as /v1/instances tells them."""
        body = self.told("instances")
        instances = (one for pod in body["pods"] for one in pod["instances"])
        ids = {task["name"]: task["id"] for one in instances for task in one["tasks"]}
        return Told(ids, self._described("instances", body))

    def _described(self, path: str, body: Any) -> str:
        """An answer and who should have given it: another scheduler may have its address."""
        process = self._process
        ran = "none was started" if process is None else f"process {process.pid}"
        if process is not None and process.poll() is not None:
            ran += f" ended with {process.poll()}"
        return f"what {self.url}/v1/{path} answered ({ran}; log {self.log_file}): {body}"

    def is_well(self) -> bool:
        """Reconciled, deployed, and nothing left to recover; fails when the process has ended."""
        assert self._process is not None
        code = self._process.poll()
        assert code is None, f"the scheduler ended with exit code {code}\n{self.log[-6000:]}"
        if not self.has_reconciled():
            return False
        plans = {name: self.told(f"plans/{name}")["status"] for name in ("deploy", "recovery")}
        return set(plans.values()) == {"COMPLETE"}

    def wait_well(self, seconds: float = DEADLINE_SECONDS) -> None:
        try:
            wait_until("the service is deployed and well", self.is_well, seconds)
        except AssertionError as error:
            raise AssertionError(f"{error}\n{self.log[-6000:]}") from None
        self.volumes.look(self)
