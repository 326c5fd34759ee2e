"""No update takes a volume away from its path in the image, unless the operator names the path."""

from dataclasses import replace

import pytest

from holdfast.service import changes
from holdfast.service.model import MountSpec, PodSpec
from tests.commands import status_of
from tests.simulation.parts.guardrails.images import WITH_IMAGES
from tests.simulation.test_external_volumes import WITH_DATA, Storage, service

DATA = WITH_DATA.volumes[0].path
DB = PodSpec("db", 1, (WITH_DATA,), image="db", mounts=(MountSpec(DATA, "/var/lib/db"),))
MOVED = replace(DB, mounts=(MountSpec(DATA, "/srv/db"),))


def test_a_mount_moves_only_if_its_path_is_named():
    cluster = Storage(DB, features=WITH_IMAGES).deployed()
    answer = cluster.world.order_update(service(MOVED))
    cluster.run(30.0)
    assert status_of(answer.result()) != 200
    assert "remount: [/var/lib/db]" in str(answer.result())
    assert cluster.launches() == 1
    cluster.change(replace(MOVED, remount=("/var/lib/db",)))
    assert cluster.deployed().launches() == 2
    cluster.change(MOVED)
    assert cluster.deployed().launches() == 2


def test_the_planted_bug_that_allows_any_change_of_mounts_is_found(monkeypatch):
    monkeypatch.setattr(changes, "_unmounted", lambda *_: ())
    cluster = Storage(DB, features=WITH_IMAGES).deployed()
    with pytest.raises(AssertionError, match="UNMOUNTED"):
        cluster.change(replace(DB, mounts=()))
