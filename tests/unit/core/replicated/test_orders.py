"""Restores, replacements and corrections give an instance the data that an operator expects."""

from dataclasses import replace
from types import SimpleNamespace

import pytest

from holdfast.agent.ceph.rules import requests as ask
from holdfast.agent.ceph.rules.claim import FORGOTTEN, image_name
from holdfast.agent.ceph.rules.faults import Fault
from holdfast.agent.ceph.rules.fence import change_claim
from holdfast.api.routes.storage_bodies import nearest_copy
from holdfast.api.routes.volume_list import replicated_volumes
from holdfast.core import events as ev
from holdfast.core.conditions.codes import ConditionCode
from holdfast.core.conditions.summary import all_conditions
from holdfast.core.operator_commands import CommandVerb
from holdfast.core.records.plan import PlanStatus
from holdfast.core.replicated.runner import INSPECT_SECONDS
from holdfast.service.model import CloneSpec
from tests.simulation.parts.replicated import others
from tests.simulation.parts.replicated.storage import Pool, Trouble
from tests.unit.core.replicated import with_storage
from tests.unit.core.replicated.test_instances import Stored, read
from tests.unit.core.replicated.test_lost_restores import deployed, reason
from tests.unit.rebuild.watched import rebuilt

POD = "node-0"
PATHS = ("data", "wal")


def with_volumes(*changes):
    """Return a service of one instance that has a volume for each of these changes."""
    spec = read()
    (pod,) = spec.pods
    volumes = tuple(replace(pod.replicated_volumes[0], **each) for each in changes)
    return replace(spec, pods=(replace(pod, count=1, replicated_volumes=volumes),))


def own(world, path="data"):
    known = world.core.ledger.replicas.volumes
    return next(
        known[id_] for id_ in world.pod(POD).replicated_volume_ids if known[id_].path == path
    )


def image(world, id_):
    return world.cluster.images[image_name(world.name, id_)]


def listed(world):
    return {each["id"]: each for each in replicated_volumes(world.core.view(world.now), world.now)}


def shown(world, code):
    return [each for each in all_conditions(world.core.view(world.now)) if each.code is code]


def mark(world, id_, **changes):
    name = image_name(world.name, id_)
    change_claim(Pool(world.cluster), name, lambda claim: replace(claim, **changes))


def fail(monkeypatch, kind, silently=False):
    """All such requests fail from now on, or get no answer that the core knows."""
    carried_out = with_storage.carried_out

    def answer(pool, question):
        if not isinstance(question.request, kind):
            return carried_out(pool, question)
        id_ = "unknown" if silently else question.id
        return ev.StorageAnswered(id_, question.service, None, Fault.REFUSED, "it cannot")

    monkeypatch.setattr(with_storage, "carried_out", answer)


def with_snapshot(*changes):
    world = deployed(with_volumes(*changes))
    assert world.order(CommandVerb.VOLUMES_SNAPSHOT, POD, name="b") == 200
    world.settle(3).forget()
    return world


@pytest.fixture
def world():
    return with_snapshot({})


def test_only_the_latest_foreign_volume_is_recommended(monkeypatch):
    cluster = with_storage.Cluster(with_storage.Clock(0), with_storage.Watch())
    monkeypatch.setattr(with_storage, "Cluster", lambda *arguments: cluster)
    for id_ in "abc":
        others.make_volume(cluster, id_, "db", POD)
    before = SimpleNamespace(name="db", cluster=cluster)
    mark(before, "b", epoch=8)
    mark(before, "c", epoch=9, launch="receiver.")
    world = Stored(with_volumes({}), 3)
    (found,) = shown(world.settle(30), ConditionCode.VOLUME_FOREIGN)
    for text in (found.text, reason(world, POD)):
        assert text.count("volumes restore") == text.count("volumes restore b`") == 1
        assert "Older or incomplete: a, c. To start it EMPTY, forget all" in text
    assert "OLDER than volume b" in listed(world)["a"]["reason"]
    assert world.order(CommandVerb.VOLUMES_RESTORE, "a") == 200
    assert "OLDER than volume b" in world.answer


@pytest.mark.parametrize("clone", [CloneSpec("/origin"), None], ids=["corrected", "removed"])
def test_a_wrong_clone_can_be_corrected(clone):
    world = Stored(with_volumes({"clone": CloneSpec("typo")}), 3)
    data = others.make_volume(world.cluster, "original", "origin", POD)
    assert "Correct `clone`" in reason(world.settle(30), POD)
    world.start(with_volumes({"clone": clone}))
    world.until(lambda: len(world.core.ledger.replicas.volumes) == 2)
    assert world.pod(POD).pending_hook == (None if clone else "create")
    world.until(lambda: world.status() is PlanStatus.COMPLETE)
    assert image(world, own(world).id).content.writes == (data if clone else [])
    assert len(world.core.ledger.replicas.volumes) == 2


