"""What a file beyond a limit costs: the whole command, beside the same with a tiny wrong file.

python -m benchmarks refusals
"""

import os
import subprocess
import sys
import tempfile
from collections.abc import Sequence
from pathlib import Path

import click

from benchmarks.report import Report, Row
from holdfast.inputs import limits
from holdfast_cli.errors import EXIT_INVALID

LIMIT_SECONDS = 1.0
LIMIT_MB = 200.0
TRIES = 3
TINY = {"kinds": ("variables",), "tries": 1}
HUGE = 3 * 2**30
PACKAGE = Path(__file__).parents[1] / "universe-package"

COMMANDS = {
    "svc.yml": (("validate",), limits.DEFINITION),
    "variables": (("validate", "redis", "--env-file"), limits.VARIABLES),
    "settings": (("notify", "check"), limits.SETTINGS),
    "options": (
        ("import", str(PACKAGE), "new", "--svc-yml", os.devnull, "--options"),
        limits.PACKAGE,
    ),
}

_MEASURE = """
import resource, subprocess, sys, time
start = time.perf_counter()
code = subprocess.call(sys.argv[1:], stdout=2)
print(code, time.perf_counter() - start, resource.getrusage(resource.RUSAGE_CHILDREN).ru_maxrss)
"""
"""A small process of its own, because the peak memory of a child includes that of its parent."""


def cost(arguments: Sequence[str], file: Path, expected: str) -> tuple[float, float]:
    """Return the seconds and the peak MB of a command that refuses the file."""
    command = [str(Path(sys.executable).with_name("holdfast")), *arguments, str(file)]
    measured = [sys.executable, "-c", _MEASURE, *command]
    done = subprocess.run(measured, cwd=file.parent, capture_output=True, text=True, check=True)
    code, seconds, kilobytes = map(float, done.stdout.split())
    if code != EXIT_INVALID or expected not in done.stderr:
        raise click.ClickException(f"{command} did not refuse the file: {done.stderr}")
    return seconds, kilobytes / 1024


def rows_of(name: str, file: Path, tries: int) -> list[Row]:
    """Return the worst of 3 GB, deep nesting and too many values."""
    arguments, limit = COMMANDS[name]
    file.write_text("?")
    least = min(cost(arguments, file, "") for _ in range(tries))[0]
    costs = []
    for text in ("", "[" * 100_000, f"[{'1,' * limit.values}1]") if limit.values else ("",):
        file.write_text(text)
        os.truncate(file, len(text) or HUGE)
        costs.append(min(cost(arguments, file, "at most") for _ in range(tries)))
    seconds, memory = map(max, zip(*costs, strict=True))
    return [
        Row(f"{name}: time", seconds, "s", LIMIT_SECONDS, headline=name == "svc.yml"),
        Row(f"{name}: beside a file of one wrong byte", seconds / least, "times"),
        Row(f"{name}: memory", memory, "MB", LIMIT_MB),
    ]


def report(kinds: Sequence[str] = tuple(COMMANDS), tries: int = TRIES) -> Report:
    """Measure how these kinds of files are refused."""
    with tempfile.TemporaryDirectory() as folder:
        rows = [row for name in kinds for row in rows_of(name, Path(folder) / "file", tries)]
    return Report("refusing a file of 3 GB, deep nesting or too many values: the worst", rows)
