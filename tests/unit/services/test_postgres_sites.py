"""The decisions of a standby site of services/postgres, and what it reports."""

import importlib
import json
from contextlib import suppress
from pathlib import Path
from unittest.mock import Mock

import pytest
from wal_rules import PROMOTED, Refused, Switch

from holdfast.service.load import load
from holdfast.service.problems import ServiceError

SVC_YML = Path(__file__).parents[3] / "services/postgres/svc.yml"
WRITER = {"synchronous_mode": "quorum", "holdfast_site": {"archive": "east"}}
STANDBY = {"standby_cluster": {"host": "east"}, "holdfast_site": {"synchronous": True}}
STOPPED = {**STANDBY, "holdfast_site": {"stop_for": {"a": True}, "stopped_at": 90}}


@pytest.fixture
def rules(program):
    return importlib.import_module("standby.rules")


@pytest.fixture
def at(rules):
    """Return a server at a position, after promotions at the positions `forks`."""

    def server(position, *forks, **changed):
        history = [Switch(parent, fork, PROMOTED) for parent, fork in enumerate(forks, 1)]
        return rules.Server("east", "7", False, len(forks) + 1, position, history)._replace(
            **changed
        )

    return server


def test_a_source_without_a_site_password_gives_its_backups_its_class():
    settings = {"BACKUP_TOOL": "pgbackrest", "BACKUP_REPOSITORY": "a", "DATA_CLASS": "personal"}
    (pod,) = load(SVC_YML, settings).pods

    assert any("DATA_CLASS='personal' exec" in task.cmd for task in pod.tasks if task.backup)


def test_no_order_of_commands_and_late_requests_gives_two_writers(rules, at):
    """A command can die anywhere, and its request to stop can arrive at any later time. `proven`
    has the switches for which a command has seen the source stopped."""

    def patched(east, switch, asked):
        return rules.noting(east, stop_for={**rules.site(east).get("stop_for", {}), switch: asked})

    def steps(east, west, begun, proven, ended):
        if rules.must_stop(east):
            yield rules.stopped(east, 90), west, begun, proven, ended
        if rules.may_resume(east):
            yield rules.writing(east), west, begun, proven, ended
        for fresh in "ab"[len(begun) :][:1]:
            with suppress(Refused):
                yield east, rules.switching(west, fresh), [*begun, fresh], proven, ended
        if switch := rules.site(west).get("switch"):
            yield east, rules.cancelling(west), begun, proven, sorted({*ended, switch})
        for switch in begun:
            yield patched(east, switch, True), west, begun, proven, ended
            with suppress(Refused):
                if not rules.stop_obstacle(switch, east, [at(100)]):
                    yield east, west, begun, sorted({*proven, switch}), ended
        for switch in proven:
            with suppress(Refused):
                rules.require_switch(west, switch)
                yield east, rules.writing(west), begun, proven, ended
        for switch in ended:
            yield patched(east, switch, None), west, begun, proven, ended
            yield east, rules.cancelled(west, switch), begun, proven, ended

    seen, writers, open_ = set(), set(), [(WRITER, STANDBY, [], [], [])]
    while open_:
        state = open_.pop()
        if (key := json.dumps(state, sort_keys=True)) not in seen:
            seen.add(key)
            writers.add(tuple(rules.STANDBY not in each for each in state[:2]))
            open_ += steps(*state)
    assert writers == {(True, False), (False, False), (False, True)}


def test_a_site_gets_its_synchronous_mode_back(rules):
    follower = rules.following(rules.following(rules.stopped(WRITER, 90), {}), {"host": "west"})
    assert follower["synchronous_mode"] is False
    assert not rules.may_resume(follower)
    assert rules.writing(follower) == WRITER


def test_a_stop_counts_only_for_its_own_switch(rules, at):
    assert not rules.stop_obstacle("a", STOPPED, [at(100)])
    assert rules.stop_obstacle("a", STOPPED, [at(100), at(100, writes=True)])
    with pytest.raises(Refused, match="another standby"):
        rules.stop_obstacle("a", rules.noting(STOPPED, stop_for={"a": True, "b": True}), [at(100)])


def test_two_members_must_have_all_that_any_server_of_the_source_has(rules, at):
    assert not rules.replay_obstacle(91, [at(100), at(80)], at(100), [at(50), at(100)])
    assert "leader" in rules.replay_obstacle(91, [at(80)], at(90), [at(90)])
    assert "leader" in rules.replay_obstacle(91, [at(100, 70)], at(120), [at(120)])
    assert "second member" in rules.replay_obstacle(91, [at(100)], at(100), [at(99)])


