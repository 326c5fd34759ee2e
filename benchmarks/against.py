"""Compares this checkout with another commit. Both take turns in one run."""

import subprocess
import sys
from collections.abc import Sequence
from dataclasses import replace
from pathlib import Path
from statistics import median

from benchmarks.catalog import BENCHMARKS
from benchmarks.ending import Failed
from benchmarks.report import Report, Row, shown, table
from benchmarks.runner import PRESENT, Checkout, Options, measure
from benchmarks.turns import in_turns

_SECONDS = {"s": 1.0, "ms": 1e-3, "µs": 1e-6}


def checkout_of(commit: str) -> Checkout:
    """Install a commit or release as the tests of upgrades do, once. Raises Failed."""
    command = [sys.executable, "-m", "tests.releases.install", commit]
    done = subprocess.run(command, cwd=PRESENT.source, stdout=subprocess.PIPE, text=True)
    if done.returncode:
        raise Failed(f"{commit} could not be installed; nothing was measured")
    programs = Path(done.stdout.strip())
    found = Checkout(programs.parents[1] / "source", programs / "python")
    for side in (found, PRESENT):  # or its first start would pay for compiling
        folders = [side.source / each for each in ("scheduler", "cli", "executor")]
        folders += [programs.parent / "lib"] if side is found else []
        subprocess.run([side.python, "-m", "compileall", "-q", *folders], check=True)
    return found


def compare(name: str, options: Options, commit: str, other: Checkout, turns: int) -> str:
    """Return the ratios of a benchmark as Markdown. Raises Failed."""

    def theirs() -> Report:
        try:
            return measure(name, options, other)
        except Failed as failure:
            raise Failed(f"{commit} cannot be measured: {failure.message}") from failure

    there, here = in_turns([theirs, lambda: measure(name, options)], turns)
    how = f"This checkout's benchmark measured both: {here[0].about}."
    if not BENCHMARKS[name].from_outside:
        how = f"Each ran its own benchmark. Here: {here[0].about}. {commit}: {there[0].about}."
    return f"{how}\n\n{ratios(here, there, commit)}"


def ratios(here: Sequence[Report], there: Sequence[Report], commit: str) -> str:
    """Return a table of the medians and their ratio, and name the rows that one side lacks."""
    ours, theirs = _by_label(here), _by_label(there)
    lines = []
    for label, rows in ours.items():
        if label not in theirs:
            continue
        own = [row.value for row in rows]
        other = [_in_unit(row, rows[0].unit) for row in theirs[label]]
        both = (replace(rows[0], value=median(values)).measured for values in (own, other))
        each = ", ".join(map(_ratio, own, other, strict=False))
        lines.append((label, *both, _ratio(median(own), median(other)), each))
    if not lines:
        raise Failed(f"{commit} cannot be compared: its benchmark has none of these rows")
    parts = [table(("what", "here", commit, f"here / {commit}", "in each turn"), lines)]
    for where, one, two in (("here", ours, theirs), (f"on {commit}", theirs, ours)):
        if alone := [label for label in one if label not in two]:
            parts.append(f"Measured only {where}: {'; '.join(alone)}.")
    return "\n\n".join(parts)


def _by_label(reports: Sequence[Report]) -> dict[str, list[Row]]:
    found: dict[str, list[Row]] = {}
    for report in reports:
        for row in report.rows:
            found.setdefault(row.label, []).append(row)
    return found


def _in_unit(row: Row, unit: str) -> float:
    if row.unit in _SECONDS and unit in _SECONDS:
        return row.value * _SECONDS[row.unit] / _SECONDS[unit]
    if row.unit not in (unit, ""):
        raise Failed(f"{row.label} is measured in {unit} here, and in {row.unit} there")
    return row.value


def _ratio(own: float, other: float) -> str:
    return shown(own / other) if other else "-"
