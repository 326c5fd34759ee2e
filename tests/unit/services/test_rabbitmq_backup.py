"""Decisions of services/rabbitmq/rabbitmq_backup.py about backups of different times."""

import json
from pathlib import Path
from types import ModuleType
from typing import Any

import pytest

from tests.unit.services.conftest import Program

NODES = {f"node-{index}": f"rabbit@node-{index}" for index in range(3)}
Volumes = dict[str, dict[str, Any]]


@pytest.fixture
def volumes() -> Volumes:
    """Three volumes, which were backed up in the order of their names."""
    return {
        name: {
            "node": node,
            "copies": [],
            "restoring": False,
            "manifest": {"time": time, "nodes": dict(NODES), "copies": {}},
        }
        for time, (name, node) in enumerate(NODES.items(), 100)
    }


@pytest.fixture
def backup(
    program: Program, volumes: Volumes, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> ModuleType:
    """The program on the volume of node-1."""
    backup = program("rabbitmq", "rabbitmq_backup")
    monkeypatch.chdir(tmp_path)
    monkeypatch.setattr(backup, "all_volumes", lambda: volumes)
    monkeypatch.setattr(backup, "ask", lambda *_question: {})
    backup.DATABASE.mkdir(parents=True)
    backup.NODE.write_text(NODES["node-1"])
    backup.MEMBERS.write_text(str(list(NODES.values())))
    backup.MANIFEST.write_text(json.dumps(volumes["node-1"]["manifest"]))
    return backup


def test_a_slow_clock_does_not_change_the_order(backup: ModuleType, volumes: Volumes) -> None:
    volumes["node-0"]["manifest"] = backup.manifest_of(volumes, now=5)
    assert backup.latest_first(volumes) == ["node-0", "node-2", "node-1"]


def test_no_backup_is_made_while_nodes_change(
    backup: ModuleType, volumes: Volumes, capsys: pytest.CaptureFixture[str]
) -> None:
    backup.write_manifest()
    del volumes["node-2"]
    with pytest.raises(SystemExit):
        backup.write_manifest()
    assert "joining or leaving: rabbit@node-2. No backup was made" in capsys.readouterr().err


def test_no_backup_is_made_that_could_not_be_restored(
    backup: ModuleType, capsys: pytest.CaptureFixture[str]
) -> None:
    backup.FEATURE_FLAGS.write_text("[khepri_db,stream_queue].\n")
    with pytest.raises(SystemExit):
        backup.write_manifest()
    assert "khepri_db is on" in capsys.readouterr().err


def test_a_node_waits_only_for_later_backups(backup: ModuleType, volumes: Volumes) -> None:
    volumes["node-0"]["restoring"] = True
    assert backup.why_wait(volumes) == ""
    volumes["node-2"]["restoring"] = True
    assert "node-2 has a later backup" in backup.why_wait(volumes)


def test_the_latest_node_starts_alone_if_it_has_all_addresses(
    backup: ModuleType, volumes: Volumes, monkeypatch: pytest.MonkeyPatch
) -> None:
    volumes["node-1"]["manifest"]["time"] = 200
    backup.prepare()
    assert backup.FORCE_LOAD.exists()
    monkeypatch.setenv("POD_PEERS", "node-0=10.0.0.5")
    with pytest.raises(SystemExit):
        backup.prepare()


def test_only_copies_of_deleted_queues_are_deleted(
    backup: ModuleType, volumes: Volumes, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(backup.subprocess, "run", lambda *_words, **_options: None)
    kept, deleted = (backup.DATABASE / "quorum/rabbit@node-1" / name for name in "AB")
    for folder in (kept, deleted):
        folder.mkdir(parents=True)
    volumes["node-2"]["manifest"]["copies"]["node-1"] = [str(kept)]
    backup.prepare()
    assert backup.copies() == {str(kept)}
    assert not backup.FORCE_LOAD.exists()


def test_a_replaced_node_becomes_its_successor(backup: ModuleType, volumes: Volumes) -> None:
    (backup.DATABASE / "schema.DAT").touch()
    volumes["node-2"]["manifest"]["nodes"]["node-1"] = "rabbit-17@node-1"
    backup.prepare()
    assert backup.NODE.read_text() == "rabbit-17@node-1"
    assert set(backup.DATABASE.iterdir()) == {backup.MEMBERS, backup.DATABASE / "successor"}


def test_a_backup_of_a_later_release_is_refused(backup, monkeypatch, tmp_path, capsys):
    monkeypatch.setenv("BACKUP_NOTES", str(tmp_path / "notes"))
    monkeypatch.setattr(backup, "write_manifest", lambda: None)
    monkeypatch.setattr(backup, "release", lambda: (3, 10))
    backup.before()
    assert (tmp_path / "notes").read_text() == "VERSION=3.10\n"
    for notes in ({}, {"VERSION": ""}, {"VERSION": "3.9"}, {"VERSION": "3.10"}):
        monkeypatch.setenv("RESTORE_NOTES", json.dumps(notes))
        backup.check_release()
    monkeypatch.setenv("RESTORE_NOTES", json.dumps({"VERSION": "4.0"}))
    with pytest.raises(SystemExit):
        backup.check_release()
    assert "Install 4.0" in capsys.readouterr().err