def test_a_site_follows_only_a_source_that_has_all_its_wal(rules, at):
    assert rules.can_follow(STANDBY, at(60), at(200, 70, 150))
    assert not rules.can_follow(STANDBY, at(80), at(200, 70))
    assert not rules.can_follow(STANDBY, at(90, 80), at(200, 70))
    assert not rules.can_follow(STANDBY, at(60), at(200, system="8"))
    assert rules.can_follow(STOPPED, at(100), at(200, 100))
    for twin in (at(200, 70), at(200, 70, 150)):  # both sites were promoted at 70
        assert not rules.can_follow(STOPPED, at(100, 70), twin)


@pytest.mark.parametrize(
    ("theirs", "system", "stops"),
    [(WRITER, "7", True), (STANDBY, "7", False), (WRITER, "8", False)],
)
def test_a_forced_promotion_stops_a_source_between_two_leaders(
    rules, at, monkeypatch, theirs, system, stops
):
    monkeypatch.setenv("ZOOKEEPER", "127.0.0.1:1")
    monkeypatch.setenv("FRAMEWORK_NAME", "postgres")
    switch = importlib.import_module("standby.switch")
    sight = switch.Sight("postgres", STANDBY, at(90), at(100, system=system), "", 0)
    ask, commit = Mock(side_effect=[theirs, Refused("wrong password")]), Mock(return_value="")
    monkeypatch.setattr(switch.source, "settings", ask)
    stubs = {"look": lambda: sight, "replay_rest": lambda own: own, "await_writes": Mock()}
    for name, stub in {**stubs, "commit": commit}.items():
        monkeypatch.setattr(switch, name, stub)
    switch.force()
    assert any(rules.must_stop({rules.SITE: c.args[1]}) for c in ask.call_args_list[1:]) is stops
    commit.assert_called_once()


def test_what_a_site_reports(at):
    report = importlib.import_module("standby.report")

    def told(settings, own, other, silence=""):
        sight = report.Sight("n" * 40, settings, own, other, silence, 5000)
        alerts = list(report.alerts(sight))
        assert all(len(each.text) <= 300 for each in alerts)
        return " ".join(each.text for each in alerts) + report.metrics(sight)

    own, writer = at(100, streams=True, last_commit=1000), at(100, writes=True)
    assert "READ-ONLY standby of east, 0 MB behind\n" in told(STANDBY, own, writer)
    assert told(STANDBY, own, writer).endswith("lag_seconds 0")
    assert "over 16 MB behind" in told(STANDBY, own, at(1 << 30, writes=True))
    assert "gets no changes" in told(STANDBY, at(50), writer)
    assert "WAL that the source lacks" in told(STANDBY, own, at(200, 70, writes=True))
    assert "does not answer" in told(STANDBY, own, None, "timeout")
    assert "lag_bytes" not in told(STANDBY, own, None, "timeout")
    assert "no recent commits" in told(STANDBY, own, None)
    assert "writes were stopped here" in told(STOPPED, own, own)
    assert "TWO SITES" in told(WRITER, writer, writer)
    assert "database of its own" in told(WRITER, writer, at(9, writes=True, system="8"))


@pytest.mark.parametrize(
    ("settings", "told"),
    [
        ("SOURCE_HOSTS=east", "needs a password"),
        ("SOURCE_ARCHIVE=east", "also needs SITE_PASSWORD"),
        ("SITE_PASSWORD=site SOURCE_HOSTS=east", "in SOURCE_CA"),
        ("SITE_PASSWORD=site SOURCE_HOSTS=east SOURCE_SSLMODE=prefer", "always verified"),
        ("SITE_PASSWORD=site STORAGE=ceph", "no second site"),
    ],
)
def test_settings_that_cannot_work_are_refused(settings, told):
    with pytest.raises(ServiceError, match=told):
        load(SVC_YML, dict(each.split("=") for each in settings.split()))


@pytest.mark.parametrize(("holder", "is_made"), [("postgres-0", True), ("postgres-1", False)])
def test_a_change_fails_if_another_member_has_taken_the_lock(program, monkeypatch, holder, is_made):
    monkeypatch.setenv("ZOOKEEPER", "127.0.0.1:1")
    monkeypatch.setenv("FRAMEWORK_NAME", "postgres")
    module = program("postgres", "store")
    store = module.Store()
    monkeypatch.setattr(store, "read", lambda name: module.Record(holder, 0))
    monkeypatch.setattr(store, "_request", lambda *_: (0, bytes(4)))  # the versions are equal
    assert store.swap({"leader": (module.Record("postgres-0", 0), "postgres-0")}) is is_made
