"""A repository, and the program on agents as an executor runs it, with the real restic."""

import atexit
import functools
import hashlib
import json
import os
import shutil
import struct
import subprocess
import sys
import tempfile
import time
from functools import cache
from pathlib import Path

import pytest

from holdfast import programs
from holdfast.agent.backup import download, main
from holdfast.agent.backup.restic import Restic
from holdfast.agent.backup.restic_runner import Options
from holdfast.agent.backup.restic_urls import SHARED, URL
from holdfast.agent.backup.rules import upkeep
from holdfast.agent.backup.rules.failure_codes import FailureCode
from holdfast.agent.backup.rules.manifest import SavedVolume
from holdfast.agent.backup.rules.work import Commands, Mode, Work
from holdfast.core.launch.backup import unchecked_shell_steps
from tests.restics import quick_init

needs_restic = pytest.mark.skipif(shutil.which("restic") is None, reason="needs restic")
needs_root = pytest.mark.skipif(os.geteuid() != 0, reason="needs root")

FOLDER, PASSWORD = "demo/db-0/nightly", "a-secret"


@cache
def _artifacts(restic):
    """Return a folder with what a scheduler serves, which every user can read."""
    folder = Path(tempfile.mkdtemp(prefix="holdfast-artifacts-"))
    atexit.register(shutil.rmtree, folder, ignore_errors=True)
    folder.chmod(0o755)
    program = programs.backup()
    program.write(folder / download.artifact(download.PROGRAM, program.sha256))
    (folder / download.artifact(download.RESTIC, _digest(restic))).symlink_to(restic)
    return folder


class Archive:
    """`told` is the output of the last run, and `trouble` its exit code, None after a success.
    `variables` are those of the task, and `settings` those of the repository."""

    def __init__(self, folder, is_new=False):
        self.folder = self.sandbox = folder
        self.artifacts = None
        self.framework = "a-framework"
        self.told, self.trouble = "", None
        self.variables = {"AWS_DEFAULT_REGION": "of the service"}
        self.place = folder / "archive" / FOLDER
        self.use(f"{folder}/archive")
        (folder / "data").mkdir(exist_ok=True)
        (folder / "archive").mkdir()
        (folder / "archive" / SHARED).touch()
        if not is_new:
            self.key = quick_init(self.place, PASSWORD)

    def use(self, url, **settings):
        """Have another repository from now on."""
        self.settings = {URL: url, "RESTIC_PASSWORD": PASSWORD, **settings}

    def start(self, command="", *, snapshot="command", wrapper=(), **fields):
        """`fields` are those of Work and Commands. With `backup_id` it is a restore."""
        commands = {key: fields.pop(key) for key in Commands._fields if key in fields}
        mode = Mode.RESTORE if "backup_id" in fields else Mode.BACK_UP
        work = Work(
            mode, "demo", "nightly", "db", 0, 1, FOLDER, Commands(command=command, **commands)
        )
        work = work._replace(run=1, volumes=(SavedVolume("v1", "data", 50),), data=("v1",))
        work = work._replace(snapshot=snapshot, **{"memory_mb": 256, **fields})
        work = work._replace(unsure=unchecked_shell_steps(work.commands))
        restic = shutil.which("restic")
        digest = _digest(restic)
        artifacts = self.artifacts or _artifacts(restic)
        told = {"environment": self.settings, "artifacts": artifacts.as_uri()}
        return subprocess.Popen(
            [*wrapper, sys.executable, "-IS", "-c", programs.backup_starter(), work.encode()],
            env={
                **os.environ,
                **self.variables,
                main.FRAMEWORK: self.framework,
                download.REPOSITORY: json.dumps({**told, "restic_sha256": digest}),
            },
            cwd=self.sandbox,
            stdout=subprocess.PIPE,
            stderr=subprocess.PIPE,
            text=True,
        )

    def run(self, command="", **fields):
        """Return the last line, which says why it failed; "" if it did not."""
        return self.end(self.start(command, **fields))

    def end(self, process):
        try:
            self.told, self.log = process.communicate(timeout=240)
        finally:
            process.kill()
        assert "Traceback" not in self.log
        self.trouble = FailureCode(process.returncode) if process.returncode else None
        last = (self.log if self.trouble else self.told).splitlines()[-1]
        assert len(last) <= main.LONGEST_LINE
        return last if self.trouble else ""

    def restore(self, restore="cat >back", **fields):
        """Restore the newest backup, with a svc.yml that has a `command`."""
        fields = {"command": "dump", "backup_id": self.backups()[0].short_id, **fields}
        return self.run(restore=restore, **fields)

    def verify(self, restore="cat >data/file", **fields):
        return self.run("dump", mode=Mode.VERIFY, restore=restore, **fields)

    def restic(self, folder=FOLDER, **options):
        environment = {**os.environ, **self.settings}
        return Restic(shutil.which("restic"), environment, folder, Options(**options))

    def backups(self, folder=FOLDER):
        """Return the complete ones, the newest first."""
        return [each for each in reversed(upkeep.listed(self.restic(folder))) if each.complete]

    def save_as_before(self, data, *tags):
        """Make a backup as release 0.2.0 did."""
        return self.restic().save("nightly", ["nightly", self.framework, "run=1", *tags], [data])

    def packs(self, at_least=0):
        """Return the files of blocks with so many bytes."""
        found = [each for each in self.place.glob("data/*/*") if each.stat().st_size >= at_least]
        assert found
        return found


@functools.cache
def _digest(path):
    return hashlib.sha256(Path(path).read_bytes()).hexdigest()


def corrupt(file):
    content = bytearray(file.read_bytes())
    content[len(content) // 2] ^= 1
    file.chmod(0o600)
    file.write_bytes(content)


def wait_until(condition):
    deadline = time.monotonic() + 60
    while not condition():
        assert time.monotonic() < deadline
        time.sleep(0.02)


def give_attributes(folder):
    """Give a folder a default ACL, and a new file an attribute and an ACL. Return all of them."""
    entries = ((1, 6, -1), (2, 6, 4711), (4, 0, -1), (16, 6, -1), (32, 0, -1))
    acl = struct.pack("<I", 2) + b"".join(struct.pack("<HHi", *each) for each in entries)
    (folder / "object").write_text("content")
    os.setxattr(folder / "object", "user.store.id", b"47\0\xff")
    os.setxattr(folder / "object", "system.posix_acl_access", acl)
    os.setxattr(folder, "system.posix_acl_default", acl)
    return attributes_in(folder)


def attributes_in(folder):
    return {
        (each.name if each != folder else ".", name): os.getxattr(each, name)
        for each in (folder, *folder.iterdir())
        for name in os.listxattr(each)
    }
