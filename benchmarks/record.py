"""Keeps the recorded results, and writes their tables and their plot from them.

The manual gets the figures, and benchmarks/README.md the targets.
`python -m benchmarks.record` writes them again without measuring.
"""

import dataclasses
import json
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass
from pathlib import Path

from benchmarks import plot
from benchmarks.catalog import BENCHMARKS
from benchmarks.ending import Failed
from benchmarks.report import HEADINGS, Report, Row
from benchmarks.runner import PRESENT

RESULTS, PAGE, PLOT = "benchmarks/results.json", "docs/benchmarks.md", "docs/benchmarks.svg"
TARGETS = "benchmarks/README.md"
BEGIN, END = "<!-- written by `python -m benchmarks --record` -->", "<!-- end of the results -->"


@dataclass(frozen=True, slots=True)
class Result:
    """A report, and the release and the machine on which it was measured."""

    report: Report
    release: str
    machine: str


def record(root: Path, name: str, result: Result) -> None:
    """Replace the rows of one benchmark. Keep those that a table or the plot shows."""
    rows = [row for row in result.report.rows if row.headline or row.bound or row.size]
    kept = dataclasses.replace(result, report=Report(result.report.about, rows))
    write(root, read(root) | {name: kept})


def write(root: Path, results: Mapping[str, Result]) -> None:
    """Write the results, the tables and the plot."""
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
    lines = (f'"{name}": {json.dumps(dataclasses.asdict(each))}' for name, each in results.items())
    return {
        RESULTS: "{\n" + ",\n".join(lines) + "\n}\n",
        PAGE: _with_results(root, PAGE, f"{_figures(results)}\n\n{_origins(results)}"),
        TARGETS: _with_results(root, TARGETS, _targets(results)),
        PLOT: plot.svg(_curves(row for each in results.values() for row in each.report.rows)),
    }


def _with_results(root: Path, page: str, text: str) -> str:
    before, _, rest = (root / page).read_text().partition(BEGIN)
    _, end, after = rest.partition(END)
    if not end:
        raise Failed(f"{page} lacks the line {BEGIN} or {END}; nothing was recorded")
    return f"{before}{BEGIN}\n\n{text}\n\n{END}{after}"


def _figures(results: Mapping[str, Result]) -> str:
    """Return the table for users. The note of a ratio has the figure with which they plan."""
    lines = []
    for name, result in results.items():
        for row in (row for row in result.report.rows if row.headline):
            if row.unit.startswith("times "):
                comparison = row.measured if BENCHMARKS[name].has_alternative else ""
                lines.append((row.label, row.note, comparison, f"`{name}`"))
            else:
                lines.append((row.label, row.measured_with_note, "", f"`{name}`"))
    return _table(("what", "measured", "in comparison", "benchmark"), lines)


def _targets(results: Mapping[str, Result]) -> str:
    lines = (
        (*row.cells(), f"`{name}`")
        for name, result in results.items()
        for row in result.report.rows
        if row.limit is not None
    )
    return _table((*HEADINGS, "benchmark"), lines)


def _origins(results: Mapping[str, Result]) -> str:
    names: dict[tuple[str, str], list[str]] = {}
    for name, result in results.items():
        if any(row.headline for row in result.report.rows):
            names.setdefault((result.release, result.machine), []).append(f"`{name}`")
    return "\n".join(
        f"- {', '.join(each) if len(names) > 1 else 'All'} ran with {release} on {machine}."
        for (release, machine), each in names.items()
    )


def _table(headings: Sequence[str], lines: Iterable[Sequence[str]]) -> str:
    rule = ("---",) * len(headings)
    return "\n".join(f"| {' | '.join(line)} |" for line in (headings, rule, *lines))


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
