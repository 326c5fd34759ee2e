"""A service that notes each run of its hook, tasks and restore, and what its operator does."""

import itertools
import json
import os
import re
import shlex
import shutil
import subprocess
from contextlib import contextmanager

import pytest
import yaml

from tests.cluster.invariants import holders
from tests.cluster.moving import agent_of, folder_of
from tests.cluster.running_service import Scheduler, holdfast, wait_until

needs_restic = pytest.mark.skipif(shutil.which("restic") is None, reason="needs restic")

WATCH = ("--watch", "--timeout", "90")
ATTRIBUTE = "user.holdfast.stamp"
ALARMS = ("Nothing was started on it", "records lack", "was set back", "volume-mismatch")
"""What the scheduler logs when a stamp is not the expected one."""

SERVER = 'echo "$MESOS_TASK_ID" >>data/starts; exec sleep 100000'
_numbers = itertools.count()


def stamp_on(folder):
    """Return the stamp as it is on the disk, or None."""
    if ATTRIBUTE not in os.listxattr(folder):
        return None
    return json.loads(os.getxattr(folder, ATTRIBUTE))


def lines(file):
    return file.read_text().splitlines() if file.exists() else []


def copy(source, target):
    """Copy a directory with its extended attributes."""
    subprocess.run(["cp", "-a", source, target], check=True)


def definition(of_service=None, **of_pod):
    """Return a service with a new name, whose pod `app` notes each start on its volume."""
    server = {"goal": "RUNNING", "cmd": SERVER, "cpus": 0.1, "memory": 64}
    pod = {
        "count": 1,
        "min-ready-secs": 0,
        "volume": {"path": "data", "type": "ROOT", "size": 32},
        "tasks": {"server": server},
        **of_pod,
    }
    return {"name": f"rows{next(_numbers)}", **(of_service or {}), "pods": {"app": pod}}


def with_backups(**of_backup):
    """Return the keys of a service that has the backup `copy`."""
    how = of_backup or {"snapshot": "stop"}
    return {"backups": {"copy": {"pod": "app", "to": "archive", **how}}}


class Rows(Scheduler):
    """The scheduler of such a service. It has a repository for backups."""

    def __init__(self, cluster, folder, service, options=(), **more):
        self.name = service["name"]
        (folder / "svc.yml").write_text(yaml.safe_dump(service, sort_keys=False))
        (folder / "archive.env").write_text("RESTIC_PASSWORD=a-password\n")
        archive = {"url": str(folder / "archive"), "env-file": "archive.env"}
        repositories = folder / "repositories.yml"
        repositories.write_text(yaml.safe_dump({"repositories": {"archive": archive}}))
        if "backups" in service:
            options = (*options, "--backup-repositories", str(repositories))
        super().__init__(cluster, folder / "svc.yml", folder, options=options, **more)

    def type(self, *words, **how):
        return holdfast(self.url, *words, **how)

    def data(self, name="app-0"):
        """Return the directory of the instance's volume."""
        return folder_of(self, name)

    def volume(self, name="app-0"):
        """Return the instance's volume as `volumes list` has it."""
        (used,) = self.instances()[name]["volumes"]
        return next(each for each in self.get("volumes") if each["id"] == used["id"])

    def wait(self, what, true, seconds=90):
        try:
            return wait_until(what, true, seconds, every=0.3)
        except AssertionError as error:
            raise AssertionError(f"{error}\n{self.log[-6000:]}") from None

    def wait_serving(self, name="app-0", after=None):
        """Wait until the instance's server has noted its start. `after` is an earlier server."""

        def serves():
            if not self.is_well():
                return False
            task = self.task_ids()[f"{name}-server"]
            return task != after and task in lines(self.data(name) / "starts")

        self.wait(f"{name} serves", serves)
        self.wait_well()

    @contextmanager
    def starting_again(self, name="app-0"):
        """Wait after the block until another server of the instance runs."""
        before = self.task_ids()[f"{name}-server"]
        yield
        self.wait_serving(name, after=before)

    def restart(self, name="app-0"):
        with self.starting_again(name):
            self.type("pod", "restart", name)

    @contextmanager
    def stopped(self, name="app-0"):
        """Keep the instance stopped during the block."""
        host, volume = agent_of(self, name).ip, self.volume(name)["id"]
        self.type("maintenance", "start", host)
        self.wait("it stops", lambda: self.instances()[name]["tasks"][0]["status"] == "KILLED")
        self.wait("its executor ends", lambda: volume not in holders(self.cluster))
        yield
        self.type("maintenance", "end", host)

    def back_up(self):
        """Make a backup, and return its id."""
        self.type("backup", "now", "copy", *WATCH)
        self.wait_serving()
        return self.get("backups")["backups"][0]["id"]

    def conditions(self, *severities):
        found = self.get("conditions")["conditions"] if self.answers() else []
        return [each for each in found if not severities or each["severity"] in severities]

    def wait_refused(self, name="app-0"):
        """Wait for the refusal, check that it is the only critical condition, return its text."""
        self.wait("it is refused", lambda: "volume-mismatch" in str(self.conditions()))
        (condition,) = self.conditions("critical")
        assert condition["code"] == "volume-mismatch"
        assert condition["text"].startswith(f"{name} does not start")
        assert self.volume(name)["stamp"]["state"] == "wrong"
        return condition["text"]

    def ways_out(self):
        """Return the remedies of the volume mismatch by the names of their ways, best first."""
        (condition,) = (each for each in self.conditions() if each["code"] == "volume-mismatch")
        return {each["way"]: each for each in condition["remedies"]}

    def take_way_out(self, way, *answer):
        """Type the command of that way out. `answer` replaces its question."""
        remedy = self.ways_out()[way]
        program, *words = shlex.split(remedy["command"] or re.search("`(.+?)`", remedy["text"])[1])
        assert program == "holdfast"
        return self.type(*words, *answer)

    def assert_stamped(self, name="app-0"):
        """The volume has its own stamp, and the scheduler has nothing against it."""
        volume, stamp = self.volume(name), stamp_on(self.data(name))
        assert stamp["volume"] == volume["id"]
        assert "state" not in stamp, "it is in use"
        assert volume["stamp"] == {"state": "stamped", "reason": None}
        assert "volume-mismatch" not in str(self.conditions())

    def assert_no_alarm(self):
        """No task was ever refused, not even for a moment."""
        assert [line for line in self.log.splitlines() if any(a in line for a in ALARMS)] == []


@contextmanager
def serving(cluster, folder, service, **more):
    """Return the scheduler of the service once all instances serve."""
    with Rows(cluster, folder, service, **more).start() as rows:
        rows.wait_well()
        for name in rows.instances():
            rows.wait_serving(name)
        yield rows
