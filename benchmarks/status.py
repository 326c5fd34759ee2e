"""How long `holdfast status` takes beside `holdfast pod status`, with 1,000 running instances.

python -m benchmarks status
"""

import subprocess
import sys
import time
from statistics import median

from benchmarks.reads import PODS, process
from benchmarks.report import Report, Row
from benchmarks.rig import Failed
from holdfast_cli.errors import EXIT_ATTENTION

LIMIT = 1.5
ROUNDS = 11
TINY = {"pods": 5, "rounds": 1}
PAIRS = (
    ("status", "pod status"),
    ("status --all", "pod status"),
    ("status --json", "pod status --json"),
)


def measure(pods: int, rounds: int) -> dict[str, float]:
    """Return the median seconds of each command. They take turns, so that all see the same load."""
    took: dict[str, list[float]] = {command: [] for pair in PAIRS for command in pair}
    with process("-c", f"from benchmarks.reads import serve; serve({pods})") as scheduler:
        assert scheduler.stdin is not None
        assert scheduler.stdout is not None
        url = f"http://127.0.0.1:{int(scheduler.stdout.readline())}"
        print("go", file=scheduler.stdin, flush=True)
        scheduler.stdout.readline()
        for _ in range(rounds):
            for command, times in took.items():
                times.append(_seconds(url, command))
    return {command: median(times) for command, times in took.items()}


def _seconds(url: str, command: str) -> float:
    program = [sys.executable, "-m", "holdfast_cli.main", "--url", url, *command.split()]
    began = time.perf_counter()
    ended = subprocess.run(program, capture_output=True, text=True, check=False)
    seconds = time.perf_counter() - began
    if ended.returncode not in (0, EXIT_ATTENTION):  # no executor measures these volumes
        raise Failed(f"`holdfast {command}` ended with {ended.returncode}: {ended.stderr}")
    return seconds


def report(pods: int = PODS, rounds: int = ROUNDS) -> Report:
    """Measure `holdfast status` beside `holdfast pod status`."""
    took = measure(pods, rounds)
    rows = [
        Row(f"`{command}`", seconds * 1000, "ms", headline=command == "status")
        for command, seconds in took.items()
    ]
    rows += (Row(f"`{a}`, in times of `{b}`", took[a] / took[b], limit=LIMIT) for a, b in PAIRS)
    return Report(f"{pods:,} instances, the median of {rounds} rounds", rows)
