"""The report of drills as JUnit's XML and as a page."""

import re
from dataclasses import replace
from xml.etree import ElementTree

import pytest
from axe_core_python.selenium import Axe

from holdfast.core.records.drills import TimelineEntry, TimelineEntryKind, WriteRange
from holdfast_cli.operate.drills import words
from holdfast_cli.operate.drills.junit import as_junit
from holdfast_cli.operate.drills.page import as_page
from holdfast_cli.operate.drills.plot import plot, rates
from holdfast_cli.operate.drills.report import by_drill, report_of
from tests.chromium import Page, driving
from tests.unit.api.pictures import Source
from tests.unit.api.serving import serving, single_app
from tests.unit.cli.drills.runs import EVIL, body, failed, passed, running, stopped, with_drills

SKIPPED = [{"drill": "power-cut", "obstacle": "impossible", "message": EVIL}]


def mixed():
    evil = replace(failed(number=2, text=EVIL), words=EVIL, by=EVIL)
    runs = passed(), evil, stopped("kill-task", 3), running("kill-task", 4)
    return report_of("db", [body(each) for each in runs], SKIPPED)


def test_what_is_unknown_is_never_a_zero():
    report = report_of("db", [body(stopped())])
    assert words.row(report["runs"][0])[3:] == 5 * ("unknown",)
    assert next(by_drill(report))[5:] == 5 * ("unknown",)
    assert (report["totals"]["lost"], report["result"]) == (None, "incomplete")
    assert report["summary"].endswith("780 writes acknowledged, 780 not read back.")


def test_junit_has_a_case_for_each_run_and_counts_them():
    suite = ElementTree.fromstring(as_junit(mixed())).find("testsuite")
    cases = [(c.get("name"), [e.tag for e in c if e.tag != "system-out"]) for c in suite[1:]]
    assert cases == [
        ("freeze-task", []),
        ("freeze-task #2", ["failure"]),
        ("kill-task", ["skipped"]),
        ("kill-task #2", ["error"]),
        ("power-cut", ["skipped"]),
    ]
    assert [suite.get(key) for key in ("tests", "failures", "errors", "skipped")] == list("5112")
    assert "lost: 1000040-1000060" in suite.find("testcase/failure").text


def test_junit_fails_a_build_in_which_nothing_has_run():
    assert ElementTree.fromstring(as_junit(report_of("db", [], SKIPPED))).get("errors") == "1"


def test_the_page_escapes_all_text_and_loads_nothing():
    page = as_page(mixed())
    assert page.count("&lt;script&gt;") >= 6
    assert not re.search(r"<script|<link|<img|url\(|src=|href=\"[^#]|[\x00\x1b]", page)


def test_the_plot_has_the_fault_the_gap_the_loss_and_the_marks():
    svg = ElementTree.fromstring(plot(body(failed())))
    left = {
        each.get("class"): float(re.match(r"M([\d.]+)", each.get("d"))[1])
        for each in svg.findall("path")
    }
    marks = {each.find("text").text: float(each.find("text").get("x")) for each in svg.iter("g")}
    assert left["writes"] < left["lost"] < left["fault"] == left["gap"] < marks["noticed"]
    in_order = ["fault", "noticed", "told", "leader change", "well", "failed"]
    assert sorted(marks, key=marks.get) == in_order


def test_a_kill_is_a_moment_and_a_fault_that_was_not_undone_lasts_to_the_end():
    def width(**changes):
        svg = ElementTree.fromstring(plot(body(replace(passed(), undone_at=None, **changes))))
        return float(re.search(r"h([\d.]+)", svg.find("path[@class='fault']").get("d"))[1])

    assert (width(), width(deadline=passed().began + 120)) == (2.0, 680.0)


def test_the_curve_has_each_write_once():
    written = [
        {"first": 1, "last": 40, "began": 0.5, "ended": 2.5},
        {"first": 50, "last": 50, "began": 4.0, "ended": 4.0},
        {"first": 60, "last": 60, "began": -1.0, "ended": -1.0},
    ]
    assert rates(written, 0.0, 1.0, 4) == pytest.approx([11, 20, 10, 1])


def test_the_page_of_a_soak_begins_with_a_summary_and_stays_small():
    runs = [body(passed(("kill-task", "freeze-task")[n % 2], n)) for n in range(299)]
    page = as_page(report_of("db", [*runs, body(failed(number=299))]))
    assert page.index("By drill") < page.index("<svg")
    assert (page.count("<svg"), len(page) < 150_000) == (2, True)
    assert re.search(r'<section id="run-(\w+)"', page)[1] == f"{299:012x}"


def test_the_plot_of_a_long_run_stays_small():
    run = passed()
    many = tuple(WriteRange(n, n, run.began + n, run.began + n) for n in range(5000))
    leaders = tuple(
        TimelineEntry(run.began + n, TimelineEntryKind.LEADER, "x") for n in range(1000)
    )
    writers = (replace(run.writers[0], acknowledged=many),)
    assert len(plot(body(replace(run, writers=writers, timeline=leaders)))) < 12_000


@pytest.mark.long
def test_a_browser_shows_the_report_and_the_last_drill(tmp_path):
    (file := tmp_path / "report.html").write_text(as_page(mixed()))
    with driving() as browser:
        papers = set()
        for scheme in ("light", "dark"):
            features = [{"name": "prefers-color-scheme", "value": scheme}]
            browser.execute_cdp_cmd("Emulation.setEmulatedMedia", {"features": features})
            browser.get(file.as_uri())
            papers.add(browser.execute_script("return getComputedStyle(document.body).background"))
            found = Axe().run(browser)["violations"]
            assert not [(one["id"], one["nodes"][0]["html"]) for one in found]
        assert len(papers) == 2
        assert "<script>alert(1)</script>" in Page(browser, "").text
        assert browser.execute_script("return document.scripts.length") == 0
        with serving(single_app(Source(with_drills(failed(), running("kill-task", 2))))) as url:
            page = Page(browser, url)
            page.open()
            page.see("Last drill: freeze-task", "FAILED", "21 lost", "Drill under way", "kill-task")