@pytest.mark.parametrize("wrong", [{"size_mb": 9000}, {"storage": "slow"}])
def test_a_volume_that_cannot_be_created_follows_svc_yml(monkeypatch, wrong):
    fail(monkeypatch, ask.Create)
    world = Stored(with_volumes(wrong), 3).settle(30)
    world.start(with_volumes({}))
    world.settle(60)
    assert (own(world).size_mb, own(world).storage) == (512, "fast")
    assert len(world.core.ledger.replicas.volumes) == 2


@pytest.mark.parametrize("has_both", [True, False])
def test_the_snapshots_of_one_name_return_together(has_both):
    world = with_snapshot({}, {"path": "wal"})
    data, wal = own(world), own(world, "wal")
    if not has_both:
        del image(world, wal.id).snapshots["b"]
    assert world.order(CommandVerb.VOLUMES_RESTORE, f"{data.id}@b") == 200
    assert (f"wal ({wal.id}) is NOT returned" in world.answer) != has_both
    world.until(lambda: world.launched)
    assert own(world).source.volume_id == data.id
    assert (own(world, "wal").id != wal.id) == has_both
    assert world.order(CommandVerb.VOLUMES_RESTORE, data.id, force=True) == 200
    assert set(world.pod(POD).replicated_volume_ids) == {data.id, wal.id}


@pytest.mark.parametrize("verb", [CommandVerb.VOLUMES_RESTORE, CommandVerb.POD_REPLACE])
def test_nothing_stops_for_a_volume_that_the_pool_would_refuse(world, verb):
    world.cluster.troubles[Trouble.UNFIT] = float("inf")
    target, more = POD, {"empty": (POD,)}
    if verb is CommandVerb.VOLUMES_RESTORE:
        target, more = f"{own(world).id}@b", {}
    assert world.settle(30).order(verb, target, **more) == 409
    assert "takes no new volume" in world.answer
    assert not world.settle().killed
    assert world.order(verb, target, force=True, **more) == 200


def test_no_snapshot_is_copied_into_a_pool_without_room(world, monkeypatch):
    state = Pool.state
    monkeypatch.setattr(Pool, "state", lambda pool: replace(state(pool), free_mb=100))
    assert world.order(CommandVerb.VOLUMES_RESTORE, f"{own(world).id}@b") == 409
    assert "has 100 MB free" in world.answer


@pytest.mark.parametrize("has_begun", [False, True])
def test_to_forget_takes_a_destruction_back_unless_it_has_begun(world, monkeypatch, has_begun):
    former = own(world).id
    world.replace(POD)
    with monkeypatch.context() as patch:
        fail(patch, ask.Remove)
        assert world.order(CommandVerb.VOLUMES_DESTROY, former) == 200
        mark(world, former, removed=has_begun)
        assert world.settle(30).order(CommandVerb.VOLUMES_FORGET, former) == (
            409 if has_begun else 200
        )
    assert ("has begun, and cannot be undone" in world.answer) == has_begun
    assert listed(world.settle(60)).get(former, {}).get("state") == (
        None if has_begun else "foreign"
    )


def test_a_forgotten_volume_without_an_image_is_not_found_again(world):
    former = own(world).id
    world.replace(POD)
    del world.cluster.images[image(world, former).name]
    assert world.settle(30).order(CommandVerb.VOLUMES_FORGET, former) == 200
    assert former not in listed(world)
    assert former not in listed(world.settle(60))


def test_a_copy_is_shown_and_holds_up_only_the_removal_of_its_original(world, monkeypatch):
    original = own(world).id
    world.replace(POD)
    other = own(world).id
    fail(monkeypatch, ask.Flatten, silently=True)
    assert world.order(CommandVerb.VOLUMES_RESTORE, f"{original}@b", force=True) == 200
    world.settle(30)
    for id_ in (original, other):
        assert world.order(CommandVerb.VOLUMES_DESTROY, id_) == 200
    for _ in range(10):
        world.step(after=20)
    found = listed(world)
    assert other not in found
    assert found[own(world).id]["reason"] == f"it still copies from {original}"
    assert found[original]["reason"] == f"volume {own(world).id} still copies from it"
    world.step(after=3600)
    assert not world.core.ledger.replicas.failures


def test_a_replacement_is_no_smaller_than_its_predecessor(world):
    assert world.order(CommandVerb.VOLUMES_GROW, POD, size=5000) == 200
    world.until(lambda: own(world).size_mb == 5000)
    world.core.ledger.put_sizes(dict.fromkeys(world.core.ledger.sizes))
    world.replace(POD)
    assert own(world).size_mb == 5000


def test_a_growth_that_fails_holds_up_no_snapshot_and_stays_shown(world, monkeypatch):
    fail(monkeypatch, ask.Grow)
    world.start(with_volumes({"size_mb": 900}))
    (before,) = shown(world.settle(30), ConditionCode.VOLUME_CHANGE_FAILS)
    assert world.order(CommandVerb.VOLUMES_SNAPSHOT, POD, name="c") == 200
    assert "c" in image(world.settle(30), own(world).id).snapshots
    assert [each.since for each in shown(world, ConditionCode.VOLUME_CHANGE_FAILS)] == [
        before.since
    ]
    assert world.order(CommandVerb.VOLUMES_GROW, POD, size=512) == 409
    assert "set `size` to 512 there" in world.answer
    world.start(with_volumes({}))
    assert not shown(world.settle(30), ConditionCode.VOLUME_CHANGE_FAILS)


