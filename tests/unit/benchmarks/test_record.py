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
    for page in (record.PAGE, record.TARGETS):
        (tmp_path / page).write_text(f"before\n{record.BEGIN}\n{record.END}\nafter\n")
    return tmp_path


def put(root, name, release, machine, *rows):
    record.record(root, name, record.Result(Report("sizes", rows), release, machine))


def cells(page):
    lines = [line for line in page.read_text().splitlines() if line.startswith("|")]
    return [[cell.strip() for cell in line.split("|")[1:-1]] for line in lines[2:]]


def test_a_partial_run_replaces_only_its_rows_and_each_names_its_release(root):
    put(root, "moves", "0.1", "the old one", Row("kept", 1, headline=True, note="4 s"))
    put(root, "restart", "0.1", "the old one", Row("replaced", 2, headline=True))
    put(root, "restart", "0.2", "the new one", Row("new", 3, "s", headline=True))
    assert cells(root / record.PAGE) == [
        ["new", "3.00 s", "", "`restart`"],
        ["kept", "1.00 (4 s)", "", "`moves`"],
    ]
    page = (root / record.PAGE).read_text()
    assert "`restart` ran with 0.2 on the new one" in page
    assert "`moves` ran with 0.1 on the old one" in page
    assert page.startswith("before\n")
    assert page.endswith("\nafter\n")


def test_the_manual_has_no_targets_and_compares_only_with_what_users_would_do(root):
    slow = Row("slow", 3, "times as long as rsync", 2, headline=True, note="9 s")
    put(root, "moves", "0.1", "it", slow, Row("detail", 1, "s", 2), Row("no target", 1))
    put(root, "deploy", "0.1", "it", Row("own", 1, "times a floor", 2, headline=True, note="4 s"))
    assert cells(root / record.PAGE) == [
        ["own", "4 s", "", "`deploy`"],
        ["slow", "9 s", "3.00 times as long as rsync", "`moves`"],
    ]
    assert cells(root / record.TARGETS) == [
        ["own", "1.00 times a floor (4 s)", "at most 2", "`deploy`"],
        ["slow", "3.00 times as long as rsync (9 s)", "at most 2: **missed**", "`moves`"],
        ["detail", "1.00 s", "at most 2", "`moves`"],
    ]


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
