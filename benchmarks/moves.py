"""The time and the pause of a move beside rsync alone. Both ends run here, on loopback.

python -m benchmarks.moves
"""

import json
import os
import shutil
import socket
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable
from pathlib import Path
from statistics import median
from typing import NamedTuple

import click

from benchmarks.report import HEADINGS, Row, machine, table
from benchmarks.rig import Failed
from holdfast_executor.contract import ENV_LAUNCH, progress_file
from holdfast_executor.contract.transfer import ENV_KEYS, READY, Transfer, proof_in

ROUNDS = 3
LONGER = 1.2
"""So much longer than by hand may a move or its pause take."""
PAUSE_SECONDS = 5.0
GIGABIT = 125_000_000
CHANGED = 100
"""Before the pause, one file in so many is written again."""
DEADLINE = 900.0

RSYNC = ("rsync", "-aHAXS", "--numeric-ids", "--inplace", "--delete-before", "--modify-window=-1")
START = "import sys; from holdfast_executor.transfer.main import main; main(sys.argv[1:])"


class Case(NamedTuple):
    """`rate` is that of the link in bytes per second; with 0 only the processors limit it."""

    name: str
    files: int
    size: int
    rate: int


class Times(NamedTuple):
    """Seconds of the copy while the service would run, and of the last pass with verification."""

    copy: float
    pause: float


CASES = (
    Case("1 GB in 100 files at 1 Gbit/s", 100, 10_000_000, GIGABIT),
    Case("100,000 files of 4 KiB at 1 Gbit/s", 100_000, 4096, GIGABIT),
    Case("1 GB in 100 files, no limit", 100, 10_000_000, 0),
)


class Bench:
    """Two sandboxes with a volume `data` each."""

    def __init__(self, folder: Path, case: Case) -> None:
        self._folder, self._case = folder, case
        self._source, self._target = folder / "from/data", folder / "to/data"
        self._write(1)
        self._run("sync", "-f", self._source)
        own, other = self._identity("from"), self._identity("to")
        self._keys = {"from": "".join((*own, other[1])), "to": "".join((*other, own[1]))}

    def by_hand(self) -> Times:
        """Copy without encryption, then do a last pass and compare all checksums."""
        limit = f"--bwlimit={self._case.rate // 1024}"
        ends = (f"{self._source}/", self._target)

        def copy() -> None:
            self._run(*RSYNC, limit, *ends)
            self._run("sync", "-f", self._target)

        def last_pass() -> None:
            copy()
            if self._run(*RSYNC, "--checksum", "--dry-run", "--itemize-changes", *ends):
                raise Failed("rsync alone left differences")

        return self._measure(copy, last_pass)

    def by_move(self) -> Times:
        with socket.create_server(("127.0.0.1", 0)) as free:
            port = free.getsockname()[1]
        transfer = Transfer("bench", False, "127.0.0.1", port, ("data",), self._case.rate, True)
        progress = self._source.parent / progress_file("bench")
        progress.write_text("")
        ends: list[subprocess.Popen[str]] = []

        def copy() -> None:
            ends.append(self._start("to", transfer))
            ends.append(self._start("from", transfer._replace(sends=True)))
            deadline = time.monotonic() + DEADLINE
            while not progress.read_text().startswith(READY):
                if time.monotonic() > deadline or any(end.poll() is not None for end in ends):
                    raise Failed("the sender did not get ready")
                time.sleep(0.02)

        def last_pass() -> None:
            proofs = {proof_in(end.communicate("s", DEADLINE)[0].strip()) for end in ends[::-1]}
            if len(proofs) != 1 or None in proofs:
                raise Failed("the move gave no proof")

        try:
            return self._measure(copy, last_pass)
        finally:
            for end in ends:
                end.terminate()
                end.wait()

    def _measure(self, copy: Callable[[], None], last_pass: Callable[[], None]) -> Times:
        shutil.rmtree(self._target, ignore_errors=True)
        self._target.mkdir(parents=True)
        self._run("sync", "-f", self._target)
        began = time.monotonic()
        copy()
        copied = time.monotonic()
        self._write(CHANGED)
        stopped = time.monotonic()
        last_pass()
        return Times(copied - began, time.monotonic() - stopped)

    def _write(self, step: int) -> None:
        for number in range(0, self._case.files, step):
            folder = self._source / str(number // 500)
            folder.mkdir(parents=True, exist_ok=True)
            (folder / str(number)).write_bytes(os.urandom(self._case.size))

    def _start(self, sandbox: str, transfer: Transfer) -> subprocess.Popen[str]:
        return subprocess.Popen(
            [sys.executable, "-c", START, json.dumps(transfer)],
            cwd=self._folder / sandbox,
            env={**os.environ, ENV_KEYS: self._keys[sandbox], ENV_LAUNCH: "bench"},
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            text=True,
        )

    def _identity(self, name: str) -> tuple[str, str]:
        key = self._folder / f"{name}.key"
        options = "req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj"
        certificate = self._run("openssl", *options.split(), f"/CN={name}", "-keyout", key)
        return key.read_text(), certificate

    def _run(self, *arguments: str | Path) -> str:
        done = subprocess.run(arguments, capture_output=True, text=True, check=False)
        if done.returncode:
            raise Failed(f"{arguments[0]}: {done.stderr.strip()}")
        return done.stdout


def measure(case: Case, rounds: int) -> list[Row]:
    """Return the medians of a case. Without a link's limit the whole time is for information."""
    with tempfile.TemporaryDirectory() as folder:
        bench = Bench(Path(folder), case)
        pairs = [(bench.by_hand(), bench.by_move()) for _ in range(rounds)]
    hand, move = (Times(*map(median, zip(*each, strict=True))) for each in zip(*pairs, strict=True))
    return [
        Row(f"{case.name}: copy by rsync alone", hand.copy, "s"),
        Row("the whole move", sum(move), "s"),
        Row("times as long", sum(move) / hand.copy, "", LONGER if case.rate else None),
        Row("last pass and checksums by hand", hand.pause, "s"),
        Row("last pass and proof of the move", move.pause, "s", PAUSE_SECONDS),
        Row("times as long", move.pause / hand.pause, "", LONGER),
    ]


def report(rounds: int = ROUNDS) -> tuple[str, bool]:
    """Return the table, and whether all limits are kept."""
    where = machine()
    rows = [row for case in CASES for row in measure(case, rounds)]
    text = (
        f"{where}. Medians of {rounds}. Both ends share this machine, and rsync alone runs without"
        f" encryption. One file in {CHANGED} changes before the last pass. Stopping and starting"
        f" the instance is not included.\n\n{table(HEADINGS, [row.cells() for row in rows])}\n"
    )
    return text, not any(row.missed for row in rows)


@click.command()
@click.option("--rounds", default=ROUNDS, type=click.IntRange(1), help="Runs of each way.")
def main(rounds: int) -> None:
    """Measure moves. Ends with 1 when a limit is missed."""
    text, kept = report(rounds)
    click.echo(text)
    raise SystemExit(0 if kept else 1)


if __name__ == "__main__":
    main()
