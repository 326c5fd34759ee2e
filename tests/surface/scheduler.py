"""Runs a real `holdfast-scheduler` against the stand-ins, and asks it as its users do."""

import getpass
import os
import subprocess
import sys
import time
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path

import requests

from tests.ports import free_port
from tests.surface.mesos import Mesos, mesos
from tests.surface.zookeeper import zookeeper

DEFINITIONS = Path(__file__).with_name("service")
PROGRAMS = Path(sys.executable).parent
DEADLINE = 120.0


@dataclass
class Scheduler:
    """A process; `variables` are those that its svc.yml is rendered with."""

    url: str
    mesos: Mesos
    folder: Path
    variables: dict
    process: subprocess.Popen
    session: requests.Session

    def ask(self, method, path, **options):
        return self.session.request(method, f"{self.url}{path}", timeout=60, **options)

    def wait_until(self, what, is_true):
        """Poll until `is_true` returns something true. Fails with the scheduler's log."""
        deadline = time.monotonic() + DEADLINE
        while time.monotonic() < deadline and self.process.poll() is None:
            try:
                if is_true():
                    return
            except requests.ConnectionError:
                pass  # it is starting
            time.sleep(0.1)
        log = (self.folder / "log").read_text()[-4000:]
        raise AssertionError(f"Waited in vain until {what}. The scheduler's log ends with:\n{log}")

    def wait_for_plan(self, plan, complete=None, below="/v1"):
        """Wait until the plan is complete, or just the phases named in `complete`."""

        def is_done():
            body = self.ask("GET", f"{below}/plans/{plan}").json()
            done = {p["name"] for p in body.get("phases", ()) if p["status"] == "COMPLETE"}
            return done == complete if complete else body.get("status") == "COMPLETE"

        self.wait_until(f"{plan} is complete", is_done)


@contextmanager
def scheduler(folder, *arguments, programs=PROGRAMS, **variables):
    """Start one with agents 1 to 4, without waiting for it. `folder` is made for its files."""
    secret = folder / "secrets" / "db" / "password"
    secret.parent.mkdir(parents=True)
    secret.write_text("not-so-secret")
    with zookeeper() as records, mesos(folder) as master, requests.Session() as session:
        master.add_agents(1, 2, 3, 4)
        session.trust_env = False
        port = free_port()
        variables = {
            "FRAMEWORK_ZOOKEEPER": records,
            "FRAMEWORK_USER": getpass.getuser(),
            "FOLDER": str(folder),
            "TASKCFG_ALL_FROM_SCHEDULER": "value",
            **variables,
        }
        command = [programs / "holdfast-scheduler", *arguments, "--port", str(port)]
        command += ["--master", f"127.0.0.1:{master.port}", "--zookeeper", records]
        command += ["--secrets-dir", folder / "secrets", "--session-timeout", "120"]
        environment = {"PATH": os.defpath, "HOLDFAST_STATE_KEY": "ab" * 32, **variables}
        with (folder / "log").open("wb") as log:
            process = subprocess.Popen(command, cwd=folder, env=environment, stdout=log, stderr=log)
        try:
            yield Scheduler(f"http://127.0.0.1:{port}", master, folder, variables, process, session)
        finally:
            process.kill()
            process.wait()
