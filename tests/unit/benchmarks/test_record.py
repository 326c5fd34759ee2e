"""`--record` replaces the rows of one benchmark, and the page shows what is recorded."""

from xml.etree import ElementTree

import pytest

from benchmarks import record
from benchmarks.report import Report, Row
from benchmarks.runner import PRESENT


@pytest.fixture
def root(tmp_path):
    for folder in ("docs", "benchmarks"):
        (tmp_path / folder).mkdir()
    (tmp_path / record.RESULTS).write_text("{}")
    (tmp_path / record.PAGE).write_text(f"before\n{record.BEGIN}\n{record.END}\nafter\n")
    return tmp_path


def put(root, name, machine, *rows):
    record.record(root, name, record.Result(Report("sizes", rows), machine, 0.1))


def test_a_partial_run_replaces_only_its_rows_and_each_names_its_machine(root):
    put(root, "moves", "the old one", Row("kept", 1, headline=True))
    put(root, "restart", "the old one", Row("replaced", 2, headline=True))
    steps = (Row("step", ms, "ms", headline=True, size=size) for size, ms in ((10, 1), (1000, 3)))
    put(root, "restart", "the new one", *steps, Row("detail", 1, "s", 2), Row("slow", 3, "s", 2))
    page = (root / record.PAGE).read_text()
    lines = [line.split("|")[1:-1] for line in page.splitlines() if line.startswith("|")]
    assert [[cell.strip() for cell in line] for line in lines[2:]] == [
        ["**restart**: sizes", "", "", "A"],
        ["step, at 10 / 1,000", "1.00 / 3.00 ms", "", "A"],
        ["slow", "3.00 s", "2 s: **missed**", "A"],
        ["**moves**: sizes", "", "", "B"],
        ["kept", "1.00", "", "B"],
    ]
    assert "**A**: the new one" in page
    assert "**B**: the old one" in page
    assert "Not recorded: `scale`" in page
    assert page.startswith("before\n")
    assert page.endswith("\nafter\n")


def test_half_the_rate_is_plotted_like_twice_the_time(root):
    values = (("time", "ms", 1, 2), ("rate", "/s", 500, 250), ("a < b", "ms", 7, 7))
    rows = [
        Row(name, value, unit, headline=True, size=size)
        for name, unit, *both in values
        for size, value in zip((10, 100), both, strict=True)
    ]
    put(root, "restart", "machine", *rows)
    lines = ElementTree.parse(root / record.PLOT).findall(".//{*}polyline")
    time, rate, flat = ([float(p.split(",")[1]) for p in e.get("points").split()] for e in lines)
    assert time == rate
    assert time[1] < time[0] == flat[0] == flat[1]


def test_the_page_and_the_plot_show_the_recorded_results():
    for path, text in record.files(PRESENT.source, record.read(PRESENT.source)).items():
        assert (PRESENT.source / path).read_text() == text, "run python -m benchmarks.record"
