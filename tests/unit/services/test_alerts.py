"""services/shared/alerts.py: when a fault becomes a warning, and when it ends."""

from types import SimpleNamespace
from unittest.mock import Mock
from urllib.error import URLError

import pytest

from tests.cluster.running_service import wait_until


@pytest.fixture
def alerts(program):
    return program("shared", "alerts")


def test_a_fault_warns_after_its_grace_time_without_a_break(alerts):
    fault = [alerts.Alert("full", "it is\nfull", 20)]
    lookout = alerts.Lookout(Mock(side_effect=[fault, [], fault, fault, fault, []]))
    told = [lookout.warnings(now) for now in (0, 15, 20, 39, 40, 45)]
    assert told == [[], [], [], [], ["it is full"], []]


def test_a_new_leader_goes_on_with_a_warning_at_once(alerts):
    fault = alerts.Alert("dead", "a voter is dead", 20, tells=False)
    lookout = alerts.Lookout(Mock(side_effect=[[fault], [fault], [fault._replace(tells=True)]]))
    assert [lookout.warnings(now) for now in (0, 30, 35)] == [[], [], ["a voter is dead"]]


def test_a_warning_outlasts_a_short_silence_of_the_server(alerts):
    fault = [alerts.Alert("full", "full", 10)]
    lookout = alerts.Lookout(Mock(side_effect=[fault, fault, TimeoutError, TimeoutError, fault]))
    assert [lookout.warnings(now) for now in (0, 10, 60, 80, 85)] == [
        [],
        ["full"],
        ["full"],
        [],
        [],
    ]


@pytest.mark.parametrize("error", [KeyError("mem_alarm"), URLError(TimeoutError())])
def test_a_look_that_keeps_failing_is_a_warning_and_hides_no_other(alerts, capsys, error):
    def look():
        yield alerts.Alert("full", "full", 10)
        raise error

    lookout = alerts.Lookout(look)
    assert [lookout.warnings(now) for now in (0, 10)] == [[], ["full"]]
    full, blind = lookout.warnings(300)
    assert full == "full"
    assert f"not watched: {error!r}" in blind
    assert capsys.readouterr().err.count("Traceback") == 1


@pytest.mark.parametrize("error", [FileNotFoundError(), URLError(ConnectionRefusedError())])
def test_a_server_may_start_for_hours(alerts, error):
    lookout = alerts.Lookout(Mock(side_effect=error))
    assert lookout.warnings(0) == lookout.warnings(10_000) == []


def test_growth_is_that_of_the_last_seconds_and_since_a_restart(alerts, monkeypatch):
    clock = Mock(side_effect=[0, 30, 70, 80, 90])
    monkeypatch.setattr(alerts, "time", SimpleNamespace(monotonic=clock))
    growth = alerts.Growth(60)
    assert [growth.of("n", value) for value in (100, 105, 106, 2, 3)] == [0, 5, 1, 0, 1]


def test_the_warnings_of_an_earlier_start_are_dropped(alerts, monkeypatch, tmp_path):
    monkeypatch.setattr(alerts, "FILE", tmp_path / "warnings")
    alerts.FILE.write_text("former")
    alerts.start(list, every=1e6)
    assert not alerts.FILE.exists()
    alerts.start(lambda: [alerts.Alert("full", "full", 0)], every=1e6)
    wait_until("it is written", alerts.FILE.exists)
    assert alerts.FILE.read_text() == "holdfast-warning: full\n"


def test_files_that_are_gone_are_named(alerts, tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    (tmp_path / "1.wal").touch()
    assert list(alerts.of_files("*.wal")) == []
    (found,) = alerts.of_files("*.wal", "db")
    assert found.text.startswith("db is GONE")
