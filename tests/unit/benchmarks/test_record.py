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


def put(root, name, release, machine, *rows):
    record.record(root, name, record.Result(Report("sizes", rows), release, machine))


def test_a_partial_run_replaces_only_its_rows_and_each_names_its_release(root):
    put(root, "moves", "0.1", "the old one", Row("kept", 1, headline=True, note="4 s"))
    put(root, "restart", "0.1", "the old one", Row("replaced", 2, headline=True))
    put(root, "restart", "0.2", "the new one", Row("detail", 1, "s", 2), Row("slow", 3, "s", 2))
    page = (root / record.PAGE).read_text()
    lines = [line.split("|")[1:-1] for line in page.splitlines() if line.startswith("|")]
    assert [[cell.strip() for cell in line] for line in lines[2:]] == [
        ["slow", "3.00 s", "at most 2: **missed**", "`restart`", "0.2"],
        ["kept", "1.00 (4 s)", "", "`moves`", "0.1"],
    ]
    assert "`restart` ran on the new one" in page
    assert "`moves` ran on the old one" in page
    assert page.startswith("before\n")
    assert page.endswith("\nafter\n")


def test_a_falling_rate_is_plotted_as_a_rising_time(root):
    rows = [
        Row(name, value, "/s", size=size)
        for name, *both in (("falls", 500, 250), ("a < b", 7, 7))
        for size, value in zip((10, 100), both, strict=True)
    ]
    put(root, "scale", "0.1", "machine", *rows)
    lines = ElementTree.parse(root / record.PLOT).findall(".//{*}polyline")
    time, flat = ([float(p.split(",")[1]) for p in e.get("points").split()] for e in lines)
    assert time[1] < time[0] == flat[0] == flat[1]


def test_the_page_and_the_plot_show_the_recorded_results():
    for path, text in record.files(PRESENT.source, record.read(PRESENT.source)).items():
        assert (PRESENT.source / path).read_text() == text, "run python -m benchmarks.record"
