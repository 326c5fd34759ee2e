"""Backups that this release cannot read are neither chosen nor removed."""

import pytest

from holdfast import releases
from holdfast.backup.agent.snapshots import REPORT, expired, seconds, to_remove, why_unsupported
from holdfast.backup.choice import CannotRestore, backups_of_all, first_sources
from holdfast.backup.restic import Backup, Found
from holdfast.service.encode import backup_features
from tests.unit.service.definitions import model

SERVICE = model(
    """\
name: demo
pods: {db: {count: 2, tasks: {server: {goal: RUNNING, cmd: serve, cpus: 1, kill-signal: SIGINT}}}}
backups: {nightly: {pod: db, to: archive, command: dump, restore: load}}
"""
)
LATER = "requires=teleport"


def snapshot(day, *tags):
    time = f"2026-01-{day:02}T00:00:00Z"
    return {"id": f"id{day}", "short_id": f"id{day}", "time": time, "tags": ["nightly", *tags]}


@pytest.mark.parametrize(
    ("tags", "words"),
    [
        ((), ""),
        (("format=3", "requires=fenced", "mine=1"), ""),
        (("format=3", LATER), "requires teleport,"),
        (("format=99",), "has format 99,"),
        (("format=x",), "has format x,"),
    ],
)
def test_what_is_unsupported(tags, words):
    why = why_unsupported(snapshot(1, *tags))
    assert words in why
    assert bool(why) == bool(words)


def test_keep_removes_none_of_them_and_does_not_count_them():
    known = [snapshot(1, LATER), snapshot(2), snapshot(3), snapshot(4, LATER), snapshot(5)]
    assert to_remove(known, ["id1", "id2", "id3"]) == ["id2"]  # two are to be kept


def test_those_of_a_former_member_stay_with_their_reports():
    known = [snapshot(1, LATER), snapshot(2, REPORT, "id1"), snapshot(3), snapshot(5)]
    assert expired(known, seconds(snapshot(4)["time"])) == ["id3"]


def test_no_instance_begins_with_one():
    good = Backup("aaaa", "nightly", "db-0", 1.0, "archive")
    later = Backup("bbbb", "nightly", "db-1", 2.0, "archive", unsupported="it requires teleport")
    found = Found((later, good))
    with pytest.raises(CannotRestore, match="teleport"):
        backups_of_all(SERVICE.pod("db"), good, found)
    for given in ("aaaa", "bbbb"):
        with pytest.raises(CannotRestore, match="teleport"):
            first_sources(SERVICE, given, "", lambda service, made_by: found, 10.0)


@pytest.mark.parametrize("in_backups", [False, True])
def test_a_backup_requires_the_features_that_are_declared_for_it(monkeypatch, in_backups):
    feature = releases.Feature(4, ("TaskSpec.kill_signal",), in_backups)
    monkeypatch.setattr(releases, "DECLARED", {"signal": feature})
    assert backup_features(SERVICE.pod("db")) == ["signal"] * in_backups
