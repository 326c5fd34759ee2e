"""The speed of a backup beside restic alone, and the pause of a clone."""

import filecmp
import json
import math
import os
import re
import shutil
import subprocess
import sys
import tempfile
import time
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Any

from benchmarks.ending import Failed
from benchmarks.report import Report, Row
from benchmarks.turns import in_turns, time_ratio
from holdfast import programs
from holdfast.agent.backup.download import PROGRAM, REPOSITORY, RESTIC, artifact
from holdfast.agent.backup.main import FRAMEWORK
from holdfast.agent.backup.restic_urls import SHARED
from holdfast.agent.backup.rules.manifest import SavedVolume
from holdfast.agent.backup.rules.work import Commands, Mode, Work
from holdfast.service.backup_section import MEMORY_MB
from holdfast_playground.disks import attached

MEGABYTES = 1500
ROUNDS = 4
"""Even, so that both go first as often. On a virtual machine, two runs of restic alone differ
by more than the limit allows: repeat a narrow result with more rounds."""

TINY = {"megabytes": 1, "rounds": 1, "files": 2}
FILES = 1000
LONGER = 1.2
"""So much longer than restic alone may a backup take."""

NAME = "nightly"
DUMP, LOAD = "cat data/0", "cat >new/back"

WRITER = """
import itertools, os
files = [os.open("data/%d" % n, os.O_WRONLY) for n in range({files})]
for n in itertools.count():
    os.pwrite(files[n % len(files)], os.urandom(8192), 0)
"""


class Bench:
    """A folder on XFS with data, and a restic repository for each run."""

    def __init__(self, folder: Path) -> None:
        restic = shutil.which("restic")
        if restic is None:
            raise Failed("restic is missing")
        self.folder = folder
        self._restic = programs.Program(Path(restic).read_bytes())
        for name, program in ((RESTIC, self._restic), (PROGRAM, programs.backup())):
            program.write(folder / artifact(name, program.sha256))
        self._runs = 0
        self._has_restored = False
        (folder / "data").mkdir()
        (folder / "new").mkdir()
        (folder / SHARED).touch()

    def fill(self, files: int, megabytes: int) -> None:
        """Write files that cannot be compressed, with so many megabytes together."""
        size = megabytes * 2**20 // files
        for number in range(files):
            with (self.folder / f"data/{number}").open("wb") as file:
                for _ in range(0, size, 2**20):
                    file.write(os.urandom(min(size, 2**20)))

    def environment(self) -> dict[str, str]:
        """Return what restic needs to work on another, empty repository."""
        self._runs += 1
        return {"RESTIC_PASSWORD": "x", "RESTIC_REPOSITORY": f"{self.folder}/{self._runs}/{NAME}"}

    def alone(self, environment: dict[str, str], command: str) -> float:
        """Return the seconds of a command with restic."""
        everything = {**os.environ, **environment, "RESTIC_CACHE_DIR": f"{self.folder}/cache"}
        begun = time.perf_counter()
        subprocess.run(["/bin/sh", "-ec", command], env=everything, cwd=self.folder, check=True)
        return time.perf_counter() - begun

    def holdfast(
        self, environment: dict[str, str], mode: Mode, commands: Commands, volume: str, **more: Any
    ) -> tuple[float, str]:
        """Return the seconds of the program that agents run, and what it says."""
        folder = os.path.relpath(environment["RESTIC_REPOSITORY"], self.folder)
        told = {
            "environment": {**environment, "RESTIC_REPOSITORY": str(self.folder)},
            "artifacts": self.folder.as_uri(),
            "restic_sha256": self._restic.sha256,
        }
        volumes = (SavedVolume("1", volume, MEGABYTES),)
        work = Work(mode, "s", NAME, "p", 0, 1, folder, commands, volumes=volumes, **more)
        work = work._replace(memory_mb=MEMORY_MB)
        words = [sys.executable, "-IS", "-c", programs.backup_starter(), work.encode()]
        begun = time.perf_counter()
        done = subprocess.run(
            words,
            env={**os.environ, REPOSITORY: json.dumps(told), FRAMEWORK: "f"},
            cwd=self.folder,
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            text=True,
        )
        if done.returncode != 0:
            raise Failed(done.stdout)
        return time.perf_counter() - begun, done.stdout

    def by_restic(self) -> float:
        """Return the seconds of a backup by restic alone."""
        with self._repository() as environment:
            return self.alone(environment, f"{DUMP} | restic backup --quiet --stdin")

    def by_holdfast(self) -> float:
        """Return the same of the program that agents run. Its first backup is restored, too."""
        with self._repository() as environment:
            commands = Commands(command=DUMP, restore=LOAD)
            seconds, told = self.holdfast(environment, Mode.BACK_UP, commands, "data")
            (id_,) = re.findall(r"^backup (\w+) of", told, re.MULTILINE)
            if not self._has_restored:
                self.holdfast(environment, Mode.RESTORE, commands, "new", backup_id=id_)
                if not filecmp.cmp(self.folder / "data/0", self.folder / "new/back", shallow=False):
                    raise Failed("what was restored is not what was saved")
                (self.folder / "new/back").unlink()
                self._has_restored = True
            return seconds

    @contextmanager
    def _repository(self) -> Iterator[dict[str, str]]:
        """Yield what restic needs for a new repository."""
        environment = self.environment()
        self.alone(environment, "restic init --quiet")
        self._settle()
        yield environment
        shutil.rmtree(environment["RESTIC_REPOSITORY"])

    def _settle(self) -> None:
        """Wait until the disk has what was written, so that nobody pays for the one before."""
        subprocess.run(["sync", "--file-system", str(self.folder)], check=True)


