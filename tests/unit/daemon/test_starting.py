"""What the start of a scheduler means while another one leads, and for the end of a service."""

from dataclasses import replace

import pytest
from structlog.testing import capture_logs

from holdfast import __version__
from holdfast.core import events as ev
from holdfast.core.records.scheduler_starts import SchedulerStart
from holdfast.core.records.uninstall import UNINSTALLING_PATH
from holdfast.daemon.starting import StandbyLines, announced, check_uninstall, hear
from holdfast.engine.exit import EXIT_BAD_INPUT, EXIT_UNINSTALLING, Fatal
from holdfast.state.store import StoreUnavailable
from tests.unit.core.updates.test_update import FIRST, OURS, SECOND, THEIRS, Service


def said(service: Service, start: SchedulerStart) -> list[str]:
    """The lines of a standby's log once it knows who leads."""
    lines: list[str] = []
    tell = StandbyLines(lambda path: service.store.load().get(path), start, lines.append)
    tell("x leads")
    tell("y leads")
    assert (lines[0], lines[-1]) == ("x leads", "y leads")
    return lines[1:-1]


def test_a_standby_says_what_its_start_means() -> None:
    service = Service().lead(SchedulerStart(OURS, FIRST))
    assert said(service, SchedulerStart(OURS, FIRST)) == []
    (line,) = said(service, SchedulerStart(OURS, SECOND))
    assert "which starts an update" in line
    (line,) = said(service, SchedulerStart(THEIRS, SECOND))
    assert "only a scheduler that has led" in line
    service.order(SECOND)
    (line,) = said(service, SchedulerStart(OURS, FIRST))
    assert "has been updated since" in line


def test_a_standby_waits_also_when_nothing_can_be_read() -> None:
    def peek(path: str) -> None:
        raise StoreUnavailable(path)

    lines: list[str] = []
    StandbyLines(peek, SchedulerStart(OURS, FIRST), lines.append)("x leads")
    assert lines == ["x leads"]
    assert said(Service(), SchedulerStart(OURS, FIRST)) == []


def test_who_leads_hears_of_a_start_it_can_read() -> None:
    heard: list[ev.Event] = []
    start = SchedulerStart(OURS, FIRST, version=3.0)
    node = {"address": "a:1", "version": __version__, "start": announced(start)}
    hear(heard.append, 5.0, node)
    assert heard == [ev.SchedulerStarted(replace(start, since=5.0))]
    heard.clear()
    hear(heard.append, 5.0, {**node, "start": {**announced(start), "config": "read differently"}})
    hear(heard.append, 5.0, {**node, "start": {"scheduler": OURS}})
    hear(heard.append, 5.0, {**node, "start": None})
    hear(heard.append, 5.0, {**node, "version": "9.0.0"})
    assert heard == []


def test_starts_are_not_passed_between_this_release_and_0_2_0() -> None:
    heard: list[ev.Event] = []
    start = SchedulerStart(OURS, FIRST)
    assert "id" not in announced(start)
    with capture_logs() as lines:
        hear(heard.append, 5.0, {"address": "a:1", "start": announced(start)})
    assert heard == []
    assert [(line["scheduler"], "code 14" in line["event"]) for line in lines] == [("a:1", True)]


def test_only_who_led_the_service_uninstalls_it_by_starting() -> None:
    stored = Service().lead(SchedulerStart(OURS, FIRST)).store.load()
    check_uninstall("db", OURS, stored, ordered=True)
    check_uninstall("db", THEIRS, stored, ordered=False)
    with pytest.raises(Fatal, match=r"has never led db.*all data is kept") as refused:
        check_uninstall("db", THEIRS, stored, ordered=True)
    assert refused.value.code == EXIT_BAD_INPUT
    ending = {**stored, UNINSTALLING_PATH: {}}
    check_uninstall("db", THEIRS, ending, ordered=True)
    with pytest.raises(Fatal, match="SDK_UNINSTALL=true") as refused:
        check_uninstall("db", OURS, ending, ordered=False)
    assert refused.value.code == EXIT_UNINSTALLING