def test_a_paused_recovery_is_resumed_before_a_failover(world):
    assert world.order(CommandVerb.PLAN_INTERRUPT, "recovery") == 200
    world.lose(world.agent_of_pod(POD).number)
    (found,) = shown(world.settle(), ConditionCode.AGENT_UNREACHABLE)
    assert found.command == "holdfast plan resume recovery"


def test_a_corrected_clone_has_all_volumes_from_the_new_source():
    def cloning(service):
        return with_volumes(*({"path": path, "clone": CloneSpec(service)} for path in PATHS))

    world = Stored(cloning("half"), 3)
    for service, paths in (("half", PATHS[:1]), ("whole", PATHS)):
        for path in paths:
            others.make_volume(world.cluster, path, service, POD)
            name = image_name(service, path)
            owner = replace(Pool(world.cluster).read_claim(name)[0].owner, path=path)
            mark(SimpleNamespace(name=service, cluster=world.cluster), path, owner=owner)
    assert own(world.settle(30)).created
    world.start(cloning("whole"))
    world.until(lambda: world.status() is PlanStatus.COMPLETE)
    assert [own(world, path).source.service for path in PATHS] == ["whole", "whole"]


@pytest.mark.parametrize("forgotten", [1, 2])
def test_no_empty_volume_takes_the_place_of_one_that_has_not_returned(forgotten):
    spec = with_volumes(*({"path": path} for path in PATHS))
    world = deployed(spec)
    ids = [own(world, path).id for path in PATHS]
    world.stop(POD)
    for number, id_ in enumerate(ids):
        mark(world, id_, launch=f"last{FORGOTTEN}" if number < forgotten else "last")
    rebuilt(world, spec)
    assert world.settle(30).order(CommandVerb.VOLUMES_RESTORE, ids[0]) == 200
    assert f"`holdfast volumes restore {ids[1]}` brings it back" in reason(world.settle(30), POD)
    assert len(world.cluster.images) == 2
    assert world.order(CommandVerb.VOLUMES_RESTORE, ids[1]) == 200
    world.until(world.running)
    assert [own(world, path).id for path in PATHS] == ids


def test_old_records_destroy_no_volume_that_was_forgotten_since(world, monkeypatch):
    former = own(world).id
    world.replace(POD)
    with monkeypatch.context() as patch:
        fail(patch, ask.Remove)
        assert world.order(CommandVerb.VOLUMES_DESTROY, former) == 200
        mark(world, former, launch=f"last{FORGOTTEN}")
        world.settle(30)
    assert listed(world.settle(60))[former]["state"] == "foreign"
    assert image(world, former)


def test_the_claim_of_a_deleted_image_of_another_installation_can_be_destroyed(world):
    others.make_volume(world.cluster, "old", world.name, POD)
    name = image(world.settle(30), "old").name
    owner = Pool(world.cluster).read_claim(name)[0].owner.framework_id
    del world.cluster.images[name]
    assert world.settle(30).order(CommandVerb.VOLUMES_FORGET, "old") == 200
    assert f"destroy old --owner {owner}`" in world.answer
    assert world.order(CommandVerb.VOLUMES_DESTROY, "old", owner=owner) == 200
    assert "old" not in listed(world.settle(60))
    assert name not in world.cluster.remembered


@pytest.mark.slow
def test_a_missing_volume_is_dated_from_its_loss_and_has_no_copy(world):
    lost = world.settle(600).now
    del world.cluster.images[image(world, own(world).id).name]
    (found,) = shown(world.settle(30), ConditionCode.VOLUME_MISSING)
    assert found.since > lost
    assert shown(world.settle(60), ConditionCode.VOLUME_MISSING)[0].since == found.since
    assert "POOL" not in found.text
    assert nearest_copy(world.core.view(world.now), own(world)) == "it is missing there"


def test_a_late_answer_does_not_hide_a_missing_volume(world):
    assert world.order(CommandVerb.VOLUMES_SNAPSHOT, POD, name="late") == 200
    late = world.withhold()
    del world.cluster.images[image(world, own(world).id).name]
    world.settle(30).step(*late)
    assert not own(world).take
    assert shown(world, ConditionCode.VOLUME_MISSING)


def test_the_storage_is_asked_again_at_once_after_a_late_answer(world):
    world.settle(30).step(after=INSPECT_SECONDS)
    world.step(*world.withhold(), after=60.0)
    assert len(world.withhold()) == 1


def test_the_successor_of_a_forgotten_volume_has_a_later_epoch(world):
    former = own(world)
    assert world.order(CommandVerb.POD_REPLACE, POD, empty=(POD,)) == 200
    assert world.order(CommandVerb.VOLUMES_FORGET, former.id) == 200
    world.until(lambda: world.pod(POD).replicated_volume_ids)
    assert own(world).epoch > former.epoch
