"""What svc.yml says of a backup's checks, and which features its reader must know."""

import pytest

from holdfast import releases
from holdfast.service.encode import backup_features
from tests.unit.service.definitions import model

TEXT = """\
name: demo
pods: {db: {count: 2, tasks: {server: {goal: RUNNING, cmd: serve, cpus: 1, kill-signal: SIGINT}}}}
backups: {nightly: {pod: db, to: archive, command: dump, restore: load}}
"""
SERVICE = model(TEXT)


@pytest.mark.parametrize("in_backups", [False, True])
def test_a_backup_requires_the_features_that_are_declared_for_it(monkeypatch, in_backups):
    feature = releases.Feature(4, ("TaskSpec.kill_signal",), in_backups)
    monkeypatch.setattr(releases, "DECLARED", {"signal": feature})
    assert backup_features(SERVICE.pod("db")) == ["signal"] * in_backups


@pytest.mark.parametrize(("text", "seconds"), [("never", -1), ("2h", 7200)])
def test_the_regular_check_has_a_period_or_is_off(text, seconds):
    service = model(TEXT.replace("restore: load", f"restore: load, check-every: {text}"))
    assert service.pod("db").task("backup-nightly").backup.check_every == seconds
