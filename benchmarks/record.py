"""Keeps the recorded results, and writes the table and the plot of docs/benchmarks.md from them.

`python -m benchmarks.record` writes both again without measuring.
"""

import dataclasses
import json
from collections.abc import Iterable, Mapping
from dataclasses import dataclass
from pathlib import Path

from benchmarks import plot
from benchmarks.catalog import BENCHMARKS
from benchmarks.ending import Failed
from benchmarks.report import HEADINGS, Report, Row
from benchmarks.runner import PRESENT

RESULTS, PAGE, PLOT = "benchmarks/results.json", "docs/benchmarks.md", "docs/benchmarks.svg"
BEGIN, END = "<!-- written by `python -m benchmarks --record` -->", "<!-- end of the results -->"


@dataclass(frozen=True, slots=True)
class Result:
    """A report, and the release and the machine on which it was measured."""

    report: Report
    release: str
    machine: str


def record(root: Path, name: str, result: Result) -> None:
    """Replace the rows of one benchmark. Keep those that the table or the plot shows."""
    rows = [row for row in result.report.rows if row.headline or row.missed or row.size]
    kept = dataclasses.replace(result, report=Report(result.report.about, rows))
    write(root, read(root) | {name: kept})


def write(root: Path, results: Mapping[str, Result]) -> None:
    """Write the results, the table and the plot."""
    for path, text in files(root, {n: results[n] for n in BENCHMARKS if n in results}).items():
        (root / path).write_text(text)


def read(root: Path) -> dict[str, Result]:
    """Return the recorded results by benchmark."""
    return {
        name: Result(Report.from_json(each["report"]), each["release"], each["machine"])
        for name, each in json.loads((root / RESULTS).read_text()).items()
    }


def files(root: Path, results: Mapping[str, Result]) -> dict[str, str]:
    """Return the text of each file that shows these results."""
    before, _, rest = (root / PAGE).read_text().partition(BEGIN)
    _, end, after = rest.partition(END)
    if not end:
        raise Failed(f"{PAGE} lacks the line {BEGIN} or {END}; nothing was recorded")
    lines = (f'"{name}": {json.dumps(dataclasses.asdict(each))}' for name, each in results.items())
    return {
        RESULTS: "{\n" + ",\n".join(lines) + "\n}\n",
        PAGE: f"{before}{BEGIN}\n\n{_table(results)}\n\n{END}{after}",
        PLOT: plot.svg(_curves(row for each in results.values() for row in each.report.rows)),
    }


def _table(results: Mapping[str, Result]) -> str:
    lines: list[tuple[str, ...]] = [(*HEADINGS, "benchmark", "release"), ("---",) * 5]
    machines: dict[str, list[str]] = {}
    for name, result in results.items():
        rows = (row for row in result.report.rows if row.headline or row.missed)
        lines += [(*row.cells(), f"`{name}`", result.release) for row in rows]
        machines.setdefault(result.machine, []).append(f"`{name}`")
    parts = ["\n".join(f"| {' | '.join(line)} |" for line in lines)]
    for machine, names in machines.items():
        parts.append(f"{', '.join(names) if len(machines) > 1 else 'All'} ran on {machine}.")
    return "\n\n".join(parts)


def _curves(rows: Iterable[Row]) -> dict[str, plot.Curve]:
    """Return for each rate the time of an instance at each size, in times of that at the first."""
    rates: dict[str, list[tuple[int, float]]] = {}
    for row in rows:
        if row.size and row.unit == "/s":
            rates.setdefault(row.name, []).append((row.size, row.value))
    return {
        name: [(size, points[0][1] / rate) for size, rate in points]
        for name, points in rates.items()
        if len(points) > 1
    }


if __name__ == "__main__":
    write(PRESENT.source, read(PRESENT.source))
