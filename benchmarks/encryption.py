"""The throughput of an encrypted volume beside a plain one on the same disk. It needs root.

python -m benchmarks encryption
"""

import os
import re
import shutil
import subprocess
import tempfile
import time
from collections.abc import Callable, Iterator, Sequence
from contextlib import ExitStack, contextmanager
from pathlib import Path
from statistics import harmonic_mean, mean

from benchmarks.cpu import wait_for_calm
from benchmarks.ending import Failed
from benchmarks.report import Report, Row, shown, table
from holdfast_executor.contract.encryption import KEY_BYTES
from holdfast_executor.volumes import fscrypt

LEAST = 0.85
TURNS = 10
SECONDS = 3
"""Of pgbench, in each turn."""
TINY = {"turns": 1, "seconds": 1, "scale": 1}
SCALE, CLIENTS = 10, 4
BLOCK = 4 << 20
BLOCKS, DISK_BYTES = 64, 3 << 30
"""Of the sequential file and of the disk at `SCALE`. Both grow with the scale."""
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
        blocks = BLOCKS * scale // SCALE
        writes = _in_turns(volumes, turns, lambda at: _write(at, blocks))
        reads = _in_turns(volumes, turns, lambda at: _read(at, blocks))
        for volume in volumes:
            stack.enter_context(_server(programs[-1].parent, volume, scale))
        commits = _in_turns(volumes, turns, lambda at: _pgbench(programs[-1], at, seconds))
    # A turn has a fixed time or a fixed size. Either way this is all work by all time.
    found = {
        "PostgreSQL, transactions a second": [mean(each) for each in commits],
        "sequential write, MB/s": [harmonic_mean(each) for each in writes],
        "sequential read, MB/s": [harmonic_mean(each) for each in reads],
    }
    rows = [
        Row(
            f"{what.partition(',')[0]}: encrypted / plain",
            encrypted / plain,
            "",
            LEAST,
            at_least=True,
            headline=True,
        )
        for what, (plain, encrypted) in found.items()
    ]
    speeds = table(("what", "plain", "encrypted"), [(k, *map(shown, v)) for k, v in found.items()])
    return Report(f"an encrypted volume beside a plain one, {turns} turns", rows, speeds)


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


def _in_turns(
    volumes: Sequence[Path], turns: int, measure: Callable[[Path], float]
) -> list[list[float]]:
    """Their order changes with each turn. One more turn comes first, and does not count."""
    found: dict[Path, list[float]] = {volume: [] for volume in volumes}
    for number in range(turns + 1):
        for volume in volumes[:: -1 if number % 2 else 1]:
            _run("sync", "-f", volume)
            found[volume].append(measure(volume))
    return [each[1:] for each in found.values()]


def _write(volume: Path, blocks: int) -> float:
    """Return the MB a second. O_DIRECT would not compare: encrypted files use the cache anyway."""
    block = os.urandom(BLOCK)
    with open(os.open(volume / "large", os.O_WRONLY | os.O_CREAT), "wb", 0) as file:
        began = time.monotonic()
        done = sum(file.write(block) for _ in range(blocks))
        os.fsync(file.fileno())
        return _rate(done, blocks, began)


def _read(volume: Path, blocks: int) -> float:
    block = bytearray(BLOCK)
    with open(volume / "large", "rb", 0) as file:
        os.posix_fadvise(file.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)
        began = time.monotonic()
        return _rate(sum(file.readinto(block) for _ in range(blocks)), blocks, began)


def _rate(done: int, blocks: int, began: float) -> float:
    if done != BLOCK * blocks:
        raise Failed(f"only {done} of {BLOCK * blocks} bytes")
    return done / 1e6 / (time.monotonic() - began)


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
