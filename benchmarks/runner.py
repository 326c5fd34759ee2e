"""Runs one benchmark of a checkout in a process of its own, and returns its report."""

import json
import os
import sys
import tempfile
from collections.abc import Mapping
from dataclasses import dataclass
from pathlib import Path

from benchmarks import deadline, printed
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
    seconds = 60 * (TINY_MINUTES if options.tiny else BENCHMARKS[name].minutes)
    environment = {**os.environ, OTHER_PYTHON: str(product.python)}
    environment.pop("PYTHONDONTWRITEBYTECODE", None)  # or every start would compile
    if not options.waits:
        environment[NO_WAIT] = "1"
    if not (folder / "child.py").exists():
        if options.tiny:
            raise Failed("the commit's own benchmark has no tiny size")
        return _from_tables(name, options.arguments, owner, seconds, environment)
    with tempfile.NamedTemporaryFile(prefix="holdfast-bench-") as result:
        words = [name, "tiny" if options.tiny else "full", json.dumps(options.arguments)]
        command = [str(owner.python), "-m", "benchmarks.child", *words, result.name]
        if code := deadline.run(command, seconds, owner.source, environment):
            raise Failed(f"it ended with exit code {code}; its output is above")
        return Report.from_json(json.load(result))


def _from_tables(
    name: str,
    arguments: Mapping[str, object],
    owner: Checkout,
    seconds: float,
    environment: Mapping[str, str],
) -> Report:
    """Run a benchmark of 0.15.0 or earlier. Its exit code is 1 for a missed limit, too."""
    options = [f"--{key}={value}" for key, value in arguments.items()]
    command = [str(owner.python), "-m", f"benchmarks.{name}", *options]
    with tempfile.TemporaryFile() as output:
        code = deadline.run(command, seconds, owner.source, environment, output)
        output.seek(0)
        report = printed.read(output.read().decode())
    if not report.rows:
        raise Failed(f"it ended with exit code {code} and no table; its output is above")
    return report
