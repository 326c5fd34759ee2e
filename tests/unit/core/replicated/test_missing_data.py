"""Nothing promises data that the storage does not show, and nothing stops for such data."""

from dataclasses import replace

import pytest

from holdfast.agent.ceph.rules.claim import image_name
from holdfast.agent.ceph.rules.faults import Fault
from holdfast.api.routes.volume_list import replicated_volumes
from holdfast.core import events as ev
from holdfast.core.conditions.codes import ConditionCode
from holdfast.core.conditions.summary import all_conditions
from holdfast.core.operator_commands import CommandVerb
from holdfast.service.model import GrowthRule
from holdfast_executor.contract.volume_use import VolumeUse
from tests.unit.core.replicated import with_storage
from tests.unit.core.replicated.test_instances import read
from tests.unit.core.replicated.test_lost_restores import deployed, reason

POD = "node-0"


@pytest.fixture
def world():
    world = deployed(read())
    assert world.order(CommandVerb.VOLUMES_SNAPSHOT, POD, name="b") == 200
    world.settle(3).forget()
    return world


def own(world):
    (id_,) = world.pod(POD).replicated_volume_ids
    return id_, world.cluster.images[image_name(world.name, id_)]


def shown(world):
    return {each.code: each for each in all_conditions(world.core.view(world.now))}


@pytest.mark.parametrize("force", [False, True])
def test_no_instance_stops_for_a_snapshot_that_has_just_gone(world, force):
    id_, image = own(world)
    del image.snapshots["b"]
    assert world.order(CommandVerb.VOLUMES_RESTORE, f"{id_}@b", force=force) == 404
    assert not world.settle().killed


def test_no_instance_stops_for_a_volume_that_has_just_gone(world):
    id_, image = own(world)
    world.replace(POD)
    world.forget()
    del world.cluster.images[image.name]
    assert world.order(CommandVerb.VOLUMES_RESTORE, id_) == 409
    assert "does not exist" in world.answer
    assert not world.settle().killed


def test_a_copy_that_cannot_be_made_has_a_way_back_and_is_not_offered(world, monkeypatch):
    (id_, image), carried_out = own(world), with_storage.carried_out

    def answer(pool, question):
        if hasattr(question.request, "source"):
            image.snapshots.clear()
        return carried_out(pool, question)

    monkeypatch.setattr(with_storage, "carried_out", answer)
    assert world.order(CommandVerb.VOLUMES_RESTORE, f"{id_}@b") == 200
    (never,) = world.settle(40).pod(POD).replicated_volume_ids
    for text in (reason(world, POD), shown(world)[ConditionCode.VOLUME_CHANGE_FAILS].text):
        assert "exists, but has no snapshot b" in text
        assert f"`holdfast volumes restore {id_}`" in text
    assert world.order(CommandVerb.VOLUMES_RESTORE, id_) == 200
    assert never not in world.answer
    listed = {v["id"]: v for v in replicated_volumes(world.core.view(world.now), world.now)}
    assert listed[never]["state"] == "missing"
    assert world.order(CommandVerb.VOLUMES_DESTROY, never) == 200
    world.until(lambda: never not in world.core.ledger.replicas.volumes)


@pytest.mark.parametrize("refuses", [False, True], ids=["image deleted", "pool deleted"])
def test_lost_data_is_not_promised(world, monkeypatch, refuses):
    def refusal(pool, question):
        return ev.StorageAnswered(question.id, question.service, None, Fault.REFUSED, "no pool")

    assert world.order(CommandVerb.POD_FAILOVER, POD, force=True) == 200
    del world.cluster.images[own(world)[1].name]
    if refuses:
        monkeypatch.setattr(with_storage, "carried_out", refusal)
    for _ in range(5):
        world.step(after=21)
    found = shown(world).values()
    assert any(each.subject.name == POD for each in found)
    assert not [each for each in found if "kept" in each.data]
    assert world.order(CommandVerb.POD_REPLACE, POD, force=True, empty=(POD,)) == 200
    assert "is kept" not in world.answer
    assert ("volumes restore" in world.answer) == refuses


@pytest.mark.parametrize(("free", "grows"), [(0.0, True), (100.0, False)])
def test_the_rule_goes_by_what_is_left_of_a_small_volume(free, grows):
    spec = read()
    volume = replace(spec.pods[0].replicated_volumes[0], grow=GrowthRule(2000, above=90))
    world = deployed(replace(spec, pods=(replace(spec.pods[0], replicated_volumes=(volume,)),)))
    ledger, (id_, _) = world.core.ledger, own(world)
    ledger.observed.volume_use = ledger.observed.volume_use.set(
        id_, VolumeUse(448 - free, 448, free)
    )
    world.step(after=60)
    assert (ledger.requested_size(POD, "data") > 512) == grows
