"""How long the command line takes to start: `holdfast --help` beside a bare interpreter.

python -m benchmarks cli_start
"""

import resource
import subprocess
import time
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from statistics import median

from benchmarks.report import Report, Row
from benchmarks.rig import PRODUCT_PYTHON

TINY = {"rounds": 1}
LIMIT_MS = 150.0
PROGRAMS: Mapping[str, tuple[str, ...]] = {
    "python -c pass": ("-c", "pass"),
    "holdfast --help": ("-m", "holdfast_cli.main", "--help"),
    "dcos holdfast --info": ("-m", "holdfast_cli.dcos", "holdfast", "--info"),
}


@dataclass(frozen=True, slots=True)
class Start:
    """Milliseconds of one start: of the clock, and of the CPU."""

    wall: float
    cpu: float


def measure(rounds: int) -> dict[str, list[Start]]:
    """Each start, by program. They take turns, so that all see the same load."""
    took: dict[str, list[Start]] = {name: [] for name in PROGRAMS}
    for _ in range(rounds):
        for name, arguments in PROGRAMS.items():
            took[name].append(_start(arguments))
    return took


def _start(arguments: Sequence[str]) -> Start:
    before, begun = resource.getrusage(resource.RUSAGE_CHILDREN), time.perf_counter()
    subprocess.run([PRODUCT_PYTHON, *arguments], check=True, stdout=subprocess.DEVNULL)
    wall, after = time.perf_counter() - begun, resource.getrusage(resource.RUSAGE_CHILDREN)
    cpu = after.ru_utime + after.ru_stime - before.ru_utime - before.ru_stime
    return Start(wall * 1000, cpu * 1000)


def rows(took: Mapping[str, Sequence[Start]]) -> list[Row]:
    """Of each the median by the clock, and the least CPU time, which others hardly change."""
    return [
        row
        for name, starts in took.items()
        for row in (
            Row(
                f"{name}: clock, median",
                median(start.wall for start in starts),
                "ms",
                LIMIT_MS if "holdfast" in name else None,
                headline=name == "holdfast --help",
            ),
            Row(f"{name}: CPU, best", min(start.cpu for start in starts), "ms"),
        )
    ]


def report(rounds: int = 40) -> Report:
    """Start each program so many times."""
    measure(1)  # files into the cache of the system
    return Report(f"{rounds} starts each, in turns", rows(measure(rounds)))
