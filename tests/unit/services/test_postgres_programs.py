"""A member of services/postgres runs only programs that fit its data, and keeps whole data."""

import pytest
from wal_rules import Refused

from holdfast import ready_made
from holdfast.service.changes import refusals
from holdfast.service.load import load
from holdfast.service.problems import ServiceError
from tests.unit.services.test_released_definitions import loaded, released, today


@pytest.fixture
def programs(program, monkeypatch, tmp_path):
    """Versions 14, 15 and 18 are installed, and 15 runs."""
    monkeypatch.chdir(tmp_path)
    for major in ("14", "15", "18"):
        (tmp_path / major).mkdir()
        (tmp_path / major / "postgres").write_text(
            f"#!/bin/sh\ntouch has-run\necho 'postgres (PostgreSQL) {major}beta1'\n"
        )
        (tmp_path / major / "postgres").chmod(0o755)
    (tmp_path / "PG_VERSION").write_text("15\n")
    monkeypatch.setenv("POSTGRES_BIN", str(tmp_path / "15"))
    return program("postgres", "programs")


@pytest.mark.parametrize(
    ("query", "told"),
    [
        ({}, ""),
        ({"programs": "15"}, ""),
        ({"programs": "18", "former": "15"}, ""),
        ({"programs": "18"}, "to upgrade, also set UPGRADE_FROM to the programs of 15"),
        ({"programs": "18", "former": "14"}, "to upgrade, also set UPGRADE_FROM"),
        ({"programs": "14"}, "set POSTGRES_BIN to the programs of 15"),
        ({"programs": "15.10"}, ""),
        ({"programs": "18.6", "former": "15"}, ""),
        ({"programs": "18.6", "former": "15.10"}, ""),
        ({"programs": "18.6"}, "POSTGRES_VERSION has 18: to upgrade, also set UPGRADE_FROM"),
        ({"programs": "19", "former": "15"}, "no programs of PostgreSQL in 19"),
    ],
)
def test_the_disruption_check_reads_the_version_and_runs_nothing(programs, tmp_path, query, told):
    found = programs.obstacle(query, tmp_path)
    assert (told in found, bool(found)) == (True, bool(told))
    assert not (tmp_path / "has-run").exists()


def test_a_backup_gets_the_programs_of_its_version(programs, monkeypatch, tmp_path):
    monkeypatch.setenv("UPGRADE_TO", str(tmp_path / "18"))
    with pytest.raises(Refused, match=r"backup is of PostgreSQL 14.*Set UPGRADE_FROM"):
        programs.use_for_backup(14)
    monkeypatch.setenv("UPGRADE_FROM", str(tmp_path / "14"))
    for major in (14, 18):
        programs.use_for_backup(major)
        assert programs.os.environ["POSTGRES_BIN"] == str(tmp_path / str(major))


def test_a_restore_is_refused_where_a_locale_of_the_backup_is_missing(program, monkeypatch):
    monkeypatch.setenv("RESTORE_NOTES", '{"LOCALES": "C xx_YY.UTF-8"}')
    with pytest.raises(Refused, match="this agent has no locale xx_YY"):
        program("postgres", "backups").check("")


def test_the_latest_time_is_the_backup_only_if_its_service_had_no_archive(program, monkeypatch):
    backups = program("postgres", "backups")
    monkeypatch.setenv("RESTORE_NOTES", '{"WITHOUT_ARCHIVE": "yes"}')
    assert backups.reachable_time("latest") == ""
    with pytest.raises(Refused, match="there is no WAL archive"):
        backups.reachable_time("2026-11-24T07:30:00+00:00")
    monkeypatch.setenv("RESTORE_NOTES", "{}")
    with pytest.raises(Refused, match="there is no WAL archive"):
        backups.reachable_time("latest")


def test_a_single_server_is_not_upgraded():
    with pytest.raises(ServiceError, match="with STORAGE cannot be upgraded in place"):
        load(ready_made.SERVICES / "postgres/svc.yml", {"STORAGE": "a", "UPGRADE_FROM": "/15"})


@pytest.mark.parametrize(
    ("files", "stays"),
    [
        ("../copying backup_label", False),
        ("../copying pg_wal/1", False),
        ("../copying backup_label global/pg_control", False),
        ("../copying backup_label global/pg_control standby.signal", True),
        ("../copying global/pg_control", True),
        ("backup_label global/pg_control", True),
        ("base/1", True),
    ],
)
def test_only_half_a_copy_of_the_leader_is_removed(program, monkeypatch, tmp_path, files, stays):
    monkeypatch.chdir(tmp_path)
    member = program("postgres", "member")
    member.DATABASE.mkdir(parents=True)
    for name in files.split():
        (member.DATABASE / name).parent.mkdir(exist_ok=True)
        (member.DATABASE / name).touch()
    member.drop_interrupted_copy()
    assert member.DATABASE.exists() is stays


@pytest.mark.parametrize(
    ("zones", "synchronous", "better"),
    [
        ("aab", "1", ["node-2"]),
        ("aaab", "2", ["node-3"]),
        ("aab", "2", []),
        ("abc", "1", []),
        ("aaa", "1", []),
        ("aa-", "1", []),
    ],
)
def test_a_standby_makes_way_only_for_one_in_another_zone(program, zones, synchronous, better):
    """This member is node-1, and node-0 leads."""
    tags = ({} if zone == "-" else {"zone": zone} for zone in zones)
    members = {f"node-{index}": {"tags": each} for index, each in enumerate(tags)}
    found = program("postgres", "adjust").better_standbys(
        members, "node-0", [f"node-{synchronous}"]
    )
    assert found == better


@pytest.mark.parametrize("given", [{}, {"STORAGE": "a"}, {"POSTGRES_BIN": "/opt/18/bin"}])
def test_a_service_of_an_earlier_definition_keeps_its_programs_and_volumes(given):
    before = loaded(released("postgres"), "postgres", given)
    now = loaded(today("postgres"), "postgres", given)
    assert not refusals(before, now)
    (was,), (task,) = before.pods[0].tasks, now.pods[0].tasks
    for key in ("cmd", "env", "cpus", "memory_mb", "volumes", "health_check"):
        assert getattr(task, key) == getattr(was, key), key
