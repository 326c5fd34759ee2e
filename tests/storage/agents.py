"""Calls the driver as Mesos does, and the storage program as a scheduler does."""

import os
import signal
import subprocess
import threading
import uuid
from dataclasses import replace
from pathlib import Path

from holdfast.agent.ceph.rules import requests as ask
from holdfast.agent.ceph.rules.attachment import Attachment
from holdfast.agent.ceph.rules.claim import KeyName, Owner, image_name
from holdfast.agent.ceph.rules.faults import error_in
from holdfast.storage.classes import StorageClass
from holdfast.storage.requests import carry_out
from holdfast_playground import leftovers, processes, storage
from holdfast_playground.ceph import NAME
from holdfast_playground.mesos_command import PATH

SERVICE = "db"
CLASS = "fast"
SIZE_MB = 512


class Pool:
    """The pool, with a key that has only the documented rights."""

    def __init__(self, ceph, pool=NAME):
        self.ceph = ceph
        self.storage = StorageClass(CLASS, ceph.conf, ceph.keyring, NAME, pool)

    def ask(self, request, service=SERVICE):
        return carry_out(self.storage, service, request, threading.Event())

    def state(self):
        return self.ask(ask.Inspect(), "nobody").pool

    def create(self, source=None, service=SERVICE, encrypted=False):
        """Return the attachment of the first launch on a new volume."""
        id_, state = uuid.uuid4().hex, self.state()
        key = KeyName(id_, "disk-key") if encrypted else None
        owner = Owner(service, "f", "db-0", "data")
        self.ask(ask.Create(id_, owner, SIZE_MB, 0, source, key), service)
        return Attachment(
            *(id_, 1, image_name(service, id_), "launch-1", CLASS, state.cluster),
            *(" ".join(state.monitors), state.pool, state.user, "host-1", "a", "nobody"),
            may_format=source is None,
            encrypted=encrypted,
        )

    def image(self, volume):
        return self.ask(ask.Inspect((volume.volume_id,))).images[volume.volume_id]

    def blocked(self):
        return {each["addr"]: each["until"] for each in self.ceph.ceph("osd", "blocklist", "ls")}


def next_launch(volume):
    epoch = volume.epoch + 1
    return replace(volume, epoch=epoch, launch=f"launch-{epoch}", may_format=False)


class Agent:
    """A machine with the driver."""

    def __init__(self, folder: Path, driver: Path, keys: Path):
        self.folder, self.driver = folder, driver
        self.variables = {
            "PATH": PATH,
            "HOLDFAST_STORAGE_CLIENT": "user-space",
            "HOLDFAST_STORAGE_HOST": folder.name,
            "HOLDFAST_STORAGE_KEYS": str(keys),
            "HOLDFAST_STORAGE_RUN": str(folder / "run"),
        }

    def call(self, *words):
        command = [self.driver, *words]
        return subprocess.run(command, env=self.variables, capture_output=True, text=True)

    def install(self, conf, keyring, *more):
        files = f"--conf={conf}", f"--keyring={keyring}", f"--folder={self.folder.parent / 'bin'}"
        return self.call("install", CLASS, *files, *more).stdout

    def mount(self, volume):
        done = self.try_mount(volume)
        assert (done.returncode, done.stderr) == (0, ""), done.stderr
        return Path(done.stdout.strip())

    def refusal(self, volume):
        """Return the error of a mount that must fail, and must leave nothing behind."""
        done = self.try_mount(volume)
        assert (done.returncode, done.stdout, done.stderr.count("\n")) == (1, "", 0), done
        assert not (self.folder / "run" / volume.name).exists()
        return error_in(done.stderr)

    def unmount(self, volume):
        done = self.call("unmount", "--volumedriver=holdfast-rbd", f"--volumename={volume.name}")
        assert (done.returncode, done.stderr) == (0, "")

    def daemons(self):
        return leftovers.marked(leftovers.DRIVER_VARIABLE, self.folder)

    def signal(self, number: signal.Signals):
        for each in self.daemons():
            processes.send(each, number)

    def leftovers(self):
        """Return its processes, mounts, loop devices and folders."""
        backing = (file.read_text() for file in Path("/sys/block").glob("loop*/loop/backing_file"))
        loops = [each for each in backing if each.startswith(str(self.folder))]
        files = [each for each in self.folder.glob("run/*") if each.name != "driver.log"]
        return [*self.daemons(), *leftovers.mounts_under(self.folder), *loops, *files]

    def lose_power(self):
        processes.kill(self.daemons())
        storage.detach_loop_devices(self.folder)
        leftovers.remove_directory(self.folder)

    def try_mount(self, volume):
        options = (f"--volumeopts={key}={value}" for key, value in volume.options().items())
        return self.call(
            "mount", "--volumedriver=holdfast-rbd", f"--volumename={volume.name}", *options
        )


def write(file: Path, text: str):
    """Append, and return when the storage has acknowledged it."""
    with file.open("ab", buffering=0) as stream:
        stream.write(text.encode())
        os.fsync(stream.fileno())
