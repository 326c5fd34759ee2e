"""`--against` compares like with like, and says what it cannot compare."""

import sys
from pathlib import Path

import pytest

from benchmarks import against, deadline, printed
from benchmarks.catalog import OTHER_PYTHON
from benchmarks.ending import Failed
from benchmarks.report import Report, Row
from benchmarks.runner import PRESENT, Checkout, Options, measure

FULL = Options(tiny=False, arguments={}, waits=False)
PRINTED = """\
Best of 5 tries; Holdfast 0.1.0, 2 cores (some), load 0.1 at the start.

| CPU of one event | 100 pods  | 10,000 pods | most / first |
| ---------------- | --------- | ----------- | ------------ |
| status, all runs | 0.0950 ms | 1.10 ms     | 11.6         |

| what                             | measured | limit |        |
| -------------------------------- | -------- | ----- | ------ |
| 3,000 agents: instances a second | 1150     |       |        |
| the same, worst round            | 11.2 s   | 11 s  | MISSED |
| from then on, median             | 1.20 s   |       |        |
| the same, worst round            | 1.40 s   | 0.5 s | MISSED |
"""


def test_the_tables_of_earlier_releases_are_read():
    assert printed.read(PRINTED) == Report(
        "Best of 5 tries",
        [
            Row("status, all runs", 0.095, "ms", size=100),
            Row("status, all runs", 1.1, "ms", size=10_000),
            Row("instances a second", 1150, size=3_000),
            Row("end of the session to first launch, median", 1.2, "s"),
        ],
    )


def test_both_go_first_in_turn():
    numbers = iter(range(6))
    assert against.in_turns(numbers.__next__, numbers.__next__, 3) == ([0, 3, 4], [1, 2, 5])


def test_rows_are_compared_by_name_and_size_in_one_unit():
    here = [Report("", [Row("step", ms, "ms", size=10), Row("new", 1)]) for ms in (100, 300)]
    there = [Report("", [Row("step", 9, "s", size=20), Row("step", 0.4, "s", size=10)])] * 2
    table, *notes = against.ratios(here, there, "abc").split("\n\n")
    (line,) = table.splitlines()[2:]
    cells = [cell.strip() for cell in line.split("|")[1:-1]]
    assert cells == ["step, at 10", "200 ms", "400 ms", "0.500", "0.250, 0.750"]
    assert notes == ["Measured only here: new.", "Measured only on abc: step, at 20."]


@pytest.mark.parametrize(
    ("other", "why"), [(Row("other", 1, "s"), "none of these rows"), (Row("a", 1, "MB"), "in MB")]
)
def test_what_is_not_comparable_gets_no_ratio(other, why):
    with pytest.raises(Failed, match=why):
        against.ratios([Report("", [Row("a", 1, "s")])], [Report("", [other])], "abc")


def test_a_commit_runs_its_own_benchmark_unless_it_is_measured_from_outside(tmp_path, monkeypatch):
    started = []

    def run(command, _seconds, folder, environment, output=None):
        started.append((command[0], folder, environment[OTHER_PYTHON]))
        if output:
            output.write(PRINTED.encode())
            return 1
        Path(command[-1]).write_text('{"about": "", "rows": []}')
        return 0

    monkeypatch.setattr(deadline, "run", run)
    (tmp_path / "benchmarks").mkdir()
    (tmp_path / "benchmarks/restart.py").touch()
    other = Checkout(tmp_path, Path("/other/python"))
    assert measure("restart", FULL, other) == printed.read(PRINTED), "a missed limit is no failure"
    measure("moves", FULL, other)
    assert started == [
        ("/other/python", tmp_path, "/other/python"),
        (sys.executable, PRESENT.source, "/other/python"),
    ]
    with pytest.raises(Failed, match="abc cannot be measured: the commit lacks this benchmark"):
        against.compare("matching", FULL, "abc", other, turns=1)
