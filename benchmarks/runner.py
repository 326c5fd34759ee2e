"""Runs one benchmark of a checkout in a process of its own, and returns its report."""

import json
import os
import sys
import tempfile
from collections.abc import Mapping
from dataclasses import dataclass
from pathlib import Path

from benchmarks import deadline
from benchmarks.catalog import BENCHMARKS, OTHER_PYTHON
from benchmarks.cpu import NO_WAIT
from benchmarks.ending import Failed
from benchmarks.report import Report

TINY_MINUTES = 8


@dataclass(frozen=True, slots=True)
class Checkout:
    """The source of a commit, and a Python that has it installed."""

    source: Path
    python: Path


PRESENT = Checkout(Path(__file__).parent.parent, Path(sys.executable))


@dataclass(frozen=True, slots=True)
class Options:
    """`arguments` go to the benchmark's `report`. `waits` is for an idle machine."""

    tiny: bool
    arguments: Mapping[str, object]
    waits: bool


def measure(name: str, options: Options, product: Checkout = PRESENT) -> Report:
    """Return the report of a benchmark about that product. Raises Failed."""
    owner = PRESENT if BENCHMARKS[name].from_outside else product
    folder = owner.source / "benchmarks"
    if not (folder / f"{name}.py").exists() and not (folder / name / "__init__.py").exists():
        raise Failed("the commit lacks this benchmark, and that of another commit cannot run it")
    if not (folder / "child.py").exists():
        raise Failed("the benchmarks of 0.15.0 and earlier write no report that can be compared")
    seconds = 60 * (TINY_MINUTES if options.tiny else BENCHMARKS[name].minutes)
    environment = {**os.environ, OTHER_PYTHON: str(product.python)}
    environment.pop("PYTHONDONTWRITEBYTECODE", None)  # or every start would compile
    if not options.waits:
        environment[NO_WAIT] = "1"
    with tempfile.NamedTemporaryFile(prefix="holdfast-bench-") as result:
        words = [name, "tiny" if options.tiny else "full", json.dumps(options.arguments)]
        command = [str(owner.python), "-m", "benchmarks.child", *words, result.name]
        if code := deadline.run(command, seconds, owner.source, environment):
            raise Failed(f"it ended with exit code {code}; its output is above")
        return Report.from_json(json.load(result))
