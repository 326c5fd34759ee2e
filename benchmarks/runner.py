"""Runs one benchmark in a process of its own, and returns its report."""

import json
import os
import sys
import tempfile
from collections.abc import Mapping
from dataclasses import dataclass
from pathlib import Path

from benchmarks import deadline
from benchmarks.catalog import BENCHMARKS
from benchmarks.cpu import NO_WAIT
from benchmarks.report import Report, Row

ROOT = Path(__file__).parent.parent
TINY_MINUTES = 5


@dataclass(frozen=True, slots=True)
class Options:
    """`arguments` go to the benchmark's `report`. `waits` is for an idle machine."""

    tiny: bool
    arguments: Mapping[str, object]
    waits: bool


def measure(name: str, options: Options) -> Report:
    """Return the report of a benchmark. Raises Failed."""
    minutes = TINY_MINUTES if options.tiny else BENCHMARKS[name].minutes
    environment = {**os.environ, **({} if options.waits else {NO_WAIT: "1"})}
    with tempfile.NamedTemporaryFile(prefix="holdfast-bench-") as result:
        size = "tiny" if options.tiny else "full"
        words = [name, size, json.dumps(options.arguments), result.name]
        command = [sys.executable, "-m", "benchmarks.child", *words]
        deadline.run(command, minutes * 60, ROOT, environment)
        found = json.load(result)
    return Report(found["about"], [Row(**row) for row in found["rows"]], found["details"])
