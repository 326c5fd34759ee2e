"""`keep` chooses the backups that the real `restic forget` chooses."""

import random
from datetime import UTC, datetime, timedelta

import pytest

from holdfast.agent.backup.restic import json_in
from holdfast.agent.backup.rules import upkeep
from holdfast.agent.backup.rules.retention import PERIODS, by_policy
from tests.restics import restic, write_snapshot  # noqa: F401
from tests.unit.backup.archive import Archive


@pytest.mark.parametrize("seed", [0, *(pytest.param(n, marks=pytest.mark.slow) for n in (1, 2))])
@pytest.mark.usefixtures("restic")
def test_any_keep_chooses_as_restic_does(tmp_path, monkeypatch, seed):
    """Since 0.16 restic also keeps the oldest one while a count is not used up."""
    monkeypatch.setenv("TZ", "UTC")
    chance, archive = random.Random(seed), Archive(tmp_path)
    time = datetime(2021, 1, 5, tzinfo=UTC)
    for _ in range(80):
        time -= timedelta(minutes=chance.randrange(1, chance.choice([60, 3000, 90_000])))
        write_snapshot(archive.place, archive.key, time)
    backups = upkeep.listed(archive.restic())
    assert len(backups) == 80
    for _ in range(8):
        units = chance.sample(["last", *PERIODS], chance.randint(1, 4))
        keep = {unit: chance.randint(1, 9) for unit in units}
        words = [f"--keep-{unit}={count}" for unit, count in keep.items()]
        words += [] if {"last", "hourly"} & set(keep) else ["--keep-within=7d"]
        (group,) = json_in(archive.restic().run("forget", "--dry-run", "--json", *words))
        theirs, ours = {each["id"] for each in group["keep"]}, by_policy(backups, keep)
        assert {each.id for each in ours} in (theirs, theirs - {backups[0].id}), keep