@contextmanager
def on_xfs() -> Iterator[Bench]:
    """Yield an empty folder on XFS, which shares blocks between files."""
    with tempfile.TemporaryDirectory(prefix="holdfast-") as name:
        image, disk = Path(name, "image"), Path(name, "disk")
        disk.mkdir()
        with image.open("wb") as file:
            file.truncate(12 * 2**30)
        subprocess.run(["mkfs.xfs", "-q", str(image)], check=True)
        with attached(image) as device:
            subprocess.run(["mount", device, str(disk)], check=True)
        try:
            yield Bench(disk)
        finally:
            subprocess.run(["umount", str(disk)], check=True)


def speed(megabytes: int, rounds: int) -> Row:
    """Return how much longer our backup takes. Both read from the same command through a pipe."""
    with on_xfs() as bench:
        bench.fill(1, megabytes)
        ours, restic = in_turns([bench.by_holdfast, bench.by_restic], rounds)
    return time_ratio(f"A backup of {megabytes:,} MB", ours, restic, "restic alone", LONGER)


def pause(files: int) -> Row:
    """Return for how long a service pauses that writes to many files while they are cloned."""
    with on_xfs() as bench:
        bench.fill(files, math.ceil(0.6 * files))
        writer = subprocess.Popen(
            [sys.executable, "-c", WRITER.format(files=files)], cwd=bench.folder
        )
        try:
            _, told = bench.holdfast(
                bench.environment(), Mode.BACK_UP, Commands(), "data", snapshot="clone"
            )
        finally:
            writer.kill()
            writer.wait()
    (seconds,) = re.findall(r"service paused for ([0-9.]+) s", told)
    name = f"The pause of a service while a backup clones {files:,} files"
    return Row(name, float(seconds), "s", headline=True)


def report(megabytes: int = MEGABYTES, rounds: int = ROUNDS, files: int = FILES) -> Report:
    """Measure backups beside restic alone. Needs root."""
    return Report(f"{megabytes:,} MB, {rounds} rounds", [speed(megabytes, rounds), pause(files)])
