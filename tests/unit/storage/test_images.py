"""Images that were renamed, or have as many snapshots as Linux can attach."""

from dataclasses import replace

import pytest

from holdfast.agent.ceph.rules import manage
from holdfast.agent.ceph.rules import requests as ask
from holdfast.agent.ceph.rules.faults import StorageError
from holdfast.agent.ceph.rules.fence import change_claim
from holdfast.agent.ceph.rules.state import MOST_SNAPSHOTS
from holdfast.core.operator_commands import CommandVerb
from holdfast.core.records.plan import PlanStatus
from holdfast.core.replicated.changes import refreshed_record
from tests.simulation.parts.replicated.storage import Pool
from tests.unit.core.replicated.test_instances import Stored, read
from tests.unit.core.replicated.with_storage import REPLICATED

SCHEDULE = 'storage: fast, snapshots: {schedule: "0 * * * *", keep: 500}'


@pytest.fixture
def world():
    world = Stored(read(REPLICATED.replace("storage: fast", SCHEDULE)), 3)
    world.until(lambda: world.status() is PlanStatus.COMPLETE)
    world.settle()
    (world.id,) = world.pod("node-0").replicated_volume_ids
    world.pool, world.image = Pool(world.cluster), f"holdfast.db.{world.id}"
    return world


def test_a_renamed_image_is_found_by_its_id(world):
    world.cluster.images["put aside"] = world.cluster.images.pop(world.image)
    back = f"`rbd rename '{world.pool.name}/put aside' {world.pool.name}/{world.image}`"
    assert world.pool.image(world.image).displaced == f"its image was renamed. Type {back}"
    world.pool.create(world.image, 512)
    assert f"` and {back}" in world.pool.image(world.image).displaced


def test_at_the_limit_no_snapshot_is_added_and_the_schedule_still_removes(world):
    change_claim(world.pool, world.image, lambda claim: replace(claim, formatted=True))
    for number in range(MOST_SNAPSHOTS):
        world.pool.take_snapshot(world.image, f"auto-{number:03}")
    with pytest.raises(StorageError, match=f"volumes destroy {world.id}@NAME"):
        manage.change(world.pool, "db", ask.TakeSnapshot(world.id, "more"))
    image = manage.change(world.pool, "db", ask.TakeSnapshot(world.id, "auto-000"))

    ledger = world.core.ledger
    seen = ledger.replicas.storages["fast"]
    ledger.replicated.set_storage_state(
        "fast", replace(seen, images=seen.images.set(world.id, image))
    )
    waiting = replace(ledger.replicas.volumes[world.id], take=("auto-next",))
    after = refreshed_record(ledger, waiting, world.now)
    assert (after.take, after.drop) == (waiting.take, tuple(f"auto-00{n}" for n in range(5)))
    assert world.order(CommandVerb.VOLUMES_SNAPSHOT, "node-0", name="more") == 409
    assert "more than 510" in world.answer
