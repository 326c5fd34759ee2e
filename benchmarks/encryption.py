"""The throughput of an encrypted volume beside a plain one on the same disk. It needs root."""

import os
import re
import shutil
import subprocess
import tempfile
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from functools import partial
from pathlib import Path
from statistics import mean

from benchmarks.cpu import wait_for_calm
from benchmarks.ending import Failed
from benchmarks.report import Report, Row, shown
from benchmarks.turns import in_turns
from holdfast_executor.contract.encryption import KEY_BYTES
from holdfast_executor.volumes import fscrypt

LEAST = 0.85
TURNS = 10
SECONDS = 3
"""Of pgbench, in each turn."""
TINY = {"turns": 1, "seconds": 1, "scale": 1}
SCALE, CLIENTS = 10, 4
DISK_BYTES = 3 << 30
"""The size of the disk at `SCALE`. It grows with the scale."""
USER = "postgres"


def report(turns: int = TURNS, seconds: int = SECONDS, scale: int = SCALE) -> Report:
    """Measure both volumes in turns, with so many seconds of pgbench in each."""
    programs = sorted(Path("/usr/lib/postgresql").glob("*/bin/pgbench"))
    if os.geteuid() != 0 or not programs:
        raise Failed("this needs root, and Debian's package postgresql")
    with tempfile.TemporaryDirectory(prefix="holdfast-") as name, ExitStack() as stack:
        os.chmod(name, 0o711)
        top = stack.enter_context(_disk(Path(name), DISK_BYTES * scale // SCALE))
        volumes = top / "plain", top / "encrypted"
        for volume in volumes:
            volume.mkdir()
            shutil.chown(volume, USER)
        _encrypt(volumes[1])
        wait_for_calm()
        for volume in volumes:
            stack.enter_context(_server(programs[-1].parent, volume, scale))
        sides = [partial(_pgbench, programs[-1], volume, seconds) for volume in volumes]
        in_turns(sides, 1)  # warms both up
        plain, encrypted = map(mean, in_turns(sides, turns))
    what, unit = "PostgreSQL on an encrypted volume", "times the rate on a plain volume"
    note = f"{shown(encrypted)} transactions a second"
    row = Row(what, encrypted / plain, unit, LEAST, at_least=True, headline=True, note=note)
    return Report(f"{turns} turns", [row])


@contextmanager
def _disk(folder: Path, size: int) -> Iterator[Path]:
    """Yield an ext4 whose image bypasses the page cache, so that a real disk is measured."""
    image, top = folder / "image", folder / "disk"
    top.mkdir()
    _run("dd", "if=/dev/zero", f"of={image}", "bs=4M", f"count={size >> 22}", "oflag=direct")
    _run("mkfs.ext4", "-q", "-O", "encrypt", "-E", "nodiscard,lazy_itable_init=0", image)
    device = _run("losetup", "--find", "--show", "--direct-io=on", image).strip()
    try:
        _run("mount", device, top)
        try:
            yield top
        finally:
            _run("umount", "--lazy", top)
    finally:
        _run("losetup", "--detach", device)


def _encrypt(volume: Path) -> None:
    """Do what an executor does. It takes no part in reading and writing."""
    folder = os.open(volume, os.O_RDONLY | os.O_DIRECTORY)
    try:
        identifier = fscrypt.add_key(folder, os.urandom(KEY_BYTES))
        fscrypt.set_policy(folder, identifier)
        if fscrypt.policy_of(folder) != identifier:
            raise Failed(f"{volume} is not encrypted")
    finally:
        os.close(folder)


@contextmanager
def _server(programs: Path, volume: Path, scale: int) -> Iterator[None]:
    """Run PostgreSQL with its default settings and pgbench's tables, on a socket in the volume."""
    data = volume / "db"
    _run(programs / "initdb", "-D", data, user=USER)
    control = (programs / "pg_ctl", "-D", data, "-l", volume / "log")
    _run(*control, "-o", f"-h '' -k {volume}", "start", user=USER)
    try:
        _run(programs / "pgbench", "-h", volume, "-i", "-s", scale, user=USER)
        _run(programs / "psql", "-h", volume, "-c", "CHECKPOINT", user=USER)
        yield
    finally:
        _run(*control, "-m", "immediate", "stop", user=USER)


def _pgbench(program: Path, volume: Path, seconds: int) -> float:
    _run("sync", "-f", volume)
    told = _run(program, "-h", volume, "-n", "-c", CLIENTS, "-T", seconds, user=USER)
    found = re.search(r"tps = ([\d.]+)", told)
    if not found:
        raise Failed(f"pgbench has told no rate: {told}")
    return float(found[1])


def _run(*command: object, user: str | None = None) -> str:
    words = list(map(str, command))
    done = subprocess.run(words, capture_output=True, text=True, check=False, user=user, cwd="/")
    if done.returncode:
        raise Failed(f"{' '.join(words)} failed: {done.stderr.strip()}")
    return done.stdout
