"""Keeps the recorded results, and writes the table and the plot of docs/benchmarks.md from them.

`python -m benchmarks.record` writes both again without measuring.
"""

import dataclasses
import json
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass
from pathlib import Path
from string import ascii_uppercase

from benchmarks import plot
from benchmarks.catalog import BENCHMARKS
from benchmarks.ending import Failed
from benchmarks.report import Report, Row, shown, table
from benchmarks.runner import PRESENT

RESULTS, PAGE, PLOT = "benchmarks/results.json", "docs/benchmarks.md", "docs/benchmarks.svg"
BEGIN, END = "<!-- written by `python -m benchmarks --record` -->", "<!-- end of the results -->"


@dataclass(frozen=True, slots=True)
class Result:
    """A report, the version and machine it is from, and the machine's load before the run."""

    report: Report
    machine: str
    load: float


def record(root: Path, name: str, result: Result) -> None:
    """Replace the rows of one benchmark. Its headlines are kept, and all that missed a limit."""
    rows = [row for row in result.report.rows if row.headline or row.missed]
    kept = dataclasses.replace(result, report=Report(result.report.about, rows))
    write(root, read(root) | {name: kept})


def write(root: Path, results: Mapping[str, Result]) -> None:
    """Write the results, the table and the plot."""
    for path, text in files(root, {n: results[n] for n in BENCHMARKS if n in results}).items():
        (root / path).write_text(text)


def read(root: Path) -> dict[str, Result]:
    """Return the recorded results by benchmark."""
    return {
        name: Result(Report.from_json(each["report"]), each["machine"], each["load"])
        for name, each in json.loads((root / RESULTS).read_text()).items()
    }


def files(root: Path, results: Mapping[str, Result]) -> dict[str, str]:
    """Return the text of each file that shows these results."""
    before, _, rest = (root / PAGE).read_text().partition(BEGIN)
    _, end, after = rest.partition(END)
    if not end:
        raise Failed(f"{PAGE} lacks the line {BEGIN} or {END}; nothing was recorded")
    lines = (f'"{name}": {json.dumps(dataclasses.asdict(each))}' for name, each in results.items())
    curves = {name: _curves(each.report.rows) for name, each in results.items()}
    return {
        RESULTS: "{\n" + ",\n".join(lines) + "\n}\n",
        PAGE: f"{before}{BEGIN}\n\n{_table(results)}\n\n{END}{after}",
        PLOT: plot.svg({name: found for name, found in curves.items() if found}),
    }


def _table(results: Mapping[str, Result]) -> str:
    machines = dict.fromkeys(each.machine for each in results.values())
    letters = dict(zip(machines, ascii_uppercase, strict=False))
    lines = []
    for name, result in results.items():
        lines.append((f"**{name}**: {result.report.about}", "", "", letters[result.machine]))
        lines += [(*cells, letters[result.machine]) for cells in _cells(result.report.rows)]
    parts = [table(("what", "measured", "limit", "on"), lines), ""]
    for machine, letter in letters.items():
        load = max(each.load for each in results.values() if each.machine == machine)
        parts.append(f"- **{letter}**: {machine}; load at most {load:.1f} before the run.")
    if missing := [f"`{name}`" for name in BENCHMARKS if name not in results]:
        parts.append(f"- Not recorded: {', '.join(missing)}.")
    return "\n".join(parts)


def _cells(rows: Sequence[Row]) -> Iterator[tuple[str, str, str]]:
    """Yield one line for each name, with all of its sizes."""
    for name, same in _by_name(rows).items():
        sizes = " / ".join(f"{row.size:,}" for row in same if row.size is not None)
        values = " / ".join(shown(row.value) for row in same)
        limits = " / ".join(dict.fromkeys(row.bound for row in same if row.bound))
        missed = ": **missed**" if any(row.missed for row in same) else ""
        label = f"{name}, at {sizes}" if sizes else name
        yield label, f"{values} {same[0].unit}".strip(), limits + missed


def _curves(rows: Sequence[Row]) -> dict[str, plot.Curve]:
    """Return for each name the cost at each size, in times of that at the smallest."""
    sized = (row for row in rows if row.headline and row.size and row.value > 0)
    curves: dict[str, plot.Curve] = {}
    for name, same in _by_name(list(sized)).items():
        costs = sorted(
            (r.size or 0, 1 / r.value if r.unit.endswith("/s") else r.value) for r in same
        )
        if len(costs) > 1:
            curves[name] = [(size, cost / costs[0][1]) for size, cost in costs]
    return curves


def _by_name(rows: Sequence[Row]) -> dict[str, list[Row]]:
    found: dict[str, list[Row]] = {}
    for row in rows:
        found.setdefault(row.name, []).append(row)
    return found


if __name__ == "__main__":
    write(PRESENT.source, read(PRESENT.source))
