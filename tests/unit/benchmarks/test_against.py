"""`--against` compares like with like, and says what it cannot compare."""

import sys
from pathlib import Path

import pytest

from benchmarks import against, deadline
from benchmarks.catalog import OTHER_PYTHON
from benchmarks.ending import Failed
from benchmarks.report import Report, Row
from benchmarks.runner import PRESENT, Checkout, Options, measure
from benchmarks.turns import in_turns

FULL = Options(tiny=False, arguments={}, waits=False)


def test_both_go_first_in_turn():
    numbers = iter(range(6))
    assert in_turns([numbers.__next__] * 2, 3) == [[0, 3, 4], [1, 2, 5]]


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

    def run(command, _seconds, folder, environment):
        started.append((command[0], folder, environment[OTHER_PYTHON]))
        Path(command[-1]).write_text('{"about": "", "rows": []}')
        return 0

    monkeypatch.setattr(deadline, "run", run)
    (tmp_path / "benchmarks").mkdir()
    (tmp_path / "benchmarks/restart.py").touch()
    other = Checkout(tmp_path, Path("/other/python"))
    with pytest.raises(Failed, match="write no report"):
        measure("restart", FULL, other)
    (tmp_path / "benchmarks/child.py").touch()
    measure("restart", FULL, other)
    measure("moves", FULL, other)
    assert started == [
        ("/other/python", tmp_path, "/other/python"),
        (sys.executable, PRESENT.source, "/other/python"),
    ]
    with pytest.raises(Failed, match="abc cannot be measured: the commit lacks this benchmark"):
        against.compare("matching", FULL, "abc", other, turns=1)
